//! Snapshot files of one group: checksummed, written under another name, synced, renamed, folder
//! synced. `snapshots` decides whether a group keeps one.

use std::{
    io::{self, Read, Write},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use millet_core::world::{Disk, DiskFile};
use parking_lot::Mutex;
use xxhash_rust::xxh3::Xxh3;

use crate::{
    group::{Applied, SnapshotSource},
    log::GroupId,
};

/// First bytes of every snapshot file; the last one is the format's version.
const MAGIC: &[u8; 8] = b"MLTSNAP\x01";
/// Magic, index, lengths of log id and membership.
const HEAD: usize = 8 + 8 + 4 + 4;
/// Length of everything before the foot, checksum of the same.
pub(super) const FOOT: u64 = 16;
/// Bytes read or written at once.
const CHUNK: usize = 256 * 1024;
/// A file is synced after so many bytes. One sync of a whole large snapshot would hold up the syncs of the log.
const SYNC_BYTES: u64 = 16 << 20;

/// The snapshot files of one group in one folder.
pub(crate) struct SnapshotFiles {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    group: GroupId,
    current: Mutex<Option<SnapshotFile>>,
    /// The length of the current file, readable while `keep` waits for the disk.
    bytes: AtomicU64,
    /// Counts the files that were made current.
    kept: AtomicU64,
    /// Numbers the temporary files, so that their names never collide.
    next: AtomicU64,
    /// The pointer identifies the files of this folder.
    home: Arc<()>,
}

/// A newest snapshot that cannot be used.
#[derive(Debug)]
pub(crate) struct Damage {
    /// The snapshot's log index, from its file name.
    pub(crate) index: u64,
    pub(crate) why: io::Error,
}

/// A complete snapshot file.
#[derive(Clone)]
pub(crate) struct SnapshotFile {
    inner: Arc<Open>,
}

struct Open {
    /// Set for a temporary file, which is removed with its last handle unless it was made current.
    unkept: Option<Arc<dyn Disk>>,
    home: Arc<()>,
    file: Box<dyn DiskFile>,
    path: PathBuf,
    applied: Applied,
    content: u64,
    len: u64,
    /// The verified checksum of everything before the footer.
    checksum: u64,
}

impl std::fmt::Debug for SnapshotFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "snapshot of {} bytes at index {}", self.inner.len, self.inner.applied.index)
    }
}

impl SnapshotFiles {
    /// Opens the folder, makes the newest snapshot current and removes unfinished files. A damaged newest snapshot is
    /// an error, because the log that it covers may be purged.
    pub(crate) fn open(disk: Arc<dyn Disk>, dir: PathBuf, group: GroupId) -> io::Result<Self> {
        let (files, damage) = Self::open_damaged(disk, dir, group)?;
        damage.map_or(Ok(files), |damage| Err(damage.why))
    }

    /// Like `open`, but returns the damage for the caller to repair. No snapshot is current then, and the damaged file
    /// stays until there is a newer one.
    pub(crate) fn open_damaged(
        disk: Arc<dyn Disk>,
        dir: PathBuf,
        group: GroupId,
    ) -> io::Result<(Self, Option<Damage>)> {
        disk.create_dir(&dir)?;
        let home = Arc::new(());
        let (prefix, mut found) = (format!("snapshot-{}-", group.0), Vec::new());
        for name in disk.list(&dir)? {
            if name.starts_with(&format!("writing-{}-", group.0)) {
                disk.remove(&dir.join(&name))?;
            } else if let Some(index) = name.strip_prefix(&prefix).and_then(|n| n.parse::<u64>().ok()) {
                found.push(index);
            }
        }
        found.sort_unstable();
        let newest = found.pop();
        let path = |index: u64| dir.join(format!("{prefix}{index:020}"));
        let (current, damage) = match newest.map(|index| (index, open(&*disk, &path(index), &home))) {
            None => (None, None),
            Some((_, Ok(file))) => (Some(file), None),
            Some((index, Err(why))) if why.kind() == io::ErrorKind::InvalidData => {
                (None, Some(Damage { index, why }))
            }
            Some((_, Err(e))) => return Err(e),
        };
        for older in found.into_iter().filter(|_| damage.is_none()) {
            disk.remove(&path(older))?; // the process ended before it could
        }
        let [bytes, kept, next] = [current.as_ref().map_or(0, SnapshotFile::len), 0, 0].map(AtomicU64::new);
        let files = Self { disk, dir, group, current: Mutex::new(current), bytes, kept, next, home };
        Ok((files, damage))
    }

    pub(crate) fn current(&self) -> io::Result<Option<SnapshotFile>> {
        Ok(self.current.lock().clone())
    }

    /// The bytes of the current snapshot; 0 without one.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// How many snapshots have become current since the folder was opened.
    pub(super) fn kept(&self) -> u64 {
        self.kept.load(Ordering::Relaxed)
    }

    pub(super) fn free_bytes(&self) -> Option<u64> {
        self.disk.free_bytes(&self.dir)
    }

    /// Removes the current file, unless it includes entries after `index`. If a crash brings it back, it does no harm.
    pub(super) fn remove_up_to(&self, index: u64) -> io::Result<()> {
        let mut current = self.current.lock();
        let Some(old) = current.take_if(|file| file.applied().index <= index) else { return Ok(()) };
        self.bytes.store(0, Ordering::Relaxed);
        drop(current);
        self.disk.remove(&old.inner.path).map_err(named(&old.inner.path))
    }

    /// Writes a snapshot and makes it current, unless a newer one is.
    pub(crate) fn write(&self, source: Box<dyn SnapshotSource>) -> io::Result<SnapshotFile> {
        let file = self.draft(source)?;
        self.keep(file)
    }

    /// Writes a snapshot to a temporary file, which is removed with its last handle.
    pub(crate) fn draft(&self, mut source: Box<dyn SnapshotSource>) -> io::Result<SnapshotFile> {
        let applied = source.applied();
        let mut out = self.incoming()?;
        out.write_all(&head(&applied))?;
        source.write_to(&mut out)?;
        let checksum = out.hash.digest();
        out.write_all(&foot(out.len, checksum))?;
        out.finish_with(Some(checksum))
    }

    /// A new file for a snapshot that comes from another member, foot included.
    pub(crate) fn incoming(&self) -> io::Result<Incoming> {
        let n = self.next.fetch_add(1, Ordering::Relaxed);
        let path = self.dir.join(format!("writing-{}-{n}", self.group.0));
        let file = self.disk.create(&path, 0).map_err(named(&path))?;
        Ok(Incoming {
            disk: Arc::clone(&self.disk),
            home: Arc::clone(&self.home),
            file: Some(file),
            path,
            buffer: BytesMut::with_capacity(CHUNK),
            len: 0,
            written: 0,
            hash: Xxh3::new(),
        })
    }

    /// Makes a file current and removes the previous one. If the file is not newer, returns the current one instead.
    pub(crate) fn keep(&self, file: SnapshotFile) -> io::Result<SnapshotFile> {
        let file = if Arc::ptr_eq(&file.inner.home, &self.home) { file } else { self.copy(&file)? };
        let mut current = self.current.lock();
        if let Some(have) =
            current.as_ref().filter(|have| have.inner.applied.index >= file.inner.applied.index)
        {
            return Ok(have.clone()); // the other file goes with its last handle
        }
        let path = self.dir.join(format!("snapshot-{}-{:020}", self.group.0, file.inner.applied.index));
        self.disk.rename(&file.inner.path, &path).map_err(named(&path))?;
        self.disk.sync_dir(&self.dir).map_err(named(&path))?;
        let kept = open_as(&*self.disk, &path, &self.home, None, Some(file.inner.checksum))?;
        let old = current.replace(kept.clone());
        self.bytes.store(kept.len(), Ordering::Relaxed);
        self.kept.fetch_add(1, Ordering::Relaxed);
        // Removing a large file takes long.
        drop(current);
        if let Some(old) = old {
            self.disk.remove(&old.inner.path).map_err(named(&old.inner.path))?;
        }
        Ok(kept)
    }
}

impl SnapshotFiles {
    /// A copy in this folder of a file from another one.
    fn copy(&self, file: &SnapshotFile) -> io::Result<SnapshotFile> {
        let (mut out, mut at) = (self.incoming()?, 0);
        while at < file.len() {
            let piece = file.piece(at, CHUNK)?;
            out.write_all(&piece)?;
            at += piece.len() as u64;
        }
        out.finish()
    }
}

pub(super) fn head(applied: &Applied) -> Bytes {
    let mut b = BytesMut::with_capacity(HEAD + applied.log_id.len() + applied.membership.len());
    b.put_slice(MAGIC);
    b.put_u64_le(applied.index);
    b.put_u32_le(u32::try_from(applied.log_id.len()).unwrap_or(u32::MAX));
    b.put_u32_le(u32::try_from(applied.membership.len()).unwrap_or(u32::MAX));
    b.put_slice(&applied.log_id);
    b.put_slice(&applied.membership);
    b.freeze()
}

pub(super) fn foot(len: u64, hash: u64) -> Bytes {
    let mut b = BytesMut::with_capacity(16);
    b.put_u64_le(len);
    b.put_u64_le(hash);
    b.freeze()
}

/// Adds the file's path to a disk error, which stops the member.
fn named(path: &Path) -> impl FnOnce(io::Error) -> io::Error {
    move |e| io::Error::new(e.kind(), format!("{}: {e}", path.display()))
}

fn damaged(path: &Path, why: &str) -> io::Error {
    let text = format!(
        "snapshot {} is damaged ({why}): replace this member, it is not safe to go on without it",
        path.display()
    );
    io::Error::new(io::ErrorKind::InvalidData, text)
}

impl Drop for Open {
    fn drop(&mut self) {
        let removed = self.unkept.take().map_or(Ok(()), |disk| disk.remove(&self.path));
        if let Err(e) = removed.or_else(|e| if e.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(e) })
        {
            tracing::warn!(path = %self.path.display(), error = %e, "a snapshot that was not wanted stays until the next start");
        }
    }
}

/// Opens a snapshot file and checks all of it.
fn open(disk: &dyn Disk, path: &Path, home: &Arc<()>) -> io::Result<SnapshotFile> {
    open_as(disk, path, home, None, None)
}

/// `known` is the checksum of a file that this process has just written or checked. Its content is not read then.
fn open_as(
    disk: &dyn Disk,
    path: &Path,
    home: &Arc<()>,
    unkept: Option<Arc<dyn Disk>>,
    known: Option<u64>,
) -> io::Result<SnapshotFile> {
    let file = disk.open(path)?;
    let len = file.len()?;
    let body = len
        .checked_sub(FOOT)
        .filter(|body| *body >= HEAD as u64)
        .ok_or_else(|| damaged(path, "too short"))?;
    let mut end = [0; FOOT as usize];
    file.read_at(body, &mut end)?;
    let mut end = &end[..];
    if end.get_u64_le() != body {
        return Err(damaged(path, "length"));
    }
    let checksum = end.get_u64_le();
    if known.map_or_else(|| checksum_of(&*file, body), Ok)? != checksum {
        return Err(damaged(path, "checksum"));
    }
    let (applied, content) = read_head(&*file, path, body)?;
    Ok(SnapshotFile {
        inner: Arc::new(Open {
            unkept,
            home: Arc::clone(home),
            file,
            path: path.to_owned(),
            applied,
            content,
            len,
            checksum,
        }),
    })
}

fn checksum_of(file: &dyn DiskFile, body: u64) -> io::Result<u64> {
    let (mut hash, mut at, mut chunk) = (Xxh3::new(), 0, vec![0; CHUNK]);
    while at < body {
        let n = usize::try_from((body - at).min(CHUNK as u64)).unwrap_or(CHUNK);
        file.read_at(at, &mut chunk[..n])?;
        hash.update(&chunk[..n]);
        at += n as u64;
    }
    Ok(hash.digest())
}

fn read_head(file: &dyn DiskFile, path: &Path, body: u64) -> io::Result<(Applied, u64)> {
    // Log id and membership are small; more is damage.
    let mut start = vec![0; usize::try_from(body).map_or(CHUNK, |body| body.min(CHUNK))];
    file.read_at(0, &mut start)?;
    let head = parse_head(&start).ok_or_else(|| damaged(path, "not a snapshot, or of another version"))?;
    Ok((head.0, head.1 as u64))
}

/// The reverse of [`head`], and the head's length.
pub(super) fn parse_head(start: &[u8]) -> Option<(Applied, usize)> {
    let mut rest = start.strip_prefix(MAGIC).filter(|_| start.len() >= HEAD)?;
    let (index, id, members) = (rest.get_u64_le(), rest.get_u32_le() as usize, rest.get_u32_le() as usize);
    let mut take = |bytes| rest.split_off(..bytes).map(Bytes::copy_from_slice);
    Some((Applied { index, log_id: take(id)?, membership: take(members)? }, HEAD + id + members))
}

impl SnapshotFile {
    /// The last entry that the snapshot includes.
    pub(crate) fn applied(&self) -> &Applied {
        &self.inner.applied
    }

    /// Bytes in the file.
    pub(crate) fn len(&self) -> u64 {
        self.inner.len
    }

    /// A piece of the file; empty at its end.
    pub(crate) fn piece(&self, offset: u64, bytes: usize) -> io::Result<Vec<u8>> {
        let n = usize::try_from(self.inner.len.saturating_sub(offset)).unwrap_or(usize::MAX).min(bytes);
        let mut piece = vec![0; n];
        self.inner.file.read_at(offset, &mut piece)?;
        Ok(piece)
    }

    /// Reads the state machine's data. The checksum is verified again at the end, so trust no byte before that.
    pub(crate) fn content(&self) -> io::Result<Box<dyn Read + Send>> {
        let (mut hash, at) = (Xxh3::new(), self.inner.content);
        hash.update(&self.piece(0, usize::try_from(at).unwrap_or(usize::MAX))?);
        Ok(Box::new(io::BufReader::with_capacity(CHUNK, Content { file: self.clone(), at, hash })))
    }
}

struct Content {
    file: SnapshotFile,
    at: u64,
    /// The hash of everything before `at`.
    hash: Xxh3,
}

impl Read for Content {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let Open { file, path, len, checksum, .. } = &*self.file.inner;
        let left = (len - FOOT).saturating_sub(self.at);
        let n = into.len().min(usize::try_from(left).unwrap_or(usize::MAX));
        file.read_at(self.at, &mut into[..n])?;
        self.hash.update(&into[..n]);
        self.at += n as u64;
        // Verify the checksum before returning the last piece.
        if n as u64 == left && self.hash.digest() != *checksum {
            return Err(damaged(path, "it has changed since it was checked"));
        }
        Ok(n)
    }
}

/// A snapshot file being written. Dropped unfinished, it is removed.
pub(crate) struct Incoming {
    disk: Arc<dyn Disk>,
    home: Arc<()>,
    file: Option<Box<dyn DiskFile>>,
    path: PathBuf,
    buffer: BytesMut,
    len: u64,
    written: u64,
    hash: Xxh3,
}

impl Incoming {
    fn flush_buffer(&mut self) -> io::Result<()> {
        if let Some(file) = &self.file {
            file.write_at(self.written, &self.buffer).map_err(named(&self.path))?;
            if self.len / SYNC_BYTES > self.written / SYNC_BYTES {
                file.sync_data().map_err(named(&self.path))?;
            }
        }
        self.written += self.buffer.len() as u64;
        self.buffer.clear();
        Ok(())
    }

    /// Syncs, and checks that it is whole.
    pub(crate) fn finish(self) -> io::Result<SnapshotFile> {
        self.finish_with(None)
    }

    fn finish_with(mut self, checksum: Option<u64>) -> io::Result<SnapshotFile> {
        self.flush_buffer()?;
        if let Some(file) = &self.file {
            file.sync_data().map_err(named(&self.path))?;
        }
        let file = open_as(&*self.disk, &self.path, &self.home, Some(Arc::clone(&self.disk)), checksum)?;
        self.file = None;
        Ok(file)
    }
}

impl Write for Incoming {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.hash.update(bytes);
        self.len += bytes.len() as u64;
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= CHUNK {
            self.flush_buffer()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.flush_buffer()
    }
}

impl Drop for Incoming {
    fn drop(&mut self) {
        if self.file.take().is_some()
            && let Err(e) = self.disk.remove(&self.path)
        {
            tracing::warn!(path = %self.path.display(), error = %e, "an unfinished snapshot stays until the next start");
        }
    }
}

#[cfg(test)]
mod tests;
