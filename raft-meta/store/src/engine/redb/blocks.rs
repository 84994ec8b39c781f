//! redb's file, with a stored checksum for every block (S2). redb checks no page that it reads, so a flipped bit, or a
//! lost or misdirected write, would become another row, an older one or none. After any failure nothing is written.
//!
//! redb never overwrites a page of its last synced commit, so the checksums of that commit stay valid in a crash. Its
//! header is kept out of the file and stored as the checkpoint, after pages and checksums are synced (S1). So what a
//! failed sync leaves in the page cache is never reached.

use std::{
    collections::BTreeMap,
    io,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
    },
};

use millet_core::{sabotage, world::DiskFile};
use parking_lot::{Mutex, RwLock};
use redb::BackendError;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::folder::{Checkpoint, Folder, PAGES, SUMS, damage, is_damage};

/// Bytes of a block: redb's page.
const BLOCK: usize = 4096;
/// Bytes of a checksum. That of block `n` lies at `n` times this. The place of block 0 holds the count of syncs.
const SUM: usize = 8;
/// Pages are synced after so many bytes. One sync of a whole checkpoint would hold up the syncs of the log.
const SYNC_BYTES: usize = 4 << 20;

/// The two files of one number.
pub(super) struct Blocks {
    pub(super) folder: Arc<Folder>,
    pub(super) number: u64,
    pages: Box<dyn DiskFile>,
    sums: Box<dyn DiskFile>,
    /// The checksums of the blocks written since the last sync: those of one commit.
    new_sums: RwLock<BTreeMap<u64, u64>>,
    /// What the next sync stores.
    next: Mutex<Checkpoint>,
    /// Whether the folder's checkpoint may name this number. If not, the files are removed with this value.
    is_current: AtomicBool,
    unsynced_bytes: AtomicUsize,
    /// The first failure.
    failure: OnceLock<io::Error>,
}

impl Blocks {
    pub(super) fn create(folder: &Arc<Folder>, number: u64) -> io::Result<Self> {
        let _held = folder.hold()?;
        let create = |kind| folder.disk.create(&folder.path(number, kind), 0);
        let empty = Checkpoint { number, sync_count: 0, len: 0, header: vec![0; BLOCK] };
        Ok(Self::new(folder, [create(PAGES)?, create(SUMS)?], empty, false))
    }

    /// Reads no block, so it takes the same time at any size.
    pub(super) fn open(folder: &Arc<Folder>, checkpoint: Checkpoint) -> io::Result<Self> {
        if folder.is_damaged(checkpoint.number) {
            return Err(damage("a read has found damage before"));
        }
        let open = |kind| folder.disk.open(&folder.path(checkpoint.number, kind));
        let (pages, sums, mut count) = (open(PAGES)?, open(SUMS)?, [0; SUM]);
        sums.read_at(0, &mut count)?;
        // Later syncs reuse the checkpoint's pages, under valid checksums.
        let ahead = u64::from_le_bytes(count).wrapping_sub(checkpoint.sync_count);
        if ahead > 1 || checkpoint.header.len() != BLOCK {
            return Err(damage("its files are from different times"));
        }
        Ok(Self::new(folder, [pages, sums], checkpoint, true))
    }

    fn new(folder: &Arc<Folder>, files: [Box<dyn DiskFile>; 2], next: Checkpoint, is_current: bool) -> Self {
        let [pages, sums] = files;
        Self {
            folder: Arc::clone(folder),
            number: next.number,
            pages,
            sums,
            new_sums: RwLock::default(),
            next: Mutex::new(next),
            is_current: is_current.into(),
            unsynced_bytes: 0.into(),
            failure: OnceLock::new(),
        }
    }

    pub(super) fn is_current(&self) -> bool {
        self.is_current.load(SeqCst)
    }

    /// Makes the last commit of these files the folder's checkpoint.
    pub(super) fn make_current(&self) -> io::Result<()> {
        self.change(|| self.folder.disk.sync_dir(&self.folder.dir))?;
        self.is_current.store(true, SeqCst);
        self.sync()
    }

    /// Repeats the first failure, if there was one.
    pub(super) fn check(&self) -> io::Result<()> {
        self.failure.get().map_or(Ok(()), |first| Err(io::Error::new(first.kind(), first.to_string())))
    }

    /// Refuses all further changes.
    pub(super) fn fail(&self, error: &io::Error) {
        self.failure.get_or_init(|| io::Error::new(error.kind(), error.to_string()));
    }

    pub(super) fn len(&self) -> u64 {
        self.next.lock().len
    }

    pub(super) fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        if offset == 0 && out.len() <= BLOCK {
            out.copy_from_slice(&self.next.lock().header[..out.len()]);
            return Ok(());
        }
        self.read_blocks(offset, out).inspect_err(|error| {
            // Marked first: the failure stops the member, which releases the folder.
            if is_damage(error)
                && self.check().is_ok()
                && let Err(error) = self.folder.mark_damaged(self.number)
            {
                tracing::warn!(%error, "the state engine's damage could not be noted for the next start");
            }
            self.fail(error);
        })
    }

    pub(super) fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.change(|| {
            if offset == 0 && data.len() <= BLOCK {
                self.next.lock().header[..data.len()].copy_from_slice(data);
                return Ok(());
            }
            let first = first_block(offset, data.len())?;
            self.pages.write_at(offset, data)?;
            self.new_sums.write().extend(checksums(first, data));
            if self.unsynced_bytes.fetch_add(data.len(), SeqCst) >= SYNC_BYTES {
                let _one = self.next.lock();
                self.sync_pages()?;
            }
            Ok(())
        })
    }

    /// The file grows as it is written, and shrinks at the next sync.
    pub(super) fn set_len(&self, bytes: u64) {
        self.next.lock().len = bytes;
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        self.change(|| {
            let mut next = self.next.lock();
            next.sync_count += 1;
            sabotage!(S1, self.folder.write_checkpoint(&next)?);
            self.sync_pages()?;
            self.sync_sums(next.sync_count)?;
            if self.is_current() {
                self.folder.write_checkpoint(&next)?;
            }
            if self.pages.len()? > next.len { self.pages.set_len(next.len) } else { Ok(()) }
        })
    }

    /// The caller holds `next`: of two syncs at once, the system may report a failure to only one.
    fn sync_pages(&self) -> io::Result<()> {
        self.unsynced_bytes.store(0, SeqCst);
        self.change(|| self.pages.sync_data())
    }

    fn sync_sums(&self, sync_count: u64) -> io::Result<()> {
        let new = Vec::from_iter(self.new_sums.read().clone());
        self.sums.write_at(0, &sync_count.to_le_bytes())?;
        for run in new.chunk_by(|a, b| a.0 + 1 == b.0) {
            let bytes = Vec::from_iter(run.iter().flat_map(|(_, sum)| sum.to_le_bytes()));
            self.sums.write_at(run[0].0 * SUM as u64, &bytes)?;
        }
        self.new_sums.write().retain(|block, sum| new.binary_search(&(*block, *sum)).is_err());
        self.sums.sync_data()
    }

    /// redb would retry a failed write or sync, when the disk guarantees nothing (G2).
    fn change(&self, change: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        self.check()?;
        self.folder.hold().and_then(|_held| change()).inspect_err(|error| self.fail(error))
    }

    fn read_blocks(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let first = first_block(offset, out.len())?;
        self.pages.read_at(offset, out)?;
        sabotage!(S2, return Ok(()));
        for (block, found) in checksums(first, out) {
            if found != self.stored_sum(block)? {
                let at = block * BLOCK as u64;
                return Err(damage(format!("the {BLOCK} bytes at {at} are not what was written")));
            }
        }
        Ok(())
    }

    fn stored_sum(&self, block: u64) -> io::Result<u64> {
        if let Some(sum) = self.new_sums.read().get(&block) {
            return Ok(*sum);
        }
        let mut sum = [0; SUM];
        self.sums.read_at(block * SUM as u64, &mut sum)?;
        Ok(u64::from_le_bytes(sum))
    }
}

impl Drop for Blocks {
    fn drop(&mut self) {
        if !self.is_current()
            && let Err(error) = self.folder.remove(self.number)
        {
            tracing::debug!(%error, "an unfinished state engine stays until the next start");
        }
    }
}

fn first_block(offset: u64, bytes: usize) -> io::Result<u64> {
    if offset == 0 || !offset.is_multiple_of(BLOCK as u64) || !bytes.is_multiple_of(BLOCK) {
        return Err(io::Error::other(format!("{bytes} bytes at {offset} are not whole pages")));
    }
    Ok(offset / BLOCK as u64)
}

/// The number and the checksum of each block.
fn checksums(first: u64, bytes: &[u8]) -> impl Iterator<Item = (u64, u64)> {
    (first..).zip(bytes.as_chunks::<BLOCK>().0).map(|(block, bytes)| (block, xxh3_64_with_seed(bytes, block)))
}

/// [`Blocks`] as redb's storage. The member's own lock on its data folder keeps other processes out.
pub(super) struct Backend(pub(super) Arc<Blocks>);

impl std::fmt::Debug for Backend {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.folder.path(self.0.number, PAGES).fmt(f)
    }
}

impl redb::StorageBackend for Backend {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.0.len())
    }
    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.0.read(offset, out)?)
    }
    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.0.set_len(len);
        Ok(())
    }
    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(self.0.sync()?)
    }
    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(self.0.write(offset, data)?)
    }
}
