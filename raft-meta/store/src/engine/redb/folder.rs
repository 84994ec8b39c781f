//! The files of the redb engine.
//!
//! | file | content |
//! |---|---|
//! | `rows-N.redb` | redb's pages. An install fills the next number. |
//! | `rows-N.sums` | a checksum for each page (`blocks`) |
//! | `rows-N.damaged` | nothing. A read has found damage, so no later start uses this number (S2). |
//! | `checkpoint` | the [`Checkpoint`]. Replacing this file is the one atomic step (S1, S3). |

use std::{
    collections::BTreeSet,
    io::{self, ErrorKind},
    path::PathBuf,
    sync::Arc,
};

use bytes::Buf as _;
use millet_core::world::Disk;
use parking_lot::{RecursiveRwLock, RecursiveRwLockReadGuard};
use xxhash_rust::xxh3::xxh3_64;

use super::super::seal::{remove_file, replace_file};

pub(super) const PAGES: &str = "redb";
pub(super) const SUMS: &str = "sums";
const DAMAGED: &str = "damaged";
const CHECKPOINT: &str = "checkpoint";
/// The last byte is the format's version.
const MAGIC: &[u8] = b"MLTCKPT\x01";
/// The files of builds without checkpoints. Their engine is a cache, so it is rebuilt in today's form.
const OLD_FILES: [&str; 2] = ["life", "state.redb"];

/// What makes a file of pages a database. On disk: magic, the numbers in little endian, the header, a checksum.
pub(super) struct Checkpoint {
    pub(super) number: u64,
    /// Counts the syncs of these files.
    pub(super) sync_count: u64,
    /// The length that redb has given its file.
    pub(super) len: u64,
    /// redb's first page, the only one that it changes in place.
    pub(super) header: Vec<u8>,
}

/// The engine's folder.
pub(super) struct Folder {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) dir: PathBuf,
    is_released: RecursiveRwLock<bool>,
}

impl Folder {
    pub(super) fn new(disk: Arc<dyn Disk>, dir: PathBuf) -> Self {
        Self { disk, dir, is_released: RecursiveRwLock::new(false) }
    }

    /// Every change of a file holds this guard.
    pub(super) fn hold(&self) -> io::Result<RecursiveRwLockReadGuard<'_, bool>> {
        let is_released = self.is_released.read();
        if *is_released { Err(io::Error::other("it is closed")) } else { Ok(is_released) }
    }

    /// Waits for the changes under way and refuses later ones, so that another engine may open the folder.
    pub(super) fn release(&self) {
        *self.is_released.write() = true;
    }

    pub(super) fn path(&self, number: u64, kind: &str) -> PathBuf {
        self.dir.join(format!("rows-{number}.{kind}"))
    }

    /// The numbers that have any file.
    pub(super) fn numbers(&self) -> io::Result<BTreeSet<u64>> {
        let number = |name: &String| name.strip_prefix("rows-")?.split_once('.')?.0.parse().ok();
        Ok(self.disk.list(&self.dir)?.iter().filter_map(number).collect())
    }

    /// `InvalidData`: the file is damaged.
    pub(super) fn checkpoint(&self) -> io::Result<Checkpoint> {
        let bytes = self.disk.read(&self.dir.join(CHECKPOINT))?;
        let decode = || {
            let (body, sum) = bytes.split_last_chunk()?;
            let mut rest = body.strip_prefix(MAGIC).filter(|_| xxh3_64(body) == u64::from_le_bytes(*sum))?;
            let mut next = || rest.try_get_u64_le().ok();
            let (number, sync_count, len) = (next()?, next()?, next()?);
            Some(Checkpoint { number, sync_count, len, header: rest.to_vec() })
        };
        decode().ok_or_else(|| damage("the file `checkpoint` is not what was written"))
    }

    pub(super) fn write_checkpoint(&self, checkpoint: &Checkpoint) -> io::Result<()> {
        let numbers = [checkpoint.number, checkpoint.sync_count, checkpoint.len].map(u64::to_le_bytes);
        let mut bytes = [MAGIC, numbers.as_flattened(), &checkpoint.header].concat();
        bytes.extend(xxh3_64(&bytes).to_le_bytes());
        replace_file(&*self.disk, &self.dir, CHECKPOINT, &bytes)
    }

    pub(super) fn is_damaged(&self, number: u64) -> bool {
        self.disk.open(&self.path(number, DAMAGED)).is_ok()
    }

    pub(super) fn mark_damaged(&self, number: u64) -> io::Result<()> {
        let _held = self.hold()?;
        self.disk.create(&self.path(number, DAMAGED), 0)?;
        self.disk.sync_dir(&self.dir)
    }

    pub(super) fn remove(&self, number: u64) -> io::Result<()> {
        self.remove_all([PAGES, SUMS, DAMAGED].map(|kind| self.path(number, kind)))
    }

    pub(super) fn remove_old_files(&self) -> io::Result<()> {
        self.remove_all(OLD_FILES.map(|name| self.dir.join(name)))
    }

    fn remove_all(&self, paths: impl IntoIterator<Item = PathBuf>) -> io::Result<()> {
        let _held = self.hold()?;
        paths.into_iter().try_for_each(|path| remove_file(&*self.disk, &path).map(drop))
    }
}

pub(super) fn damage(why: impl Into<String>) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why.into())
}

/// Whether the files are at fault, not the disk.
pub(super) fn is_damage(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof | ErrorKind::NotFound)
}
