//! Triggers a group's snapshots and purges its log: when the log is large (`log_size`), and every few hours, so that
//! erased data leaves the disk of a quiet member too. openraft purges only what a snapshot holds (R19, S1).

use std::{
    sync::{Arc, OnceLock, Weak, atomic::Ordering::Relaxed},
    time::Duration,
};

use millet_core::{Clock, sabotage};
use openraft::{Raft, async_runtime::WatchReceiver as _, errors::Fatal};
use parking_lot::Mutex;
use tokio::{sync::oneshot, time::sleep};

use super::{
    codec::ours,
    holds::{self, Holds},
    log_size::{LogSize, byte_limit, spare_bytes},
    machine::Machine,
    snapshots::Snapshots,
    types::Cfg,
};
use crate::log::{GroupId, LogStore};

/// The log keeps one part in so many of its limits behind a snapshot, for followers that lag.
const TAIL_PART: u64 = 4;
/// Fewer entries are not worth a purge, unless they are large.
const PURGE_ENTRIES: u64 = 64;
/// While a member is further behind, its leader keeps a log as large as the store: a restart must not cost a whole copy.
const LAG_ENTRIES: u64 = 64;
/// The first cut after a start comes early, because the age of the log is unknown.
const FIRST_CUT: Duration = Duration::from_secs(3600);
/// The log may move an old entry into the newest segment, which the next cut removes. Two cuts fit well into a day.
const CUT_PERIOD: Duration = Duration::from_secs(8 * 3600);
/// The pause between the steps of a cut, in which followers catch up.
const CUT_PAUSE: Duration = Duration::from_secs(60);
/// A cut waits so many pauses for a member that gets a snapshot, which would otherwise need another, and for an archive.
const CUT_WAITS: u32 = 60;

/// The sizes of one Raft group's files on a member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct GroupSize {
    /// The group: 0 is `meta`, 1 is `state`.
    pub group: u32,
    /// The bytes of the entries in the log.
    pub log_bytes: u64,
    /// The bytes of the snapshot file; 0 without one.
    pub snapshot_bytes: u64,
    /// Snapshots and checkpoints that have cut the log since the member started.
    pub snapshots: u64,
}

/// Keeps one group's log short. An error of a method means that the group has stopped.
pub(super) struct Compaction {
    pub(super) group: GroupId,
    /// Weak, because the log holds its folder's lock until it is dropped.
    pub(super) log: Weak<dyn LogStore>,
    pub(super) snapshots: Arc<Snapshots>,
    pub(super) log_size: Arc<Mutex<LogSize>>,
    pub(super) holds: Mutex<Holds>,
    /// Set by the first hold.
    pub(super) clock: OnceLock<Arc<dyn Clock>>,
}

/// The indexes of the last applied entry and of the snapshot; 0: none.
#[derive(Clone, Copy, PartialEq, Default)]
pub(super) struct Position {
    applied: u64,
    snapshot: u64,
}

impl Position {
    fn of(raft: &Raft<Cfg, Machine>) -> Self {
        let metrics = raft.metrics();
        let m = metrics.borrow_watched();
        let [applied, snapshot] = [m.last_applied, m.snapshot].map(|id| id.map_or(0, |id| ours(id.index)));
        Self { applied, snapshot }
    }
}

impl Compaction {
    pub(super) fn size(&self) -> GroupSize {
        GroupSize {
            group: self.group.0,
            log_bytes: self.bytes(0, u64::MAX - 1),
            snapshot_bytes: self.snapshots.files.bytes(),
            snapshots: self.snapshots.count(),
        }
    }

    /// Counts the entries that a machine on disk has applied since its snapshot, before this start.
    pub(super) fn resume(&self, every: u64, snapshot: u64, applied: u64) {
        let (entries, bytes) = (applied.saturating_sub(snapshot), self.bytes(snapshot, applied));
        *self.log_size.lock() = LogSize { every, entries, bytes, is_old: false };
    }

    /// Checks the log's size. `seen` is the position at the last check.
    pub(super) async fn check(
        &self,
        raft: &Raft<Cfg, Machine>,
        seen: &mut Position,
    ) -> Result<(), Fatal<Cfg>> {
        let now = Position::of(raft);
        let before = std::mem::replace(seen, now);
        self.note_members(raft);
        // openraft ignores the trigger while it writes a snapshot, so every new position repeats it.
        if now != before && self.snapshots.is_due(&self.log_size) {
            raft.trigger().snapshot().await?;
        }
        if let Some(clock) = self.clock.get().filter(|_| now.applied > before.applied) {
            self.holds.lock().note_applied(now.applied, clock.wall_ms());
        }
        // The snapshot that a start finds is not new, and an archive may still need the log before it.
        if now.snapshot > before.snapshot && before != Position::default() {
            let usual = (self.log_size.lock().every / TAIL_PART).min(now.snapshot);
            let (mut kept, limit) = (usual, byte_limit(self.snapshots.files.bytes()) / TAIL_PART);
            while self.bytes(now.snapshot - kept, now.snapshot) > limit {
                kept /= 2;
            }
            let upto = self.unheld(now.snapshot - kept);
            let purged = raft.metrics().borrow_watched().purged.map_or(0, |id| ours(id.index));
            if kept < usual || upto >= purged + PURGE_ENTRIES {
                purge(raft, upto).await?;
            }
        }
        Ok(())
    }

    /// The last entry up to `upto` that no archive holds. One that is too far behind holds nothing (A1).
    fn unheld(&self, upto: u64) -> u64 {
        sabotage!(A1, return upto);
        let (Some(clock), Some(log)) = (self.clock.get(), self.log.upgrade()) else { return upto };
        let purged = log.state(self.group).purged.map_or(0, |(index, _)| index);
        let held = Vec::from_iter(self.holds.lock().held(clock.wall_ms()));
        let fits = |after: &u64| {
            let spare = spare_bytes(self.snapshots.bytes(), self.snapshots.files.free_bytes());
            holds::fits(upto - after, self.bytes(*after, upto), spare)
        };
        held.into_iter().filter(|after| (purged..upto).contains(after)).filter(fits).min().unwrap_or(upto)
    }

    fn note_members(&self, raft: &Raft<Cfg, Machine>) {
        if self.snapshots.engine.is_none() {
            return;
        }
        let metrics = raft.metrics();
        let m = metrics.borrow_watched();
        // The first metrics may have no members yet.
        if let Some(voters) =
            m.membership_config.membership().get_joint_config().iter().map(|set| set.len()).max()
        {
            self.snapshots.has_peers.store(voters > 1, Relaxed);
        }
        let applied = m.last_applied.map_or(0, |id| id.index);
        let mut matched = m.replication.iter().flatten().map(|(_, id)| id.map_or(0, |id| id.index));
        let is_awaited = matched.any(|index| index + LAG_ENTRIES < applied);
        self.snapshots.is_awaited.store(is_awaited, Relaxed);
        self.snapshots.was_lent.fetch_and(is_awaited, Relaxed);
    }

    /// Cuts the whole log again and again, until the group stops.
    pub(super) async fn cut_regularly(self: Arc<Self>, raft: Raft<Cfg, Machine>) -> Result<(), Fatal<Cfg>> {
        sleep(FIRST_CUT).await;
        loop {
            self.cut(&raft, CUT_PAUSE).await?;
            sleep(CUT_PERIOD).await;
        }
    }

    /// Begins a new segment and purges every entry before it. The old segments go once all groups have done so.
    async fn cut(&self, raft: &Raft<Cfg, Machine>, pause: Duration) -> Result<(), Fatal<Cfg>> {
        let (done, rolled) = oneshot::channel();
        self.log.upgrade().ok_or(Fatal::Stopped)?.roll(Box::new(move |result| drop(done.send(result))));
        // A log that fails stops the member itself.
        let Ok(Ok(())) = rolled.await else { return Err(Fatal::Stopped) };
        let (mut goal, mut waits) = (u64::MAX, 0..CUT_WAITS);
        loop {
            // A new leader may truncate the log meanwhile.
            goal = goal.min(raft.metrics().borrow_watched().last_log_index.map_or(0, ours));
            sleep(pause).await;
            if (self.snapshots.is_lent() || self.unheld(goal) < goal) && waits.next().is_some() {
                continue;
            }
            let Position { applied, snapshot } = Position::of(raft);
            let is_old = snapshot < goal.min(applied);
            self.log_size.lock().is_old = is_old;
            if is_old {
                raft.trigger().snapshot().await?;
            } else if snapshot >= goal {
                return purge(raft, goal).await;
            }
        }
    }

    /// The bytes of the entries after `after`, up to and including `last`.
    fn bytes(&self, after: u64, last: u64) -> u64 {
        self.log.upgrade().map_or(0, |log| log.bytes(self.group, after + 1..last + 1))
    }
}

/// Purges the log up to and including this entry.
async fn purge(raft: &Raft<Cfg, Machine>, upto: u64) -> Result<(), Fatal<Cfg>> {
    // openraft counts from 0.
    let Some(index) = upto.checked_sub(1) else { return Ok(()) };
    raft.trigger().purge_log(index).await
}

#[cfg(test)]
mod tests {
    use std::io;

    use bytes::Bytes;
    use millet_core::world::Disk as _;
    use millet_testkit::{SimDisk, until_async};

    use super::{
        super::members::tests::{LIMIT, alone_on},
        *,
    };
    use crate::group::{Applied, ApplyEntry, GroupMachine, SnapshotSource};

    /// A machine whose state is its last command.
    #[derive(Clone, Default)]
    struct Last(Applied, Bytes);

    impl GroupMachine for Last {
        fn applied(&self) -> Applied {
            self.0.clone()
        }
        fn apply(&mut self, entries: Vec<ApplyEntry>) -> io::Result<Vec<Bytes>> {
            let replies = vec![Bytes::new(); entries.len()];
            for ApplyEntry { index, log_id, membership, command, .. } in entries {
                let membership = membership.unwrap_or(self.0.membership.clone());
                *self = Self(Applied { index, log_id, membership }, command.unwrap_or_default());
            }
            Ok(replies)
        }
        fn snapshot(&mut self) -> io::Result<Box<dyn SnapshotSource>> {
            Ok(Box::new(self.clone()))
        }
        fn restore(&mut self, _: Applied, _: Box<dyn io::Read + Send>) -> io::Result<()> {
            Err(io::ErrorKind::Unsupported.into())
        }
    }

    impl SnapshotSource for Last {
        fn applied(&self) -> Applied {
            self.0.clone()
        }
        fn write_to(&mut self, to: &mut dyn io::Write) -> io::Result<()> {
            to.write_all(&self.1)
        }
    }

    #[tokio::test]
    async fn a_cut_removes_replaced_bytes_from_log_and_snapshot_of_a_quiet_group() {
        let disk = SimDisk::new();
        let group = alone_on(Arc::new(disk.clone()), Last::default()).await;
        let cut = async || group.compaction.cut(&group.raft, Duration::from_millis(1)).await.unwrap();
        let files_with_secret = || {
            let files = disk.paths().into_iter().filter_map(|path| disk.read(&path).ok());
            files.filter(|bytes| bytes.windows(6).any(|part| part == b"secret")).count()
        };
        group.propose("secret".into()).await.unwrap();
        cut().await;
        group.propose("secret".into()).await.unwrap();
        group.propose("erased".into()).await.unwrap();
        assert!(files_with_secret() >= 2 && group.size().log_bytes > 0);
        cut().await;
        until_async("no file has the bytes", async || files_with_secret() == 0, LIMIT).await;
        cut().await;
        assert_eq!((group.size().snapshots, group.size().log_bytes), (2, 0));
    }

    #[tokio::test]
    async fn few_large_entries_cause_a_snapshot_and_leave_a_short_tail() {
        let group = alone_on(Arc::new(SimDisk::new()), Last::default()).await;
        for _ in 0..16 {
            assert_eq!(group.size().snapshots, 0);
            group.propose(vec![0; 4 << 20].into()).await.unwrap();
        }
        until_async("the log is cut", async || group.size().log_bytes <= 16 << 20, LIMIT).await;
        assert!(group.size().log_bytes > 0 && group.size().snapshot_bytes > 4 << 20);
    }
}
