//! Copy-on-write snapshots of any engine. Before `apply` changes a key that has not been copied yet, it saves the old
//! value here. A copy blocks `apply` for one page at most.
//!
//! The content of a snapshot: key length, value length (both u32, big endian), key, value, …, and a key
//! length of `u32::MAX` at the end. Rows are in no order.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, Read, Write},
    sync::Arc,
};

use bytes::Bytes;
use millet_core::limits::share;
use parking_lot::{Mutex, RwLock, RwLockReadGuard};

use crate::{
    engine::{Engine, Put, successor},
    group::{Applied, SnapshotSource},
};

/// One page: at most so many rows, and about so many bytes. A millisecond or two of reading.
const PAGE_ROWS: usize = 512;
const PAGE_BYTES: usize = 1 << 20;
/// The old values of a copy may take this many bytes, and at most the process's memory over the divisor. Beyond that
/// the copy fails and is retried later.
const OLD_VALUES_BYTES: usize = 512 << 20;
const OLD_VALUES_MEMORY_DIVISOR: u64 = 4;
/// The memory counted for each key in `Copy::done`.
const KEY_BYTES: usize = 128;
/// Bytes put into an engine at once when it is filled.
pub(super) const FILL_BYTES: usize = 4 << 20;
pub(super) const END: u32 = u32::MAX;
/// No fault of the disk: see [`SnapshotSource::write_to`].
const SUPERSEDED: io::ErrorKind = io::ErrorKind::ResourceBusy;

/// An engine that copies can be taken of.
pub(super) struct Copied {
    pub engine: Arc<dyn Engine>,
    /// The most bytes of old values that a copy may hold in memory.
    before_bytes: usize,
    /// Copies under way.
    copies: Mutex<BTreeMap<u64, Copy>>,
    /// Whether the engine is half filled, and so would report existing state as missing. Write-locked during `replace`,
    /// and stays true if that fails.
    half: RwLock<bool>,
}

#[derive(Default)]
struct Copy {
    /// Every key below is copied.
    position: Bytes,
    /// The old values of keys changed since the copy began. The next page includes them.
    before: BTreeMap<Bytes, Option<Bytes>>,
    before_bytes: usize,
    /// The bytes of old values in the page that is being written.
    writing: usize,
    /// Keys from the position on whose old values are in the copy already.
    done: BTreeSet<Bytes>,
    /// Why it cannot be finished.
    broken: Option<&'static str>,
}

impl Copied {
    /// `memory` is the process's memory limit in bytes, if it has one.
    pub fn new(engine: Arc<dyn Engine>, memory: Option<u64>) -> Arc<Self> {
        let before_bytes = share(OLD_VALUES_BYTES, memory, OLD_VALUES_MEMORY_DIVISOR);
        Arc::new(Self { engine, before_bytes, copies: Mutex::default(), half: RwLock::default() })
    }

    /// Changes the engine. All changes must go through here while copies may be under way.
    pub fn apply(&self, puts: &[Put], mark: Option<&[u8]>) -> io::Result<()> {
        drop(self.whole()?);
        let mut copies = self.copies.lock();
        for copy in copies.values_mut().filter(|c| c.broken.is_none()) {
            for (key, _) in puts {
                if *key >= copy.position && !copy.before.contains_key(key) && !copy.done.contains(key) {
                    let old = self.engine.get(key)?;
                    copy.before_bytes += key.len() + old.as_ref().map_or(0, Bytes::len);
                    copy.before.insert(key.clone(), old);
                }
            }
            if copy.before_bytes + copy.writing + copy.done.len() * KEY_BYTES > self.before_bytes {
                *copy = Copy {
                    broken: Some("too much changed while the snapshot was written; it is tried again"),
                    ..Copy::default()
                };
            }
        }
        self.engine.apply(puts, mark)
    }

    /// A copy as of now.
    pub fn copy(self: &Arc<Self>, applied: Applied) -> io::Result<Source> {
        drop(self.whole()?);
        let mut copies = self.copies.lock();
        let id = copies.last_key_value().map_or(0, |(last, _)| last + 1);
        copies.insert(id, Copy::default());
        Ok(Source { of: self.clone(), id, applied })
    }

    /// Blocks `replace` while the guard is held. Waits for a running one, and fails if the last one failed.
    pub fn whole(&self) -> io::Result<RwLockReadGuard<'_, bool>> {
        let half = self.half.read();
        if *half {
            return Err(io::Error::other(
                "the state engine is half filled, its snapshot failed; start this member again",
            ));
        }
        Ok(half)
    }

    /// Runs `work`, which replaces all rows, while nobody reads.
    pub fn replace(&self, work: impl FnOnce(&dyn Engine) -> io::Result<()>) -> io::Result<()> {
        for copy in self.copies.lock().values_mut() {
            *copy = Copy {
                broken: Some("the state was replaced while the snapshot was written"),
                ..Copy::default()
            };
        }
        let mut half = self.half.write();
        *half = true;
        work(&*self.engine)?;
        *half = false;
        Ok(())
    }
}

/// Replaces everything in an engine without checkpoints. The content is read to its end, where its file's checksum is
/// verified. The mark is written last, so a half filled engine has none.
pub(super) fn fill(engine: &dyn Engine, mark: &[u8], content: &mut dyn Read) -> io::Result<()> {
    engine.wipe()?;
    let (mut puts, mut bytes) = (Vec::new(), 0);
    while let Some((key, value)) = read_row(content)? {
        bytes += key.len() + value.len();
        puts.push((key, Some(value)));
        if bytes >= FILL_BYTES {
            engine.apply(&puts, None)?;
            (puts, bytes) = (Vec::new(), 0);
        }
    }
    if io::copy(content, &mut io::sink())? > 0 {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "the snapshot goes on behind its last row"));
    }
    engine.apply(&puts, Some(mark))
}

/// A copy being written out.
pub(super) struct Source {
    of: Arc<Copied>,
    id: u64,
    applied: Applied,
}

impl Source {
    /// The next rows; `None` at the end.
    fn page(&self) -> io::Result<Option<BTreeMap<Bytes, Bytes>>> {
        let mut copies = self.of.copies.lock();
        let copy = copies.get_mut(&self.id).expect("a copy lives until it is dropped");
        if let Some(why) = copy.broken {
            return Err(io::Error::new(SUPERSEDED, why));
        }
        let mut page: BTreeMap<Bytes, Bytes> =
            self.of.engine.scan(&copy.position, PAGE_ROWS, PAGE_BYTES)?.into_iter().collect();
        let end = page.is_empty();
        if let Some((last, _)) = page.last_key_value() {
            copy.position = successor(last);
        }
        page.retain(|key, _| !copy.done.contains(key));
        copy.done = copy.done.split_off(&copy.position);
        // Write all old values now, even those past the position, so that heavy writes do not fill the memory.
        copy.writing = std::mem::take(&mut copy.before_bytes);
        for (key, old) in std::mem::take(&mut copy.before) {
            debug_assert!(!copy.done.contains(&key), "an old value is copied once");
            if key >= copy.position {
                copy.done.insert(key.clone());
            }
            match old {
                Some(value) => page.insert(key, value),
                None => page.remove(&key),
            };
        }
        Ok((!end || !page.is_empty()).then_some(page))
    }
}

impl SnapshotSource for Source {
    fn applied(&self) -> Applied {
        self.applied.clone()
    }

    fn write_to(&mut self, to: &mut dyn Write) -> io::Result<()> {
        while let Some(page) = self.page()? {
            for (key, value) in page {
                write_row(to, &key, &value)?;
            }
        }
        write_end(to)
    }
}

impl Drop for Source {
    fn drop(&mut self) {
        self.of.copies.lock().remove(&self.id);
    }
}

/// One row of a copy's content.
pub(super) fn write_row(to: &mut dyn Write, key: &[u8], value: &[u8]) -> io::Result<()> {
    to.write_all(&length(key)?.to_be_bytes())?;
    to.write_all(&length(value)?.to_be_bytes())?;
    to.write_all(key)?;
    to.write_all(value)
}

/// The end of a copy's content.
pub(super) fn write_end(to: &mut dyn Write) -> io::Result<()> {
    to.write_all(&END.to_be_bytes())
}

fn length(b: &[u8]) -> io::Result<u32> {
    u32::try_from(b.len()).ok().filter(|n| *n != END).ok_or_else(|| io::Error::other("a row of 4 GiB"))
}

/// The next row; `None` at the end.
pub(super) fn read_row(from: &mut dyn Read) -> io::Result<Option<(Bytes, Bytes)>> {
    let mut len = [0; 4];
    from.read_exact(&mut len)?;
    let key = u32::from_be_bytes(len);
    if key == END {
        return Ok(None);
    }
    from.read_exact(&mut len)?;
    let value = u32::from_be_bytes(len);
    Ok(Some((read_bytes(from, key)?, read_bytes(from, value)?)))
}

/// Reads `len` bytes. The length is not trusted, so beyond one page memory grows only with the bytes read.
fn read_bytes(from: &mut dyn Read, len: u32) -> io::Result<Bytes> {
    let mut bytes = Vec::with_capacity(PAGE_BYTES.min(len as usize));
    from.take(u64::from(len)).read_to_end(&mut bytes)?;
    if bytes.len() != len as usize {
        return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the snapshot ends in the middle of a row"));
    }
    Ok(bytes.into())
}
