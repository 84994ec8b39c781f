//! What a group's log may be purged up to: a snapshot file (R19), or its engine's checkpoint (S1).
//!
//! A checkpoint is enough once the feature level allows it (S5) and another voter has a copy (S4). The file is removed
//! then, and written again if the member is left alone.

use std::{
    collections::BTreeMap,
    io::{self, Read},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
};

use millet_core::{sabotage, world::Threads};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::{
    files::{SnapshotFile, SnapshotFiles},
    log_size::{LogSize, has_room},
};
use crate::{
    group::{Applied, GroupMachine},
    state::{Checkpointer, Staging},
};

/// Where a snapshot's rows are.
pub(crate) enum SnapshotData {
    File(SnapshotFile),
    /// In this member's engine, which may have gone on since.
    Checkpoint,
    /// In a second engine, received from another member. Never locked: openraft requires `Sync`.
    Staged(Mutex<Staging>),
}

/// A group's state at one entry, to be read once.
pub(crate) struct SnapshotReader {
    pub(crate) applied: Applied,
    /// About its size.
    pub(crate) bytes: u64,
    pub(crate) reader: Box<dyn Read + Send>,
}

impl SnapshotReader {
    pub(super) fn of(file: &SnapshotFile) -> io::Result<Self> {
        Ok(Self { applied: file.applied().clone(), bytes: file.len(), reader: file.content()? })
    }
}

/// The snapshots of one group.
pub(crate) struct Snapshots {
    pub(super) files: SnapshotFiles,
    pub(super) engine: Option<Checkpointer>,
    pub(super) threads: Arc<dyn Threads>,
    is_allowed: AtomicBool,
    pub(super) has_peers: AtomicBool,
    /// This member leads, and another still needs the log.
    pub(super) is_awaited: AtomicBool,
    /// A snapshot was sent since nobody needed the log, so its receiver may be the one who does.
    pub(super) was_lent: AtomicBool,
    /// The last entry that was left to the engine's checkpoint; index 0: none.
    checkpoint: Mutex<Applied>,
    checkpoint_count: AtomicU64,
    /// The snapshots on their way, by receiver.
    transfers: Mutex<BTreeMap<u64, std::sync::Weak<Transfer>>>,
}

/// A snapshot on its way. The log after it is kept while this lives.
pub(super) struct Transfer {
    pub(super) sent_bytes: AtomicU64,
    total_bytes: u64,
}

impl Snapshots {
    pub(crate) fn new(
        files: SnapshotFiles,
        engine: Option<Checkpointer>,
        threads: Arc<dyn Threads>,
    ) -> Arc<Self> {
        let (is_allowed, has_peers, is_awaited, was_lent, checkpoint, checkpoint_count, transfers) =
            Default::default();
        Arc::new(Self {
            files,
            engine,
            threads,
            is_allowed,
            has_peers,
            is_awaited,
            was_lent,
            checkpoint,
            checkpoint_count,
            transfers,
        })
    }

    /// The cluster has the feature level of checkpoints, so no build that needs a file will run here again (S5).
    pub(crate) fn allow_checkpoints(&self) {
        self.is_allowed.store(true, Relaxed);
    }

    /// Whether the engine's checkpoint takes the place of a file.
    pub(super) fn uses_checkpoints(&self) -> bool {
        let (is_allowed, has_peers) = (self.is_allowed.load(Relaxed), self.has_peers.load(Relaxed));
        sabotage!(S4, let has_peers = true);
        sabotage!(S5, let is_allowed = true);
        self.engine.is_some() && is_allowed && has_peers
    }

    /// The newest snapshot.
    pub(super) fn current(&self) -> io::Result<Option<(Applied, SnapshotData)>> {
        let (file, checkpoint) = (self.files.current()?, self.checkpoint.lock().clone());
        Ok(match file {
            Some(file) if file.applied().index >= checkpoint.index => {
                Some((file.applied().clone(), SnapshotData::File(file)))
            }
            Some(_) | None => (checkpoint.index > 0).then_some((checkpoint, SnapshotData::Checkpoint)),
        })
    }

    /// The last entry of the newest snapshot; 0: none.
    pub(super) fn index(&self) -> io::Result<u64> {
        Ok(self.current()?.map_or(0, |(applied, _)| applied.index))
    }

    /// Snapshots made or received since the start.
    pub(super) fn count(&self) -> u64 {
        self.files.kept() + self.checkpoint_count.load(Relaxed)
    }

    /// About the size of a snapshot.
    pub(super) fn bytes(&self) -> u64 {
        self.engine
            .as_ref()
            .filter(|_| self.files.bytes() == 0)
            .map_or(self.files.bytes(), Checkpointer::bytes)
    }

    /// Whether a log of this size needs a snapshot.
    pub(super) fn is_due(&self, log: &Mutex<LogSize>) -> bool {
        let (log, uses_checkpoints, has_file) =
            (*log.lock(), self.uses_checkpoints(), self.files.bytes() > 0);
        if !uses_checkpoints && !has_file && self.checkpoint.lock().index > 0 {
            return true;
        }
        // A checkpoint costs the same at any size. This test spares most entries the system call.
        if !log.is_full(if uses_checkpoints { 0 } else { self.files.bytes() }, false) {
            return false;
        }
        let is_lent = self.is_lent();
        let waits = is_lent || uses_checkpoints && self.is_awaited.load(Relaxed);
        // A cut would make the receiver need another copy, again and again. A checkpoint needs no room for a file.
        let file_bytes = if is_lent && uses_checkpoints { 0 } else { self.bytes() };
        !waits || !has_room(file_bytes, self.files.free_bytes()) || log.is_full(self.bytes(), is_lent)
    }

    /// Whether a snapshot is on its way, or its receiver is catching up.
    pub(super) fn is_lent(&self) -> bool {
        self.is_awaited.load(Relaxed) && self.was_lent.load(Relaxed)
            || self.transfers.lock().values().any(|transfer| transfer.strong_count() > 0)
    }

    /// Makes a checkpoint of the machine, which has applied `applied` or more, and removes the file that it outdates.
    pub(super) fn checkpoint(&self, applied: &Applied) -> io::Result<()> {
        let engine = self.engine.as_ref();
        sabotage!(S1Purge, let engine = None);
        engine.map_or(Ok(()), Checkpointer::checkpoint)?;
        let mut checkpoint = self.checkpoint.lock();
        if applied.index > checkpoint.index {
            checkpoint.clone_from(applied);
        }
        drop(checkpoint);
        self.checkpoint_count.fetch_add(1, Relaxed);
        self.files.remove_up_to(applied.index)
    }

    /// Reads the engine's newest checkpoint.
    pub(super) fn pin(&self) -> io::Result<SnapshotReader> {
        let engine =
            self.engine.as_ref().ok_or_else(|| io::Error::other("this engine has no checkpoints"))?;
        let (applied, reader) = engine.pin()?;
        Ok(SnapshotReader { applied, bytes: engine.bytes(), reader })
    }

    /// Replaces the machine's state, durably.
    pub(super) fn install(
        &self,
        applied: Applied,
        data: SnapshotData,
        machine: &mut dyn GroupMachine,
    ) -> io::Result<()> {
        // Keep a file first: once the machine is restored, the log below the snapshot may be purged.
        let data = if let SnapshotData::File(file) = data {
            SnapshotData::File(self.files.keep(file)?)
        } else {
            data
        };
        let (index, here) = (applied.index, self.index()?);
        match data {
            SnapshotData::File(file) if here == index => machine.restore(applied, file.content()?),
            SnapshotData::Staged(staging) if here <= index => {
                staging.into_inner().switch(&applied)?;
                machine.reopen()?;
                self.checkpoint(&applied)
            }
            SnapshotData::File(_) | SnapshotData::Staged(_) | SnapshotData::Checkpoint => {
                let why = format!(
                    "a snapshot of entry {index} is to be installed, but that of entry {here} is here"
                );
                Err(io::Error::new(io::ErrorKind::InvalidData, why))
            }
        }
    }

    /// Notes that a snapshot goes to this member.
    pub(super) fn lend(&self, to: u64) -> Arc<Transfer> {
        let transfer = Arc::new(Transfer { sent_bytes: 0.into(), total_bytes: self.bytes() });
        let mut transfers = self.transfers.lock();
        transfers.retain(|_, transfer| transfer.strong_count() > 0);
        // Failed tries to reach a member must not replace the transfer that it has asked for.
        transfers.entry(to).or_insert_with(|| Arc::downgrade(&transfer)).upgrade().unwrap_or(transfer)
    }

    /// The bytes that this member has been sent, and about those of the whole snapshot. Zeros if none is on its way.
    pub(super) fn sending(&self, to: u64) -> (u64, u64) {
        let transfer = self.transfers.lock().get(&to).and_then(std::sync::Weak::upgrade);
        transfer.map_or((0, 0), |transfer| (transfer.sent_bytes.load(Relaxed), transfer.total_bytes))
    }

    /// Runs work that waits for the disk on a thread of its own.
    pub(super) async fn on_thread<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let ((tx, rx), snapshots) = (oneshot::channel(), Arc::clone(self));
        self.threads.spawn("snapshot", Box::new(move || drop(tx.send(work(&snapshots)))))?;
        rx.await.map_err(|_| io::Error::other("the snapshot thread has panicked"))?
    }
}
