//! Remembers which rows with unknown fields a grain's code has read.
//!
//! Code that has not read a row cannot insert an update of it. For a row without an `id`, `pairing` has no better evidence.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU8, Ordering},
};

use xxhash_rust::xxh3::xxh3_64;

use super::rows::{Row, Rows};

/// A paged table remembers so many rows. Beyond that, a read counts for all rows until the next save.
const PAGED_ROWS: usize = 4096;

/// How an activation has read a row.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Read {
    #[default]
    Never,
    /// In a range, or before the row's last save.
    Seen,
    /// By its key, since its last save.
    ByKey,
}

/// The [`Read`] of a row in memory. Shared turns raise it.
#[derive(Default)]
pub(crate) struct ReadCell(AtomicU8);

/// The [`Read`]s of a paged table, by the hashes of their keys.
#[derive(Default)]
pub(crate) struct PagedReads {
    by_key: BTreeMap<u64, Read>,
    /// The highest that has found no room.
    overflow: Read,
}

impl Row {
    #[inline]
    pub(crate) fn note_read(&self, read: Read) {
        if self.has_unknown {
            self.read.0.fetch_max(read as u8, Ordering::Relaxed);
        }
    }
}

impl Rows {
    pub(crate) fn read_of(&self, key: &[u8], row: &Row) -> Read {
        let held = [Read::Never, Read::Seen, Read::ByKey][usize::from(row.read.0.load(Ordering::Relaxed))];
        let paged = self.paging.as_ref().and_then(|paging| Some(paging.reads.lock().as_ref()?.of(key)));
        held.max(paged.unwrap_or_default())
    }

    /// Does nothing for a table that is loaded whole.
    #[inline]
    pub(crate) fn note_paged_read(&self, key: &[u8], read: Read) {
        if let Some(paging) = self.paging.as_ref().filter(|_| self.slot.has_unknown()) {
            paging.reads.lock().get_or_insert_default().note(key, read);
        }
    }

    /// The touched rows are saved. The code may still have copies of them.
    #[cold]
    pub(crate) fn age_reads(&mut self) {
        let mut paged = self.paging.as_mut().map(|paging| paging.reads.get_mut().get_or_insert_default());
        if let Some(reads) = paged.as_mut().filter(|reads| reads.overflow > Read::Never) {
            (reads.by_key, reads.overflow) = Default::default();
        }
        for key in self.before.keys() {
            let Some(row) = self.held.get_mut(key).filter(|row| row.has_unknown) else { continue };
            *row.read.0.get_mut() = Read::Seen as u8;
            if let Some(reads) = &mut paged {
                reads.by_key.remove(&xxh3_64(key));
                reads.note(key, Read::Seen);
            }
        }
    }
}

impl PagedReads {
    fn of(&self, key: &[u8]) -> Read {
        self.overflow.max(self.by_key.get(&xxh3_64(key)).copied().unwrap_or_default())
    }

    fn note(&mut self, key: &[u8], read: Read) {
        let has_room = self.by_key.len() < PAGED_ROWS;
        let noted = if has_room { self.by_key.entry(xxh3_64(key)).or_default() } else { &mut self.overflow };
        *noted = read.max(*noted);
    }
}
