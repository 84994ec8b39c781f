//! The `Meta` service: sessions, keepalives, batches, look-ups, watches, status.

use std::{sync::Arc, time::Duration};

use futures::{StreamExt as _, stream::BoxStream};
use millet_core::{
    GrainId, SessionId,
    lease::Op,
    model::{Keepalive, OpenSession, OpenedSession},
};
use millet_proto::wire::{self, meta_client::MetaClient, meta_server::Meta};
use tokio::sync::oneshot;
use tonic::{Request, Response, Status, metadata::MetadataValue};

use super::{
    bad, check_batch, confirm_read,
    forward::at_leader,
    not_done, refused, running,
    watch::{AddressUpdates, watch},
};
use crate::{
    Process,
    headers::BEHIND_HEADER,
    machine::{self, Command, DEATHS_LEVEL, LeaseKey, Reply, Secret},
    member::{KeepaliveIn, Running, Shared},
};

/// An entry that is not committed after this is answered as unknown: the client asks elsewhere.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
/// A keepalive not answered by a Tick after this has lost its leader; the node has sent others.
const TICK: Duration = Duration::from_secs(2);

/// Serves `Meta` for this member.
pub(super) struct Service(pub(super) Arc<Shared>);

fn unfit(reply: &Reply) -> Status {
    Status::internal(format!("the state machine answered {reply:?}"))
}

/// Proposes one command and waits for its reply.
async fn propose(running: &Running, command: &Command) -> Result<Reply, Status> {
    let Ok(_permit) = running.in_flight.acquire().await else {
        return Err(not_done("this member is stopping", None));
    };
    let proposal = running.meta.propose(command.encode().into());
    let (_, reply) = tokio::time::timeout(COMMIT_TIMEOUT, proposal)
        .await
        .map_err(|_| {
            Status::unavailable(format!(
                "outcome unknown: not committed within {} s",
                COMMIT_TIMEOUT.as_secs()
            ))
        })?
        .map_err(refused)?;
    Reply::decode(&reply).map_err(|e| Status::internal(e.to_string()))
}

/// The cluster's secret, as the log has it.
fn secret(running: &Running) -> Result<Secret, Status> {
    let machine = running.machine.read();
    machine
        .cluster()
        .map(|init| init.secret)
        .ok_or_else(|| not_done("the cluster is being made; repeat", None))
}

/// Converts an operation to its log form, using only commands that the feature `level` allows.
fn to_machine(op: Op, secret: &Secret, level: u32) -> machine::Op {
    let row = |grain: &GrainId| (LeaseKey::of(secret, grain), grain.ty.id());
    match op {
        Op::Acquire { grain, session } => {
            let (key, ty) = row(&grain);
            machine::Op::Acquire { key, ty, session }
        }
        Op::Release { grain, session, grant } => {
            let (key, ty) = row(&grain);
            machine::Op::Release { key, ty, session, grant }
        }
        Op::Move { grain, session, grant, to } => {
            let (key, ty) = row(&grain);
            machine::Op::Move { key, ty, session, grant, to }
        }
        Op::AckShard { ty, shard, session, grant, given_up } => {
            machine::Op::AckShard { ty: ty.id(), shard, session, grant, given_up }
        }
        Op::Drain { session } => machine::Op::Drain { session },
        Op::Close { session, died: true } if level >= DEATHS_LEVEL => machine::Op::Died { session },
        Op::Close { session, .. } => machine::Op::Close { session },
        Op::Undrain { session } => machine::Op::Undrain { session },
    }
}

async fn open(
    running: &Running,
    request: wire::OpenSessionRequest,
) -> Result<wire::OpenSessionResponse, Status> {
    let at = request.at.parse().ok();
    let open = OpenSession::try_from(request).map_err(bad)?;
    let name = open.node.peer_addr.clone();
    match propose(running, &Command::OpenSession(open.into())).await? {
        Reply::Opened(o) => {
            // Record the address now: other nodes need it from the session's first keepalive on.
            running.dial.book().told(&name, Process::Session(o.session.0), at);
            Ok(OpenedSession { session: o.session, ttl: Duration::from_millis(o.ttl_ms), worker: o.worker }
                .into())
        }
        Reply::Refused(why) => Err(Status::failed_precondition(why)),
        other => Err(unfit(&other)),
    }
}

async fn keepalive(
    running: &Running,
    mut request: wire::KeepaliveRequest,
) -> Result<wire::KeepaliveResponse, Status> {
    let session = SessionId(request.session);
    let node = running.machine.read().session(session).map(|s| Arc::clone(&s.node));
    if let Some(node) = node {
        if let Ok(at) = request.at.parse() {
            running.dial.book().told(&node.peer_addr, Process::Session(session.0), Some(at));
        }
        if let Some(report) = request.links.take() {
            running.links.lock().note(running.clock.boottime(), session, report.into());
        }
    }
    let keepalive = Keepalive::from(request);
    let (to, answer) = oneshot::channel();
    let gone = || not_done("this member has just stopped leading; ask the leader", None);
    running
        .keepalives
        .try_send(KeepaliveIn { keepalive, to })
        .map_err(|_| not_done("too many keepalives wait; repeat", None))?;
    let answer = tokio::time::timeout(TICK, answer)
        .await
        .map_err(|_| Status::unavailable("no Tick was committed in time; repeat"))?;
    let standing = wire::Standing::from(running.links.lock().standing(session)).into();
    Ok(wire::KeepaliveResponse { standing, ..answer.map_err(|_| gone())?.into() })
}

async fn batch(
    running: &Running,
    request: wire::MetaBatchRequest,
) -> Result<wire::MetaBatchResponse, Status> {
    let ops = request.ops;
    check_batch(ops.len())?;
    let (secret, level) = (secret(running)?, running.machine.read().feature_level());
    let ops = ops
        .into_iter()
        .map(|op| Ok(to_machine(op.try_into()?, &secret, level)))
        .collect::<Result<Vec<_>, _>>()
        .map_err(bad)?;
    match propose(running, &Command::Batch(ops)).await? {
        Reply::Batch(results) => {
            Ok(wire::MetaBatchResponse { results: results.into_iter().map(Into::into).collect() })
        }
        Reply::Refused(why) => Err(Status::failed_precondition(why)),
        other => Err(unfit(&other)),
    }
}

async fn lookup(running: &Running, request: wire::LookupRequest) -> Result<wire::LookupResponse, Status> {
    let grains =
        request.grains.into_iter().map(GrainId::try_from).collect::<Result<Vec<_>, _>>().map_err(bad)?;
    confirm_read(&running.meta, COMMIT_TIMEOUT).await?;
    let secret = secret(running)?;
    let machine = running.machine.read();
    let held = |grain: &GrainId| machine.holder(LeaseKey::of(&secret, grain)).map(Into::into);
    Ok(wire::LookupResponse {
        results: grains.iter().map(|g| wire::LookupResult { held: held(g) }).collect(),
    })
}

/// The address and member updates for a watch stream.
fn news(running: &Arc<Running>) -> AddressUpdates {
    let (book, running) = (running.dial.book().clone(), Arc::downgrade(running));
    let members = move || running.upgrade().map(|running| running.status().members).unwrap_or_default();
    AddressUpdates::new(book, members)
}

#[tonic::async_trait]
impl Meta for Service {
    type WatchStream = BoxStream<'static, Result<wire::WatchResponse, Status>>;

    async fn open(
        &self,
        request: Request<wire::OpenSessionRequest>,
    ) -> Result<Response<wire::OpenSessionResponse>, Status> {
        let there = |leader, m| async move { MetaClient::new(leader).open(m).await };
        at_leader(&self.0, request, |m| (&m.cluster, &mut m.forwarded), open, there).await
    }

    async fn keepalive(
        &self,
        request: Request<wire::KeepaliveRequest>,
    ) -> Result<Response<wire::KeepaliveResponse>, Status> {
        let there = |leader, m| async move { MetaClient::new(leader).keepalive(m).await };
        at_leader(&self.0, request, |m| (&m.cluster, &mut m.forwarded), keepalive, there).await
    }

    async fn batch(
        &self,
        request: Request<wire::MetaBatchRequest>,
    ) -> Result<Response<wire::MetaBatchResponse>, Status> {
        let there = |leader, m| async move { MetaClient::new(leader).batch(m).await };
        at_leader(&self.0, request, |m| (&m.cluster, &mut m.forwarded), batch, there).await
    }

    async fn lookup(
        &self,
        request: Request<wire::LookupRequest>,
    ) -> Result<Response<wire::LookupResponse>, Status> {
        let there = |leader, m| async move { MetaClient::new(leader).lookup(m).await };
        at_leader(&self.0, request, |m| (&m.cluster, &mut m.forwarded), lookup, there).await
    }

    async fn loads(
        &self,
        request: Request<wire::LoadsRequest>,
    ) -> Result<Response<wire::LoadsResponse>, Status> {
        let running = running(&self.0, &request.into_inner().cluster)?;
        let by_session = running.machine.read().sessions().map(|s| (s.id.0, s.load)).collect();
        Ok(Response::new(wire::LoadsResponse { by_session }))
    }

    async fn watch(
        &self,
        request: Request<wire::WatchRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let message = request.into_inner();
        let running = running(&self.0, &message.cluster)?;
        let from = millet_core::Revision(message.from);
        let events = watch(Arc::clone(&running.machine), running.progress.clone(), from, news(&running));
        // End the stream when the member stops: it applies nothing more, even if its process lives on.
        let mut response = Response::new(events.take_until(running.stopped()).boxed());
        if !running.is_current() {
            response.metadata_mut().insert(BEHIND_HEADER, MetadataValue::from_static("1"));
        }
        Ok(response)
    }

    async fn status(
        &self,
        request: Request<wire::MetaStatusRequest>,
    ) -> Result<Response<wire::MetaStatusResponse>, Status> {
        let cluster = request.into_inner().cluster;
        // An empty name asks which cluster this is.
        let running = match cluster.is_empty() {
            true => self
                .0
                .running()
                .ok_or_else(|| not_done("this member belongs to no cluster yet: run init once", None))?,
            false => running(&self.0, &cluster)?,
        };
        let status = running.status();
        Ok(Response::new(wire::MetaStatusResponse {
            cluster: status.cluster,
            member: status.member,
            groups: status.groups,
            members: status.members,
            places: running.dial.book().members_places(),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// R24: an earlier build takes a command that it does not know for damage, and its member stops.
    #[test]
    fn the_log_holds_no_deaths_below_their_level() {
        let (secret, session) = (Secret([9; 16]), SessionId(7));
        let logged = |died, level| to_machine(Op::Close { session, died }, &secret, level);
        assert_eq!(logged(true, DEATHS_LEVEL - 1), machine::Op::Close { session });
        assert_eq!(logged(true, DEATHS_LEVEL), machine::Op::Died { session });
        assert_eq!(logged(false, DEATHS_LEVEL), machine::Op::Close { session });
    }
}
