//! The caller's side of the Raft log. `writer` drains the queue into preallocated segments, with one `fdatasync` per
//! batch for all groups.
//!
//! Driver contract: the index in memory is ahead of the disk, `Done` tells when the disk has caught up.
//! After a failed write or sync nothing is written any more and every operation fails.

use std::{
    collections::BTreeMap,
    io,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use millet_core::world::{Disk, DiskFile, Threads};

use super::{
    Done, GroupId, LogEntry, LogError, LogState, LogStore, TornTail,
    index::{Found, Location},
    options::WalOptions,
    queue::{Op, Shared},
    recover,
    segment::{Maker, Segment, read_record},
    writer::Writer,
};

/// The log of one member: all its groups in one sequence of segments.
pub struct Wal {
    shared: Arc<Shared>,
    torn: Option<TornTail>,
}

impl Wal {
    /// Opens the log in `dir`, creating it if there is none. Takes the folder's lock, reads everything
    /// back, cuts a torn tail (logged, see [`Wal::torn_tail`]), refuses anything else that is damaged (R20).
    pub fn open(
        disk: Arc<dyn Disk>,
        threads: &dyn Threads,
        dir: &Path,
        options: WalOptions,
    ) -> Result<Self, LogError> {
        disk.create_dir(dir).map_err(LogError::io(dir))?;
        let lock_path = dir.join("lock");
        let lock = disk.lock(&lock_path).map_err(|e| match e.kind() {
            io::ErrorKind::WouldBlock => LogError::Locked { path: lock_path.clone(), source: e },
            _ => LogError::Io { path: lock_path.clone(), source: e },
        })?;
        let found = recover::recover(&*disk, dir, options.cache_bytes)?;
        if let Some(torn) = &found.torn {
            tracing::warn!(file = %torn.file.display(), offset = torn.offset, bytes = torn.bytes, "cut the torn tail of the log: it was never acknowledged");
        }
        let torn = found.torn.clone();
        let shared =
            Arc::new(Shared::new(found.index, found.segments, options.queue_bytes, options.on_fatal.clone()));
        let ahead = options.prepare_ahead.then_some(threads);
        let maker = Maker::new(disk, dir.to_owned(), options.segment_bytes, options.incarnation, ahead)
            .map_err(LogError::io(dir))?;
        let mut writer = Writer::new(shared.clone(), maker, options, lock);
        writer
            .start(found.next_sequence, found.next_batch)
            .map_err(|(path, source)| LogError::Io { path, source })?;
        threads.drive("wal-writer", Box::pin(writer.run())).map_err(LogError::io(dir))?;
        Ok(Self { shared, torn })
    }

    /// The torn tail that was cut at open, if there was one.
    pub fn torn_tail(&self) -> Option<&TornTail> {
        self.torn.as_ref()
    }

    /// The file and the error that stopped the log, once it has stopped.
    pub fn failure(&self) -> Option<(PathBuf, String)> {
        self.shared.failure()
    }

    /// How many segment files there are now.
    #[deprecated(note = "list the log's folder")]
    pub fn segment_count(&self) -> usize {
        self.shared.with(|memory| memory.segments.len())
    }

    fn fetch(&self, located: Located) -> io::Result<LogEntry> {
        match located {
            Located::Here(entry) => Ok(entry),
            Located::In { file, path, incarnation, index, location } => {
                let payload = read_record(&*file, &path, incarnation, index, location)
                    .inspect_err(|e| self.shared.fail(&path, e))?;
                Ok(LogEntry { index, payload })
            }
        }
    }
}

/// An entry, or the open file it is in: the writer may remove the segment's name before it is read.
enum Located {
    Here(LogEntry),
    In { file: Arc<dyn DiskFile>, path: PathBuf, incarnation: u64, index: u64, location: Location },
}

impl Located {
    /// Must be called before releasing the lock under which the entry was found.
    fn of(found: Found, segments: &BTreeMap<u64, Segment>) -> Self {
        match found {
            Found::Here(entry) => Self::Here(entry),
            Found::OnDisk(index, location) => {
                let s = segments.get(&location.segment).expect("a segment stays while the index names it");
                let (file, path, incarnation) = (s.file.clone(), s.path.clone(), s.incarnation);
                Self::In { file, path, incarnation, index, location }
            }
        }
    }
}

impl LogStore for Wal {
    fn state(&self, group: GroupId) -> LogState {
        let found = self.shared.with(|m| {
            let (state, last) = m.index.groups.get(&group)?.state();
            Some((state, last.map(|found| Located::of(found, &m.segments))))
        });
        let Some((mut state, last)) = found else { return LogState::default() };
        // A failed read stops the log, so a caller cannot act on a state that lacks its last entry.
        state.last = last.and_then(|located| self.fetch(located).ok());
        state
    }

    fn append(&self, group: GroupId, entries: Vec<LogEntry>, done: Done) {
        self.shared.push(done, |index| {
            let ids = index.append(group, &entries)?;
            Ok(Op::Append { group, entries, ids })
        });
    }

    fn truncate_after(&self, group: GroupId, last_kept: u64, done: Done) {
        self.shared.push(done, |index| {
            Ok(Op::Truncate { group, last_kept, freed: index.truncate(group, last_kept) })
        });
    }

    fn purge(&self, group: GroupId, upto: u64, mark: Bytes, done: Done) {
        self.shared.push(done, |index| {
            let freed = index.purge(group, upto, mark.clone());
            Ok(Op::Purge { group, upto, mark, freed })
        });
    }

    fn save_vote(&self, group: GroupId, vote: Bytes, done: Done) {
        self.shared.push(done, |index| {
            index.groups.entry(group).or_default().vote = Some(vote.clone());
            Ok(Op::Vote { group, vote })
        });
    }

    fn save_committed(&self, group: GroupId, committed: Bytes, done: Done) {
        self.shared.push(done, |index| {
            index.groups.entry(group).or_default().committed = Some(committed.clone());
            Ok(Op::Committed { group, committed })
        });
    }

    fn bytes(&self, group: GroupId, range: Range<u64>) -> u64 {
        self.shared.with(|m| m.index.groups.get(&group).map_or(0, |group| group.bytes(range)))
    }

    fn roll(&self, done: Done) {
        self.shared.push(done, |_| Ok(Op::Roll));
    }

    fn read(&self, group: GroupId, range: Range<u64>) -> io::Result<Vec<LogEntry>> {
        self.shared.check()?;
        let located: Vec<_> = self.shared.with(|m| {
            m.index.find(group, range).into_iter().map(|found| Located::of(found, &m.segments)).collect()
        });
        located.into_iter().map(|l| self.fetch(l)).collect()
    }
}

impl Drop for Wal {
    /// Writes what is queued, then lets go of the folder's lock. Waits for the disk at most 10 s.
    fn drop(&mut self) {
        self.shared.close(Duration::from_secs(10));
    }
}
