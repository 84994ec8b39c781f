//! Makes a group's machine, snapshot and log fit together before Raft starts. A member whose state is damaged or gone
//! fetches a copy from another member, and keeps its vote and its log (S2).

use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use millet_proto::wire::raft_client::RaftClient;
use parking_lot::Mutex;
use tonic::Status;

use super::{
    chunks, codec,
    log::Log,
    machine::meta_of,
    network::{MESSAGE_BYTES, Origin},
    snapshots::{SnapshotData, Snapshots},
};
use crate::{
    Dial,
    group::{Applied, GroupMachine},
    log::{GroupId, LogStore},
};

/// The other members are asked so often, with this pause: they may be starting too. Then the start fails.
const ROUNDS: u32 = 20;
const PAUSE: Duration = Duration::from_millis(500);
/// A member answers before it reads anything.
const ANSWER_TIME: Duration = Duration::from_secs(3);
/// The first rounds accept only the leader, which keeps the log that follows its copy.
const LEADER_ROUNDS: u32 = 4;

/// A group that is about to start.
pub(super) struct Recovery<'a> {
    pub(super) origin: &'a Origin,
    pub(super) log: &'a Arc<dyn LogStore>,
    pub(super) snapshots: &'a Arc<Snapshots>,
    pub(super) machine: &'a Arc<Mutex<dyn GroupMachine>>,
    pub(super) dial: &'a Dial,
    /// The other members' addresses.
    pub(super) peers: &'a BTreeMap<u64, String>,
}

impl Recovery<'_> {
    pub(super) async fn run(&self, raft_log: &mut Log) -> io::Result<()> {
        let purged = self.log.state(self.origin.group).purged.map_or(0, |(upto, _)| upto);
        let (mut fetched, here) = (None, self.machine.lock().applied().index);
        if purged > here.max(self.snapshots.index()?) && !self.peers.is_empty() {
            tracing::warn!("this member's state is damaged or gone: it fetches a copy from another member");
            fetched = Some(self.fetch(purged).await?);
        }
        let (log, group, machine) = (Arc::clone(self.log), self.origin.group, Arc::clone(self.machine));
        let work = move |snapshots: &Snapshots| {
            let machine = &mut *machine.lock();
            if let Some((applied, data)) = fetched {
                snapshots.install(applied, data, machine)?;
                tracing::info!(index = machine.applied().index, "this member has a whole state again");
            }
            settle(&*log, group, snapshots, machine)
        };
        self.snapshots.on_thread(work).await?;
        let newest = self.snapshots.current()?.map(|(applied, _)| applied.log_id).unwrap_or_default();
        match codec::log_id(&newest)? {
            Some(id) if codec::ours(id.index) > purged => raft_log.follow(id).await,
            Some(_) | None => Ok(()),
        }
    }

    /// A copy that includes this entry.
    async fn fetch(&self, index: u64) -> io::Result<(Applied, SnapshotData)> {
        let mut refusals = BTreeMap::new();
        for round in 0..ROUNDS {
            for (id, addr) in self.peers {
                match self.fetch_from(*id, addr, (index, round < LEADER_ROUNDS)).await {
                    Ok(copy) => return Ok(copy),
                    Err(status) => refusals.insert(id, format!("member {id}: {}", status.message())),
                };
            }
            tracing::warn!(tries_left = ROUNDS - 1 - round, why = ?refusals.values(), "no member has given a copy yet");
            tokio::time::sleep(PAUSE).await;
        }
        Err(io::Error::other(format!(
            "the state up to entry {index} is lost here, and no other member gave a copy ({}); start the others and then this one, move the folder `state` back if you have it, or restore a backup",
            Vec::from_iter(refusals.into_values()).join("; ")
        )))
    }

    async fn fetch_from(
        &self,
        id: u64,
        addr: &str,
        wish: (u64, bool),
    ) -> Result<(Applied, SnapshotData), Status> {
        let mut client = RaftClient::new(self.dial.channel(addr)).max_decoding_message_size(MESSAGE_BYTES);
        let copy = client.fetch(self.origin.message(id, codec::put(&wish)?));
        let silent = |_| Status::unavailable("it does not answer, or is starting too");
        let copy = tokio::time::timeout(ANSWER_TIME, copy).await.map_err(silent)??;
        chunks::receive(self.snapshots, true, copy.into_inner()).await
    }
}

/// Ensures that a snapshot covers every entry that openraft will purge. An on-disk machine may be ahead of a log that lost
/// its unsynced tail. openraft then purges the log up to the machine's index.
pub(super) fn settle(
    log: &dyn LogStore,
    group: GroupId,
    snapshots: &Snapshots,
    machine: &mut dyn GroupMachine,
) -> io::Result<()> {
    let state = log.state(group);
    let purged = state.purged.as_ref().map_or(0, |(upto, _)| *upto);
    let last = state.last.as_ref().map_or(purged, |entry| entry.index);
    let (applied, file) =
        (machine.applied(), snapshots.files.current()?.map_or(0, |file| file.applied().index));
    if purged > applied.index.max(file) {
        let why = format!(
            "group {}: the log begins behind entry {purged}, but the state ends at {} and the snapshot at {file}: what lies between is lost here; replace this member, or restore a backup if it is the only one",
            group.0, applied.index
        );
        return Err(io::Error::new(io::ErrorKind::InvalidData, why));
    }
    snapshots.has_peers.store(meta_of(&applied)?.last_membership.voter_ids().count() > 1, Relaxed);
    if snapshots.uses_checkpoints() {
        snapshots.checkpoint(&applied)?;
    } else if purged > file || applied.index > last.max(file) {
        snapshots.files.write(machine.snapshot()?)?;
    }
    Ok(())
}
