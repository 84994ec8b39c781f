//! sled 0.34.7. Its `flush` syncs neither its file nor its blob files (values above 128 KB), so a power cut may lose or
//! corrupt anything. `guard` therefore flushes and then calls `syncfs` (R19). At open, sled silently skips damaged
//! data, which leaves stale or missing rows under the latest mark.
//!
//! So sled is reused only after a clean close (`seal`), whose seal holds two digests. The digest of the files is
//! checked before sled opens them, because sled trusts the lengths that it reads and panics. The digest of the rows is
//! checked after the open, and detects damage that the files already had when they were closed. A running sled checks
//! the CRC of everything that it reads. Large values lie in a file of their own (`values`), and are checked when read.
//!
//! A failed batch stays partly applied, and a failed write makes flush and drop hang. So after the first failed change
//! the engine serves nothing more, and is not closed.
//!
//! **What that costs.** A close reads all rows and all files, an open after it does too. Any other start,
//! after `kill -9` as after a power cut, rebuilds: it reads the group's snapshot file, writes its rows into an
//! empty sled and applies the log from there. That is proportional to the snapshot, whatever was in the
//! engine; docs/operate/members.md has figures.

use std::{
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use millet_core::world::Disk;
use parking_lot::RwLock;
use xxhash_rust::xxh3::Xxh3;

use super::{
    Engine, Put, failed, page, seal,
    values::{self, Values},
};

/// The mark lies beside the data, which all begins with `d`.
const MARK: &[u8] = b"m";
const DATA: u8 = b'd';
/// Begins the digest of the files. A build with another form of keys or cells finds no match, and rebuilds.
const FORMAT: &[u8] = b"cells/1";
/// Bytes of a file read at once.
const CHUNK: usize = 1 << 20;
/// A forked child holds sled's lock until its exec, for some milliseconds after the files were closed. The member has
/// locked its folder, so no other process should hold sled's lock.
const LOCK_TRIES: u32 = 200;
const LOCK_PAUSE: Duration = Duration::from_millis(10);
/// The period of sled's background flush. No guarantee depends on it.
const FLUSH_MS: u64 = 500;
/// The approximate ratio of a cached page's memory, with copies and allocator gaps, to the disk size that sled counts.
const IN_MEMORY: u64 = 4;
/// With less sled panics.
const LEAST_CACHE_BYTES: u64 = 256;

/// A sled database in a folder of its own.
pub struct SledEngine {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    cache_bytes: u64,
    /// Held for writing while a batch is applied, so that no reader sees half of it.
    db: RwLock<Held>,
}

/// The database and its large values.
struct Open {
    tree: sled::Db,
    values: Values,
}

impl Open {
    fn row(&self, found: sled::Result<(sled::IVec, sled::IVec)>) -> sled::Result<(Bytes, Bytes)> {
        let (key, cell) = found?;
        Ok((plain_key(&key), self.values.read(&cell)?))
    }

    fn put(&mut self, (key, value): &Put) -> sled::Result<()> {
        let old = match value {
            Some(value) => self.tree.insert(data_key(key), self.values.write(value)?)?,
            None => self.tree.remove(data_key(key))?,
        };
        if let Some(cell) = old {
            self.values.free(&cell);
        }
        Ok(())
    }
}

enum Held {
    Open(Box<Open>),
    Closed,
    /// A change failed for this reason, and may be partly applied.
    Broken(String),
}

impl Held {
    /// The database is forgotten, not dropped: that would wait for the writer that failed.
    fn mark_broken(&mut self, why: &str) {
        if let Self::Open(db) = std::mem::replace(self, Self::Broken(why.to_owned())) {
            std::mem::forget(db);
        }
    }
}

impl SledEngine {
    /// Opens or creates the database. Empties it, with a warning, unless files and rows match a clean close's seal.
    pub fn open(disk: Arc<dyn Disk>, dir: &Path, cache_bytes: u64) -> io::Result<Self> {
        disk.create_dir(dir)?;
        let engine = Self { disk, dir: dir.to_owned(), cache_bytes, db: RwLock::new(Held::Closed) };
        let closed = engine.closed().map_err(|e| engine.failed(&e))?;
        seal::clear(&*engine.disk, dir).map_err(|e| engine.failed(&e))?;
        let opened = match closed {
            Ok((files, rows)) => engine.open_closed(&files, &rows)?,
            Err(why) => engine.begin_empty(&why)?,
        };
        *engine.db.write() = Held::Open(Box::new(opened));
        Ok(engine)
    }

    /// The digests of the seal, if the files are those that were closed; else why they must not be used.
    fn closed(&self) -> io::Result<Result<(String, String), &'static str>> {
        let seal = seal::read(&*self.disk, &self.dir)?;
        let Some((files, rows)) = seal.as_deref().and_then(|seal| seal.split_once(' ')) else {
            return Ok(Err("it was not closed cleanly"));
        };
        let same = files == hex(self.digest_of_files()?);
        Ok(if same {
            Ok((files.to_owned(), rows.to_owned()))
        } else {
            Err("its files are not those that were closed, or are of another version")
        })
    }

    /// Opens a sealed database. An I/O failure is no proof of damage, so it is returned and the files stay.
    fn open_closed(&self, files: &str, rows: &str) -> io::Result<Open> {
        let mut used = Vec::new();
        let note = |cell: &[u8]| used.extend(values::extent(cell));
        let opened = self.open_database().and_then(|db| Ok((self.digest_of_rows(&db, note)?, db)));
        match opened {
            Ok((found, db)) if hex(found) == rows => self.with_values(db, used),
            Ok((_, db)) => {
                drop(db);
                self.begin_empty(&"its rows are not those that were closed")
            }
            Err(e) if e.kind() == io::ErrorKind::InvalidData => self.begin_empty(&e),
            Err(e) => {
                if hex(self.digest_of_files()?) == files {
                    seal::write(&*self.disk, &self.dir, &format!("{files} {rows}"))?;
                }
                Err(e)
            }
        }
    }

    fn begin_empty(&self, why: &dyn std::fmt::Display) -> io::Result<Open> {
        if self.remove_files().map_err(|e| self.failed(&e))? {
            tracing::warn!(dir = %self.dir.display(), %why, "the state engine's files are removed: they are rebuilt from snapshot and log");
        }
        self.open_empty()
    }

    /// Opens the database after its files were removed. Refuses leftover rows, which would pass for current ones.
    fn open_empty(&self) -> io::Result<Open> {
        let db = self.open_database()?;
        if db.was_recovered() || db.iter().next().is_some() {
            return Err(self.failed(&"it is not empty after its files were removed; remove the folder"));
        }
        self.with_values(db, Vec::new())
    }

    fn with_values(&self, tree: sled::Db, used: Vec<(u64, u64)>) -> io::Result<Open> {
        let values = Values::open(Arc::clone(&self.disk), &self.database_dir(), used);
        Ok(Open { tree, values: values.map_err(|e| self.failed(&e))? })
    }

    /// Names, lengths and bytes of all files.
    fn digest_of_files(&self) -> io::Result<u128> {
        let (mut hash, mut chunk) = (Xxh3::new(), vec![0; CHUNK]);
        hash.update(FORMAT);
        for (name, path) in self.files()? {
            let file = self.disk.open(&path)?;
            let len = file.len()?;
            hash.update(&(name.len() as u64).to_le_bytes());
            hash.update(name.as_bytes());
            hash.update(&len.to_le_bytes());
            for at in (0..len).step_by(CHUNK) {
                let part = &mut chunk[..usize::try_from(len - at).map_or(CHUNK, |left| left.min(CHUNK))];
                file.read_at(at, part)?;
                hash.update(part);
            }
        }
        Ok(hash.digest128())
    }

    /// Hashes all rows as sled serves them, including the mark, and shows each cell. An unreadable row is an error.
    fn digest_of_rows(&self, db: &sled::Db, mut show: impl FnMut(&[u8])) -> io::Result<u128> {
        let read = || -> Result<u128, sled::Error> {
            let mut hash = Xxh3::new();
            for row in db.iter() {
                let (key, value) = row?;
                hash.update(&(key.len() as u64).to_le_bytes());
                hash.update(&key);
                hash.update(&(value.len() as u64).to_le_bytes());
                hash.update(&value);
                if key != MARK {
                    show(&value);
                }
            }
            Ok(hash.digest128())
        };
        match catch_unwind(AssertUnwindSafe(read)) {
            Ok(digest) => digest.map_err(|e| self.classify(&e)),
            Err(_) => Err(self.damaged(&"it panicked while it was read")),
        }
    }

    fn database_dir(&self) -> PathBuf {
        self.dir.join("db")
    }

    fn open_database(&self) -> io::Result<sled::Db> {
        let config = sled::Config::new()
            .path(self.database_dir())
            .cache_capacity((self.cache_bytes / IN_MEMORY).max(LEAST_CACHE_BYTES))
            .flush_every_ms(Some(FLUSH_MS))
            .mode(sled::Mode::HighThroughput);
        for _ in 0..LOCK_TRIES {
            // On damaged files sled panics as often as it returns an error.
            match catch_unwind(AssertUnwindSafe(|| config.open())) {
                Ok(Err(e)) if is_locked(&e) => std::thread::sleep(LOCK_PAUSE),
                Ok(opened) => return opened.map_err(|e| self.classify(&e)),
                Err(_) => return Err(self.damaged(&"it panicked while opening")),
            }
        }
        Err(self.failed(&"its files are locked: whatever has opened them has to end first"))
    }

    /// Names below the folder, and paths, in order.
    fn files(&self) -> io::Result<Vec<(String, PathBuf)>> {
        let mut files = Vec::new();
        for folder in ["db", "db/blobs"] {
            match self.disk.list(&self.dir.join(folder)) {
                Err(e) if e.kind() == io::ErrorKind::NotFound => {}
                names => files.extend(names?.into_iter().map(|name| format!("{folder}/{name}"))),
            }
        }
        Ok(files.into_iter().map(|name| (name.clone(), self.dir.join(name))).collect())
    }

    /// Removes all files. Returns whether there were any.
    fn remove_files(&self) -> io::Result<bool> {
        let files = self.files()?;
        for (_, path) in &files {
            self.disk.remove(path)?;
        }
        Ok(!files.is_empty())
    }

    fn failed(&self, error: &dyn std::fmt::Display) -> io::Error {
        failed("sled", &self.dir, error)
    }

    fn damaged(&self, why: &dyn std::fmt::Display) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, self.failed(why))
    }

    /// Classifies an error as damage (`InvalidData`) or a disk failure.
    fn classify(&self, error: &sled::Error) -> io::Error {
        use io::ErrorKind::{InvalidData, UnexpectedEof};
        match error {
            sled::Error::Io(e) if !matches!(e.kind(), UnexpectedEof | InvalidData) => self.failed(error),
            _ => self.damaged(error),
        }
    }

    fn db<'a>(&self, held: &'a Held) -> io::Result<&'a Open> {
        match held {
            Held::Open(db) => Ok(db),
            Held::Closed => Err(self.failed(&"it is closed")),
            Held::Broken(why) => Err(self.failed(&format!("it serves nothing more, a change failed: {why}"))),
        }
    }

    fn with<T>(&self, f: impl FnOnce(&Open) -> Result<T, sled::Error>) -> io::Result<T> {
        f(self.db(&self.db.read())?).map_err(|e| self.failed(&e))
    }

    /// Runs a change. A failure marks the engine as broken before the next read.
    fn change(&self, f: impl FnOnce(&mut Open) -> Result<(), sled::Error>) -> io::Result<()> {
        let mut held = self.db.write();
        let Held::Open(db) = &mut *held else { return self.db(&held).map(drop) };
        let done = catch_unwind(AssertUnwindSafe(|| f(db)));
        self.or_mark_broken(&mut held, done)
    }

    /// Flushes without blocking readers: the data in memory stays correct even if the flush fails.
    fn flush(&self) -> io::Result<()> {
        let done = {
            let held = self.db.read();
            let db = self.db(&held)?;
            catch_unwind(AssertUnwindSafe(|| db.tree.flush().and_then(|_| Ok(db.values.flush()?))))
        };
        if matches!(done, Ok(Ok(()))) { Ok(()) } else { self.or_mark_broken(&mut self.db.write(), done) }
    }

    fn or_mark_broken(
        &self,
        held: &mut Held,
        done: std::thread::Result<Result<(), sled::Error>>,
    ) -> io::Result<()> {
        let why = match done {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(e)) => e.to_string(),
            Err(_) => "it panicked".to_owned(),
        };
        held.mark_broken(&why);
        Err(self.failed(&why))
    }
}

/// Whether an open has failed because another handle holds the lock of the files. That is the only I/O error of the kind
/// `Other` that sled's `open` returns: the system's own errors never have this kind.
fn is_locked(error: &sled::Error) -> bool {
    matches!(error, sled::Error::Io(e) if e.kind() == io::ErrorKind::Other)
}

fn hex(digest: u128) -> String {
    format!("{digest:032x}")
}

/// A key as sled has it, with a zero after every 0xFF, which keeps the order. sled's reverse iterator guesses the leaf
/// before another by appending four 0xFF to a key. It loops and panics if keys lie above its guess.
fn data_key(key: &[u8]) -> Vec<u8> {
    let mut k = Vec::with_capacity(4 + key.len());
    k.push(DATA);
    for &byte in key {
        k.push(byte);
        if byte == 0xFF {
            k.push(0);
        }
    }
    k
}

/// The inverse of [`data_key`].
fn plain_key(stored: &[u8]) -> Bytes {
    let mut key = Vec::with_capacity(stored.len());
    key.extend(stored.windows(2).filter(|pair| pair[0] != 0xFF).map(|pair| pair[1]));
    key.into()
}

impl Engine for SledEngine {
    fn name(&self) -> &'static str {
        "sled"
    }

    fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        self.with(|db| Ok(db.tree.get(data_key(key))?.map(|cell| db.values.read(&cell)).transpose()?))
    }

    fn apply(&self, puts: &[Put], mark: Option<&[u8]>) -> io::Result<()> {
        // The lock hides a part of the changes from readers, and the missing seal from the next process.
        self.change(|db| {
            puts.iter().try_for_each(|put| db.put(put))?;
            mark.map_or(Ok(()), |mark| db.tree.insert(MARK, mark).map(drop))
        })
    }

    fn scan(&self, from: &[u8], items: usize, bytes: usize) -> io::Result<Vec<(Bytes, Bytes)>> {
        self.with(|db| {
            page(db.tree.range(data_key(from)..vec![DATA + 1]).map(|row| db.row(row)), items, bytes)
        })
    }

    fn scan_back(&self, below: &[u8], items: usize, bytes: usize) -> io::Result<Vec<(Bytes, Bytes)>> {
        self.with(|db| {
            page(db.tree.range(vec![DATA]..data_key(below)).rev().map(|row| db.row(row)), items, bytes)
        })
    }

    fn mark(&self) -> io::Result<Option<Bytes>> {
        self.with(|db| Ok(db.tree.get(MARK)?.map(|v| Bytes::copy_from_slice(&v))))
    }

    fn guard(&self) -> io::Result<()> {
        self.flush()?;
        self.disk.sync_file_system(&self.dir)
    }

    fn wipe(&self) -> io::Result<()> {
        let mut held = self.db.write();
        self.db(&held)?;
        // The engine stays broken if a step below fails. Dropping the database stops its writing threads.
        drop(std::mem::replace(&mut *held, Held::Broken("it was not emptied to the end".into())));
        self.remove_files().map_err(|e| self.failed(&e))?;
        *held = Held::Open(Box::new(self.open_empty()?));
        Ok(())
    }

    fn close(&self) -> io::Result<()> {
        let rows = self.digest_of_rows(&self.db(&self.db.read())?.tree, |_| ())?;
        self.flush()?;
        // Dropping stops its threads, which write.
        drop(std::mem::replace(&mut *self.db.write(), Held::Closed));
        let end = || {
            self.disk.sync_file_system(&self.dir)?;
            let seal = format!("{} {}", hex(self.digest_of_files()?), hex(rows));
            seal::write(&*self.disk, &self.dir, &seal)
        };
        end().map_err(|e| self.failed(&e))
    }
}
