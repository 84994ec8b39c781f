//! Passes other members' messages to a group. Takes and returns bytes, so that the tonic service need not name
//! openraft.

use std::{io, sync::Arc};

use bytes::Bytes;
use futures::{StreamExt, stream::BoxStream};
use millet_core::BoxFuture;
use millet_proto::wire::SnapshotChunk;
use openraft::{
    Raft, Snapshot,
    async_runtime::WatchReceiver as _,
    raft::{AppendEntriesRequest, TransferLeaderRequest},
};
use tokio::sync::watch;
use tonic::Status;

use super::{
    chunks, codec,
    contact::Contacts,
    machine::{Machine, meta_of},
    snapshots::{SnapshotData, Snapshots},
    types::{Cfg, LogId, SnapshotMeta, Vote},
};
use crate::opaque::Opaque;

/// One group's handler of incoming Raft messages. The envelope (cluster, member, group) has been checked.
pub(crate) trait Inbound: Send + Sync + 'static {
    /// Answers a stream of append requests in order. Ends at the first rejected or unreadable request.
    fn append(&self, input: BoxStream<'static, Bytes>) -> BoxStream<'static, Result<Bytes, Status>>;
    /// A vote or pre-vote request.
    fn vote(&self, payload: Bytes) -> BoxFuture<'_, Result<Bytes, Status>>;
    /// The leader hands its leadership over to this member.
    fn transfer(&self, payload: Bytes) -> BoxFuture<'_, Result<Bytes, Status>>;
    /// A snapshot: the header's payload, then the chunks after it.
    fn snapshot(
        &self,
        header: Bytes,
        is_checkpoint: bool,
        chunks: BoxStream<'static, Result<SnapshotChunk, Status>>,
    ) -> BoxFuture<'_, Result<Bytes, Status>>;
}

pub(super) struct GroupInbound {
    pub(super) raft: Opaque<Raft<Cfg, Machine>>,
    pub(super) snapshots: Arc<Snapshots>,
    pub(super) contacts: Arc<Contacts>,
    /// Set when the group stops. openraft would log any later message as an error.
    pub(super) stops: watch::Sender<bool>,
}

impl GroupInbound {
    fn is_open(&self) -> Result<(), Status> {
        if *self.stops.borrow() { Err(stopped("it was told to")) } else { Ok(()) }
    }
}

fn unreadable(e: io::Error) -> Status {
    Status::invalid_argument(e.to_string())
}

fn stopped(e: impl std::fmt::Display) -> Status {
    Status::unavailable(format!("this member's Raft has stopped: {e}"))
}

impl Inbound for GroupInbound {
    fn append(&self, input: BoxStream<'static, Bytes>) -> BoxStream<'static, Result<Bytes, Status>> {
        // A request that cannot be read ends the stream: the leader sees it end and starts anew.
        let requests = input.map(|bytes| codec::read::<AppendEntriesRequest<Cfg>>(&bytes)).take_while(|r| {
            let good = r.is_ok();
            async move { good }
        });
        let (contacts, mut stops) = (Arc::clone(&self.contacts), self.stops.subscribe());
        let stopped_here = async move { _ = stops.wait_for(|stops| *stops).await };
        let requests = requests.filter_map(|r| async move { r.ok() }).take_until(stopped_here);
        let answers = self.raft.stream_append(requests.inspect(move |r| contacts.heard(r.leader_commit)));
        answers.map(|answer| codec::put_append_answer(answer.map_err(stopped)?).map_err(unreadable)).boxed()
    }

    fn vote(&self, payload: Bytes) -> BoxFuture<'_, Result<Bytes, Status>> {
        Box::pin(async move {
            self.is_open()?;
            let own = self.raft.metrics().borrow_watched().vote;
            let (pre, request) = codec::vote_request(&payload, own).map_err(unreadable)?;
            let answer = if pre { self.raft.pre_vote(request).await } else { self.raft.vote(request).await };
            codec::put(&answer.map_err(stopped)?).map_err(unreadable)
        })
    }

    fn transfer(&self, payload: Bytes) -> BoxFuture<'_, Result<Bytes, Status>> {
        Box::pin(async move {
            self.is_open()?;
            let request = codec::read::<TransferLeaderRequest<Cfg>>(&payload).map_err(unreadable)?;
            let answer = self.raft.handle_transfer_leader(request).await.map_err(stopped)?;
            codec::put(&answer).map_err(unreadable)
        })
    }

    fn snapshot(
        &self,
        header: Bytes,
        is_checkpoint: bool,
        chunks: BoxStream<'static, Result<SnapshotChunk, Status>>,
    ) -> BoxFuture<'_, Result<Bytes, Status>> {
        Box::pin(async move {
            let (vote, meta) = codec::read::<(Vote, SnapshotMeta)>(&header).map_err(unreadable)?;
            let (meta, snapshot) = self.receive(meta, is_checkpoint, chunks).await?;
            self.is_open()?;
            if let Some(why) = contradicts(&vote, meta.last_log_id, self.raft.watch_commit_progress().get()) {
                return Err(Status::failed_precondition(why));
            }
            let answer =
                self.raft.install_full_snapshot(vote, Snapshot { meta, snapshot }).await.map_err(stopped)?;
            codec::put(&answer).map_err(unreadable)
        })
    }
}

/// Why a snapshot cannot belong to this group: its last log id contradicts its vote or the local commit index. openraft
/// would end the process on such a snapshot, even in release builds.
fn contradicts(vote: &Vote, last: Option<LogId>, committed: Option<LogId>) -> Option<String> {
    let last = last?;
    let above = "was restored, or the directory of another cluster; replace that member";
    if last.leader_id > vote.leader_id {
        return Some(format!(
            "the snapshot ends with {last}, above the vote {vote} of its leader, which {above}"
        ));
    }
    let committed = committed.filter(|own| last > *own && last.index <= own.index)?;
    Some(format!("the snapshot ends with {last}, but {committed} is committed here: its leader {above}"))
}

impl GroupInbound {
    /// Stores the snapshot that `meta` announces. One from a checkpoint may be newer.
    async fn receive(
        &self,
        meta: SnapshotMeta,
        is_checkpoint: bool,
        chunks: BoxStream<'static, Result<SnapshotChunk, Status>>,
    ) -> Result<(SnapshotMeta, SnapshotData), Status> {
        if is_checkpoint {
            // Its sender has the feature level, which a new member may learn only later.
            self.snapshots.allow_checkpoints();
            // This member has fetched a copy by itself. openraft answers without reading such a snapshot.
            if meta.last_log_id <= self.raft.metrics().borrow_watched().last_applied {
                return Ok((meta, SnapshotData::Checkpoint));
            }
        }
        let may_stage = is_checkpoint || self.snapshots.uses_checkpoints();
        let (applied, data) = chunks::receive(&self.snapshots, may_stage, chunks).await?;
        match meta_of(&applied).map_err(unreadable)? {
            found if found == meta || is_checkpoint && found.last_log_id > meta.last_log_id => {
                Ok((found, data))
            }
            _ => Err(Status::data_loss("the snapshot is not the one that was announced")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::LeaderId;

    fn id(term: u64, index: u64) -> LogId {
        LogId { leader_id: LeaderId { term, node_id: 1 }, index }
    }

    #[test]
    fn a_snapshot_that_contradicts_its_vote_or_what_is_committed_is_refused() {
        let vote = Vote { leader_id: LeaderId { term: 5, node_id: 1 }, committed: true };
        for (last, committed) in [
            (None, Some(id(3, 9))),
            (Some(id(5, 9)), None),
            (Some(id(3, 7)), Some(id(3, 9))),
            (Some(id(4, 10)), Some(id(3, 9))),
        ] {
            assert_eq!(contradicts(&vote, last, committed), None, "{last:?} {committed:?}");
        }
        let said = contradicts(&vote, Some(id(6, 20)), Some(id(3, 9))).expect("beyond its leader's term");
        assert!(said.contains("above the vote"), "{said}");
        let said = contradicts(&vote, Some(id(4, 8)), Some(id(3, 9))).expect("another history");
        assert!(said.contains("is committed here"), "{said}");
    }
}
