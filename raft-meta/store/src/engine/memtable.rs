//! The write buffer in front of sled. Repeated saves of a row reach the engine once, and rows are written in batches
//! in key order. sled is reused only after a clean close (R19), so it need not be complete before that.
//!
//! There is no background thread: when the buffer is full, `apply` first writes some rows out. So a change waits for
//! one step, and writers are slowed to the engine's pace.

use std::{io, slice, sync::Arc};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock, RwLockReadGuard};

use super::{
    Engine, Put,
    changes::{Changes, Direction, PASSED_ROWS, Scan, size},
};

/// A change of this many bytes bypasses an empty buffer, as the millions of rows of a snapshot do.
const LARGE: usize = 1 << 20;

/// An engine that keeps the newest changes in memory and writes them to the engine below in batches.
pub struct Memtable {
    below: Arc<dyn Engine>,
    limit: usize,
    rows: RwLock<Changes>,
    /// Held while rows move to the engine below, and during scans, which read both.
    order: Mutex<()>,
}

impl Memtable {
    /// Keeps about `limit` bytes of changes before `below`, which must not be reused after a crash: it gets parts of
    /// entries. [`buffered`](super::buffered) chooses the right buffer.
    pub fn over(below: Arc<dyn Engine>, limit: usize) -> Self {
        Self { below, limit, rows: RwLock::default(), order: Mutex::default() }
    }

    /// The rows, for reading them in order. The caller holds `order`, so none is added meanwhile.
    fn ordered(&self) -> RwLockReadGuard<'_, Changes> {
        if !self.rows.read().is_ordered() {
            self.rows.write().order();
        }
        self.rows.read()
    }

    /// Writes rows out until no more than `left` bytes are here.
    fn write_out(&self, left: usize) -> io::Result<()> {
        while self.rows.read().bytes > left {
            let next = self.ordered().next();
            self.below.apply(&next, None)?;
            // Only after the write: a reader that misses a row here looks in the engine below.
            let mut rows = self.rows.write();
            rows.forget(&next);
            rows.written = next.last().map(|(key, _)| key.clone()).unwrap_or_default();
        }
        Ok(())
    }

    /// The positions of the puts that remove a row which only the buffer has. Such a row can go without a trace. Otherwise
    /// index entries and messages, which live briefly, would fill the buffer with removed keys.
    fn unwritten_removals(&self, puts: &[Put]) -> io::Result<Vec<usize>> {
        let mut positions = Vec::new();
        for (at, (key, value)) in puts.iter().enumerate() {
            let is_buffered = value.is_none() && self.rows.read().has_value(key);
            if is_buffered && self.below.get(key)?.is_none() {
                positions.push(at);
            }
        }
        Ok(positions)
    }

    /// Scans both layers. Many removed keys on the way are written out, so that the next scan need not pass them.
    fn scan_layers(&self, scan: Scan<'_>) -> io::Result<Vec<(Bytes, Bytes)>> {
        let _order = self.order.lock();
        let (found, removed) = self.ordered().scan(scan, |scan| scan.of(&*self.below))?;
        if removed.len() >= PASSED_ROWS {
            let removed = Vec::from_iter(removed.into_iter().map(|removed| (removed.key, None)));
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
        let goes_past = is_large && self.rows.read().bytes == 0;
        if goes_past {
            self.below.apply(puts, None)?;
        }
        let puts = if goes_past { &[] } else { puts };
        let mut unwritten = self.unwritten_removals(puts)?.into_iter().peekable();
        let mut rows = self.rows.write();
        for (at, put) in puts.iter().enumerate() {
            match unwritten.next_if_eq(&at) {
                Some(_) => rows.forget(slice::from_ref(put)),
                None => rows.put_unordered(put),
            }
        }
        if let Some(mark) = mark {
            rows.mark = Some(Bytes::copy_from_slice(mark));
        }
        Ok(())
    }

    fn scan(&self, from: &[u8], items: usize, bytes: usize) -> io::Result<Vec<(Bytes, Bytes)>> {
        self.scan_layers(Scan { direction: Direction::Up, start: from, items, bytes })
    }

    fn scan_back(&self, below: &[u8], items: usize, bytes: usize) -> io::Result<Vec<(Bytes, Bytes)>> {
        self.scan_layers(Scan { direction: Direction::Down, start: below, items, bytes })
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
        *self.rows.write() = Changes::default();
        self.below.wipe()
    }

    fn close(&self) -> io::Result<()> {
        let _order = self.order.lock();
        self.write_all()?;
        self.below.close()
    }
}
