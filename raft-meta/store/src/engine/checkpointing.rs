//! The write buffer in front of an engine with checkpoints. A full buffer is frozen between two changes, and another
//! thread commits it whole, with its mark. So a checkpoint always ends at an entry's boundary (S1), and `apply` waits
//! only when the next buffer is full before that commit has ended.

use std::{io, sync::Arc};

use bytes::Bytes;
use millet_core::world::Threads;
use parking_lot::{Mutex, RwLock, RwLockUpgradableReadGuard};

use super::{
    Checkpoints, Engine, Put,
    changes::{Changes, Direction, PASSED_ROWS, Scan, size},
    read_ahead::ReadAhead,
};

/// A buffer whose rows are overwritten is frozen after this many times its limit. That bounds what a start applies again.
const WORK_FACTOR: usize = 4;
/// Rows are read ahead once the engine has this many times the buffer's limit. A smaller one is mostly cached.
const READ_AHEAD_FACTOR: u64 = 16;

/// An engine that keeps the newest changes in memory, and makes a checkpoint of them from time to time.
pub(super) struct Checkpointing {
    shared: Arc<Shared>,
    checkpoints: Arc<dyn Checkpoints>,
    threads: Arc<dyn Threads>,
    limit: usize,
    read_ahead: ReadAhead,
}

struct Shared {
    below: Arc<dyn Engine>,
    layers: RwLock<Layers>,
    /// Held while a buffer is frozen or committed.
    committing: Mutex<()>,
}

#[derive(Default)]
struct Layers {
    active: Changes,
    /// Empty, unless it is on its way to the engine.
    frozen: Arc<Changes>,
    /// The bytes put into `active`, and those of the removed rows that scans had to pass.
    work_bytes: usize,
}

impl Shared {
    /// Commits the frozen buffer. The caller holds `committing`.
    fn commit(&self) -> io::Result<()> {
        let frozen = Arc::clone(&self.layers.read().frozen);
        if frozen.bytes > 0 || frozen.mark.is_some() {
            self.below.apply(&frozen.all(), frozen.mark.as_deref())?;
            // Only after the commit: a reader that misses a row here looks in the engine below.
            self.layers.write().frozen = Arc::default();
        }
        Ok(())
    }

    fn freeze(&self) -> io::Result<()> {
        let _one = self.committing.lock();
        self.commit()?;
        let mut layers = self.layers.write();
        *layers = Layers { frozen: Arc::new(std::mem::take(&mut layers.active)), ..Layers::default() };
        Ok(())
    }

    fn finish(&self) -> io::Result<()> {
        let _one = self.committing.lock();
        self.commit()
    }
}

impl Checkpointing {
    pub(super) fn over(
        below: Arc<dyn Engine>,
        checkpoints: Arc<dyn Checkpoints>,
        limit: usize,
        threads: Arc<dyn Threads>,
    ) -> Self {
        let read_ahead = ReadAhead::new(&below);
        let shared = Arc::new(Shared { below, layers: RwLock::default(), committing: Mutex::default() });
        Self { shared, checkpoints, threads, limit, read_ahead }
    }

    fn scan_layers(&self, scan: Scan<'_>) -> io::Result<Vec<(Bytes, Bytes)>> {
        let (layers, below) = (self.shared.layers.upgradable_read(), &*self.shared.below);
        let (found, removed) = layers.active.scan(scan, |scan| match layers.frozen.bytes {
            0 => scan.of(below),
            _ => Ok(layers.frozen.scan(scan, |scan| scan.of(below))?.0),
        })?;
        if removed.len() >= PASSED_ROWS {
            let mut layers = RwLockUpgradableReadGuard::upgrade(layers);
            for removed in removed {
                match removed.hides_a_row {
                    true => layers.work_bytes += size(&removed.key, None),
                    false => layers.active.forget(&[(removed.key, None)]),
                }
            }
        }
        Ok(found)
    }
}

impl Engine for Checkpointing {
    fn name(&self) -> &'static str {
        self.shared.below.name()
    }

    fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        self.checkpoints.check()?;
        let layers = self.shared.layers.read();
        let changed = layers.active.get(key).or_else(|| layers.frozen.get(key));
        drop(layers);
        changed.map_or_else(|| self.shared.below.get(key), Ok)
    }

    fn read_ahead(&self, keys: &mut dyn Iterator<Item = Bytes>) {
        if self.checkpoints.bytes() / READ_AHEAD_FACTOR > self.limit as u64 {
            let layers = self.shared.layers.read();
            let unbuffered = keys.filter(|key| layers.active.get(key).is_none()).collect();
            drop(layers);
            self.read_ahead.request(unbuffered, &*self.threads);
        }
    }

    fn apply(&self, puts: &[Put], mark: Option<&[u8]>) -> io::Result<()> {
        self.checkpoints.check()?;
        let mut layers = self.shared.layers.write();
        for put in puts {
            layers.work_bytes += size(&put.0, put.1.as_deref());
            layers.active.put(put);
        }
        if let Some(mark) = mark {
            layers.active.mark = Some(Bytes::copy_from_slice(mark));
        }
        if layers.active.bytes.max(layers.work_bytes / WORK_FACTOR) <= self.limit {
            return Ok(());
        }
        drop(layers);
        self.shared.freeze()?;
        let shared = Arc::clone(&self.shared);
        // After a failure the buffer stays frozen, and the next call of the engine reports the cause.
        self.threads.spawn("checkpoint", Box::new(move || drop(shared.finish())))
    }

    fn scan(&self, start: &[u8], items: usize, bytes: usize) -> io::Result<Vec<(Bytes, Bytes)>> {
        self.scan_layers(Scan { direction: Direction::Up, start, items, bytes })
    }

    fn scan_back(&self, start: &[u8], items: usize, bytes: usize) -> io::Result<Vec<(Bytes, Bytes)>> {
        self.scan_layers(Scan { direction: Direction::Down, start, items, bytes })
    }

    fn mark(&self) -> io::Result<Option<Bytes>> {
        self.checkpoints.check()?;
        let layers = self.shared.layers.read();
        let mark = layers.active.mark.clone().or_else(|| layers.frozen.mark.clone());
        drop(layers);
        mark.map_or_else(|| self.shared.below.mark(), |mark| Ok(Some(mark)))
    }

    fn guard(&self) -> io::Result<()> {
        self.shared.freeze()?;
        self.shared.finish()?;
        self.shared.below.guard()
    }

    fn wipe(&self) -> io::Result<()> {
        let _one = self.shared.committing.lock();
        *self.shared.layers.write() = Layers::default();
        self.shared.below.wipe()
    }

    fn close(&self) -> io::Result<()> {
        self.guard().and(self.shared.below.close())
    }

    fn checkpoints(&self) -> Option<Arc<dyn Checkpoints>> {
        Some(Arc::clone(&self.checkpoints))
    }
}
