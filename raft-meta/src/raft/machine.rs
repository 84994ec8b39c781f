//! openraft's state machine over [`GroupMachine`]: entries are applied in batches, replies leave from
//! here, snapshots are files or checkpoints. Machines that wait for a disk run on a thread of their own, so that the
//! Raft core never does.

use std::{io, sync::Arc};

use futures::{FutureExt, Stream, StreamExt};
use millet_core::world::Threads;
use openraft::{
    OptionalSend, Snapshot,
    storage::{ApplyResponder, EntryResponder, RaftSnapshotBuilder, RaftStateMachine},
};
use parking_lot::Mutex;
use tokio::sync::{
    mpsc::{self, error::TrySendError},
    oneshot,
};

use super::{
    codec::{self, applied_of},
    log_size::LogSize,
    snapshots::{SnapshotData, Snapshots},
    types::{Blob, Cfg, Entry, LogId, Payload, SnapshotMeta, StoredMembership},
};
use crate::group::{Applied, ApplyEntry, GroupMachine, SnapshotSource};

/// Entries and bytes applied in one go: one engine transaction. More only makes the first ones wait.
const APPLY_ENTRIES: usize = 256;
/// The most bytes applied in one go.
const APPLY_BYTES: usize = 4 * 1024 * 1024;
/// Jobs waiting for an apply thread: openraft has at most one apply and one other job under way.
const JOBS: usize = 8;

type Job = Box<dyn FnOnce() + Send>;
pub(crate) type OurSnapshot = openraft::type_config::alias::SnapshotOf<Cfg, SnapshotData>;

/// Where a machine's work runs.
pub(crate) enum Executor {
    /// On the Raft core's own thread: for machines in memory.
    Inline,
    /// On a thread of its own: for machines with a disk below.
    Thread(mpsc::Sender<Job>),
}

impl Executor {
    /// Starts a thread for a machine.
    pub(crate) fn thread(threads: &dyn Threads, name: &str) -> io::Result<Self> {
        let (tx, mut rx) = mpsc::channel::<Job>(JOBS);
        let jobs = async move {
            while let Some(job) = rx.recv().await {
                job();
            }
        };
        threads.drive(name, Box::pin(jobs))?;
        Ok(Self::Thread(tx))
    }

    /// Runs `work` and waits for its result. At most [`JOBS`] jobs can be queued.
    pub(crate) async fn run<R: Send + 'static>(
        &self,
        work: impl FnOnce() -> R + Send + 'static,
    ) -> io::Result<R> {
        match self {
            Self::Inline => Ok(work()),
            Self::Thread(jobs) => {
                let (tx, rx) = oneshot::channel();
                jobs.try_send(Box::new(move || drop(tx.send(work())))).map_err(|e| match e {
                    TrySendError::Full(_) => io::Error::new(
                        io::ErrorKind::ResourceBusy,
                        "this machine's thread has too much to do",
                    ),
                    TrySendError::Closed(_) => io::Error::other("this machine's thread is gone"),
                })?;
                rx.await.map_err(|_| io::Error::other("this machine's thread has panicked"))
            }
        }
    }
}

/// One group's machine as openraft drives it.
pub(crate) struct Machine {
    machine: Arc<Mutex<dyn GroupMachine>>,
    executor: Executor,
    snapshots: Arc<Snapshots>,
    pub(super) log_size: Arc<Mutex<LogSize>>,
}

impl Machine {
    pub(super) fn new(
        machine: Arc<Mutex<dyn GroupMachine>>,
        executor: Executor,
        snapshots: Arc<Snapshots>,
    ) -> Self {
        Self { machine, executor, snapshots, log_size: Arc::default() }
    }

    async fn apply_batch(&self, batch: Vec<(Entry, Option<ApplyResponder<Cfg>>)>) -> io::Result<()> {
        let (mut entries, mut responders) =
            (Vec::with_capacity(batch.len()), Vec::with_capacity(batch.len()));
        for (entry, responder) in batch {
            self.log_size.lock().grows(size(&entry));
            entries.push(ApplyEntry { wanted: responder.is_some(), ..to_apply(entry)? });
            responders.push(responder);
        }
        let machine = Arc::clone(&self.machine);
        // The replies leave from the machine's thread, which saves them a way through the core's.
        let apply = move || {
            let mut machine = machine.lock();
            let replies = machine.apply(entries)?;
            if replies.len() != responders.len() {
                let (applied, came) = (responders.len(), replies.len());
                return Err(io::Error::other(format!("{applied} entries were applied, {came} replies came")));
            }
            for (responder, reply) in responders.into_iter().zip(replies) {
                if let Some(responder) = responder {
                    responder.send(Blob(reply));
                }
            }
            Ok(machine.take_expanded_bytes())
        };
        let expanded_bytes = self.executor.run(apply).await??;
        self.log_size.lock().bytes += expanded_bytes;
        Ok(())
    }

    async fn builder(&self) -> Builder {
        let covered = self.log_size.lock().reset();
        if self.snapshots.is_lent() {
            let advice = match covered.is_old {
                true => "it is cut for its age, every eight hours, and a copy must fit between two cuts",
                false => "free this member's disk, or write less meanwhile",
            };
            tracing::warn!(
                log_bytes = covered.bytes,
                free_bytes = self.snapshots.files.free_bytes(),
                "the log cannot wait any longer for a member that takes a copy, which may need another: \
                 {advice} (docs/operate/members.md)"
            );
        }
        let machine = Arc::clone(&self.machine);
        let uses_checkpoints = self.snapshots.uses_checkpoints();
        let begin = move || match uses_checkpoints {
            true => Ok(Source::Checkpoint(machine.lock().applied())),
            false => machine.lock().snapshot().map(Source::File),
        };
        let source = self.executor.run(begin).await.and_then(|source| source);
        Builder {
            source: Mutex::new(Some(source)),
            covered,
            log_size: Arc::clone(&self.log_size),
            machine: Arc::clone(&self.machine),
            snapshots: Arc::clone(&self.snapshots),
        }
    }
}

/// An entry as machines apply it.
pub(super) fn to_apply(entry: Entry) -> io::Result<ApplyEntry> {
    let (membership, command) = match entry.payload {
        Payload::Blank => (None, None),
        Payload::Normal(Blob(command)) => (None, Some(command)),
        Payload::Membership(m) => (Some(codec::put(&StoredMembership::new(Some(entry.log_id), m))?), None),
    };
    Ok(ApplyEntry {
        index: codec::ours(entry.log_id.index),
        log_id: codec::put_log_id(&entry.log_id),
        membership,
        command,
        wanted: false,
    })
}

/// Converts our applied position to openraft's snapshot metadata.
pub(super) fn meta_of(applied: &Applied) -> io::Result<SnapshotMeta> {
    let last_membership = if applied.membership.is_empty() {
        StoredMembership::default()
    } else {
        codec::read(&applied.membership)?
    };
    Ok(SnapshotMeta { last_log_id: codec::log_id(&applied.log_id)?, last_membership })
}

fn current(snapshots: &Snapshots) -> io::Result<Option<OurSnapshot>> {
    snapshots
        .current()?
        .map(|(applied, snapshot)| Ok(Snapshot { meta: meta_of(&applied)?, snapshot }))
        .transpose()
}

impl RaftStateMachine<Cfg> for Machine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let meta = meta_of(&self.machine.lock().applied())?;
        Ok((meta.last_log_id, meta.last_membership))
    }

    async fn apply<S>(&mut self, mut entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<Cfg>, io::Error>> + Unpin + OptionalSend,
    {
        let mut ended = false;
        while !ended {
            let Some(first) = entries.next().await else { break };
            let first = first?;
            let (mut bytes, mut batch) = (size(&first.0), vec![first]);
            while batch.len() < APPLY_ENTRIES && bytes < APPLY_BYTES {
                match entries.next().now_or_never() {
                    Some(Some(next)) => {
                        let next = next?;
                        bytes += size(&next.0);
                        batch.push(next);
                    }
                    Some(None) => {
                        ended = true;
                        break;
                    }
                    None => break,
                }
            }
            self.apply_batch(batch).await?;
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Builder> {
        // A repeated trigger may arrive after the snapshot that it asked for.
        if !force && !self.snapshots.is_due(&self.log_size) {
            return None;
        }
        Some(self.builder().await)
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        self.builder().await
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotData,
    ) -> Result<(), io::Error> {
        let (applied, machine, snapshots) =
            (applied_of(meta)?, Arc::clone(&self.machine), Arc::clone(&self.snapshots));
        self.executor.run(move || snapshots.install(applied, snapshot, &mut *machine.lock())).await??;
        self.log_size.lock().reset();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<OurSnapshot>, io::Error> {
        current(&self.snapshots)
    }
}

fn size(entry: &Entry) -> usize {
    match &entry.payload {
        Payload::Normal(Blob(command)) => command.len(),
        Payload::Blank | Payload::Membership(_) => 0,
    }
}

/// The state that a snapshot is made of.
enum Source {
    File(Box<dyn SnapshotSource>),
    Checkpoint(Applied),
}

/// Makes one snapshot, on its own thread.
pub(crate) struct Builder {
    source: Mutex<Option<io::Result<Source>>>,
    /// The log that this snapshot covers. It counts in `log_size` again if the snapshot is given up.
    covered: LogSize,
    log_size: Arc<Mutex<LogSize>>,
    machine: Arc<Mutex<dyn GroupMachine>>,
    snapshots: Arc<Snapshots>,
}

/// Writes a snapshot file. An error stops the member, so a source that was outdated by changes or by an installed
/// snapshot is not an error: the current one stays. Without one, a new snapshot is written with apply blocked.
fn write(
    snapshots: &Snapshots,
    machine: &Mutex<dyn GroupMachine>,
    source: Box<dyn SnapshotSource>,
) -> io::Result<()> {
    match snapshots.files.write(source) {
        Err(e) if e.kind() == io::ErrorKind::ResourceBusy => {
            tracing::warn!(error = %e, "a snapshot was given up");
            if snapshots.index()? > 0 {
                return Ok(());
            }
            let mut machine = machine.lock();
            snapshots.files.write(machine.snapshot()?).map(drop)
        }
        written => written.map(drop),
    }
}

impl RaftSnapshotBuilder<Cfg> for Builder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> Result<OurSnapshot, io::Error> {
        let source = self
            .source
            .get_mut()
            .take()
            .ok_or_else(|| io::Error::other("this snapshot was built before"))??;
        let machine = Arc::clone(&self.machine);
        let build = move |snapshots: &Snapshots| match source {
            Source::Checkpoint(applied) => snapshots.checkpoint(&applied).map(|()| applied.index),
            Source::File(source) => {
                let index = source.applied().index;
                write(snapshots, &machine, source).map(|()| index)
            }
        };
        if self.snapshots.on_thread(build).await? > self.snapshots.index()? {
            self.log_size.lock().restore(self.covered);
        }
        current(&self.snapshots)?.ok_or_else(|| io::Error::other("a checkpoint before the first entry"))
    }
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use bytes::Bytes;
    use millet_core::world::Disk;
    use millet_testkit::{SimDisk, StdThreads};

    use super::*;
    use crate::{
        engine::{self, EngineKind},
        log::{GroupId, LogEntry, LogStore as _, Wal, WalOptions},
        raft::{SnapshotFiles, recovery::settle},
        state::StateGroup,
    };

    const GROUP: GroupId = GroupId(1);

    fn disk() -> Arc<dyn Disk> {
        Arc::new(SimDisk::new())
    }

    fn machine(disk: &Arc<dyn Disk>) -> StateGroup {
        let engine = engine::open(EngineKind::Redb, Arc::clone(disk), Path::new("/data/state"), 1 << 20);
        StateGroup::open(engine.unwrap()).unwrap()
    }

    fn snapshots(disk: &Arc<dyn Disk>) -> Arc<Snapshots> {
        let files = SnapshotFiles::open(Arc::clone(disk), PathBuf::from("/data/snapshots"), GROUP);
        Snapshots::new(files.unwrap(), None, Arc::new(StdThreads))
    }

    fn apply(machine: &mut StateGroup, indexes: std::ops::RangeInclusive<u64>) {
        let id = |index| LogId { leader_id: super::super::types::LeaderId { term: 1, node_id: 1 }, index };
        let blank = |index: u64| ApplyEntry {
            index,
            log_id: codec::put_log_id(&id(index - 1)),
            membership: None,
            command: None,
            wanted: true,
        };
        machine.apply(indexes.map(blank).collect()).unwrap();
    }

    /// `kill -9` takes entries from the log that the state engine already has; the power cut after it takes
    /// the engine. Without a snapshot file in between, entries that others were told of are gone here, and
    /// the member would go on as if it had applied them.
    #[test]
    fn r19_a_state_ahead_of_its_log_is_in_a_snapshot_file_before_the_log_is_purged_up_to_it() {
        let (disk, waited) = (disk(), || {
            let (tx, rx) = std::sync::mpsc::channel();
            (Box::new(move |r: io::Result<()>| tx.send(r).unwrap()), rx)
        });
        let wal =
            Wal::open(Arc::clone(&disk), &StdThreads, Path::new("/data/log"), WalOptions::new(1)).unwrap();
        let entries = (1..=3).map(|index| LogEntry { index, payload: Bytes::from_static(b"x") }).collect();
        let (done, told) = waited();
        wal.append(GROUP, entries, done);
        told.recv().unwrap().unwrap();
        let (snapshots, mut ahead) = (snapshots(&disk), machine(&disk));
        apply(&mut ahead, 1..=3);
        settle(&wal, GROUP, &snapshots, &mut ahead).unwrap();
        assert!(snapshots.current().unwrap().is_none(), "the log has everything");
        apply(&mut ahead, 4..=5);
        settle(&wal, GROUP, &snapshots, &mut ahead).unwrap();
        assert_eq!(snapshots.index().unwrap(), 5);

        // Where it was not so, the member must not start.
        let (done, told) = waited();
        wal.purge(GROUP, 9, Bytes::from_static(b"mark"), done);
        told.recv().unwrap().unwrap();
        ahead.engine().wipe().unwrap();
        let mut empty = StateGroup::open(ahead.engine()).unwrap();
        let error = settle(&wal, GROUP, &snapshots, &mut empty).unwrap_err().to_string();
        assert!(error.contains("entry 9") && error.contains("replace"), "{error}");
    }

    /// A follower that writes a snapshot gets one from its leader meanwhile: an error would stop it.
    #[tokio::test]
    async fn a_snapshot_that_came_too_late_does_not_stop_the_member() {
        let disk = disk();
        let (shared, snapshots) = (Arc::new(Mutex::new(machine(&disk))), snapshots(&disk));
        apply(&mut shared.lock(), 1..=3);
        let mut adapter = Machine::new(shared.clone(), Executor::Inline, snapshots);
        // The second one is given up for the older first one, so its log still counts.
        for counted in [0, 7] {
            adapter.log_size.lock().grows(7);
            let mut builder = adapter.get_snapshot_builder().await;
            let (applied, mut content) = (shared.lock().applied(), Vec::new());
            shared.lock().snapshot().unwrap().write_to(&mut content).unwrap();
            shared.lock().restore(applied, Box::new(io::Cursor::new(content))).unwrap();
            let built = builder.build_snapshot().await.unwrap();
            assert_eq!(built.meta.last_log_id.map(|id| id.index), Some(2));
            assert_eq!(adapter.log_size.lock().bytes, counted);
            let next = shared.lock().applied().index + 1;
            apply(&mut shared.lock(), next..=next);
        }
    }

    /// The rows of one snapshot under the mark of another would make the next entries be applied twice.
    #[tokio::test]
    async fn r19_a_snapshot_older_than_the_current_one_is_not_installed() {
        let (here, there) = (disk(), disk());
        let (shared, snapshots) = (Arc::new(Mutex::new(machine(&here))), snapshots(&here));
        apply(&mut shared.lock(), 1..=5);
        snapshots.files.write(shared.lock().snapshot().unwrap()).unwrap();
        let mut older = machine(&there);
        apply(&mut older, 1..=3);
        let older = self::snapshots(&there).files.write(older.snapshot().unwrap()).unwrap();
        let mut adapter = Machine::new(shared.clone(), Executor::Inline, snapshots);
        let meta = meta_of(older.applied()).unwrap();
        let error = adapter.install_snapshot(&meta, SnapshotData::File(older)).await.unwrap_err();
        assert!(error.to_string().contains("entry 3") && error.to_string().contains("entry 5"), "{error}");
        assert_eq!(shared.lock().applied().index, 5);
    }
}
