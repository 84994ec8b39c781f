//! The `State` service: batches of writes become log entries, batches of reads wait for a read index and
//! read the applied state.
//!
//! An owner that reads its own table or inbox needs no read index, because it knows their version. But versions begin
//! again after a sweep, and a deposed leader may have an earlier table with the same one. So each answer carries a log
//! index, and a member that is behind the highest that its client has seen asks the quorum.

mod index;
mod start;

use std::{
    io,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use millet_core::store::{StoreError, Version, start::Start};
use millet_proto::{
    state::{Found, Op, Query, result_to_wire},
    wire::{self, state_op::Kind, state_server::State},
};
use tonic::{Request, Response, Status};

use super::{
    bad, check_batch, confirm_read,
    forward::{Route, pass_on, route},
    not_done, refused, running,
};
use crate::{
    client::state_client,
    machine::{BUDGETS_LEVEL, COMMIT_LEVEL, INDEX_LEVEL, PATCH_LEVEL, WIDE_COMMIT_LEVEL},
    member::{IN_FLIGHT, Running, Shared},
    raft::MESSAGE_BYTES,
    state::{
        PackedOp, Patches, StateCommand, StateReader, StateReply, StateResult, needs_whole_values, read_bytes,
    },
};

/// An entry that is not committed after this is answered as unknown: the client asks elsewhere.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
/// Bytes of one log entry. It travels whole between members, whose messages are twice as long.
const ENTRY_BYTES: usize = MESSAGE_BYTES / 2;
/// An entry takes one in-flight permit, and one more for every this many bytes.
const PERMIT_BYTES: usize = 128 * 1024;
/// An answer takes no further value after so many bytes; the client asks for the rest again.
const ANSWER_BYTES: usize = MESSAGE_BYTES / 4;
/// The name of the database in a seal. Every later refusal repeats it.
const TARGET_BYTES: usize = 2048;

/// Serves `State` for this member.
pub(super) struct Service(pub(super) Arc<Shared>);

fn late() -> Status {
    Status::unavailable(format!("outcome unknown: not committed within {} s", COMMIT_TIMEOUT.as_secs()))
}

async fn propose(running: &Running, command: StateCommand) -> Result<Vec<StateResult>, Status> {
    let command = command.encode();
    if command.len() > ENTRY_BYTES {
        return Err(Status::invalid_argument(format!(
            "a batch of {} bytes, at most {ENTRY_BYTES} are taken",
            command.len()
        )));
    }
    // A Tick waits behind all entries in flight: at most 8 MiB, whatever their sizes.
    let permits = (command.len() / PERMIT_BYTES + 1).min(IN_FLIGHT);
    let Ok(_permit) = running.state_in_flight.acquire_many(u32::try_from(permits).unwrap_or(1)).await else {
        return Err(not_done("this member is stopping", None));
    };
    let proposal = tokio::time::timeout(COMMIT_TIMEOUT, running.state.propose(command)).await;
    let (index, reply) = proposal.map_err(|_| late())?.map_err(refused)?;
    running.state_confirmed.fetch_max(index, Ordering::AcqRel);
    StateReply::decode(&reply).map(|r| r.0).map_err(|e| Status::internal(e.to_string()))
}

/// Reads change nothing, so every failure is reported as not done.
async fn read<T: Send + 'static>(
    running: &Running,
    work: impl FnOnce(&StateReader) -> io::Result<T> + Send + 'static,
) -> Result<T, Status> {
    let index = confirm_read(&running.state, COMMIT_TIMEOUT).await?;
    running.state_confirmed.fetch_max(index, Ordering::AcqRel);
    read_applied(running, work).await
}

/// An index that includes all that this member has answered so far.
fn confirmed(running: &Running) -> u64 {
    running.state_confirmed.load(Ordering::Acquire)
}

/// Reads what this member has applied, which may be outdated.
async fn read_applied<T: Send + 'static>(
    running: &Running,
    work: impl FnOnce(&StateReader) -> io::Result<T> + Send + 'static,
) -> Result<T, Status> {
    let reader = running.reader.clone();
    running
        .read_state(move || work(&reader))
        .await
        .map_err(|e| not_done(format!("the state engine: {e}"), None))
}

/// Replaces large values by patches where that pays. It needs no read index, because the machine checks each base.
async fn with_patches(running: &Running, ops: Vec<Op>) -> Result<Vec<PackedOp>, Status> {
    let (patches, ops) = read_applied(running, move |reader| Ok((reader.patches(&ops)?, ops))).await?;
    Ok(patches.into_iter().zip(ops).map(|(patches, op)| patches.pack(op)).collect())
}

/// Answers the first queries, without a quorum where the module's rule allows it.
async fn query(running: &Running, queries: Arc<[Query]>, seen: Option<u64>) -> Result<Vec<Found>, Status> {
    if seen.is_some_and(|seen| seen <= confirmed(running)) {
        let asked = queries.clone();
        if let Some(found) = read_applied(running, move |reader| reader.query_known(&asked)).await? {
            return Ok(found);
        }
    }
    read(running, move |reader| reader.query(&queries)).await
}

/// Answers loads until the answer is full.
fn load(reader: &StateReader, ops: Vec<Op>) -> io::Result<Vec<StateResult>> {
    reader.read_ahead(&ops);
    let (mut ops, mut results, mut bytes) = (ops.into_iter(), Vec::new(), 0);
    while bytes < ANSWER_BYTES
        && let Some(Op::Load { grain, slot, shard, token }) = ops.next()
    {
        let result = reader.load(&grain, &slot, shard, token)?;
        bytes += read_bytes(&result);
        results.push(result);
    }
    Ok(results)
}

/// Rewrites `Full` and `Moved` for a client that would take them for an unknown outcome.
///
/// Only a status carries a text to it, and that says that none of the batch's `op_count` operations was done. If some
/// were, a refused write gets a version conflict: the client ends the activation, and allows for its own earlier tries.
fn for_old_client(results: &mut [StateResult], op_count: usize) -> Result<(), Status> {
    let is_unchanged = results.len() == op_count && results.iter().all(Result::is_err);
    for error in results.iter_mut().filter_map(|result| result.as_mut().err()) {
        let is_full = matches!(error, StoreError::Full(_));
        if matches!(error, StoreError::Moved(_)) || is_full && is_unchanged {
            return Err(Status::failed_precondition(error.to_string()));
        }
        if is_full {
            *error = StoreError::Version { given: Version(u64::MAX), stored: Version(u64::MAX) };
        }
    }
    Ok(())
}

impl Service {
    fn route(&self, cluster: &str, forwarded: bool) -> Result<(Route, Arc<Running>), Status> {
        let running = running(&self.0, cluster)?;
        let leadership = running.state.leadership().borrow().clone();
        Ok((route(&running, &leadership, forwarded)?, running))
    }

    /// Refuses below [`COMMIT_LEVEL`]. Callers do without after `Unimplemented`, so that is said only if waiting is no use.
    async fn check_level(&self, running: &Running) -> Result<(), Status> {
        if self.0.feature_level(running) >= COMMIT_LEVEL {
            Ok(())
        } else if self.0.stays_below(running, COMMIT_LEVEL).await {
            Err(Status::unimplemented("not every member knows commits yet"))
        } else {
            Err(not_done("the leader has not applied the feature level yet", None))
        }
    }

    async fn write(&self, running: &Running, ops: Vec<Op>) -> Result<Vec<StateResult>, Status> {
        let level = self.0.feature_level(running);
        // An older member could not read the entry, and would stop (R24).
        if level < WIDE_COMMIT_LEVEL
            && ops.iter().any(|op| matches!(op, Op::Commit(commit) if commit.is_wide()))
        {
            return Err(Status::invalid_argument(format!(
                "a commit may have only {} states until all metadata members are upgraded",
                millet_core::limits::COMMIT_PARTS
            )));
        }
        if level < INDEX_LEVEL && ops.iter().any(|op| matches!(op, Op::Write { entries: Some(_), .. })) {
            return Err(not_done("the leader has not applied the feature level of indexes yet", None));
        }
        let packed = |ops: Vec<PackedOp>| StateCommand::Packed {
            ops,
            quota_bytes: self.0.quota.bytes(),
            timed_limit: (level >= BUDGETS_LEVEL).then_some(millet_core::limits::INBOX_TIMED_MESSAGES as u64),
        };
        let mut patched = None;
        if level >= PATCH_LEVEL && ops.iter().any(Patches::may_shorten) {
            let command = packed(with_patches(running, ops.clone()).await?);
            patched = Some(propose(running, command).await?);
        }
        let mut results = match patched.filter(|results| !needs_whole_values(results)) {
            Some(results) => results,
            None if level >= COMMIT_LEVEL => {
                let command = packed(ops.into_iter().map(Into::into).collect());
                propose(running, command).await?
            }
            None => propose(running, StateCommand::Batch(ops)).await?,
        };
        self.note_quota(&mut results);
        Ok(results)
    }

    /// Clients know a refusal for the quota as `Full`.
    fn note_quota(&self, results: &mut [StateResult]) {
        for error in results.iter_mut().filter_map(|result| result.as_mut().err()) {
            if let StoreError::OverQuota(why) = error {
                *error = StoreError::Full(std::mem::take(why));
                self.0.quota.note_refusal(error);
            }
        }
    }

    async fn batch_here(
        &self,
        running: &Running,
        batch: wire::StateBatchRequest,
    ) -> Result<wire::StateBatchResponse, Status> {
        let op_count = batch.ops.len();
        check_batch(op_count)?;
        let ops = batch.ops.into_iter().map(Op::try_from).collect::<Result<Vec<_>, _>>().map_err(bad)?;
        if ops.iter().any(|op| matches!(op, Op::Commit(_))) {
            self.check_level(running).await?;
        }
        let mut results = match ops.iter().all(|op| matches!(op, Op::Load { .. })) {
            true => read(running, |reader| load(reader, ops)).await?,
            false => self.write(running, ops).await?,
        };
        if !batch.knows_full_and_moved {
            for_old_client(&mut results, op_count)?;
        }
        let results = results.into_iter().map(result_to_wire).collect::<Option<_>>();
        Ok(wire::StateBatchResponse {
            results: results.ok_or_else(|| Status::unavailable("outcome unknown"))?,
            index: confirmed(running),
        })
    }
}

#[tonic::async_trait]
impl State for Service {
    /// A method of its own, so that a member of an older build answers `Unimplemented`.
    async fn commit(
        &self,
        request: Request<wire::StateBatchRequest>,
    ) -> Result<Response<wire::StateBatchResponse>, Status> {
        self.batch(request).await
    }

    async fn batch(
        &self,
        request: Request<wire::StateBatchRequest>,
    ) -> Result<Response<wire::StateBatchResponse>, Status> {
        let message = request.into_inner();
        let (route, running) = self.route(&message.cluster, message.forwarded)?;
        let Route::There(addr) = route else {
            return self.batch_here(&running, message).await.map(Response::new);
        };
        let has_commits = message.ops.iter().any(|op| matches!(op.kind, Some(Kind::Commit(_))));
        let m = wire::StateBatchRequest { forwarded: true, ..message };
        pass_on(&running.forward, &addr, async move |channel| {
            if has_commits {
                state_client(channel).commit(m).await
            } else {
                state_client(channel).batch(m).await
            }
        })
        .await
    }

    async fn read(
        &self,
        request: Request<wire::StateReadRequest>,
    ) -> Result<Response<wire::StateReadResponse>, Status> {
        let message = request.into_inner();
        let (route, running) = self.route(&message.cluster, message.forwarded)?;
        if let Route::There(addr) = route {
            let message = wire::StateReadRequest { forwarded: true, ..message };
            return pass_on(&running.forward, &addr, async move |to| state_client(to).read(message).await)
                .await;
        }
        check_batch(message.queries.len())?;
        let queries =
            message.queries.into_iter().map(Query::try_from).collect::<Result<Vec<_>, _>>().map_err(bad)?;
        let found = query(&running, queries.into(), message.seen_index).await?;
        let found = found.into_iter().map(Into::into).collect();
        Ok(Response::new(wire::StateReadResponse { found, index: confirmed(&running) }))
    }

    async fn start(
        &self,
        request: Request<wire::StateStartRequest>,
    ) -> Result<Response<wire::StateStartResponse>, Status> {
        let message = request.into_inner();
        let (route, running) = self.route(&message.cluster, message.forwarded)?;
        if let Route::There(addr) = route {
            let message = wire::StateStartRequest { forwarded: true, ..message };
            return pass_on(&running.forward, &addr, async move |to| state_client(to).start(message).await)
                .await;
        }
        check_batch(message.starts.len())?;
        let starts =
            message.starts.into_iter().map(Start::try_from).collect::<Result<_, _>>().map_err(bad)?;
        let started = self.start_here(&running, starts).await?.into_iter().map(Into::into).collect();
        Ok(Response::new(wire::StateStartResponse { started, index: confirmed(&running) }))
    }

    async fn index(
        &self,
        request: Request<wire::StateIndexRequest>,
    ) -> Result<Response<wire::StateIndexResponse>, Status> {
        self.serve_index(request.into_inner()).await
    }

    async fn seal(
        &self,
        request: Request<wire::StateSealRequest>,
    ) -> Result<Response<wire::StateSealResponse>, Status> {
        let message = request.into_inner();
        let (route, running) = self.route(&message.cluster, message.forwarded)?;
        if let Route::There(addr) = route {
            let message = wire::StateSealRequest { forwarded: true, ..message };
            return pass_on(&running.forward, &addr, async move |to| state_client(to).seal(message).await)
                .await;
        }
        let wire::StateSealRequest { target, only_if_empty, .. } = message;
        if !(1..=TARGET_BYTES).contains(&target.len()) {
            return Err(Status::invalid_argument(format!(
                "a database's name must have 1 to {TARGET_BYTES} bytes"
            )));
        }
        self.check_level(&running).await?;
        let reply = propose(&running, StateCommand::Seal { target, only_if_empty }).await?.pop();
        let target = if let Some(Err(StoreError::Moved(target))) = reply { Some(target) } else { None };
        Ok(Response::new(wire::StateSealResponse { target }))
    }
}
