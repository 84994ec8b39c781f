//! Changed rows in memory, and scans of them on top of an engine. Both write buffers are made of these.

use std::{
    collections::BTreeSet,
    io,
    ops::Bound::{Excluded, Included, Unbounded},
};

use bytes::Bytes;
use millet_core::map::HashMap;
use smallvec::SmallVec;

use super::{Engine, Put, successor};

/// Rows written out at once, and about as many bytes: a millisecond of sled's time.
const STEP_ROWS: usize = 128;
const STEP_BYTES: usize = 256 << 10;
/// The approximate memory overhead of a row.
const ROW_BYTES: usize = 256;
/// A scan that passes this many removed keys clears them away. A queue leaves such keys before its first row.
pub(super) const PASSED_ROWS: usize = 32;
/// The most keys that wait for their order. Ordering them takes about a millisecond, in which nobody can read.
const UNORDERED_KEYS: usize = 4096;

/// Most keys lie within the map and the set, so that comparing them misses no cache.
type Key = SmallVec<[u8; 64]>;

#[derive(Default)]
pub(super) struct Changes {
    /// The new value of each changed key; `None` if it was removed.
    changed: HashMap<Key, Option<Vec<u8>>>,
    /// The keys of `changed`. Reading or overwriting a row does not pay for their order.
    keys: BTreeSet<Key>,
    /// The keys that are not in `keys` yet.
    unordered: HashMap<Key, ()>,
    pub(super) bytes: usize,
    pub(super) mark: Option<Bytes>,
    /// The last key that was written out; the next ones follow it.
    pub(super) written: Bytes,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Direction {
    Up,
    Down,
}

/// The arguments of [`Engine::scan`] or [`Engine::scan_back`].
#[derive(Clone, Copy)]
pub(super) struct Scan<'a> {
    pub(super) direction: Direction,
    pub(super) start: &'a [u8],
    pub(super) items: usize,
    pub(super) bytes: usize,
}

type Page = Vec<(Bytes, Bytes)>;

/// A removed key that a scan has passed.
pub(super) struct Removed {
    pub(super) key: Bytes,
    pub(super) hides_a_row: bool,
}

impl Scan<'_> {
    pub(super) fn of(self, engine: &dyn Engine) -> io::Result<Page> {
        match self.direction {
            Direction::Up => engine.scan(self.start, self.items, self.bytes),
            Direction::Down => engine.scan_back(self.start, self.items, self.bytes),
        }
    }
}

pub(super) fn size(key: &[u8], value: Option<&[u8]>) -> usize {
    ROW_BYTES + key.len() + value.map_or(0, <[u8]>::len)
}

impl Changes {
    pub(super) fn put(&mut self, put: &Put) {
        if self.set(put) {
            self.keys.insert(Key::from_slice(&put.0));
        }
    }

    /// As [`put`](Self::put), but [`order`](Self::order) must come before the rows are read in order. A row that is
    /// forgotten before that, as most index entries of busy grains are, never enters the tree.
    pub(super) fn put_unordered(&mut self, put: &Put) {
        if self.set(put) {
            self.unordered.insert(Key::from_slice(&put.0), ());
        }
        if self.unordered.len() >= UNORDERED_KEYS {
            self.order();
        }
    }

    pub(super) fn is_ordered(&self) -> bool {
        self.unordered.is_empty()
    }

    pub(super) fn order(&mut self) {
        self.keys.extend(self.unordered.drain().map(|(key, ())| key));
    }

    /// Copies the value, which may be a part of a log entry that would stay in memory with it. True if the key is new.
    fn set(&mut self, (key, value): &Put) -> bool {
        let value = value.as_deref();
        self.bytes += size(key, value);
        let Some(held) = self.changed.get_mut(&key[..]) else {
            self.changed.insert(Key::from_slice(key), value.map(Vec::from));
            return true;
        };
        self.bytes -= size(key, held.as_deref());
        match (held, value) {
            (Some(old), Some(new)) if (new.len()..=new.len() + new.len() / 8).contains(&old.capacity()) => {
                new.clone_into(old);
            }
            (held, _) => *held = value.map(Vec::from),
        }
        false
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<Option<Bytes>> {
        Some(self.changed.get(key)?.as_deref().map(Bytes::copy_from_slice))
    }

    /// Whether the key has a new value here.
    pub(super) fn has_value(&self, key: &[u8]) -> bool {
        self.changed.get(key).is_some_and(Option::is_some)
    }

    fn keys(&self) -> &BTreeSet<Key> {
        assert!(self.is_ordered(), "a read in order would miss rows");
        &self.keys
    }

    fn row(&self, key: &[u8]) -> Put {
        (Bytes::copy_from_slice(key), self.get(key).expect("every key has a change"))
    }

    /// The next rows to write out, in key order, wrapping around at the end.
    pub(super) fn next(&self) -> Vec<Put> {
        let behind = self.keys().range::<[u8], _>((Excluded(&*self.written), Unbounded));
        let (mut next, mut bytes) = (Vec::with_capacity(STEP_ROWS), 0);
        for key in behind.chain(self.keys()) {
            if next.len() >= STEP_ROWS.min(self.changed.len()) || bytes >= STEP_BYTES {
                break;
            }
            let (key, value) = self.row(key);
            bytes += size(&key, value.as_deref());
            next.push((key, value));
        }
        next
    }

    pub(super) fn forget(&mut self, written: &[Put]) {
        for (key, _) in written {
            if let Some(value) = self.changed.remove(&key[..]) {
                if self.unordered.remove(&key[..]).is_none() {
                    self.keys.remove(&key[..]);
                }
                self.bytes -= size(key, value.as_deref());
            }
        }
    }

    /// All rows, in key order.
    pub(super) fn all(&self) -> Vec<Put> {
        self.keys().iter().map(|key| self.row(key)).collect()
    }

    /// Scans these changes on top of the rows that `below` finds.
    pub(super) fn scan(
        &self,
        Scan { direction, start, items, bytes }: Scan<'_>,
        below: impl Fn(Scan<'_>) -> io::Result<Page>,
    ) -> io::Result<(Page, Vec<Removed>)> {
        let (mut found, mut removed, mut size) = (Vec::new(), Vec::new(), 0);
        let mut next = Some(Bytes::copy_from_slice(start));
        'pages: while let Some(start) = next {
            let wanted = (items - found.len()).saturating_add(removed.len());
            let below = below(Scan { direction, start: &start, items: wanted, bytes: bytes - size })?;
            // The engine may have more rows beyond this key, so the merge stops there.
            let last = below.last().map(|(key, _)| key.clone());
            let end = last.as_deref().map_or(Unbounded, Included);
            let keys: &mut dyn Iterator<Item = _> = match direction {
                Direction::Up => &mut self.keys().range::<[u8], _>((Included(&*start), end)),
                Direction::Down => &mut self.keys().range::<[u8], _>((end, Excluded(&*start))).rev(),
            };
            for ((key, value), hides_a_row) in merged(direction, below, (self, keys)) {
                let Some(value) = value else {
                    removed.push(Removed { key, hides_a_row });
                    continue;
                };
                size += key.len() + value.len();
                found.push((key, value));
                if found.len() >= items || size >= bytes {
                    break 'pages;
                }
            }
            next = last.clone().map(|last| if direction == Direction::Up { successor(&last) } else { last });
        }
        Ok((found, removed))
    }
}

/// Merges both in the scan's order. For a key in both, the changed row wins, and the flag is set.
fn merged<'a>(
    direction: Direction,
    below: Vec<(Bytes, Bytes)>,
    (rows, changed): (&Changes, impl Iterator<Item = &'a Key>),
) -> impl Iterator<Item = (Put, bool)> {
    let (mut below, mut changed) = (below.into_iter().peekable(), changed.peekable());
    std::iter::from_fn(move || {
        let Some(key) = changed.peek().map(|key| &key[..]) else {
            return below.next().map(|(key, value)| ((key, Some(value)), false));
        };
        let is_first = |below: &[u8]| if direction == Direction::Up { below < key } else { below > key };
        if let Some((key, value)) = below.next_if(|(below, _)| is_first(below)) {
            return Some(((key, Some(value)), false));
        }
        let hides_a_row = below.next_if(|(below, _)| below == key).is_some();
        changed.next().map(|key| (rows.row(key), hides_a_row))
    })
}
