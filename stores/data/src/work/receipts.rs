//! A grain's table of the work that imports have given it. A message is stored in one commit with its receipt, so a
//! retried import knows it even after it has run. The table goes when the grain is erased.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures::future::try_join_all;
use millet_core::{
    GrainId,
    store::{Change, KeyPart, Part, RowRange, StateStore, StoreError, TableHeader, Version, remove_rows},
};

use crate::stores::{Held, RECEIPTS};

/// The rows that are read at a time.
const READS: usize = 32;

pub(super) struct Receipts {
    version: Version,
    row_count: u64,
}

impl Receipts {
    /// Without the grain's token it only looks.
    pub(super) async fn read(
        store: &dyn StateStore,
        grain: &GrainId,
        held: Option<Held<'_>>,
    ) -> Result<Self, StoreError> {
        let stored = match held {
            Some(held) => store.open(grain, RECEIPTS, held.token).await?,
            None => store.look(grain, RECEIPTS).await?,
        };
        let (version, row_count) = match (stored.value.as_deref().and_then(TableHeader::decode), held) {
            (Some(TableHeader::Rows(count)), _) => (stored.version, count),
            // An interrupted erasure has left rows.
            (Some(TableHeader::Void), Some(held)) => {
                (remove_rows(store, held.write(RECEIPTS, stored.version)).await?.0, 0)
            }
            (Some(TableHeader::Void), None) | (None, _) => (stored.version, 0),
        };
        Ok(Self { version, row_count })
    }

    /// Those of the identities that have a receipt.
    pub(super) async fn among(
        &self,
        store: &dyn StateStore,
        grain: &GrainId,
        identities: &[u128],
    ) -> Result<BTreeSet<u128>, StoreError> {
        let mut found = BTreeSet::new();
        if self.row_count == 0 {
            return Ok(found);
        }
        for identities in identities.chunks(READS) {
            let range =
                |identity| RowRange { start: key(identity), limit: 1, ..RowRange::all(grain, RECEIPTS) };
            let reads = Vec::from_iter(identities.iter().map(|identity| store.rows(range(*identity))));
            for (page, &identity) in try_join_all(reads).await?.into_iter().zip(identities) {
                found.extend(page.rows.items.iter().any(|row| row.0 == key(identity)).then_some(identity));
            }
        }
        Ok(found)
    }

    /// The part of a commit that adds receipts which the table lacks.
    pub(super) fn adding(&self, held: Held<'_>, identities: &BTreeSet<u128>) -> Part {
        let header = TableHeader::Rows(self.row_count + identities.len() as u64).encode();
        let rows = identities.iter().map(|identity| (key(*identity), Some(Bytes::from_static(b"null"))));
        Part::new(held.write(RECEIPTS, self.version), Change::Save(header)).with_rows(rows.collect())
    }
}

fn key(identity: u128) -> Bytes {
    KeyPart::encode(&[KeyPart::Text(format!("{identity:032x}"))])
}
