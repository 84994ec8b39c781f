//! A write buffer in front of an engine. Repeated saves of a row reach the engine once, and rows are written in batches
//! in key order. An engine is reused only after a clean close (R19), so it need not be complete before that.
//!
//! There is no background thread: when the buffer is full, `apply` first writes some rows out. So a change waits for
//! one step ([`STEP_ROWS`]), and writers are slowed to the engine's pace.

use std::{
    collections::BTreeSet,
    io,
    ops::Bound::{Excluded, Included, Unbounded},
    sync::Arc,
};

use bytes::Bytes;
use millet_core::map::HashMap;
use parking_lot::{Mutex, RwLock};
use smallvec::SmallVec;

use super::{Engine, Put, successor};

/// Rows written out at once, and about as many bytes: a millisecond of sled's time.
const STEP_ROWS: usize = 128;
const STEP_BYTES: usize = 256 << 10;
/// A change of this many bytes bypasses an empty buffer, as the millions of rows of a snapshot do.
const LARGE: usize = 1 << 20;
/// The approximate memory overhead of a row.
const ROW_BYTES: usize = 256;
/// A scan that passes this many removed keys writes them out. A queue leaves such keys before its first row.
const PASSED_ROWS: usize = 32;

/// An engine that keeps the newest changes in memory and writes them to the engine below in batches.
pub struct Memtable {
    below: Arc<dyn Engine>,
    limit: usize,
    rows: RwLock<Rows>,
    /// Held while rows move to the engine below, and during scans, which read both.
    order: Mutex<()>,
}

/// Most keys lie within the map and the set, so that comparing them misses no cache.
type Key = SmallVec<[u8; 64]>;

#[derive(Default)]
struct Rows {
    /// The new value of each changed key; `None` if it was removed.
    changed: HashMap<Key, Option<Vec<u8>>>,
    /// The keys of `changed`. Reading or overwriting a row does not pay for their order.
    keys: BTreeSet<Key>,
    bytes: usize,
    mark: Option<Bytes>,
    /// The last key that was written out; the next ones follow it.
    written: Bytes,
}

#[derive(Clone, Copy, PartialEq)]
enum Direction {
    Up,
    Down,
}

fn size(key: &[u8], value: Option<&[u8]>) -> usize {
    ROW_BYTES + key.len() + value.map_or(0, <[u8]>::len)
}

impl Rows {
    /// Copies the value. It may be a part of a log entry, all of which would stay in memory with it.
    fn put(&mut self, (key, value): &Put) {
        let value = value.as_deref();
        self.bytes += size(key, value);
        let Some(held) = self.changed.get_mut(&key[..]) else {
            self.changed.insert(Key::from_slice(key), value.map(Vec::from));
            self.keys.insert(Key::from_slice(key));
            return;
        };
        self.bytes -= size(key, held.as_deref());
        match (held, value) {
            (Some(old), Some(new)) if (new.len()..=new.len() + new.len() / 8).contains(&old.capacity()) => {
                new.clone_into(old);
            }
            (held, _) => *held = value.map(Vec::from),
        }
    }

    fn get(&self, key: &[u8]) -> Option<Option<Bytes>> {
        Some(self.changed.get(key)?.as_deref().map(Bytes::copy_from_slice))
    }

    fn row(&self, key: &[u8]) -> Put {
        (Bytes::copy_from_slice(key), self.get(key).expect("every key has a change"))
    }

    /// The next rows to write out, in key order, wrapping around at the end.
    fn next(&self) -> Vec<Put> {
        let behind = self.keys.range::<[u8], _>((Excluded(&*self.written), Unbounded));
        let (mut next, mut bytes) = (Vec::with_capacity(STEP_ROWS), 0);
        for key in behind.chain(&self.keys) {
            if next.len() >= STEP_ROWS.min(self.changed.len()) || bytes >= STEP_BYTES {
                break;
            }
            let (key, value) = self.row(key);
            bytes += size(&key, value.as_deref());
            next.push((key, value));
        }
        next
    }

    fn forget(&mut self, written: &[Put]) {
        for (key, value) in written {
            if self.changed.remove(&key[..]).is_some() {
                self.keys.remove(&key[..]);
                self.bytes -= size(key, value.as_deref());
            }
        }
    }
}

impl Memtable {
    /// Keeps about `limit` bytes of changes before `below`.
    pub fn over(below: Arc<dyn Engine>, limit: usize) -> Self {
        Self { below, limit, rows: RwLock::default(), order: Mutex::default() }
    }

    /// Writes rows out until no more than `left` bytes are here.
    fn write_out(&self, left: usize) -> io::Result<()> {
        while self.rows.read().bytes > left {
            let next = self.rows.read().next();
            self.below.apply(&next, None)?;
            // Only after the write: a reader that misses a row here looks in the engine below.
            let mut rows = self.rows.write();
            rows.forget(&next);
            rows.written = next.last().map(|(key, _)| key.clone()).unwrap_or_default();
        }
        Ok(())
    }

    /// Scans both layers. Many removed keys on the way are written out, so that the next scan need not pass them.
    fn scan_in(
        &self,
        direction: Direction,
        start: &[u8],
        items: usize,
        bytes: usize,
    ) -> io::Result<Vec<(Bytes, Bytes)>> {
        let _order = self.order.lock();
        let (mut found, mut removed, mut size) = (Vec::new(), Vec::new(), 0);
        let mut next = Some(Bytes::copy_from_slice(start));
        'pages: while let Some(start) = next {
            let wanted = (items - found.len()).saturating_add(removed.len());
            let below = match direction {
                Direction::Up => self.below.scan(&start, wanted, bytes - size)?,
                Direction::Down => self.below.scan_back(&start, wanted, bytes - size)?,
            };
            // The engine may have more rows beyond this key, so the merge stops there.
            let last = below.last().map(|(key, _)| key.clone());
            let (rows, end) = (self.rows.read(), last.as_deref().map_or(Unbounded, Included));
            let keys: &mut dyn Iterator<Item = _> = match direction {
                Direction::Up => &mut rows.keys.range::<[u8], _>((Included(&*start), end)),
                Direction::Down => &mut rows.keys.range::<[u8], _>((end, Excluded(&*start))).rev(),
            };
            for (key, value) in merged(direction, below, (&rows, keys)) {
                let Some(value) = value else {
                    removed.push((key, None));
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
        if removed.len() >= PASSED_ROWS {
            self.below.apply(&removed, None)?;
            self.rows.write().forget(&removed);
        }
        Ok(found)
    }

    /// Writes all rows out, then the mark.
    fn write_all(&self) -> io::Result<()> {
        self.write_out(0)?;
        let mark = self.rows.read().mark.clone();
        if let Some(mark) = mark {
            self.below.apply(&[], Some(&mark))?;
            self.rows.write().mark = None;
        }
        Ok(())
    }
}

impl Engine for Memtable {
    fn name(&self) -> &'static str {
        self.below.name()
    }

    fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        let changed = self.rows.read().get(key);
        changed.map_or_else(|| self.below.get(key), Ok)
    }

    fn apply(&self, puts: &[Put], mark: Option<&[u8]>) -> io::Result<()> {
        let _order = self.order.lock();
        self.write_out(self.limit)?;
        let is_large = puts.iter().map(|(key, value)| size(key, value.as_deref())).sum::<usize>() >= LARGE;
        // With older rows here, a reader would find one part of the change and not the other.
        let goes_past = is_large && self.rows.read().changed.is_empty();
        if goes_past {
            self.below.apply(puts, None)?;
        }
        let mut rows = self.rows.write();
        if !goes_past {
            puts.iter().for_each(|put| rows.put(put));
        }
        if let Some(mark) = mark {
            rows.mark = Some(Bytes::copy_from_slice(mark));
        }
        Ok(())
    }

    fn scan(&self, from: &[u8], items: usize, bytes: usize) -> io::Result<Vec<(Bytes, Bytes)>> {
        self.scan_in(Direction::Up, from, items, bytes)
    }

    fn scan_back(&self, below: &[u8], items: usize, bytes: usize) -> io::Result<Vec<(Bytes, Bytes)>> {
        self.scan_in(Direction::Down, below, items, bytes)
    }

    fn mark(&self) -> io::Result<Option<Bytes>> {
        let mark = self.rows.read().mark.clone();
        mark.map_or_else(|| self.below.mark(), |mark| Ok(Some(mark)))
    }

    fn guard(&self) -> io::Result<()> {
        let _order = self.order.lock();
        self.write_all()?;
        self.below.guard()
    }

    fn wipe(&self) -> io::Result<()> {
        let _order = self.order.lock();
        *self.rows.write() = Rows::default();
        self.below.wipe()
    }

    fn close(&self) -> io::Result<()> {
        let _order = self.order.lock();
        self.write_all()?;
        self.below.close()
    }
}

/// Merges both in the scan's order. For a key in both, the changed row wins.
fn merged<'a>(
    direction: Direction,
    below: Vec<(Bytes, Bytes)>,
    (rows, changed): (&Rows, impl Iterator<Item = &'a Key>),
) -> impl Iterator<Item = Put> {
    let (mut below, mut changed) = (below.into_iter().peekable(), changed.peekable());
    std::iter::from_fn(move || {
        let Some(key) = changed.peek().map(|key| &key[..]) else {
            return below.next().map(|(key, value)| (key, Some(value)));
        };
        let is_first = |below: &[u8]| if direction == Direction::Up { below < key } else { below > key };
        if let Some((key, value)) = below.next_if(|(below, _)| is_first(below)) {
            return Some((key, Some(value)));
        }
        below.next_if(|(below, _)| below == key);
        changed.next().map(|key| rows.row(key))
    })
}
