//! Pages of rows, messages, receivers and states. The server is asked for one item more, which tells if the list goes on.

use std::ops::Bound;

use bytes::Bytes;
use millet_core::{
    GrainId, GrainType, limits,
    store::{Incoming, MessageId, Page, RowPage, RowRange, Scan, Scanned, StoreError, Stored, Version},
};
use tokio_postgres::Row;

use crate::{
    codec,
    connection::{Argument, column},
    pool::Pool,
};

const PAGE_BYTES: i64 = limits::PAGE_BYTES as i64;
const ABOVE_ALL_KEYS: &[u8] = &[0xff; limits::ROW_KEY_BYTES + 1];

pub(crate) async fn rows(pool: &Pool, range: &RowRange) -> Result<RowPage, StoreError> {
    let RowRange { grain, slot, start, end, is_reverse, limit, known: _ } = range;
    let arguments: [&dyn Argument; _] = [
        &codec::hash(grain),
        &grain.ty.as_str(),
        &slot.as_str(),
        &codec::key(&grain.key),
        &&start[..],
        &end.as_deref().unwrap_or(ABOVE_ALL_KEYS),
        is_reverse,
        &one_more(*limit),
        &PAGE_BYTES,
    ];
    let (mut page, mut rows) = (RowPage::default(), Vec::new());
    for row in &pool.query("select * from @.read_rows(..)", &arguments).await? {
        match bytes(row, "_row_key")?.zip(bytes(row, "_value")?) {
            Some(pair) => rows.push(pair),
            None => page.version = version(row)?,
        }
    }
    // A union promises no order.
    rows.sort_by(|a, b| if *is_reverse { b.0.cmp(&a.0) } else { a.0.cmp(&b.0) });
    page.rows = Page::first(rows, *limit, |(key, value)| key.len() + value.len());
    Ok(page)
}

pub(crate) async fn inbox(
    pool: &Pool,
    grain: &GrainId,
    from: MessageId,
    limit: usize,
) -> Result<Page<Incoming>, StoreError> {
    let (key, from) = (codec::key(&grain.key), codec::message_id(from));
    let arguments: [&dyn Argument; _] =
        [&codec::hash(grain), &grain.ty.as_str(), &key, &from, &one_more(limit), &PAGE_BYTES];
    let messages = decoded(pool.query("select * from @.read_inbox(..)", &arguments).await?, |row| {
        let id = codec::decode_message_id(column(row, "_id")?)?;
        Ok(Incoming { id, body: bytes(row, "_body")?.unwrap_or_default() })
    });
    Ok(Page::first(messages?, limit, |message| message.body.len()))
}

pub(crate) async fn due(
    pool: &Pool,
    now_ms: u64,
    after: Option<&GrainId>,
    limit: usize,
) -> Result<Page<GrainId>, StoreError> {
    let last = codec::message_id(MessageId { due_ms: now_ms, number: u64::MAX });
    let (ty, key) = after.map(|grain| (grain.ty.as_str(), codec::key(&grain.key))).unwrap_or_default();
    let rows = pool.query("select * from @.read_due(..)", &[&last, &ty, &key, &one_more(limit)]).await?;
    let grains = decoded(rows, |row| codec::decode_grain(column(row, "_type")?, column(row, "_key")?));
    Ok(Page::first(grains?, limit, |_| 0))
}

pub(crate) async fn slots(pool: &Pool, ty: &GrainType) -> Result<Vec<String>, StoreError> {
    let rows = pool.query("select * from @.read_slots(..) slot", &[&ty.as_str()]).await?;
    decoded(rows, |row| Ok(column(row, "slot")?))
}

pub(crate) async fn scan(pool: &Pool, scan: &Scan) -> Result<Page<Scanned>, StoreError> {
    let from = match &scan.from {
        Bound::Included(key) => codec::key(key),
        Bound::Excluded(key) => [codec::key(key), vec![0]].concat(),
        Bound::Unbounded => Vec::new(),
    };
    let room = if scan.wants_values { PAGE_BYTES } else { 0 };
    let arguments: [&dyn Argument; _] =
        [&scan.ty.as_str(), &scan.slot.as_str(), &from, &one_more(scan.limit), &room];
    let states = decoded(pool.query("select * from @.scan(..)", &arguments).await?, |row| {
        Ok(Scanned {
            key: codec::decode_key(column(row, "_key")?)?,
            stored: Stored { version: version(row)?, value: bytes(row, "_value")? },
            floor: pool.facts.era.decode(column(row, "_floor")?),
            writer: pool.facts.era.decode(column(row, "_writer")?),
        })
    });
    Ok(Page::first(states?, scan.limit, value_bytes))
}

pub(crate) fn value_bytes(state: &Scanned) -> usize {
    state.stored.value.as_ref().map_or(0, Bytes::len)
}

fn one_more(limit: usize) -> i64 {
    limit.clamp(1, limits::PAGE_ITEMS) as i64 + 1
}

fn decoded<T>(rows: Vec<Row>, item: impl Fn(&Row) -> Result<T, StoreError>) -> Result<Vec<T>, StoreError> {
    rows.iter().map(item).collect()
}

fn bytes(row: &Row, name: &str) -> Result<Option<Bytes>, StoreError> {
    Ok(column::<Option<Vec<u8>>>(row, name)?.map(Bytes::from))
}

fn version(row: &Row) -> Result<Version, StoreError> {
    Ok(Version(column::<i64>(row, "_version")?.cast_unsigned()))
}
