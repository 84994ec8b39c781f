//! Deactivates a grain, migrates it, or releases it from quarantine.
//!
//! The owner is looked up inside the write, so a repeated operation id gets its first answer even after a change.

use std::{sync::Arc, time::Duration};

use millet_core::{
    GrainId,
    model::{Ownership, SessionInfo},
    offer::Spread,
};
use millet_directory::Owner;
use millet_proto::{
    admin::{DeactivateGrainRequest, MigrateGrainRequest, ReleaseGrainRequest, WriteResult},
    wire::{
        InspectActRequest, InspectActResponse, InspectGrainRequest,
        inspect_act_request::{self, Act},
    },
};
use millet_raft_meta::client::conditional;
use tonic::{Code, Request, Status};

use crate::service::{Admin, inspect::name_of, write::WriteRequest};

/// The longest wait for a turn to end. The target node applies the same cap.
const MAX_TIMEOUT: Duration = Duration::from_secs(60);
/// Added to the target node's timeout, so that the node times out first.
pub(super) const TIMEOUT_MARGIN: Duration = Duration::from_secs(5);
/// Short, because a release does not wait for a turn.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);

enum Plan {
    /// There is nothing to do, for this reason.
    Nothing(String),
    /// Send `act` to `node`. `steps` describes the effect.
    Ask { node: SessionInfo, act: Act, steps: Vec<String> },
}

impl Plan {
    fn steps(self) -> Vec<String> {
        match self {
            Self::Nothing(why) => vec![why],
            Self::Ask { steps, .. } => steps,
        }
    }
}

pub(super) async fn deactivate(
    admin: &Arc<Admin>,
    request: Request<DeactivateGrainRequest>,
) -> Result<WriteResult, Status> {
    let (message, asking) = WriteRequest::new("DeactivateGrain", request, |r| r.options.take());
    let grain = admin.grain_named(message.name)?;
    let unchanged_since = asking.options.if_revision;
    if asking.options.dry_run {
        let plan = deactivation(admin, &grain, unchanged_since, message.force).await?;
        return admin.planned(&asking, plan.steps());
    }
    let (mine, limit) = (admin.clone(), limit_of(&asking));
    let write = async move {
        match deactivation(&mine, &grain, unchanged_since, message.force).await? {
            Plan::Nothing(why) => Ok(vec![why]),
            Plan::Ask { node, act, steps } => {
                let said = mine.tell(&node, limit, act, unchanged_since).await?;
                if said.done { Ok(steps) } else { Err(late(&grain, &node, &said.text)) }
            }
        }
    };
    admin.write(asking, write).await
}

pub(super) async fn migrate(
    admin: &Arc<Admin>,
    request: Request<MigrateGrainRequest>,
) -> Result<WriteResult, Status> {
    let (message, asking) = WriteRequest::new("MigrateGrain", request, |r| r.options.take());
    let grain = admin.grain_named(message.name)?;
    let unchanged_since = asking.options.if_revision;
    if asking.options.dry_run {
        let plan = migration(admin, &grain, &message.to, unchanged_since).await?;
        return admin.planned(&asking, plan.steps());
    }
    let (mine, limit) = (admin.clone(), limit_of(&asking));
    let write = async move {
        match migration(&mine, &grain, &message.to, unchanged_since).await? {
            Plan::Nothing(why) => Ok(vec![why]),
            Plan::Ask { node, act, mut steps } => {
                let to = if let Act::Migrate(m) = &act { m.to } else { 0 };
                let said = mine.tell(&node, limit, act, unchanged_since).await;
                let late = match said {
                    Ok(said) if said.done => {
                        steps.push(said.text);
                        return Ok(steps);
                    }
                    Ok(said) => late(&grain, &node, &said.text),
                    Err(status) => status,
                };
                // The grain may have moved anyway, after a duplicate request or a late answer.
                match mine.owner(&grain).await {
                    Ok(Some((owner, _))) if owner.session.0 == to => Ok(steps),
                    Ok(_) | Err(_) => Err(late),
                }
            }
        }
    };
    admin.write(asking, write).await
}

pub(super) async fn release(
    admin: &Arc<Admin>,
    request: Request<ReleaseGrainRequest>,
) -> Result<WriteResult, Status> {
    let (message, asking) = WriteRequest::new("ReleaseGrain", request, |r| r.options.take());
    let grain = admin.grain_named(message.name)?;
    if asking.options.dry_run {
        return admin.planned(&asking, quarantines(admin, &grain).await?);
    }
    let mine = admin.clone();
    let write = async move {
        let act = Act::Release(inspect_act_request::Release { name: Some(name_of(&grain)) });
        let hosts = mine.nodes()?.into_iter().filter(|s| s.node.types.iter().any(|d| d.ty == grain.ty));
        let (mine, act) = (&mine, &act);
        let told = futures::future::join_all(hosts.map(|node| async move {
            let said = mine.tell(&node, RELEASE_TIMEOUT, act.clone(), 0).await;
            (node, said)
        }));
        released(&grain, told.await)
    };
    admin.write(asking, write).await
}

/// The target node's timeout. It is shorter than the caller's, so that the caller still learns the reason for a delay.
fn limit_of(asking: &WriteRequest) -> Duration {
    (asking.limit() * 3 / 4).min(MAX_TIMEOUT)
}

/// Combines the nodes' answers to a release request.
fn released(
    grain: &GrainId,
    told: Vec<(SessionInfo, Result<InspectActResponse, Status>)>,
) -> Result<Vec<String>, Status> {
    let (mut steps, mut silent) = (Vec::new(), Vec::new());
    for (node, said) in told {
        match said {
            Ok(said) if said.done => {
                steps.push(format!("{} activates {grain} again when it is called", node.node.name));
            }
            Ok(_) => {}
            Err(status) => silent.push(status.message().to_owned()),
        }
    }
    match (steps.is_empty(), silent.is_empty()) {
        (true, true) => Err(Status::failed_precondition(format!(
            "{grain} is in quarantine nowhere: see `milletctl grain list --quarantined`"
        ))),
        (true, false) => Err(Status::unavailable(silent.join("; "))),
        (false, _) => {
            steps.extend(silent);
            Ok(steps)
        }
    }
}

/// Where a grain is in quarantine.
async fn quarantines(admin: &Admin, grain: &GrainId) -> Result<Vec<String>, Status> {
    let ask =
        InspectGrainRequest { cluster: admin.cluster()?.into(), name: Some(name_of(grain)), state: false };
    let ask = &ask;
    let answers = admin.ask_all(|mut c| async move { c.grain(ask.clone()).await }).await?;
    let steps = answers.into_iter().filter_map(|(node, answer)| {
        let left = answer.ok()?.grain.map(|g| g.quarantined_ms).filter(|left| *left > 0)?;
        let left = Duration::from_millis(left);
        Some(format!("{} would activate it again now, not in {left:?}", node.node.name))
    });
    let steps: Vec<_> = steps.collect();
    Ok(if steps.is_empty() { vec![format!("nothing: {grain} is in quarantine nowhere")] } else { steps })
}

async fn deactivation(
    admin: &Admin,
    grain: &GrainId,
    unchanged_since: u64,
    force: bool,
) -> Result<Plan, Status> {
    let Some((_, node)) = held(admin, grain, unchanged_since).await? else {
        return Ok(Plan::Nothing(format!("{grain} is held by nobody: it is not active")));
    };
    let how = if force { "now: a turn that waits is stopped, unsaved" } else { "after its turn, saved" };
    let step = format!("the activation of {grain} on {} ends {how}", node.node.name);
    let then = "what waits for it goes to the next activation".to_owned();
    let act = Act::Deactivate(inspect_act_request::Deactivate { name: Some(name_of(grain)), force });
    Ok(Plan::Ask { node, act, steps: vec![step, then] })
}

async fn migration(admin: &Admin, grain: &GrainId, to: &str, unchanged_since: u64) -> Result<Plan, Status> {
    let to = admin.node_named(to)?;
    let held = held(admin, grain, unchanged_since).await?;
    let view = admin.directory()?.view();
    if let Some(Ownership::Sharded { .. }) = view.type_row(&grain.ty).map(|row| row.ownership) {
        let shard = held.and_then(|(owner, _)| owner.shard).map_or(0, |s| s.0);
        let text = format!(
            "{grain} has no lease of its own, it goes with shard {shard}: move the shard: milletctl stub move {}/{shard} --to {}",
            grain.ty, to.node.name
        );
        return Err(Status::failed_precondition(text));
    }
    if matches!(view.offer(to.id, &grain.ty).spread, Spread::Pool | Spread::PerNode) {
        return Err(Status::failed_precondition(format!("grains of {} belong to their node", grain.ty)));
    }
    if !view.is_eligible(&to, &grain.ty) {
        let text =
            format!("{} does not host {}, or is draining: choose another node", to.node.name, grain.ty);
        return Err(Status::failed_precondition(text));
    }
    let Some((_, from)) = held else {
        let text = format!("{grain} is held by nobody: its next call places it; call it, then migrate it");
        return Err(Status::failed_precondition(text));
    };
    if from.id == to.id {
        return Ok(Plan::Nothing(format!("{grain} is on {} already", to.node.name)));
    }
    let step = format!("the activation of {grain} on {} ends after its turn, saved", from.node.name);
    let then = format!("its lease goes to {} in one step; what waits follows it there", to.node.name);
    let act = Act::Migrate(inspect_act_request::Migrate { name: Some(name_of(grain)), to: to.id.0 });
    Ok(Plan::Ask { node: from, act, steps: vec![step, then] })
}

/// A grain's owner and its session. Fails if the grant is newer than `unchanged_since`.
async fn held(
    admin: &Admin,
    grain: &GrainId,
    unchanged_since: u64,
) -> Result<Option<(Owner, SessionInfo)>, Status> {
    let Some((owner, node)) = admin.owner(grain).await? else { return Ok(None) };
    Admin::unless_newer(unchanged_since, owner.grant.index)?;
    let unknown =
        || Status::unavailable(format!("{} holds {grain}: it has just come or gone", owner.session));
    Ok(Some((owner, node.ok_or_else(unknown)?)))
}

impl Admin {
    /// Asks a node to perform `act` locally. The node checks `unchanged_since` again, against its activation.
    async fn tell(
        &self,
        node: &SessionInfo,
        limit: Duration,
        act: Act,
        unchanged_since: u64,
    ) -> Result<InspectActResponse, Status> {
        let ask = InspectActRequest {
            cluster: self.cluster()?.into(),
            session: node.id.0,
            timeout_ms: u64::try_from(limit.as_millis()).unwrap_or(u64::MAX),
            act: Some(act),
        };
        let ask = conditional(Request::new(ask), unchanged_since);
        self.ask_within(limit + TIMEOUT_MARGIN, node, |mut c| async move { c.act(ask).await }).await
    }
}

/// The status for an action that is accepted but has not finished.
fn late(grain: &GrainId, node: &SessionInfo, why: &str) -> Status {
    Status::new(Code::DeadlineExceeded, format!("{grain} on {}: {why}", node.node.name))
}
