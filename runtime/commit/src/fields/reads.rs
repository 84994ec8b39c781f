//! Remembers which rows with unknown fields a grain's code has read by their keys, since each was last saved.
//!
//! For a row without an `id`, that is how `pairing` tells a renamed row from a replaced one.

use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicBool, Ordering},
};

use xxhash_rust::xxh3::xxh3_64;

use super::rows::{Row, Rows};

/// A paged table remembers so many rows. Beyond that, a read counts for all rows until the next save.
const PAGED_ROWS: usize = 4096;

/// Whether a row in memory was read. Shared turns set it too.
#[derive(Default)]
pub(crate) struct ReadCell(AtomicBool);

/// The hashes of the keys that a paged table has read.
#[derive(Default)]
pub(crate) struct PagedReads(BTreeSet<u64>);

impl Row {
    #[inline]
    pub(crate) fn note_read(&self) {
        if self.has_unknown {
            self.read.0.store(true, Ordering::Relaxed);
        }
    }
}

impl Rows {
    pub(crate) fn was_read(&self, key: &[u8], row: &Row) -> bool {
        let has_key = |reads: &PagedReads| reads.is_full() || reads.0.contains(&xxh3_64(key));
        row.read.0.load(Ordering::Relaxed)
            || self.paging.as_ref().is_some_and(|paging| paging.reads.lock().as_deref().is_some_and(has_key))
    }

    /// Does nothing for a table that is loaded whole.
    pub(crate) fn note_paged_read(&self, key: &[u8]) {
        let Some(paging) = &self.paging else { return };
        let mut reads = paging.reads.lock();
        let reads = reads.get_or_insert_default();
        if !reads.is_full() {
            reads.0.insert(xxh3_64(key));
        }
    }

    /// The touched rows are saved.
    #[cold]
    pub(crate) fn forget_reads(&mut self) {
        let mut paged = self.paging.as_mut().and_then(|paging| paging.reads.get_mut().as_mut());
        if let Some(reads) = paged.as_mut().filter(|reads| reads.is_full()) {
            reads.0.clear();
        }
        for key in self.before.keys() {
            if let Some(reads) = &mut paged {
                reads.0.remove(&xxh3_64(key));
            } else if let Some(row) = self.held.get_mut(key) {
                row.read = ReadCell::default();
            }
        }
    }
}

impl PagedReads {
    fn is_full(&self) -> bool {
        self.0.len() >= PAGED_ROWS
    }
}
