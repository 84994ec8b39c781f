//! The segment being written. In a reused file, old records lie behind the new ones. They are removed before the next
//! segment begins, because recovery accepts them only in the newest segment. That holds for every release.

use std::{io, path::PathBuf, sync::Arc};

use millet_core::world::DiskFile;

use super::record;

/// A write that enters a block of old bytes fills it. Otherwise the kernel may have to read the block first.
const BLOCK_BYTES: u64 = 4096;

/// The newest segment and the position of its next batch.
pub(super) struct Current {
    pub sequence: u64,
    pub incarnation: u64,
    pub path: PathBuf,
    pub file: Arc<dyn DiskFile>,
    pub used: u64,
    pub size: u64,
    /// Where the bytes of the file's earlier use begin; `size` if there are none.
    pub old_from: u64,
}

impl Current {
    fn has_old_bytes(&self) -> bool {
        self.old_from < self.size
    }

    /// Appends `bytes` without a sync. If old bytes follow, it adds an end mark, which the next batch overwrites.
    pub fn append(&mut self, bytes: &mut Vec<u8>) -> io::Result<()> {
        let at = self.used;
        self.used += bytes.len() as u64;
        if self.has_old_bytes() {
            let mark = record::end_mark(self.incarnation, self.used);
            let block_end = (self.used + mark.len() as u64).next_multiple_of(BLOCK_BYTES).min(self.size);
            if block_end < self.size {
                bytes.extend_from_slice(&mark);
            }
            if block_end > self.old_from {
                bytes.resize(bytes.len().max((block_end - at) as usize), 0);
                self.old_from = block_end;
            }
        }
        self.file.write_at(at, bytes)
    }

    /// Durably overwrites the old bytes of a full segment. They are fewer than those of the batch that did not fit.
    pub fn zero_old_bytes(&mut self) -> io::Result<()> {
        if !self.has_old_bytes() {
            return Ok(());
        }
        self.old_from = self.size;
        self.file.write_at(self.used, &vec![0; (self.size - self.used) as usize])?;
        self.file.sync_data()
    }

    /// Durably cuts off the old bytes of a segment that ends early.
    pub fn cut_old_bytes(&mut self) -> io::Result<()> {
        if !self.has_old_bytes() {
            return Ok(());
        }
        (self.size, self.old_from) = (self.used, self.used);
        self.file.set_len(self.used)?;
        self.file.sync_data()
    }
}
