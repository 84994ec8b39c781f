//! Answers the reads that need no token, while another thread applies the log. Each does a bounded amount of work.

use std::{io, ops::Bound};

use bytes::Bytes;
use millet_core::{
    GrainId, GrainType, Key, ShardId,
    limits::{PAGE_BYTES, PAGE_ITEMS, SLOT_BYTES},
    store::{
        Floors, INBOX_SLOT, Incoming, MessageId, Page, RowPage, RowRange, Scan, Scanned, Stored,
        index::{EntryPage, EntryRange, MARKS},
        listing::{MARK, OWNED},
    },
};
use millet_proto::state::{Found, Query};
use parking_lot::RwLock;

use super::{
    due,
    keys::{self, joined, under},
    packed::Value,
    rows::{self, Head},
    view::Rows,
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

/// Whether each query names the version that its table or inbox has here.
pub(super) fn has_known_versions(engine: &dyn Engine, queries: &[Query]) -> io::Result<bool> {
    let rows = Rows::new(engine);
    for query in queries {
        let (grain, slot, known) = match query {
            Query::Rows(RowRange { grain, slot, known: Some(known), .. }) => (grain, slot.as_str(), known),
            Query::Inbox { grain, known: Some(known), .. } => (grain, INBOX_SLOT, known),
            _ => return Ok(false),
        };
        if slot.len() > SLOT_BYTES || rows.head(&rows::head_key(grain, slot))?.version != *known {
            return Ok(false);
        }
    }
    Ok(true)
}

/// A page of an index, at one instant.
pub(super) fn entries(
    engine: &dyn Engine,
    changing: &RwLock<()>,
    range: &EntryRange,
) -> io::Result<EntryPage> {
    let reads = Reads { rows: Rows::new(engine), scanner: Scanner::new(engine), changing };
    let _one_instant = changing.read();
    let key = |position: &[u8]| keys::position_key(range.id, [position, &[]]);
    let skipped = key(&[]).len();
    let marks = reads.scanner.walk(key(&[MARK])..key(&[OWNED])).take(MARKS);
    let keys = key(&range.start)..key(&range.end);
    let walk = if range.is_reverse { reads.scanner.walk_back(keys) } else { reads.scanner.walk(keys) };
    Ok(EntryPage {
        phase: reads
            .rows
            .indexes(&range.ty)?
            .iter()
            .find(|index| index.id == range.id)
            .map(|index| index.phase),
        marks: marks.map(|row| row.map(|(key, _)| key.slice(skipped..))).collect::<io::Result<_>>()?,
        entries: reads.page(walk, range.limit, |(key, row)| {
            let (position, value) = (key.slice(skipped..), Value::decode_row(&row)?.bytes);
            Ok((position.len() + value.len(), (position, value)))
        })?,
    })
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
            Query::Inbox { grain, from, limit, known: _ } => Found::Inbox(self.inbox(grain, *from, *limit)?),
            Query::Due { now_ms, after, limit } => due::due(&self.scanner, *now_ms, after.as_ref(), *limit)?,
            Query::Parked { after, limit } => due::parked(&self.scanner, after.as_ref(), *limit)?,
            Query::Slots { ty, after } => Found::Slots(self.slots(ty, after.as_deref())?),
            Query::Scan(scan) => Found::Scan(self.scan(scan)?),
            Query::TypeIds => Found::TypeIds(self.type_ids()?),
            Query::Floors(ty) => Found::Floors(self.floors(ty)?),
        })
    }

    fn table(&self, range: &RowRange) -> io::Result<RowPage> {
        let _one_instant = self.changing.read();
        let head = self.rows.head(&rows::head_key(&range.grain, &range.slot))?;
        if head.row_count() == 0 {
            return Ok(RowPage { version: head.version, rows: Page::default() });
        }
        let prefix = keys::table_prefix(&range.grain, &range.slot);
        let end = range.end.as_ref().map_or_else(|| under(&prefix).end, |end| joined(&prefix, end));
        let keys = joined(&prefix, &range.start)..end;
        let read = |(key, row): (Bytes, Bytes)| {
            let (key, value) = (key.slice(prefix.len()..), Value::decode_row(&row)?.unpack()?);
            Ok((key.len() + value.len(), (key, value)))
        };
        let rows = if keys.end.strip_suffix(&[0]) == Some(&keys.start[..]) {
            self.page(self.rows.get(&keys.start)?.map(|row| Ok((keys.start, row))).into_iter(), 1, read)?
        } else {
            let walk = if range.is_reverse { self.scanner.walk_back(keys) } else { self.scanner.walk(keys) };
            self.page(walk, range.limit, read)?
        };
        Ok(RowPage { version: head.version, rows })
    }

    fn inbox(&self, grain: &GrainId, from: MessageId, limit: usize) -> io::Result<Page<Incoming>> {
        let _one_instant = self.changing.read();
        let Some(count) = self.rows.get(&keys::message_count_key(grain))? else { return Ok(Page::default()) };
        let walk = self.scanner.walk(keys::message_key(grain, from)..under(&keys::inbox_prefix(grain)).end);
        self.page(walk.at_most(rows::decode_u64(&count)?), limit, |(key, row)| {
            let body = Value::decode_row(&row)?.unpack()?;
            Ok((body.len(), Incoming { id: keys::parse_message_key(&key)?.1, body }))
        })
    }

    fn slots(&self, ty: &GrainType, after: Option<&str>) -> io::Result<Page<String>> {
        let prefix = |slot: &str| rows::slot_prefix(b'h', ty, slot).freeze();
        let heads = keys::type_prefix(b'h', ty.id());
        let names = self.scanner.groups(&heads, after.map(prefix), |key| {
            keys::parse_state_key(key).map(|(_, slot, _)| (prefix(slot), slot.to_owned()))
        });
        self.page(names, PAGE_ITEMS, |name| Ok((name.len(), name)))
    }

    fn scan(&self, scan: &Scan) -> io::Result<Page<Scanned>> {
        let all = under(&rows::slot_prefix(b'h', &scan.ty, &scan.slot));
        let head_key = |key: &Key| rows::head_key(&GrainId::new(scan.ty.clone(), key.clone()), &scan.slot);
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
        self.scanner.groups(keys::VALUES, None, parse).collect()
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
