//! Segment files: their names, how one is created or reused, how a record is read. A segment appears under its name
//! only when its header and first batch are durable, so that an unreadable header is always damage.

use std::{
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        mpsc::{Receiver, sync_channel},
    },
};

use bytes::Bytes;
use millet_core::world::{Disk, DiskFile, Threads};

use super::{
    LogError,
    current::Current,
    index::Location,
    record::{self, Header},
};

/// The suffix of unfinished files and spares, which are removed at open.
const TEMPORARY: &str = ".tmp";
/// At most so many purged segments wait for reuse, each with an open file. Further ones are deleted.
const SPARE_COUNT: u64 = 16;
/// The limit of all spares together: twice what a purge of a small store frees.
const SPARE_BYTES: u64 = 128 << 20;
/// With less free space than this, a purge returns its space to the file system.
const FREE_BYTES: u64 = 1 << 30;

/// The file of segment `sequence`.
pub(super) fn path(dir: &Path, sequence: u64) -> PathBuf {
    dir.join(format!("wal-{sequence:016x}.log"))
}

fn parse(name: &str) -> Option<u64> {
    u64::from_str_radix(name.strip_prefix("wal-")?.strip_suffix(".log")?, 16).ok()
}

/// The segments in `dir`, oldest first. Removes unfinished files and spares.
pub(super) fn list(disk: &dyn Disk, dir: &Path) -> Result<Vec<u64>, LogError> {
    let mut found = Vec::new();
    for name in disk.list(dir).map_err(LogError::io(dir))? {
        if name.ends_with(TEMPORARY) {
            // The thread of a log that was closed a moment ago may remove its file at the same time.
            let removed = disk.remove(&dir.join(&name));
            removed
                .or_else(|e| if e.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(e) })
                .map_err(LogError::io(dir.join(&name)))?;
        } else if let Some(sequence) = parse(&name) {
            found.push(sequence);
        }
    }
    found.sort_unstable();
    Ok(found)
}

/// Whether `dir` exists and holds a segment.
pub(crate) fn has_segments(disk: &dyn Disk, dir: &Path) -> io::Result<bool> {
    match disk.list(dir) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(false),
        names => Ok(names?.iter().any(|name| parse(name).is_some())),
    }
}

/// An open segment.
pub(super) struct Segment {
    pub sequence: u64,
    pub incarnation: u64,
    pub path: PathBuf,
    pub file: Arc<dyn DiskFile>,
    /// Entries in it that are still part of the log.
    pub live: u64,
}

impl Segment {
    pub fn new(header: &Header, path: PathBuf, file: Arc<dyn DiskFile>) -> Self {
        Self { sequence: header.sequence, incarnation: header.incarnation, path, file, live: 0 }
    }
}

/// A failure that stops the log: the file and the disk's error.
pub(super) type Fatal = (PathBuf, io::Error);

/// An empty file under its temporary name.
type Blank = (PathBuf, Box<dyn DiskFile>);

/// Provides the files of new segments. It reuses purged ones. Otherwise it creates empty files of the usual size in
/// advance, because filling one with zeros takes longer than many commits.
pub(super) struct Maker {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    ahead: Option<Receiver<io::Result<Blank>>>,
    size: u64,
    incarnation: u64,
    made: u64,
    /// Purged segments of the usual size, under temporary names.
    spares: Vec<(PathBuf, Arc<dyn DiskFile>)>,
    /// The first segment that may become a spare.
    reuse_from: u64,
}

impl Maker {
    /// `ahead`: with a thread of its own, which ends when the maker is dropped.
    pub fn new(
        disk: Arc<dyn Disk>,
        dir: PathBuf,
        size: u64,
        incarnation: u64,
        ahead: Option<&dyn Threads>,
    ) -> io::Result<Self> {
        let ahead = match ahead {
            None => None,
            Some(threads) => {
                // A rendezvous channel: one prepared file waits to be taken.
                let (give, take) = sync_channel(0);
                let (disk, dir) = (disk.clone(), dir.clone());
                let body = move || {
                    for n in 0u64.. {
                        let path = dir.join(format!("ahead-{incarnation:x}-{n}{TEMPORARY}"));
                        let made = blank(&*disk, &path, size).map(|file| (path.clone(), file));
                        let failed = made.is_err();
                        let unwanted = give.send(made).is_err();
                        if unwanted {
                            // The log is closing; a leftover would be removed at the next open.
                            drop(disk.remove(&path));
                        }
                        if unwanted || failed {
                            return;
                        }
                    }
                };
                threads.spawn("wal-prepare", Box::new(body))?;
                Some(take)
            }
        };
        Ok(Self { disk, dir, ahead, size, incarnation, made: 0, spares: Vec::new(), reuse_from: u64::MAX })
    }

    /// A new segment of at least `size` bytes that starts with `first`, already encoded for `header`.
    /// It is durable under its name when this returns, in the place of an earlier one of its sequence number.
    pub fn make(&mut self, header: Header, first: &[u8], size: u64) -> Result<(Segment, Current), Fatal> {
        let (temporary, file, size, old_from) = if size <= self.size
            && let Some((temporary, file)) = self.spares.pop()
        {
            (temporary, file, self.size, 0)
        } else {
            let ((temporary, file), size) = self.blank(size)?;
            (temporary, Arc::<dyn DiskFile>::from(file), size, size)
        };
        let Header { sequence, incarnation, .. } = header;
        let path = path(&self.dir, sequence);
        let segment = Segment::new(&header, path.clone(), file.clone());
        let mut current = Current { sequence, incarnation, path, file, used: 0, size, old_from };
        let mut fill = || {
            let mut start = header.encode().to_vec();
            start.extend_from_slice(first);
            current.append(&mut start)?;
            current.file.sync_data()?;
            self.disk.rename(&temporary, &segment.path)?;
            self.disk.sync_dir(&self.dir)
        };
        fill().map_err(|e| (segment.path.clone(), e))?;
        Ok((segment, current))
    }

    /// Keeps a purged segment as a spare, or deletes it. Its name is durably gone before its file is written again.
    pub fn retire(&mut self, mut segment: Segment) -> io::Result<()> {
        let has_reader = Arc::get_mut(&mut segment.file).is_none();
        if !has_reader
            && segment.sequence >= self.reuse_from
            && self.has_room_for_spare()
            && segment.file.len()? == self.size
        {
            let spare =
                self.dir.join(format!("spare-{:x}-{}{TEMPORARY}", self.incarnation, segment.sequence));
            self.disk.rename(&segment.path, &spare)?;
            self.spares.push((spare, segment.file));
        } else {
            self.disk.remove(&segment.path)?;
        }
        self.disk.sync_dir(&self.dir)
    }

    fn has_room_for_spare(&self) -> bool {
        let count = self.spares.len() as u64 + 1;
        count <= SPARE_COUNT
            && count.saturating_mul(self.size) <= SPARE_BYTES
            && self.disk.free_bytes(&self.dir).is_none_or(|free| free >= FREE_BYTES)
    }

    /// Deletes the spares, and reuses no segment before `sequence`. The next [`Self::make`] makes the deletion durable.
    pub fn reuse_only_from(&mut self, sequence: u64) -> Result<(), Fatal> {
        self.reuse_from = sequence;
        for (path, _) in std::mem::take(&mut self.spares) {
            self.disk.remove(&path).map_err(|e| (path, e))?;
        }
        Ok(())
    }

    fn blank(&mut self, size: u64) -> Result<(Blank, u64), Fatal> {
        if size <= self.size
            && let Some(ahead) = &self.ahead
        {
            let made = ahead
                .recv()
                .unwrap_or_else(|_| Err(io::Error::other("the thread that prepares segments has ended")));
            let (path, file) = made.map_err(|e| (self.dir.clone(), e))?;
            return Ok(((path, file), self.size));
        }
        self.made += 1;
        let path = self.dir.join(format!("new-{:x}-{}{TEMPORARY}", self.incarnation, self.made));
        let file = blank(&*self.disk, &path, size).map_err(|e| (path.clone(), e))?;
        Ok(((path, file), size))
    }
}

fn blank(disk: &dyn Disk, path: &Path, size: u64) -> io::Result<Box<dyn DiskFile>> {
    let file = disk.create(path, size)?;
    file.sync_data()?;
    Ok(file)
}

/// Reads and checks one entry's record.
pub(super) fn read_record(
    file: &dyn DiskFile,
    path: &Path,
    incarnation: u64,
    index: u64,
    location: Location,
) -> io::Result<Bytes> {
    let mut bytes = vec![0; record::RECORD_HEADER + location.len as usize];
    file.read_at(location.offset, &mut bytes)?;
    let good = record::decode(&bytes, incarnation).is_some_and(|r| r.index == index);
    if !good {
        let why =
            format!("{} is damaged at byte {}: entry {index} is unreadable", path.display(), location.offset);
        return Err(io::Error::new(io::ErrorKind::InvalidData, why));
    }
    Ok(Bytes::from(bytes).slice(record::RECORD_HEADER..))
}
