//! Paged lists of receivers and states. A query asks for one extra item, which shows whether the list goes on.

use std::ops::{Bound, RangeInclusive};

use bytes::Bytes;
use millet_core::{
    GrainId, GrainType, limits,
    store::{MessageId, Page, Scan, Scanned, StoreError, Stored, Version},
};
use tokio_postgres::Row;

use crate::{
    codec,
    connection::{Argument, column},
    pool::Pool,
};

pub(crate) const PAGE_BYTES: i64 = limits::PAGE_BYTES as i64;

/// The grains that have a message with one of these times.
pub(crate) async fn due(
    pool: &Pool,
    times_ms: RangeInclusive<u64>,
    after: Option<&GrainId>,
    limit: usize,
) -> Result<Page<GrainId>, StoreError> {
    let [first, last] =
        [*times_ms.start(), *times_ms.end()].map(|ms| ms.min(MessageId::NEVER_MS).cast_signed());
    let (ty, key) = after.map(|grain| (grain.ty.as_str(), codec::key(&grain.key))).unwrap_or_default();
    let arguments: [&dyn Argument; _] =
        [&first, &last, &after.map_or(i64::MIN, codec::hash), &ty, &key, &one_more(limit)];
    let rows = pool.query("select * from @.read_due(..)", &arguments).await?;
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

pub(crate) fn one_more(limit: usize) -> i64 {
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
