//! The `Steer` service: administrators' commands to the leader of `meta`, sent through nodes. Membership changes are in
//! `members`. `leader` makes the decisions, and apply checks them again (R8).

use std::{sync::Arc, time::Duration};

use millet_core::{GrainType, SessionId, ShardId, error::beginning, limits};
use millet_proto::wire::{self, steer_client::SteerClient, steer_server::Steer};
use tokio::sync::oneshot;
use tonic::{Request, Response, Status};

use super::{forward::at_leader, not_done, refused};
use crate::{
    client::{condition_of, conditional, outdated},
    leader::Steering,
    machine::{Decision, Labelling, Resharding, ShardSet},
    member::{self, AdminError, Running, Shared},
    raft::ProposeError,
};

/// The timeout of a command. The leader handles it between two Ticks, and commits at most one entry.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// Serves `Steer` for this member.
pub(super) struct Service(pub(super) Arc<Shared>);

/// Asks the leader's thread of this member.
async fn ask<T>(
    running: &Running,
    steer: impl FnOnce(oneshot::Sender<Result<T, AdminError>>) -> member::AdminCommand,
) -> Result<T, Status> {
    let (to, answer) = oneshot::channel();
    running
        .admin_commands
        .try_send(steer(to))
        .map_err(|_| not_done("too many requests wait for the leader; repeat", None))?;
    let answer = tokio::time::timeout(ANSWER_TIMEOUT, answer)
        .await
        .map_err(|_| Status::unavailable("outcome unknown: the leader did not get to it in time; repeat"))?;
    let gone = |_| Status::unavailable("outcome unknown: this member has just stopped leading; repeat");
    answer.map_err(gone)?.map_err(admin_status)
}

/// A command's failure in wire form.
pub(crate) fn admin_status(why: AdminError) -> Status {
    match why {
        AdminError::Refused(why) => Status::failed_precondition(why),
        AdminError::Outdated(since) => outdated(since),
        AdminError::Proposed(ProposeError::Unknown(why)) => {
            Status::unavailable(format!("outcome unknown: {why}; repeat"))
        }
        AdminError::Proposed(e @ ProposeError::NotLeader(_)) => refused(e),
    }
}

async fn evict(running: &Running, r: wire::EvictSessionRequest) -> Result<wire::EvictedSession, Status> {
    let (session, only_check) = (SessionId(r.session), r.only_check);
    let ttl_ms = ask(running, |to| member::AdminCommand::Evict { session, only_check, to }).await?;
    Ok(wire::EvictedSession { ttl_ms })
}

fn grain_type(name: &str) -> Result<GrainType, Status> {
    GrainType::new(name).map_err(|_| {
        Status::invalid_argument(format!("{:?} is no name of a grain type", beginning(name, 64)))
    })
}

async fn shard(
    running: &Running,
    r: wire::SteerShardRequest,
    since: u64,
) -> Result<wire::SteeredShard, Status> {
    let ty = grain_type(&r.r#type)?;
    let wish = Steering { ty, shard: ShardId(r.shard), to: SessionId(r.to), only_check: r.only_check };
    ask(running, |to| member::AdminCommand::Shard { wish, since, to }).await?;
    Ok(wire::SteeredShard {})
}

async fn pin(running: &Running, r: wire::SteerPinRequest, since: u64) -> Result<wire::SteeredPin, Status> {
    let (ty, shard, only_check) = (grain_type(&r.r#type)?, ShardId(r.shard), r.only_check);
    let node = (r.to != 0).then_some(SessionId(r.to));
    ask(running, |to| member::AdminCommand::Pin { ty, shard, node, only_check, since, to }).await?;
    Ok(wire::SteeredPin {})
}

async fn label(
    running: &Running,
    r: wire::SteerLabelRequest,
    since: u64,
) -> Result<wire::SteeredLabel, Status> {
    let changes = r.changes.into_iter().map(|change| (change.key, change.value)).collect();
    let labelling = Labelling::new(r.node, changes).map_err(Status::invalid_argument)?;
    ask(running, |to| member::AdminCommand::Label { labelling, only_check: r.only_check, since, to }).await?;
    Ok(wire::SteeredLabel {})
}

async fn rebalance(
    running: &Running,
    r: wire::SteerRebalanceRequest,
) -> Result<wire::SteeredRebalance, Status> {
    // A plan looks at every shard of a type for every move, on the thread that renews sessions.
    let bound = (r.max_moves as usize).min(limits::REVOKING_PER_TYPE);
    let plan =
        ask(running, |to| member::AdminCommand::Rebalance { bound, only_check: r.only_check, to }).await?;
    let machine = running.machine.read();
    let told = |decision: Decision| {
        let ShardSet::Revoke { to } = decision.set else { return None };
        Some(wire::steered_rebalance::Move {
            r#type: machine.type_entry(decision.ty)?.row().ty.to_string(),
            shard: decision.shard.0,
            from: decision.expect.holder()?.0.0,
            to: to.0,
        })
    };
    Ok(wire::SteeredRebalance { moves: plan.into_iter().filter_map(told).collect() })
}

async fn reshard(
    running: &Running,
    r: wire::SteerReshardRequest,
    since: u64,
) -> Result<wire::SteeredReshard, Status> {
    let change = Resharding { ty: grain_type(&r.r#type)?.id(), generation: r.generation, shards: r.shards };
    let command = |to| member::AdminCommand::Reshard { change, only_check: r.only_check, since, to };
    Ok(wire::SteeredReshard { has_begun: ask(running, command).await? })
}

#[tonic::async_trait]
impl Steer for Service {
    async fn evict(
        &self,
        request: Request<wire::EvictSessionRequest>,
    ) -> Result<Response<wire::EvictedSession>, Status> {
        let there = |leader, m| async move { SteerClient::new(leader).evict(m).await };
        at_leader(&self.0, request, |m| (&m.cluster, &mut m.forwarded), evict, there).await
    }

    async fn shard(
        &self,
        request: Request<wire::SteerShardRequest>,
    ) -> Result<Response<wire::SteeredShard>, Status> {
        let since = condition_of(&request);
        let here = async move |running: &Running, m| shard(running, m, since).await;
        let there = |leader, m| async move { SteerClient::new(leader).shard(conditional(m, since)).await };
        at_leader(&self.0, request, |m| (&m.cluster, &mut m.forwarded), here, there).await
    }

    async fn pin(
        &self,
        request: Request<wire::SteerPinRequest>,
    ) -> Result<Response<wire::SteeredPin>, Status> {
        let since = condition_of(&request);
        let here = async move |running: &Running, m| pin(running, m, since).await;
        let there = |leader, m| async move { SteerClient::new(leader).pin(conditional(m, since)).await };
        at_leader(&self.0, request, |m| (&m.cluster, &mut m.forwarded), here, there).await
    }

    async fn label(
        &self,
        request: Request<wire::SteerLabelRequest>,
    ) -> Result<Response<wire::SteeredLabel>, Status> {
        let since = condition_of(&request);
        let here = async move |running: &Running, m| label(running, m, since).await;
        let there = |leader, m| async move { SteerClient::new(leader).label(conditional(m, since)).await };
        at_leader(&self.0, request, |m| (&m.cluster, &mut m.forwarded), here, there).await
    }

    async fn rebalance(
        &self,
        request: Request<wire::SteerRebalanceRequest>,
    ) -> Result<Response<wire::SteeredRebalance>, Status> {
        let there = |leader, m| async move { SteerClient::new(leader).rebalance(m).await };
        at_leader(&self.0, request, |m| (&m.cluster, &mut m.forwarded), rebalance, there).await
    }

    async fn reshard(
        &self,
        request: Request<wire::SteerReshardRequest>,
    ) -> Result<Response<wire::SteeredReshard>, Status> {
        let since = condition_of(&request);
        let here = async move |running: &Running, m| reshard(running, m, since).await;
        let there = |leader, m| async move { SteerClient::new(leader).reshard(conditional(m, since)).await };
        at_leader(&self.0, request, |m| (&m.cluster, &mut m.forwarded), here, there).await
    }
}
