//! The memory store's indexes: the reference for the rules in `store::index`.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::Tables;
use crate::{
    GrainId, GrainType,
    store::{
        Page, RowChange, StoreError, Write,
        index::{
            EntryPage, EntryRange, IndexAnswer, IndexId, IndexRequest, IndexUpdate, MARKS, PURGED, Phase,
            Registration,
        },
        listing::{self, MARK, OWNED},
    },
};

/// The registrations of each type, and the positions of each index.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Indexes {
    registered: BTreeMap<GrainType, Vec<Registration>>,
    positions: BTreeMap<(IndexId, Bytes), Bytes>,
}

impl Indexes {
    /// Follows a write of a state that the store has accepted.
    pub(super) fn follow(&mut self, write: Write<'_>, value: Option<&[u8]>, rows: &[RowChange]) {
        let all = self.registered.get(&write.grain.ty).into_iter().flatten();
        let kept = all.filter(|index| index.slot == write.slot && index.phase != Phase::Dropping);
        for id in Vec::from_iter(kept.map(|index| index.id)) {
            for (row, listing) in listing::changes(id, value, rows) {
                self.put(id, &listing::owner(&write.grain.key, row), &listing);
            }
        }
    }

    fn put(&mut self, id: IndexId, owner: &[u8], new: &[u8]) {
        let old = self.positions.get(&(id, [&[OWNED], owner].concat().into())).cloned().unwrap_or_default();
        listing::replace(owner, &old, new, |position, _, value| {
            let key = (id, position.concat().into());
            match value {
                Some(value) => self.positions.insert(key, Bytes::copy_from_slice(value)),
                None => self.positions.remove(&key),
            };
        });
    }

    fn phase(&self, ty: &GrainType, id: IndexId) -> Option<Phase> {
        Some(self.registered.get(ty)?.iter().find(|index| index.id == id)?.phase)
    }

    fn range(
        &self,
        id: IndexId,
        start: Bytes,
        end: Bytes,
    ) -> impl DoubleEndedIterator<Item = (Bytes, Bytes)> {
        let found = self.positions.range((id, start.clone())..(id, end.max(start)));
        found.map(|((_, position), value)| (position.clone(), value.clone()))
    }

    fn read(&self, EntryRange { ty, id, start, end, is_reverse, limit }: EntryRange) -> EntryPage {
        let marks = self.range(id, Bytes::from_static(&[MARK]), Bytes::from_static(&[OWNED]));
        let (found, size) = (self.range(id, start, end), |(a, b): &(Bytes, Bytes)| a.len() + b.len());
        EntryPage {
            phase: self.phase(&ty, id),
            marks: marks.take(MARKS).map(|(position, _)| position).collect(),
            entries: match is_reverse {
                true => Page::first(found.rev(), limit, size),
                false => Page::first(found, limit, size),
            },
        }
    }

    fn purge(&mut self, ty: &GrainType, id: IndexId) -> bool {
        if self.phase(ty, id) != Some(Phase::Dropping) {
            return true;
        }
        let some =
            Vec::from_iter(self.range(id, Bytes::new(), Bytes::from_static(&[OWNED + 1])).take(PURGED));
        let is_last = some.len() < PURGED;
        some.into_iter().for_each(|(position, _)| drop(self.positions.remove(&(id, position))));
        self.registered.entry(ty.clone()).or_default().retain(|index| index.id != id || !is_last);
        is_last
    }
}

impl Tables {
    pub(super) fn index(&mut self, request: IndexRequest) -> Result<IndexAnswer, StoreError> {
        Ok(match (request, &self.moved_to) {
            (IndexRequest::List(ty), _) => {
                IndexAnswer::List(self.indexes.registered.get(&ty).cloned().unwrap_or_default())
            }
            (IndexRequest::Read(range), _) => IndexAnswer::Page(self.indexes.read(range)),
            (IndexRequest::Update(_) | IndexRequest::Purge(..), Some(target)) => {
                return Err(StoreError::Moved(target.clone()));
            }
            (IndexRequest::Update(update), None) => IndexAnswer::Done(self.update_index(update)?),
            (IndexRequest::Purge(ty, id), None) => IndexAnswer::Done(self.indexes.purge(&ty, id)),
        })
    }

    fn update_index(&mut self, update: IndexUpdate) -> Result<bool, StoreError> {
        let Some(slot) = update.register(self.indexes.registered.entry(update.ty.clone()).or_default())?
        else {
            return Ok(false);
        };
        for source in &update.sources {
            let state = (GrainId::new(update.ty.clone(), source.key.clone()), slot.clone());
            let stored = match source.row.is_empty() {
                true => self.rows.get(&state).and_then(|state| state.value.as_ref()),
                false => self.table_rows.get(&state).and_then(|rows| rows.get(&source.row)),
            };
            let listing = listing::filled(&source.listing, stored == source.value.as_ref(), stored.is_some());
            self.indexes.put(update.id, &listing::owner(&source.key, &source.row), &listing);
        }
        Ok(true)
    }
}
