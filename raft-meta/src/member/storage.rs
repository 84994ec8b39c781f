//! Opens a member's log, snapshots and state engine, and recovers its two groups from them.

use std::{io, sync::Arc};

use bytes::Bytes;
use millet_core::{Histogram, limits};
use tokio::sync::watch;

use super::{
    MemberOptions, drive,
    groups::{META, STATE},
    snapshot_repair::{repair_snapshot, write_from},
    state_label,
};
use crate::{
    engine::{self, Engine, EngineKind},
    log::{GroupId, LogStore, SyncTimes, Wal, WalOptions},
    machine::CHECKPOINT_LEVEL,
    meta_group::MetaGroup,
    raft::{Executor, Group, GroupOptions, SnapshotFiles, Snapshots},
    state::StateGroup,
};

/// Memory that sled may use for its cache.
const SLED_CACHE_BYTES: usize = 160 * 1024 * 1024;
/// The same for redb. With 160 MiB, a member that sent a copy of a large store took over 500 MB.
const REDB_CACHE_BYTES: usize = 128 * 1024 * 1024;
/// The engine's cache, the log's cache and the log's write queue each get at most the memory limit divided by this.
const CACHE_PART: u64 = 16;
/// State changes buffered in front of the engine. A close flushes them in less than a second.
const MEMTABLE_BYTES: usize = 16 * 1024 * 1024;
/// Segments from this size on are prepared ahead of need: smaller ones are filled within a sync's time.
const PREPARE_BYTES: u64 = 4 << 20;

/// The snapshots of both groups, and the state engine with its reader thread.
pub(super) struct Storage {
    meta_snapshots: Arc<Snapshots>,
    state_snapshots: Arc<Snapshots>,
    pub(super) engine: Arc<dyn Engine>,
    pub(super) readers: Executor,
}

impl Storage {
    /// Verifies the snapshots, and opens the `state` group's machine. `level` is the directory's feature level.
    pub(super) async fn open(
        options: &MemberOptions,
        cluster: String,
        level: u32,
    ) -> io::Result<(Self, StateGroup)> {
        // Snapshots first: opening sled breaks its seal, and it may hold the only other copy.
        let meta_files = SnapshotFiles::open(Arc::clone(&options.disk), options.dir.join("snapshots"), META)?;
        let (readers, own) = (Executor::thread(&*options.threads, "state-read")?, options.clone());
        // On the reader thread, because opening reads a whole snapshot file and a whole sled.
        let (state_files, state) = readers.run(move || open_state(&own, &cluster)).await??;
        let meta_snapshots = Snapshots::new(meta_files, None, Arc::clone(&options.threads));
        let state_snapshots = Snapshots::new(state_files, state.checkpointer(), Arc::clone(&options.threads));
        if level >= CHECKPOINT_LEVEL {
            state_snapshots.allow_checkpoints();
        }
        Ok((Self { meta_snapshots, state_snapshots, engine: state.engine(), readers }, state))
    }

    /// Recovers `meta`, then `state`. `options` takes a group's id, its snapshots, and whether its machine is on disk.
    pub(super) async fn start_groups(
        &self,
        meta: MetaGroup,
        state: StateGroup,
        options: impl Fn(GroupId, Arc<Snapshots>, bool) -> GroupOptions,
    ) -> io::Result<(Group, Group)> {
        let opened = self.engine.mark()?;
        let groups = async {
            let meta = Group::start(options(META, Arc::clone(&self.meta_snapshots), false), meta).await?;
            let state = Group::start(options(STATE, Arc::clone(&self.state_snapshots), true), state).await?;
            Ok((meta, state))
        };
        groups.await.inspect_err(|_| {
            close_unchanged(&*self.engine, opened);
            release(&*self.engine);
        })
    }
}

/// Opens the engine that the directory has, and repairs a damaged snapshot from it.
fn open_state(options: &MemberOptions, cluster: &str) -> io::Result<(SnapshotFiles, StateGroup)> {
    let (disk, dir) = (&options.disk, options.dir.join("state"));
    let has_label = state_label::check(&**disk, &dir, cluster)?;
    let kind = options.engine.or_found(&**disk, &dir)?;
    if kind != options.engine {
        tracing::warn!(engine = ?kind, "this data directory keeps its engine: node.state_engine is for new ones (docs/operate/engines.md)");
    }
    let (files, mut damage) =
        SnapshotFiles::open_damaged(Arc::clone(disk), options.dir.join("snapshots"), STATE)?;
    if let Some(damage) = damage.take_if(|_| kind == EngineKind::Sled) {
        repair_snapshot(disk, &options.dir, &files, damage)?;
    }
    if !has_label {
        state_label::write(&**disk, &dir, cluster)?;
    }
    let memory = options.threads.memory();
    let most_bytes = if kind == EngineKind::Sled { SLED_CACHE_BYTES } else { REDB_CACHE_BYTES };
    let cache_bytes = limits::share(most_bytes, memory, CACHE_PART);
    let engine = engine::open(kind, Arc::clone(disk), &dir, cache_bytes as u64)?;
    if let Some(damage) = damage {
        write_from(&engine, &files, damage)?;
    }
    let engine = engine::buffered(engine, MEMTABLE_BYTES, Arc::clone(&options.threads));
    Ok((files, StateGroup::open_within(engine, memory)?))
}

/// Stops a checkpoint that is still under way, before the data directory is unlocked.
pub(super) fn release(engine: &dyn Engine) {
    if let Some(checkpoints) = engine.checkpoints() {
        checkpoints.release();
    }
}

/// Closes the engine again after a failed start, if it is unchanged, so that a later start can reuse it. Every change
/// moves the mark. An engine without a mark is empty.
fn close_unchanged(engine: &dyn Engine, opened: Option<Bytes>) {
    if opened.is_some()
        && let Err(e) = engine.mark().and_then(|mark| if mark == opened { engine.close() } else { Ok(()) })
    {
        tracing::warn!(error = %e, "the state engine did not close cleanly");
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
