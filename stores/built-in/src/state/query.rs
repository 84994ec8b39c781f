//! Answers the reads that need no token, while another thread applies the log. Each does a bounded amount of work.

use std::{
    io, iter,
    ops::{Bound, Range},
};

use bytes::Bytes;
use millet_core::{
    GrainId, GrainType, Key, ShardId,
    limits::{PAGE_BYTES, PAGE_ITEMS, SLOT_BYTES},
    store::{Floors, Incoming, MessageId, Page, RowPage, RowRange, Scan, Scanned, Stored},
};
use millet_proto::state::{Found, Query};
use parking_lot::RwLock;

use super::{
    apply::Rows,
    keys::{self, joined, under},
    packed::Value,
    rows::{self, Head},
    walk::Scanner,
};
use crate::engine::{Engine, successor};

/// A batch takes no further query after so much work. Bounds its answer, and how long other reads wait.
const BATCH_BYTES: usize = 2 * PAGE_BYTES;

/// Answers the first query, and as many more as fit. `changing` is write-locked while the engine changes.
pub(super) fn answer(
    engine: &dyn Engine,
    changing: &RwLock<()>,
    queries: &[Query],
) -> io::Result<Vec<Found>> {
    let reads = Reads { rows: Rows::new(engine), scanner: Scanner::new(engine), changing };
    queries
        .iter()
        .take_while(|_| reads.scanner.spent_bytes() < BATCH_BYTES)
        .map(|query| reads.answer(query))
        .collect()
}

struct Reads<'a> {
    rows: Rows<'a>,
    scanner: Scanner<'a>,
    changing: &'a RwLock<()>,
}

impl Reads<'_> {
    fn answer(&self, query: &Query) -> io::Result<Found> {
        // No state has such a name, and no key could hold it.
        let is_too_long = |slot: &str| slot.len() > SLOT_BYTES;
        Ok(match query {
            Query::Rows(range) if is_too_long(&range.slot) => Found::Rows(RowPage::default()),
            Query::Scan(scan) if is_too_long(&scan.slot) => Found::Scan(Page::default()),
            Query::Slots { after: Some(slot), .. } if is_too_long(slot) => Found::Slots(Page::default()),
            Query::Rows(range) => Found::Rows(self.table(range)?),
            Query::Inbox { grain, from, limit } => Found::Inbox(self.inbox(grain, *from, *limit)?),
            Query::Due { now_ms, after, limit } => self.due(*now_ms, after.as_ref(), *limit)?,
            Query::Slots { ty, after } => Found::Slots(self.slots(ty, after.as_deref())?),
            Query::Scan(scan) => Found::Scan(self.scan(scan)?),
            Query::TypeIds => Found::TypeIds(self.type_ids()?),
            Query::Floors(ty) => Found::Floors(self.floors(ty)?),
        })
    }

    fn table(&self, range: &RowRange) -> io::Result<RowPage> {
        let _one_instant = self.changing.read();
        let head = self.rows.head(&rows::row_keys(&range.grain, &range.slot).0)?;
        if head.row_count() == 0 {
            return Ok(RowPage { version: head.version, rows: Page::default() });
        }
        let prefix = keys::table_prefix(&range.grain, &range.slot);
        let end = range.end.as_ref().map_or_else(|| under(&prefix).end, |end| joined(&prefix, end));
        let keys = joined(&prefix, &range.start)..end;
        let walk = if range.is_reverse { self.scanner.walk_back(keys) } else { self.scanner.walk(keys) };
        let rows = self.page(walk, range.limit, |(key, row)| {
            let (key, value) = (key.slice(prefix.len()..), Value::decode_row(&row)?.unpack()?);
            Ok((key.len() + value.len(), (key, value)))
        })?;
        Ok(RowPage { version: head.version, rows })
    }

    fn inbox(&self, grain: &GrainId, from: MessageId, limit: usize) -> io::Result<Page<Incoming>> {
        let _one_instant = self.changing.read();
        if self.rows.get(&keys::message_count_key(grain))?.is_none() {
            return Ok(Page::default());
        }
        let walk = self.scanner.walk(keys::message_key(grain, from)..under(&keys::inbox_prefix(grain)).end);
        self.page(walk, limit, |(key, row)| {
            let body = Value::decode_row(&row)?.unpack()?;
            Ok((body.len(), Incoming { id: keys::parse_message_key(&key)?.1, body }))
        })
    }

    /// Reads the first message of each inbox, which is its earliest.
    fn due(&self, now_ms: u64, after: Option<&GrainId>, limit: usize) -> io::Result<Found> {
        let inboxes = self.groups(keys::MESSAGES, after.map(keys::inbox_prefix), |key| {
            keys::parse_message_key(key).map(|(grain, id)| (keys::inbox_prefix(&grain), (grain, id)))
        });
        let (mut grains, most_bytes) = (Vec::new(), self.scanner.spent_bytes() + PAGE_BYTES);
        for inbox in inboxes {
            let (grain, first) = inbox?;
            if first.due_ms <= now_ms {
                grains.push(grain.clone());
            }
            if grains.len() == limit.clamp(1, PAGE_ITEMS) || self.scanner.spent_bytes() >= most_bytes {
                return Ok(Found::Due { grains, resume_after: Some(grain) });
            }
        }
        Ok(Found::Due { grains, resume_after: None })
    }

    fn slots(&self, ty: &GrainType, after: Option<&str>) -> io::Result<Page<String>> {
        let prefix = |slot: &str| rows::slot_prefix(b'h', ty, slot).freeze();
        let heads = keys::type_prefix(b'h', ty.id());
        let names = self.groups(&heads, after.map(prefix), |key| {
            keys::parse_state_key(key).map(|(_, slot, _)| (prefix(slot), slot.to_owned()))
        });
        self.page(names, PAGE_ITEMS, |name| Ok((name.len(), name)))
    }

    fn scan(&self, scan: &Scan) -> io::Result<Page<Scanned>> {
        let all = under(&rows::slot_prefix(b'h', &scan.ty, &scan.slot));
        let head_key = |key: &Key| rows::row_keys(&GrainId::new(scan.ty.clone(), key.clone()), &scan.slot).0;
        let start = match &scan.from {
            Bound::Included(key) => head_key(key),
            Bound::Excluded(key) => successor(&head_key(key)),
            Bound::Unbounded => all.start,
        };
        self.page(self.scanner.walk(start..all.end), scan.limit, |(key, head)| {
            let head = Head::decode(&head)?;
            let (Head { floor, writer, .. }, stored) = match scan.wants_values && head.has_value {
                true => self.rows.state(&key)?,
                false => (head, Stored { version: head.version, value: head.has_value.then(Bytes::new) }),
            };
            let bytes = stored.value.as_ref().map_or(0, Bytes::len);
            Ok((bytes, Scanned { key: keys::parse_state_key(&key)?.2, stored, floor, writer }))
        })
    }

    /// Bounded by the types that a cluster can have.
    fn type_ids(&self) -> io::Result<Vec<u64>> {
        let parse = |key: &[u8]| keys::parse_state_key(key).map(|(id, ..)| (keys::type_prefix(b'v', id), id));
        self.groups(keys::VALUES, None, parse).collect()
    }

    /// Bounded by the shards that a type can have.
    fn floors(&self, ty: &GrainType) -> io::Result<Floors> {
        let shards = self.scanner.walk(under(&keys::type_prefix(b's', ty.id()))).map(|row| {
            let (key, grant) = row?;
            let shard = key.last_chunk().ok_or_else(rows::unreadable)?;
            Ok((ShardId(u32::from_be_bytes(*shard)), rows::decode_grant(&grant)?))
        });
        Ok(Floors { generation: self.rows.generation(ty)?, shards: shards.collect::<io::Result<_>>()? })
    }

    /// One item for each group of keys under `prefix`, beginning after the group `after`. `parse` takes a group's first
    /// key, and returns the group's prefix and the item. The group's other keys are not read.
    fn groups<T>(
        &self,
        prefix: &[u8],
        mut after: Option<Bytes>,
        parse: impl Fn(&[u8]) -> io::Result<(Bytes, T)>,
    ) -> impl Iterator<Item = io::Result<T>> {
        let Range { start, end } = under(prefix);
        iter::from_fn(move || {
            let from = after.as_ref().map_or_else(|| start.clone(), |group| under(group).end);
            let first = self.scanner.first(from..end.clone()).transpose()?;
            Some(first.and_then(|(key, _)| parse(&key)).map(|(group, item)| {
                after = Some(group);
                item
            }))
        })
    }

    /// As [`Page::first`], but reads no item beyond the page. `read` returns an item's bytes and the item.
    fn page<R, T>(
        &self,
        list: impl Iterator<Item = io::Result<R>>,
        limit: usize,
        read: impl Fn(R) -> io::Result<(usize, T)>,
    ) -> io::Result<Page<T>> {
        let (mut page, mut bytes) = (Page::default(), 0);
        for row in list {
            let row = row?;
            if page.items.len() == limit.clamp(1, PAGE_ITEMS) || bytes >= PAGE_BYTES {
                page.has_more = true;
                break;
            }
            let (size, item) = read(row)?;
            bytes += size;
            page.items.push(item);
        }
        self.scanner.spend(bytes);
        Ok(page)
    }
}
