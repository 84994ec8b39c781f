//! An engine that is a map, for tests that count what the machine asks of one.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicUsize, Ordering},
};

use millet_store::engine::Put;

use super::*;

#[derive(Default)]
pub struct Map {
    rows: Mutex<BTreeMap<Bytes, Bytes>>,
    mark: Mutex<Option<Bytes>>,
    pub reads: AtomicUsize,
    pub scans: AtomicUsize,
    /// Rows of each `apply`.
    pub batches: Mutex<Vec<usize>>,
}

/// A machine with so much memory, in which entry 1 has opened so many grains under `token(5)`.
pub fn opened(grains: u64, memory: Option<u64>) -> (StateGroup, Arc<Map>) {
    let map = Arc::new(Map::default());
    let mut group = StateGroup::open_within(map.clone(), memory).unwrap();
    next(&mut group, (0..grains).map(|n| open(n, token(5))));
    (group, map)
}

/// Applies the next entry.
pub fn next(group: &mut StateGroup, ops: impl IntoIterator<Item = Op>) -> Vec<StateResult> {
    results(group, group.applied().index + 1, ops.into_iter().collect())
}

impl Engine for Map {
    fn name(&self) -> &'static str {
        "map"
    }
    fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        Ok(self.rows.lock().get(key).cloned())
    }
    fn apply(&self, puts: &[Put], mark: Option<&[u8]>) -> io::Result<()> {
        self.batches.lock().push(puts.len());
        for (key, value) in puts {
            match value {
                Some(value) => self.rows.lock().insert(key.clone(), value.clone()),
                None => self.rows.lock().remove(key),
            };
        }
        if let Some(mark) = mark {
            *self.mark.lock() = Some(Bytes::copy_from_slice(mark));
        }
        Ok(())
    }
    fn scan(&self, from: &[u8], items: usize, bytes: usize) -> io::Result<Vec<(Bytes, Bytes)>> {
        self.scans.fetch_add(1, Ordering::Relaxed);
        Ok(memtable::scanned(&self.rows.lock(), from, items, bytes))
    }
    fn mark(&self) -> io::Result<Option<Bytes>> {
        Ok(self.mark.lock().clone())
    }
    fn guard(&self) -> io::Result<()> {
        Ok(())
    }
    fn wipe(&self) -> io::Result<()> {
        self.rows.lock().clear();
        *self.mark.lock() = None;
        Ok(())
    }
    fn close(&self) -> io::Result<()> {
        Ok(())
    }
}
