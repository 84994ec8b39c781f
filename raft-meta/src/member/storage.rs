//! Opens a member's log, snapshots and state engine, and recovers its two groups from them.

use std::{io, sync::Arc};

use bytes::Bytes;
use millet_core::{Histogram, limits};
use tokio::sync::watch;

use super::{
    MemberOptions, drive,
    groups::{META, STATE},
    snapshot_repair::repair_snapshot,
};
use crate::{
    engine::{self, Memtable},
    log::{GroupId, LogStore, SyncTimes, Wal, WalOptions},
    meta_group::MetaGroup,
    raft::{Executor, Group, GroupOptions, SnapshotFiles},
    state::{StateGroup, StateReader},
};

/// Memory the state engine may use for its cache.
const ENGINE_CACHE_BYTES: usize = 160 * 1024 * 1024;
/// The engine's cache, the log's cache and the log's write queue each get at most the memory limit divided by this.
const CACHE_PART: u64 = 16;
/// State changes buffered in front of the engine. A close flushes them in less than a second.
const MEMTABLE_BYTES: usize = 16 * 1024 * 1024;
/// Segments from this size on are prepared ahead of need: smaller ones are filled within a sync's time.
const PREPARE_BYTES: u64 = 4 << 20;

/// The snapshots of both groups, and the state engine with its reader thread.
pub(super) struct Storage {
    meta_files: Arc<SnapshotFiles>,
    state_files: Arc<SnapshotFiles>,
    pub(super) engine: Arc<dyn engine::Engine>,
    pub(super) readers: Executor,
    memory: Option<u64>,
}

impl Storage {
    /// Verifies the snapshots, repairs a damaged one of the `state` group, and opens the engine.
    pub(super) async fn open(options: &MemberOptions) -> io::Result<Self> {
        let (kind, disk, dir) = (options.engine, Arc::clone(&options.disk), options.dir.join("state"));
        let snapshots = options.dir.join("snapshots");
        // Snapshots first: opening the engine breaks its seal, and the engine may hold the only other copy.
        let meta_files = Arc::new(SnapshotFiles::open(Arc::clone(&disk), snapshots.clone(), META)?);
        let (state_files, damage) = SnapshotFiles::open_damaged(Arc::clone(&disk), snapshots, STATE)?;
        let state_files = Arc::new(state_files);
        let readers = Executor::thread(&*options.threads, "state-read")?;
        if let Some(damage) = damage {
            let (files, disk, dir) = (Arc::clone(&state_files), Arc::clone(&disk), options.dir.clone());
            readers.run(move || repair_snapshot(kind, &disk, &dir, &files, damage)).await??;
        }
        let memory = options.threads.memory();
        let cache_bytes = limits::share(ENGINE_CACHE_BYTES, memory, CACHE_PART);
        // On the reader thread, because opening reads the whole closed engine.
        let engine = readers.run(move || engine::open(kind, disk, &dir, cache_bytes as u64)).await??;
        let engine = Arc::new(Memtable::over(engine, MEMTABLE_BYTES));
        Ok(Self { meta_files, state_files, engine, readers, memory })
    }

    /// Recovers `meta`, then `state`. `options` takes a group's id, its snapshots, and whether its machine is on disk.
    pub(super) async fn start_groups(
        &self,
        meta: MetaGroup,
        options: impl Fn(GroupId, Arc<SnapshotFiles>, bool) -> GroupOptions,
    ) -> io::Result<(Group, Group, StateReader)> {
        let opened = self.engine.mark()?;
        let groups = async {
            let state = StateGroup::open_within(Arc::clone(&self.engine), self.memory)?;
            let reader = state.reader();
            let meta = Group::start(options(META, Arc::clone(&self.meta_files), false), meta).await?;
            let state = Group::start(options(STATE, Arc::clone(&self.state_files), true), state).await?;
            Ok((meta, state, reader))
        };
        groups.await.inspect_err(|_| close_unchanged(&*self.engine, opened))
    }
}

/// Closes the engine again after a failed start, if it is unchanged, so that a later start can reuse it. Every change
/// moves the mark. An engine without a mark is empty.
fn close_unchanged(engine: &dyn engine::Engine, opened: Option<Bytes>) {
    if opened.is_some()
        && let Err(e) = engine.mark().and_then(|mark| if mark == opened { engine.close() } else { Ok(()) })
    {
        tracing::warn!(error = %e, "the state engine did not close cleanly; it is rebuilt at the next start");
    }
}

/// Opens the log. A fatal disk error later fails the member through `fail`.
pub(super) fn open_log(
    options: &MemberOptions,
    fail: &watch::Sender<Option<String>>,
    syncs: &Arc<Histogram>,
) -> io::Result<Arc<dyn LogStore>> {
    let fail = fail.clone();
    let on_fatal: crate::log::OnFatal = Arc::new(move |path, e| {
        drive::fail(&fail, format!("{}: {e}; the member stops, its disk must be looked at", path.display()));
    });
    let mut wal = WalOptions::new(options.entropy.next_u64());
    wal.on_fatal = Some(on_fatal);
    wal.syncs = Some(SyncTimes { clock: Arc::clone(&options.clock), times: Arc::clone(syncs) });
    wal.segment_bytes = options.log_segment_bytes;
    wal.first_segment_bytes = wal.first_segment_bytes.min(wal.segment_bytes);
    wal.prepare_ahead = wal.segment_bytes >= PREPARE_BYTES;
    let memory = options.threads.memory();
    wal.cache_bytes = limits::share(wal.cache_bytes, memory, CACHE_PART);
    wal.queue_bytes = limits::share(wal.queue_bytes, memory, CACHE_PART);
    let wal = Wal::open(Arc::clone(&options.disk), &*options.threads, &options.dir.join("log"), wal)
        .map_err(io::Error::other)?;
    Ok(Arc::new(wal))
}
