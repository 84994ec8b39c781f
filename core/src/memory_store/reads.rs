//! The memory store's reads that need no token: rows, inboxes, scans.

use std::{
    collections::BTreeSet,
    ops::{Bound, RangeBounds as _},
};

use bytes::Bytes;

use super::{Row, Tables};
use crate::{
    GrainId, GrainType, Key,
    store::{Floors, Incoming, MessageId, Page, RowPage, RowRange, Scan, Scanned, Stored},
};

impl Tables {
    pub(super) fn range(&self, range: RowRange) -> RowPage {
        let RowRange { grain, slot, start, end, is_reverse, limit, known: _ } = range;
        let name = (grain, slot);
        let version = self.rows.get(&name).map(|state| state.version).unwrap_or_default();
        let Some(table) = self.table_rows.get(&name) else {
            return RowPage { version, rows: Page::default() };
        };
        let end = end.map_or(Bound::Unbounded, |end| Bound::Excluded(end.max(start.clone())));
        let rows =
            table.range((Bound::Included(start), end)).map(|(key, value)| (key.clone(), value.clone()));
        let size = |(key, value): &(Bytes, Bytes)| key.len() + value.len();
        let rows =
            if is_reverse { Page::first(rows.rev(), limit, size) } else { Page::first(rows, limit, size) };
        RowPage { version, rows }
    }

    pub(super) fn inbox(&self, grain: &GrainId, from: MessageId, limit: usize) -> Page<Incoming> {
        let messages = self.inboxes.get(grain).into_iter().flat_map(|inbox| inbox.messages().range(from..));
        let messages = messages.map(|(id, body)| Incoming { id: *id, body: body.clone() });
        Page::first(messages, limit, |message| message.body.len())
    }

    pub(super) fn due(&self, now_ms: u64, after: Option<&GrainId>, limit: usize) -> Page<GrainId> {
        let inboxes = self.inboxes.range((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
        let due =
            inboxes.filter(|(_, inbox)| inbox.messages().keys().next().is_some_and(|id| id.due_ms <= now_ms));
        Page::first(due.map(|(grain, _)| grain.clone()), limit, |_| 0)
    }

    pub(super) fn slots(&self, ty: &GrainType) -> Vec<String> {
        let names: BTreeSet<_> = self.states_from(ty, Key::Int(0)).map(|(_, slot, _)| slot).collect();
        names.into_iter().cloned().collect()
    }

    pub(super) fn scan(&self, scan: &Scan) -> Page<Scanned> {
        let first = match &scan.from {
            Bound::Included(key) | Bound::Excluded(key) => key.clone(),
            Bound::Unbounded => Key::Int(0),
        };
        let keys = (scan.from.clone(), Bound::Unbounded);
        let states = self
            .states_from(&scan.ty, first)
            .filter(|(key, slot, _)| **slot == scan.slot && keys.contains(*key));
        let states = states.map(|(key, _, state)| {
            let value = state.value.clone().map(|value| if scan.wants_values { value } else { Bytes::new() });
            let stored = Stored { version: state.version, value };
            Scanned { key: key.clone(), stored, floor: state.floor, writer: state.writer }
        });
        Page::first(states, scan.limit, |state| state.stored.value.as_ref().map_or(0, Bytes::len))
    }

    pub(super) fn type_ids(&self) -> Vec<u64> {
        let states = self.rows.iter().filter(|(_, state)| state.value.is_some());
        states.map(|((grain, _), _)| grain.ty.id()).collect::<BTreeSet<_>>().into_iter().collect()
    }

    pub(super) fn floors(&self, ty: &GrainType) -> Floors {
        let shards =
            self.shards.iter().filter(|((of, _), _)| of == ty).map(|((_, shard), grant)| (*shard, *grant));
        Floors { generation: self.generations.get(ty).copied().unwrap_or_default(), shards: shards.collect() }
    }

    fn states_from(&self, ty: &GrainType, first: Key) -> impl Iterator<Item = (&Key, &String, &Row)> {
        let states = self.rows.range((GrainId::new(ty.clone(), first), String::new())..);
        states.map_while(move |((grain, slot), state)| (grain.ty == *ty).then_some((&grain.key, slot, state)))
    }
}
