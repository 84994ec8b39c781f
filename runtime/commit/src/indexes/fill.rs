//! Computes the entries of stored sources: the next page of a fill, or those of some marks. It writes nothing.

use std::ops::Bound;

use bytes::Bytes;
use futures::future::try_join_all;
use millet_core::{
    GrainId, GrainType, Key, limits,
    store::{
        Page, RowRange, Scan, StoreError, TableHeader,
        index::Filled,
        listing::{self, MARKED},
    },
};

use super::{notes::Reached, position};
use crate::fields::{
    indexed::{Definition, Indexes},
    slots::Slot,
};

/// The most sources in one update. PostgreSQL locks their states meanwhile.
pub(super) const SOURCES: usize = 256;
/// The tables whose first rows are read side by side.
const TABLES: usize = 32;

/// One index of a slot.
#[derive(Clone, Copy)]
pub(super) struct Filler<'a> {
    pub(super) ty: &'a GrainType,
    pub(super) slot: &'a Slot,
    pub(super) indexes: &'a Indexes,
    pub(super) index: &'a Definition,
}

/// The sources of one update.
#[derive(Default)]
pub(super) struct Batch {
    pub(super) sources: Vec<Filled>,
    bytes: usize,
    /// The first source whose entries cannot be computed, and why. Such sources are marked.
    pub(super) problem: Option<String>,
}

impl Batch {
    fn is_full(&self) -> bool {
        self.sources.len() >= SOURCES || self.bytes >= limits::PAGE_BYTES
    }
}

impl Filler<'_> {
    /// The sources that follow `after`, and where the fill goes on. `None` once it has seen all.
    pub(super) async fn next(self, after: Option<Reached>) -> Result<(Batch, Option<Reached>), StoreError> {
        let mut batch = Batch::default();
        let from = match after {
            Some(Reached { grain, row: Some(row) }) => {
                let rows = self.rows(&grain, Some(row.into())).await?;
                let row = self.add_rows(&mut batch, &grain, rows);
                return Ok((batch, Some(Reached { grain, row })));
            }
            Some(Reached { grain, row: None }) => Bound::Excluded(grain),
            None => Bound::Unbounded,
        };
        let limit = if self.indexes.is_table { TABLES } else { SOURCES };
        let states = self.slot.store.scan(Scan { from, limit, ..Scan::all(self.ty, self.slot.name) }).await?;
        let first_rows = states.items.iter().map(async |state| {
            match state.stored.value.as_deref().and_then(TableHeader::decode) {
                // An import may be filling a void table, whose rows then begin to count.
                Some(TableHeader::Rows(1..) | TableHeader::Void) => self.rows(&state.key, None).await,
                Some(TableHeader::Rows(0)) | None => Ok(Page::default()),
            }
        });
        let (tables, mut reached) = (try_join_all(Vec::from_iter(first_rows)).await?, None);
        for (state, rows) in states.items.into_iter().zip(tables) {
            // Any other header has no entry, and changes with every row.
            let has_listing =
                |value: &Bytes| listing::of_header(value).is_none_or(|listing| !listing.is_empty());
            if let Some(value) = state.stored.value.filter(has_listing) {
                self.add(&mut batch, &state.key, Bytes::new(), Some(value));
            }
            let row = self.add_rows(&mut batch, &state.key, rows);
            let stops = row.is_some() || batch.is_full();
            reached = Some(Reached { grain: state.key, row });
            if stops {
                return Ok((batch, reached));
            }
        }
        Ok((batch, reached.filter(|_| states.has_more)))
    }

    /// The sources of the first of these marks, which are in order, and how many marks that covers.
    pub(super) async fn marked(self, marks: &[Bytes]) -> Result<(Batch, usize), StoreError> {
        let owners = Vec::from_iter(marks.iter().filter_map(|mark| position::owner(&mark.slice(1..))));
        let (mut batch, mut count) = (Batch::default(), 0);
        for some in owners.chunks(TABLES) {
            let values =
                try_join_all(Vec::from_iter(some.iter().map(|(key, row)| self.value(key, row)))).await?;
            for ((key, row), value) in some.iter().zip(values) {
                if batch.is_full() {
                    return Ok((batch, count));
                }
                self.add(&mut batch, key, row.clone(), value);
                count += 1;
            }
        }
        Ok((batch, marks.len()))
    }

    async fn value(self, key: &Key, row: &Bytes) -> Result<Option<Bytes>, StoreError> {
        let grain = GrainId::new(self.ty.clone(), key.clone());
        if row.is_empty() {
            return Ok(self.slot.store.look(&grain, self.slot.name).await?.value);
        }
        let (start, end) = (row.clone(), Some([&row[..], &[0]].concat().into()));
        let mut page =
            self.slot.store.rows(RowRange { start, end, ..RowRange::all(&grain, self.slot.name) }).await?;
        Ok(page.rows.items.pop().map(|(_, value)| value))
    }

    async fn rows(self, key: &Key, after: Option<Bytes>) -> Result<Page<(Bytes, Bytes)>, StoreError> {
        let grain = GrainId::new(self.ty.clone(), key.clone());
        let limit = if after.is_some() { SOURCES } else { SOURCES / 4 };
        let mut range = RowRange { limit, ..RowRange::all(&grain, self.slot.name) };
        after.iter().for_each(|row| range.skip_past(row));
        Ok(self.slot.store.rows(range).await?.rows)
    }

    /// Adds at least one of the rows. Returns the last one that it has added, if further ones follow.
    fn add_rows(self, batch: &mut Batch, key: &Key, rows: Page<(Bytes, Bytes)>) -> Option<Vec<u8>> {
        let count = rows.items.len();
        for (at, (row, value)) in rows.items.into_iter().enumerate() {
            self.add(batch, key, row.clone(), Some(value));
            if if at + 1 == count { rows.has_more } else { batch.is_full() } {
                return Some(row.into());
            }
        }
        None
    }

    fn add(self, batch: &mut Batch, key: &Key, row: Bytes, value: Option<Bytes>) {
        let listing = value.as_deref().map_or(Ok(Bytes::new()), |json| {
            let header = listing::of_header(json).filter(|_| row.is_empty());
            header.map_or_else(|| self.indexes.listing(self.slot, self.index, &row, json), Ok)
        });
        let listing = listing.unwrap_or_else(|why| {
            batch.problem.get_or_insert_with(|| format!("{}/{key}: {why}", self.ty));
            MARKED
        });
        batch.bytes += row.len() + listing.len() + value.as_ref().map_or(0, Bytes::len);
        batch.sources.push(Filled { key: key.clone(), row, value, listing });
    }
}
