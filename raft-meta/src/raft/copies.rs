//! Copies of a running group's state on demand: for a backup, and for a member that has lost its own (S2).

use std::{io, sync::Arc, time::Duration};

use futures::{StreamExt as _, stream::BoxStream};
use millet_proto::wire::SnapshotChunk;
use parking_lot::Mutex;
use tonic::Status;

use super::{
    chunks, codec,
    handle::Group,
    snapshots::{SnapshotReader, Snapshots},
};
use crate::group::GroupMachine;

/// Attempts at a temporary file, which fails if too much changes while it is written.
const DRAFTS: u32 = 3;
/// The log after a fetched copy is kept so much longer, for its member to start.
const START_TIME: Duration = Duration::from_secs(30);

impl Group {
    /// All that is applied so far.
    pub(crate) async fn copy(&self) -> io::Result<SnapshotReader> {
        let machine = Arc::clone(&self.machine);
        self.inbound.snapshots.on_thread(move |snapshots| copy(snapshots, &machine)).await
    }

    /// Answers `Fetch`. The request names an entry that the copy must include, and whether only a leader is to answer.
    pub(crate) fn copy_for(
        &self,
        member: u64,
        request: &[u8],
    ) -> Result<BoxStream<'static, SnapshotChunk>, Status> {
        let (index, needs_leader): (u64, bool) =
            codec::read(request).map_err(|e| Status::invalid_argument(e.to_string()))?;
        let (here, snapshots) = (self.metrics(), Arc::clone(&self.inbound.snapshots));
        if here.applied < index || needs_leader && here.leader != self.member {
            return Err(Status::unavailable(format!(
                "it does not lead, and has applied entry {}",
                here.applied
            )));
        }
        if !here.members.iter().any(|(id, ..)| *id == member) {
            return Err(Status::failed_precondition(format!("it knows no member {member}")));
        }
        let (transfer, core) = (snapshots.lend(member), self.core.clone());
        let machine = Arc::clone(&self.machine);
        let chunks = chunks::send(snapshots, &transfer, move |snapshots| copy(snapshots, &machine));
        let keep_log = move |chunk: &SnapshotChunk| {
            if let Some(transfer) = chunk.last.then(|| Arc::clone(&transfer)) {
                core.spawn(async move {
                    tokio::time::sleep(START_TIME).await;
                    drop(transfer);
                });
            }
        };
        Ok(chunks.inspect(keep_log).boxed())
    }
}

/// Reads from a pinned view, or else from a temporary file.
fn copy(snapshots: &Snapshots, machine: &Mutex<dyn GroupMachine>) -> io::Result<SnapshotReader> {
    if let Some(engine) = &snapshots.engine {
        return engine.checkpoint().and_then(|()| snapshots.pin());
    }
    let mut tries = 1;
    loop {
        // A separate statement, so that the lock is released while the file is written.
        let source = machine.lock().snapshot();
        match source.and_then(|source| snapshots.files.draft(source)) {
            Err(e) if e.kind() == io::ErrorKind::ResourceBusy && tries < DRAFTS => tries += 1,
            done => break SnapshotReader::of(&done?),
        }
    }
}
