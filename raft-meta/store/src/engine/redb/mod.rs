//! redb 5, on World's disk, so that the simulator can run it. Every change is a checkpoint: it is synced, and the next
//! start goes on from it, after a crash too (S1). A member gathers changes in front of it (`checkpointing`).
//!
//! `folder` has the files, `blocks` their checksums, `pairs` the rows, and `tables` commits and views. This file
//! chooses the database at a start, and switches to a second one (S3).

mod blocks;
mod folder;
mod pairs;
mod tables;

use std::{
    io,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use bytes::Bytes;
use millet_core::{sabotage, world::Disk};
use parking_lot::{Mutex, RwLock};

use self::{
    blocks::Blocks,
    folder::{Folder, is_damage},
    tables::Tables,
};
use super::{Checkpoints, Engine, Put, Staged, View, failed};

/// A redb database in a folder of its own.
pub struct RedbEngine(Arc<Shared>);

struct Shared {
    folder: Arc<Folder>,
    cache_bytes: usize,
    next_number: AtomicU64,
    tables: RwLock<Arc<Tables>>,
    /// The numbers whose files stay until another is current. Held during commits, pins and switches.
    kept: Mutex<Vec<u64>>,
}

impl RedbEngine {
    /// Opens it at its checkpoint. Without one, or if it is damaged, the engine is empty. Damaged files stay until it has
    /// a new checkpoint, because they may be the last copy. A disk that fails or is full is an error.
    pub fn open(disk: Arc<dyn Disk>, dir: &Path, cache_bytes: u64) -> io::Result<Self> {
        let named = |error: io::Error| io::Error::new(error.kind(), failed("redb", dir, &error));
        // A killed process may have left a checkpoint whose name is not durable yet.
        disk.create_dir(dir).and_then(|()| disk.sync_dir(dir)).map_err(named)?;
        let folder = Arc::new(Folder::new(disk, dir.to_owned()));
        let (numbers, checkpoint) = (folder.numbers().map_err(named)?, folder.checkpoint());
        let kept = match checkpoint {
            Ok(ref checkpoint) => vec![checkpoint.number],
            // Later numbers are installs that have not ended.
            Err(ref error) if error.kind() == io::ErrorKind::NotFound => {
                Vec::from_iter(numbers.first().copied())
            }
            Err(ref error) if is_damage(error) => Vec::from_iter(numbers.clone()),
            Err(error) => return Err(named(error)),
        };
        numbers.iter().filter(|n| !kept.contains(n)).try_for_each(|n| folder.remove(*n)).map_err(named)?;
        let number = numbers.last().max(kept.last()).copied().unwrap_or(0).wrapping_add(1);
        let cache_bytes = usize::try_from(cache_bytes).unwrap_or(usize::MAX);
        let blocks = checkpoint.and_then(|checkpoint| Blocks::open(&folder, checkpoint)).map_err(named);
        let tables = match blocks.and_then(|blocks| Tables::open(blocks, cache_bytes)) {
            Err(why) if is_damage(&why) => {
                if !kept.is_empty() {
                    tracing::warn!(%why, "the state engine has no whole checkpoint, and is not used");
                }
                create(&folder, number, cache_bytes)?
            }
            tables => tables?,
        };
        if tables.blocks.is_current() {
            // A rollback may have made them again, and they would keep erased data.
            folder.remove_old_files().map_err(named)?;
        }
        let (tables, kept) = (RwLock::new(Arc::new(tables)), Mutex::new(kept));
        let next_number = number.wrapping_add(1).into();
        Ok(Self(Arc::new(Shared { folder, cache_bytes, next_number, tables, kept })))
    }
}

fn create(folder: &Arc<Folder>, number: u64, cache_bytes: usize) -> io::Result<Tables> {
    Tables::open(Blocks::create(folder, number).map_err(|e| failed("redb", &folder.dir, &e))?, cache_bytes)
}

impl Shared {
    fn tables(&self) -> Arc<Tables> {
        Arc::clone(&self.tables.read())
    }

    /// Serves from `tables`, makes them the checkpoint, and removes what they replace.
    fn switch(&self, tables: &Arc<Tables>, kept: &mut Vec<u64>) -> io::Result<()> {
        *self.tables.write() = Arc::clone(tables);
        tables.with(|_| {
            tables.blocks.make_current()?;
            let own = tables.blocks.number;
            let replaced = std::mem::replace(kept, vec![own]);
            replaced
                .into_iter()
                .filter(|number| *number != own)
                .try_for_each(|number| self.folder.remove(number))?;
            Ok(self.folder.remove_old_files()?)
        })
    }
}

impl Engine for RedbEngine {
    fn name(&self) -> &'static str {
        "redb"
    }

    fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        self.0.tables().get(key)
    }

    fn apply(&self, puts: &[Put], mark: Option<&[u8]>) -> io::Result<()> {
        let (mut kept, tables) = (self.0.kept.lock(), self.0.tables());
        tables.commit(puts, mark)?;
        if tables.blocks.is_current() { Ok(()) } else { self.0.switch(&tables, &mut kept) }
    }

    fn scan(&self, from: &[u8], items: usize, bytes: usize) -> io::Result<Vec<(Bytes, Bytes)>> {
        self.0.tables().scan(from, items, bytes)
    }

    fn scan_back(&self, below: &[u8], items: usize, bytes: usize) -> io::Result<Vec<(Bytes, Bytes)>> {
        self.0.tables().scan_back(below, items, bytes)
    }

    fn mark(&self) -> io::Result<Option<Bytes>> {
        self.0.tables().mark()
    }

    fn guard(&self) -> io::Result<()> {
        self.0.check()
    }

    fn wipe(&self) -> io::Result<()> {
        Arc::clone(&self.0).stage()?.switch(None)
    }

    fn close(&self) -> io::Result<()> {
        let checked = self.0.check();
        self.0.release();
        checked
    }

    fn checkpoints(&self) -> Option<Arc<dyn Checkpoints>> {
        Some(self.0.clone())
    }
}

impl Checkpoints for Shared {
    fn check(&self) -> io::Result<()> {
        self.tables.read().with(|_| Ok(()))
    }

    fn bytes(&self) -> u64 {
        self.tables.read().bytes()
    }

    fn pin(&self) -> io::Result<Box<dyn View>> {
        let _no_commit = self.kept.lock();
        self.tables().pin()
    }

    fn stage(self: Arc<Self>) -> io::Result<Box<dyn Staged>> {
        let tables =
            Arc::new(create(&self.folder, self.next_number.fetch_add(1, Relaxed), self.cache_bytes)?);
        sabotage!(S3Switch, self.switch(&tables, &mut self.kept.lock())?);
        Ok(Box::new(Second { engine: self, tables }))
    }

    fn release(&self) {
        self.folder.release();
        self.tables().blocks.fail(&io::Error::other("it is closed"));
    }
}

struct Second {
    engine: Arc<Shared>,
    tables: Arc<Tables>,
}

impl Staged for Second {
    fn put(&mut self, puts: &[Put]) -> io::Result<()> {
        self.tables.commit(puts, None)
    }

    fn switch(self: Box<Self>, mark: Option<&[u8]>) -> io::Result<()> {
        self.tables.commit(&[], mark)?;
        self.engine.switch(&self.tables, &mut self.engine.kept.lock())
    }
}
