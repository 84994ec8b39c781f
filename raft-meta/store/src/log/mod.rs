//! The Raft log on disk: a segmented write-ahead log with group commit.
//!
//! Raft needs a sync before it acknowledges an entry or a vote, and syncs are slow. So all groups of a member share one
//! log and one writer thread. It writes all queued operations as one *batch*, and commits them with one `fdatasync`.
//!
//! After a crash, recovery must tell a torn tail, which was never acknowledged, from damage to acknowledged data. The
//! disk may have kept any part of the last batch, so "nothing valid follows" is no test. Batch numbers decide (R20):
//!
//! ```plain
//! batch 7: ok ok | batch 8: BAD ok                  a torn tail: it is cut off
//! batch 7: ok ok | batch 8: BAD ok | batch 9: ok    damage: batch 8 was synced, so the log refuses to open
//! ```
//!
//! Invariants:
//!
//! - Batch n+1 is written only after the sync of batch n has returned.
//! - A record's checksum covers its batch number and its segment's incarnation, so old bytes in a reused file never
//!   pass.
//! - [`Done`] reports success only for what is durable. Reads also see appends that are not durable yet.
//! - After a failed write or sync, nothing more is written and every operation fails.
//!
//! `wal` is the callers' side, `queue` and `index` are shared with the `writer`, `record` and `segment` are the format,
//! and `recover` reads it at a start.

mod current;
mod error;
mod index;
mod options;
mod queue;
mod record;
mod recover;
mod segment;
mod wal;
mod writer;

use std::{io, ops::Range};

use bytes::Bytes;

pub(crate) use self::segment::has_segments;
pub use self::{
    error::LogError,
    options::{OnFatal, SyncTimes, WalOptions},
    recover::TornTail,
    wal::Wal,
};

/// A Raft group on this member: 0 `meta`, 1 `state`; more when leases and state are split.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct GroupId(pub u32);

/// One log entry. `payload` is the adapter's: Raft log id, kind and command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LogEntry {
    /// Position, rising by one.
    pub index: u64,
    /// The entry's bytes, which the log does not interpret.
    pub payload: Bytes,
}

/// The state of a group's log, as recovered at open.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LogState {
    /// The entry before the first one kept, with the mark given at `purge`.
    pub purged: Option<(u64, Bytes)>,
    /// The last entry, if any is kept.
    pub last: Option<LogEntry>,
    /// The vote last saved, if any.
    pub vote: Option<Bytes>,
    /// The committed position last saved (may lag).
    pub committed: Option<Bytes>,
}

/// Called once, from the log's writer thread, when the operation is durable or has failed. After a
/// failure the log refuses everything: the member stops (it never carries on after a failed sync).
pub type Done = Box<dyn FnOnce(io::Result<()>) + Send>;

/// A log shared by several groups. Operations of one group take effect in the order of the calls;
/// `Done` is called in that order too. Calls do not wait for the disk.
pub trait LogStore: Send + Sync + 'static {
    /// The state of the group's log.
    fn state(&self, group: GroupId) -> LogState;
    /// Adds entries behind the last one (indexes must follow it, or start anywhere in an empty log).
    fn append(&self, group: GroupId, entries: Vec<LogEntry>, done: Done);
    /// Removes every entry above `last_kept` (0: all).
    fn truncate_after(&self, group: GroupId, last_kept: u64, done: Done);
    /// Forgets every entry up to and including `upto`; `mark` comes back in [`LogState::purged`].
    fn purge(&self, group: GroupId, upto: u64, mark: Bytes, done: Done);
    /// Keeps the vote. Ordered with appends.
    fn save_vote(&self, group: GroupId, vote: Bytes, done: Done);
    /// Keeps the committed position; needs no sync of its own.
    fn save_committed(&self, group: GroupId, committed: Bytes, done: Done);
    /// Entries in `range`, as far as they exist; sees appends not yet durable.
    fn read(&self, group: GroupId, range: Range<u64>) -> io::Result<Vec<LogEntry>>;
    /// The bytes of the payloads in `range`. The default reads them, and counts nothing if that fails.
    fn bytes(&self, group: GroupId, range: Range<u64>) -> u64 {
        self.read(group, range).iter().flatten().map(|entry| entry.payload.len() as u64).sum()
    }
    /// Begins a new file, so that purging all entries so far removes their bytes from the disk. No earlier file is
    /// kept for reuse.
    fn roll(&self, done: Done) {
        done(Ok(()));
    }
}
