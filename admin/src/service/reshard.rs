//! Changes a type's number of shards (D6). This node pauses the type on all nodes, so that its turns end, and then
//! asks the metadata leader. From there on the change needs this node no more. A pause ends by itself.

use std::{sync::Arc, time::Duration};

use futures::{StreamExt, TryStreamExt, stream};
use millet_core::{BootTime, GrainType, ShardId, limits, model::SessionInfo};
use millet_proto::{
    admin::{ReshardRequest, WriteResult},
    wire::{
        InspectActRequest,
        inspect_act_request::{Act, Pause},
    },
};
use millet_raft_meta::client::SteerClient;
use tonic::{Code, Request, Status};

use super::{
    Admin,
    ask_members::{refused_by, type_of},
    peers::AT_ONCE,
    write::WriteRequest,
};

/// How long a pause waits for the type's activations to end. Its callers wait too, so two of these are below their deadline.
const PAUSE: Duration = Duration::from_millis(2_500);
/// Rounds of ending activations in one pause. Calls that were under way in one round activate grains again.
const ROUNDS: u32 = 3;
const ATTEMPTS: u32 = 4;
/// Long enough for a pause to end and its callers to be served. Two of these outlast a crashed node's session.
const BETWEEN_ATTEMPTS: Duration = Duration::from_secs(4);
/// The leader ends or gives up a change soon after the revoke bound. A new leader counts anew.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(limits::REVOKE_BOUND.as_secs() * 3);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) async fn reshard(
    admin: &Arc<Admin>,
    request: Request<ReshardRequest>,
) -> Result<WriteResult, Status> {
    let (message, asking) = WriteRequest::new("Reshard", request, |r| r.options.take());
    let (acting, options) = (admin.clone(), asking.options.clone());
    let act = async move {
        let change = Change::of(acting, &message, options.if_revision).await?;
        match options.dry_run {
            true => change.check().await.map(drop)?,
            false => change.carry_out().await?,
        }
        Ok(change.steps())
    };
    admin.write_or_plan(asking, act).await
}

struct Change {
    admin: Arc<Admin>,
    leader: SteerClient,
    ty: GrainType,
    generation: u32,
    from: u32,
    to: u32,
}

impl Change {
    async fn of(admin: Arc<Admin>, request: &ReshardRequest, if_revision: u64) -> Result<Self, Status> {
        // This brings the view up to date, which may lack a change that another node has just made.
        admin.pins().await?;
        let view = admin.directory()?.view();
        let ty = type_of(&view, &request.r#type)?;
        let Some((row, from)) = view.type_row(&ty).zip(view.shard_count(&ty)) else {
            return Err(Status::failed_precondition(format!("{ty} is leased: it has no shards")));
        };
        if ty.as_str().starts_with("millet.") {
            return Err(Status::failed_precondition(format!(
                "{ty} is Millet's own type, and keeps its {from} shards"
            )));
        }
        if from != request.shards {
            let grants = (0..from).filter_map(|n| view.shard(&ty, ShardId(n)).holder());
            Admin::unless_newer(if_revision, grants.map(|(_, grant)| grant.index).max().unwrap_or(0))?;
        }
        let leader = admin.steer()?.if_revision(if_revision);
        Ok(Self { leader, admin, ty, generation: row.generation, from, to: request.shards })
    }

    fn steps(&self) -> Vec<String> {
        let Self { ty, from, to, .. } = self;
        if from == to {
            return vec![format!("{ty} has {to} shards already")];
        }
        vec![
            format!("calls to {ty} wait, and its activations save and end"),
            format!("its {from} shards are revoked, and {to} are assigned"),
            format!("programs may declare sharded({to}) from now on; sharded({from}) keeps working"),
        ]
    }

    /// Whether the change is under way or done, or else why it would be refused.
    async fn check(&self) -> Result<bool, Status> {
        let has_begun = self.ask_leader(true).await;
        if matches!(has_begun, Ok(true)) || self.leader.is_outdated() {
            return has_begun;
        }
        // An old leader does not know the request. The nodes' refusal names it.
        let has_owner = self.ask_nodes(true, self.now().after(PAUSE)).await?;
        if has_begun.is_ok() && !has_owner {
            let why =
                format!("no node owns a shard of {}, so its stores cannot be checked; start a host", self.ty);
            return Err(Status::aborted(why));
        }
        has_begun
    }

    async fn carry_out(&self) -> Result<(), Status> {
        for _ in 1..ATTEMPTS {
            match self.attempt().await {
                Err(status) if status.code() != Code::FailedPrecondition && !self.leader.is_outdated() => {
                    tracing::warn!(ty = %self.ty, why = status.message(), "its shards have not changed; trying again");
                    tokio::time::sleep(BETWEEN_ATTEMPTS).await;
                }
                outcome => return outcome,
            }
        }
        self.attempt().await
    }

    async fn attempt(&self) -> Result<(), Status> {
        if !self.check().await? {
            let until = self.now().after(PAUSE);
            for _ in 1..ROUNDS {
                self.ask_nodes(false, until).await?;
            }
            // The last round renews the pause. If it ended before the revocation, turns would wait for closed shards.
            self.ask_nodes(false, self.now().after(PAUSE)).await?;
            self.ask_leader(false).await?;
        }
        let (until, ty) = (self.now().after(CHANGE_TIMEOUT), &self.ty);
        while self.now() < until {
            let view = self.admin.directory()?.view();
            let is_served = view.unowned_shards(ty) == 0 || view.eligible(ty).next().is_none();
            if view.shard_count(ty) == Some(self.to) && is_served {
                return Ok(());
            }
            if !self.ask_leader(true).await? {
                // Not tried again: the type's callers have waited for the whole revoke bound.
                return Err(Status::failed_precondition(format!(
                    "{ty} keeps its {} shards, because an owner did not release one; see `milletctl events`, then repeat",
                    self.from
                )));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Err(Status::deadline_exceeded(format!("the change goes on; see `milletctl stub list {ty}`")))
    }

    async fn ask_leader(&self, only_check: bool) -> Result<bool, Status> {
        let has_begun = self.leader.reshard(&self.ty, self.generation, self.to, only_check).await;
        has_begun.map_err(|e| refused_by(&self.leader, e))
    }

    /// Returns whether an owner has checked its stores.
    async fn ask_nodes(&self, only_check: bool, until: BootTime) -> Result<bool, Status> {
        let _permit = self.admin.fan_out()?;
        let asked = stream::iter(self.admin.nodes()?).map(|node| self.ask_node(node, only_check, until));
        asked.buffer_unordered(AT_ONCE).try_fold(false, |any, one| std::future::ready(Ok(any || one))).await
    }

    async fn ask_node(&self, node: SessionInfo, only_check: bool, until: BootTime) -> Result<bool, Status> {
        let (name, ty) = (&node.node.name, &self.ty);
        let request = InspectActRequest {
            cluster: self.admin.cluster()?.into(),
            session: node.id.0,
            timeout_ms: u64::try_from(until.since(self.now()).as_millis()).unwrap_or(u64::MAX),
            act: Some(Act::Pause(Pause { r#type: ty.to_string(), generation: self.generation, only_check })),
        };
        match self.admin.ask(&node, |mut client| async move { client.act(request).await }).await {
            Ok(answer) if answer.done => Ok(answer.shards > 0),
            Ok(answer) => Err(Status::aborted(format!(
                "nothing has changed: {} of the activations of {ty} on {name} did not end within {PAUSE:?}; \
                 see `milletctl grain list`, then repeat",
                answer.activations
            ))),
            // It has found no action that it knows.
            Err(status) if matches!(status.code(), Code::InvalidArgument | Code::Unimplemented) => {
                Err(Status::failed_precondition(format!(
                    "node {name} runs a build that cannot change shards; upgrade it"
                )))
            }
            Err(status) => Err(status),
        }
    }

    fn now(&self) -> BootTime {
        self.admin.world.clock.boottime()
    }
}
