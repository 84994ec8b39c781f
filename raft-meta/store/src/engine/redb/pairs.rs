//! Keeps a state's head and value in one leaf. Their keys differ only in the first byte, so they would lie far apart,
//! and a save would read and rewrite two paths of the tree. In a large store both are outside the cache.
//!
//! A *pair* is one row of a second table, under the rest of the key. Both keys stay in the first table, with empty
//! values, so that scans find them in order. A save leaves those alone.

use std::{collections::BTreeMap, ops::RangeInclusive};

use bytes::Bytes;
use redb::{
    AccessGuard, ReadOnlyTable, ReadTransaction, ReadableTable, Table, TableDefinition, WriteTransaction,
};

use super::super::{Put, page};

type Slice = &'static [u8];
type Page = Vec<(Bytes, Bytes)>;

const ROWS: TableDefinition<'_, Slice, Slice> = TableDefinition::new("rows");
const PAIRS: TableDefinition<'_, Slice, (Slice, Slice)> = TableDefinition::new("pairs");

/// The first bytes of the keys of heads and of values (`state::rows`).
const KINDS: [u8; 2] = *b"hv";
/// The values that join their heads. Many shorter ones share a leaf. Longer ones would slow down scans of heads, and
/// changes of a head alone.
const PAIRED_BYTES: RangeInclusive<usize> = 1024..=16 << 10;

/// The new head and the new value, each `None` if it is unchanged.
type Halves<'a> = [Option<Option<&'a [u8]>>; 2];

/// The rows of one commit.
pub(super) struct Reader {
    rows: ReadOnlyTable<Slice, Slice>,
    pairs: ReadOnlyTable<Slice, (Slice, Slice)>,
}

impl Reader {
    pub(super) fn open(tx: &ReadTransaction) -> Result<Self, redb::Error> {
        Ok(Self { rows: tx.open_table(ROWS)?, pairs: tx.open_table(PAIRS)? })
    }

    pub(super) fn scan(&self, from: &[u8], items: usize, bytes: usize) -> Result<Page, redb::Error> {
        page(self.rows.range(from..)?.map(|found| self.row(found)), items, bytes)
    }

    pub(super) fn scan_back(&self, to: &[u8], items: usize, bytes: usize) -> Result<Page, redb::Error> {
        page(self.rows.range(..to)?.rev().map(|found| self.row(found)), items, bytes)
    }

    fn row(
        &self,
        found: redb::Result<(AccessGuard<'_, Slice>, AccessGuard<'_, Slice>)>,
    ) -> Result<(Bytes, Bytes), redb::Error> {
        let (key, value) = found?;
        let paired = match split(key.value()) {
            Some((half, name)) if value.value().is_empty() => read_half(&self.pairs, half, name)?,
            _ => None,
        };
        Ok((copied(&key), paired.unwrap_or_else(|| copied(&value))))
    }
}

pub(super) fn get(tx: &ReadTransaction, key: &[u8]) -> Result<Option<Bytes>, redb::Error> {
    if let Some((half, name)) = split(key)
        && let Some(value) = read_half(&tx.open_table(PAIRS)?, half, name)?
    {
        return Ok(Some(value));
    }
    Ok(tx.open_table(ROWS)?.get(key)?.as_ref().map(copied))
}

/// Makes the changes, and tells `report` the key, old value and new value of each row that it writes.
pub(super) fn change(
    tx: &WriteTransaction,
    puts: &[Put],
    report: impl FnMut(&[u8], Option<&[u8]>, Option<&[u8]>) -> redb::Result,
) -> Result<(), redb::Error> {
    let mut writer = Writer { rows: tx.open_table(ROWS)?, pairs: tx.open_table(PAIRS)?, report };
    let mut states = BTreeMap::<_, Halves<'_>>::new();
    for (key, value) in puts {
        match split(key) {
            Some((half, name)) => states.entry(name).or_default()[half] = Some(value.as_deref()),
            None => writer.change_row(key, value.as_deref())?,
        }
    }
    Ok(states.into_iter().try_for_each(|(name, halves)| writer.change_state(name, halves))?)
}

struct Writer<'tx, F> {
    rows: Table<'tx, Slice, Slice>,
    pairs: Table<'tx, Slice, (Slice, Slice)>,
    report: F,
}

impl<F: FnMut(&[u8], Option<&[u8]>, Option<&[u8]>) -> redb::Result> Writer<'_, F> {
    fn change_row(&mut self, key: &[u8], new: Option<&[u8]>) -> redb::Result {
        let old = replace(&mut self.rows, key, new)?;
        (self.report)(key, old.as_ref().map(AccessGuard::value), new)
    }

    fn change_state(&mut self, name: &[u8], halves: Halves<'_>) -> redb::Result {
        let keys = KINDS.map(|kind| [&[kind], name].concat());
        let old_pair = self.pairs.get(name)?.map(|pair| <[&[u8]; 2]>::from(pair.value()).map(Vec::from));
        let old_half = |half: usize| old_pair.as_ref().map(|pair| &pair[half][..]);
        let [head, value] = [0, 1].map(|half| halves[half].or(old_half(half).map(Some)));
        let paired_value = value.flatten().filter(|value| PAIRED_BYTES.contains(&value.len()));
        // A copy brings all heads before the first value.
        let stored_head = match (head, paired_value) {
            (None, Some(_)) => self.rows.get(&keys[0][..])?.as_ref().map(copied),
            _ => None,
        };
        let head = head.or(stored_head.as_deref().map(Some));
        let new_pair = head.flatten().zip(paired_value);
        if let Some(pair) = new_pair {
            self.pairs.insert(name, pair)?;
        } else if old_pair.is_some() {
            self.pairs.remove(name)?;
        }
        for (half, (key, new)) in keys.iter().zip([head, value]).enumerate() {
            let Some(new) = new else { continue };
            let old_row = match (&old_pair, new_pair) {
                (Some(_), Some(_)) => None,
                (None, Some(_)) => replace(&mut self.rows, key, Some(&[]))?,
                (_, None) => replace(&mut self.rows, key, new)?,
            };
            (self.report)(key, old_half(half).or(old_row.as_ref().map(AccessGuard::value)), new)?;
        }
        Ok(())
    }
}

/// Which half of a pair the key can be, and that pair's name.
fn split(key: &[u8]) -> Option<(usize, &[u8])> {
    let (kind, name) = key.split_first()?;
    Some((KINDS.iter().position(|other| other == kind)?, name))
}

fn read_half(
    pairs: &impl ReadableTable<Slice, (Slice, Slice)>,
    half: usize,
    name: &[u8],
) -> redb::Result<Option<Bytes>> {
    Ok(pairs.get(name)?.map(|pair| Bytes::copy_from_slice(<[&[u8]; 2]>::from(pair.value())[half])))
}

fn replace<'a>(
    rows: &'a mut Table<'_, Slice, Slice>,
    key: &[u8],
    value: Option<&[u8]>,
) -> redb::Result<Option<AccessGuard<'a, Slice>>> {
    match value {
        Some(value) => rows.insert(key, value),
        None => rows.remove(key),
    }
}

pub(super) fn copied(bytes: &AccessGuard<'_, Slice>) -> Bytes {
    Bytes::copy_from_slice(bytes.value())
}
