//! A grain's table of the work that imports have given it. A message is stored in one commit with its receipt, so a
//! retried import knows it even after it has run. A receipt holds the number of its rerun, or 0.
//! The table goes when the grain is erased.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures::future::try_join_all;
use millet_core::{
    GrainId,
    store::{
        Change, KeyPart, MessageId, Part, RowRange, StateStore, StoreError, TableHeader, Version, remove_rows,
    },
};
use millet_runtime::commit::sweeps::Reader;

use super::{inbox::PAUSE, line::message_identity};
use crate::data::stores::{Held, RECEIPTS};

/// The rows that are read at a time.
const READS: usize = 32;

pub(super) struct Receipts {
    version: Version,
    row_count: u64,
    /// Those that were looked up and found, each with its rerun.
    found: BTreeMap<u128, u32>,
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
        Ok(Self { version, row_count, found: BTreeMap::new() })
    }

    /// Reads the receipts of these identities.
    pub(super) async fn look_up(
        &mut self,
        store: &dyn StateStore,
        grain: &GrainId,
        identities: &[u128],
    ) -> Result<(), StoreError> {
        if self.row_count == 0 {
            return Ok(());
        }
        for identities in identities.chunks(READS) {
            let range =
                |identity| RowRange { start: key(identity), limit: 1, ..RowRange::all(grain, RECEIPTS) };
            let reads = Vec::from_iter(identities.iter().map(|identity| store.rows(range(*identity))));
            for (page, &identity) in try_join_all(reads).await?.into_iter().zip(identities) {
                let row = page.rows.items.into_iter().find(|row| row.0 == key(identity));
                self.found
                    .extend(row.map(|(_, rerun)| (identity, serde_json::from_slice(&rerun).unwrap_or(0))));
            }
        }
        Ok(())
    }

    /// Whether this rerun or a later one has had the work, which was looked up.
    pub(super) fn has(&self, identity: u128, rerun: u32) -> bool {
        self.found.get(&identity).is_some_and(|last| *last >= rerun)
    }

    /// The part of a commit that writes receipts for identities which were looked up.
    pub(super) fn adding(&self, held: Held<'_>, identities: &BTreeSet<u128>, rerun: u32) -> Part {
        let new_count = identities.iter().filter(|identity| !self.found.contains_key(identity)).count();
        let header = TableHeader::Rows(self.row_count + new_count as u64).encode();
        let rows = identities.iter().map(|identity| (key(*identity), Some(rerun.to_string().into())));
        Part::new(held.write(RECEIPTS, self.version), Change::Save(header)).with_rows(rows.collect())
    }
}

/// Whether `new` has a receipt for each message in the inbox of `old`.
pub(crate) async fn cover_inbox(
    store: &dyn StateStore,
    old: &GrainId,
    new: &GrainId,
) -> Result<bool, StoreError> {
    let mut inbox = Reader::new(store, old, MessageId::default());
    while let Some(mut page) = inbox.next_page().await? {
        page.retain(|message| message.body != PAUSE);
        let identities = Vec::from_iter(page.iter().map(|message| message_identity(&message.body)));
        let mut receipts = Receipts::read(store, new, None).await?;
        receipts.look_up(store, new, &identities).await?;
        if !identities.iter().all(|identity| receipts.has(*identity, 0)) {
            return Ok(false);
        }
    }
    Ok(true)
}

fn key(identity: u128) -> Bytes {
    KeyPart::encode(&[KeyPart::Text(format!("{identity:032x}"))])
}
