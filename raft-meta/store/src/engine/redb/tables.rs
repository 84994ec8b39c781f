//! One redb database: rows, mark, and the old values that pinned views need (S3).
//!
//! A view is not a read transaction, which would keep every page that is replaced while it lasts. Instead a commit saves
//! a row's old value once for each view that has not passed the row. So a view takes no memory, and at most as much disk
//! as the store, however slowly it is read.

use std::{
    collections::BTreeMap,
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use bytes::Bytes;
use millet_core::sabotage;
use parking_lot::Mutex;
use redb::{Database, ReadableDatabase as _, ReadableTable as _, Table, TableDefinition, WriteTransaction};

use super::{
    super::{Put, View, failed, successor},
    blocks::{Backend, Blocks},
    folder::is_damage,
    pairs::{self, Reader, copied},
};

const MARK: TableDefinition<'_, (), &[u8]> = TableDefinition::new("applied");
/// The bytes of all rows: now, and the most since the last compaction.
const SIZE: TableDefinition<'_, (), (u64, u64)> = TableDefinition::new("size");
const OLD: TableDefinition<'_, OldKey, OldValue> = TableDefinition::new("old");

/// A view's id and a row's key.
type OldKey = (u64, &'static [u8]);
/// `None`: the row did not exist.
type OldValue = Option<&'static [u8]>;
/// The key that each view reads next, by its id.
type Positions = BTreeMap<u64, Bytes>;

/// A page of a view has at most so many rows, and about so many bytes.
const PAGE_ROWS: usize = 2048;
const PAGE_BYTES: usize = 256 << 10;
/// Old values that a commit removes once no view needs them, beyond one for each of its own changes.
const SWEEP_ROWS: usize = 1024;
/// A smaller store is not worth compacting.
const COMPACT_BYTES: u64 = 16 << 20;

/// An open database. The caller runs one `commit` or `pin` at a time.
pub(super) struct Tables {
    db: Database,
    pub(super) blocks: Arc<Blocks>,
    bytes: AtomicU64,
    positions: Mutex<Positions>,
    next_view: AtomicU64,
}

impl Tables {
    /// `InvalidData`: it is damaged.
    pub(super) fn open(blocks: Blocks, cache_bytes: usize) -> io::Result<Self> {
        let blocks = Arc::new(blocks);
        let open = || -> Result<_, redb::Error> {
            let backend = Backend(Arc::clone(&blocks));
            let db = Database::builder().set_cache_size(cache_bytes).create_with_backend(backend)?;
            let (bytes, positions, next_view) = Default::default();
            let mut tables = Self { db, blocks: Arc::clone(&blocks), bytes, positions, next_view };
            if blocks.is_current() {
                tables.resume()?
            } else {
                tables.write(&[], None)?
            }
            Ok(tables)
        };
        open().map_err(|error| classify(&blocks, &error))
    }

    /// Compacts the file if half of its rows are gone. That moves pages, so it is done only at a start.
    fn resume(&mut self) -> Result<(), redb::Error> {
        let tx = self.db.begin_read()?;
        let (bytes, most) = tx.open_table(SIZE)?.get(())?.map_or((0, 0), |size| size.value());
        self.next_view = tx.open_table(OLD)?.last()?.map_or(0, |(key, _)| key.value().0 + 1).into();
        self.bytes = bytes.into();
        tx.open_table(MARK)?.get(())?;
        let lacks_pairs = matches!(Reader::open(&tx), Err(redb::Error::TableDoesNotExist(_)));
        drop(tx);
        if lacks_pairs {
            self.write(&[], None)?;
        }
        if most >= COMPACT_BYTES && bytes < most / 2 {
            tracing::info!(bytes, most, "the state engine gives space back");
            self.db.compact(redb::CompactionMode::Balanced)?;
            let tx = self.begin()?;
            tx.open_table(SIZE)?.insert((), (bytes, bytes))?;
            tx.commit()?;
        }
        Ok(())
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes.load(Relaxed)
    }

    pub(super) fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        self.with(|db| pairs::get(&db.begin_read()?, key))
    }

    pub(super) fn mark(&self) -> io::Result<Option<Bytes>> {
        self.with(|db| Ok(db.begin_read()?.open_table(MARK)?.get(())?.as_ref().map(copied)))
    }

    pub(super) fn scan(&self, from: &[u8], items: usize, bytes: usize) -> io::Result<Vec<(Bytes, Bytes)>> {
        self.with(|db| Reader::open(&db.begin_read()?)?.scan(from, items, bytes))
    }

    pub(super) fn scan_back(&self, to: &[u8], items: usize, bytes: usize) -> io::Result<Vec<(Bytes, Bytes)>> {
        self.with(|db| Reader::open(&db.begin_read()?)?.scan_back(to, items, bytes))
    }

    /// One synced commit.
    pub(super) fn commit(&self, puts: &[Put], mark: Option<&[u8]>) -> io::Result<()> {
        self.with(|_| self.write(puts, mark))
    }

    pub(super) fn pin(self: Arc<Self>) -> io::Result<Box<dyn View>> {
        let (mark, id) = (self.mark()?, self.next_view.fetch_add(1, Relaxed));
        self.positions.lock().insert(id, Bytes::new());
        Ok(Box::new(Pinned { tables: self, id, mark, position: Bytes::new() }))
    }

    /// Runs `work` unless the files have failed: a damaged copy serves nothing, not even from its cache (S2).
    pub(super) fn with<T>(&self, work: impl FnOnce(&Database) -> Result<T, redb::Error>) -> io::Result<T> {
        let done = self.blocks.check().map_err(redb::Error::Io).and_then(|()| work(&self.db));
        done.map_err(|error| classify(&self.blocks, &error))
    }

    fn begin(&self) -> Result<WriteTransaction, redb::Error> {
        let mut tx = self.db.begin_write()?;
        // Stores which pages are free. Without that, the next start would read them all.
        tx.set_quick_repair(true);
        Ok(tx)
    }

    fn write(&self, puts: &[Put], mark: Option<&[u8]>) -> Result<(), redb::Error> {
        let is_filling = mark.is_none() && !self.blocks.is_current();
        let tx = if is_filling { self.db.begin_write()? } else { self.begin()? };
        let bytes = self.change_rows(&tx, puts)?;
        {
            let (mut marks, mut size) = (tx.open_table(MARK)?, tx.open_table(SIZE)?);
            if let Some(mark) = mark {
                marks.insert((), mark)?;
            }
            let most = size.get(())?.map_or(0, |size| size.value().1);
            size.insert((), (bytes, most.max(bytes)))?;
        }
        tx.commit()?;
        self.bytes.store(bytes, Relaxed);
        Ok(())
    }

    /// Returns the bytes of all rows.
    fn change_rows(&self, tx: &WriteTransaction, puts: &[Put]) -> Result<u64, redb::Error> {
        let mut olds = tx.open_table(OLD)?;
        let (positions, mut bytes) = (self.positions.lock().clone(), self.bytes());
        sabotage!(S3, let positions = Positions::new());
        pairs::change(tx, puts, |key, old, new| {
            let size = |value: Option<&[u8]>| value.map_or(0, |value| (key.len() + value.len()) as u64);
            bytes = (bytes + size(new)).saturating_sub(size(old));
            for (id, position) in &positions {
                if key >= &position[..] && old != new && olds.get((*id, key))?.is_none() {
                    olds.insert((*id, key), old)?;
                }
            }
            Ok(())
        })?;
        sweep(&mut olds, &positions, puts.len() + SWEEP_ROWS)?;
        Ok(bytes)
    }
}

impl Drop for Tables {
    /// redb would commit once more, and could replace the checkpoint of a newer database.
    fn drop(&mut self) {
        self.blocks.fail(&io::Error::other("it is closed"));
    }
}

/// Removes up to `most` old values that no view needs.
fn sweep(olds: &mut Table<'_, OldKey, OldValue>, positions: &Positions, most: usize) -> redb::Result {
    let is_needed = |(id, key): (u64, &[u8])| positions.get(&id).is_some_and(|position| key >= &position[..]);
    for _ in 0..most {
        if olds.first()?.is_none_or(|(key, _)| is_needed(key.value())) {
            break;
        }
        olds.pop_first()?;
    }
    Ok(())
}

struct Pinned {
    tables: Arc<Tables>,
    id: u64,
    mark: Option<Bytes>,
    position: Bytes,
}

impl Pinned {
    /// The next keys that have a row or an old value, with their values at the pin.
    fn read(&self, db: &Database) -> Result<BTreeMap<Bytes, Option<Bytes>>, redb::Error> {
        let (tx, from) = (db.begin_read()?, &self.position[..]);
        let rows = Reader::open(&tx)?.scan(from, PAGE_ROWS, PAGE_BYTES)?;
        let (last, mut bytes) = (rows.last().map(|(key, _)| key.clone()), 0);
        let mut found = BTreeMap::from_iter(rows.into_iter().map(|(key, value)| (key, Some(value))));
        let olds = tx.open_table(OLD)?;
        for old in olds.range((self.id, from)..)? {
            let (key, value) = old?;
            let ((id, key), value) = (key.value(), value.value());
            if id != self.id || last.as_deref().is_some_and(|last| key > last) {
                break;
            }
            if bytes >= PAGE_BYTES {
                found.split_off(key);
                break;
            }
            bytes += key.len() + value.map_or(0, <[u8]>::len);
            found.insert(Bytes::copy_from_slice(key), value.map(Bytes::copy_from_slice));
        }
        Ok(found)
    }
}

impl View for Pinned {
    fn mark(&self) -> Option<Bytes> {
        self.mark.clone()
    }

    fn next_page(&mut self) -> io::Result<Option<Vec<(Bytes, Bytes)>>> {
        let found = self.tables.with(|db| self.read(db))?;
        let Some((last, _)) = found.last_key_value() else { return Ok(None) };
        self.position = successor(last);
        self.tables.positions.lock().insert(self.id, self.position.clone());
        Ok(Some(found.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()))
    }
}

impl Drop for Pinned {
    fn drop(&mut self) {
        self.tables.positions.lock().remove(&self.id);
    }
}

/// Names the folder, and tells damage (`InvalidData`) from a failing disk. redb reports a cause only once.
fn classify(blocks: &Blocks, error: &redb::Error) -> io::Error {
    let named = |why: &dyn std::fmt::Display| failed("redb", &blocks.folder.dir, why);
    match blocks.check() {
        Err(first) if is_damage(&first) => {
            let advice =
                "start this member again, and it takes a new copy from another member or its snapshot";
            io::Error::new(io::ErrorKind::InvalidData, named(&format!("it is damaged: {first}; {advice}")))
        }
        Err(first) if matches!(error, redb::Error::PreviousIo) => named(&first),
        Err(_) | Ok(()) => named(error),
    }
}
