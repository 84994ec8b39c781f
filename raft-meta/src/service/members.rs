//! The `Members` service for administrators, and `MemberSteps` for calls between members. The leader of `meta` commits
//! a change. The member that received the request waits until it has applied the change's end.

use std::{sync::Arc, time::Duration};

use futures::stream::BoxStream;
use millet_proto::wire::{
    self, member_steps_client::MemberStepsClient, member_steps_server::MemberSteps,
    members_server::Members as MembersService,
};
use tonic::{Code, Request, Response, Status, transport::Channel};

use super::{
    leaders::{any, ask_leader, failed, membership, other_leader},
    plan::{IntoChangeRequest, plan, weigh},
    running,
    transfer::{Move, transfer},
};
use crate::{
    member::{ChangeRequest, GROUPS, LAST_RESORT, META, Running, Shared, Step, view_to_wire},
    stall,
};

/// How long a request waits without progress by default. The admin port, which watches too, must give up first.
const STALL_LIMIT: Duration = stall::LIMIT.saturating_add(Duration::from_secs(30));

/// Serves `Members`, which administrators call.
pub(super) struct Service(pub(super) Arc<Shared>);
/// Serves `MemberSteps`, which other members call.
pub(super) struct Steps(pub(super) Arc<Shared>);

fn meant(running: &Running, to: u64) -> Result<(), Status> {
    if running.member == to {
        return Ok(());
    }
    Err(Status::failed_precondition(format!(
        "this is member {}, the request is for member {to}; its address has moved",
        running.member
    )))
}

async fn begin(shared: &Shared, running: &Running, wish: ChangeRequest) -> Result<wire::BegunChange, Status> {
    let Some(leader) = other_leader(running)? else {
        return running.begin(&membership(shared)?, wish).await.map_err(|e| failed(&e));
    };
    let ask = |mut client: MemberStepsClient<Channel>, request| async move { client.begin(request).await };
    ask_leader(running, leader, wish, ask).await
}

/// Begins a change and waits for its end.
async fn change(
    shared: &Shared,
    request: impl IntoChangeRequest,
) -> Result<Response<wire::MemberChanged>, Status> {
    let (cluster, limit_ms, wish) = request.into_parts();
    let running = any(shared, &cluster)?;
    let (cancel, is_own) = (wish.cancel, wish.remove == Some(running.member));
    let begun = begin(shared, &running, wish).await.map_err(|status| match status.code() {
        Code::Unavailable if cancel => Status::unavailable(format!("{}; {LAST_RESORT}", status.message())),
        _ => status,
    })?;
    let answer = |done, text: String| {
        let member = begun.member;
        Ok(Response::new(wire::MemberChanged { member, done, text, ..Default::default() }))
    };
    if begun.change == 0 {
        return answer(true, "every group has it already".into());
    }
    match running.change_ended(begun.change, time_out(&running, limit_ms)).await {
        Some(given_up) if given_up != cancel => Err(Status::aborted(format!(
            "change {} of members was given up: member {} is in no group",
            begun.change, begun.member
        ))),
        Some(true) => answer(true, format!("change {} was given up; it has changed no group", begun.change)),
        Some(false) if running.machine.read().standby_member() == Some(begun.member) => {
            answer(true, "it stands by, and votes once another member is added".into())
        }
        Some(false) => answer(true, "every group has it".into()),
        // A removed member is notified after the change has ended, and may never apply that end.
        None if is_own && shared.has_left() => answer(true, "every group has it".into()),
        None => answer(false, format!("change {} goes on; ask for the status", begun.change)),
    }
}

/// Returns after the time that a request names, or else when the change has stalled.
async fn time_out(running: &Running, limit_ms: u64) {
    match limit_ms {
        0 => stall::stalled(STALL_LIMIT, move || async move { Some(status(running).await) }).await,
        _ => tokio::time::sleep(Duration::from_millis(limit_ms)).await,
    }
}

async fn status(running: &Running) -> wire::MembersStatus {
    let (mut groups, mut stage) = (Vec::new(), String::new());
    for group in GROUPS {
        // If no leader answers, fall back to this member's own view.
        let view = running.step(group, Step::Look).await;
        let known = view.is_ok();
        if let Some(view) = view.as_ref().ok().filter(|_| group == META) {
            stage.clone_from(&view.stage);
        }
        let mut view = view_to_wire(group, view.unwrap_or_else(|_| running.local_view(group)));
        if !known {
            view.leader = 0;
            view.nodes.iter_mut().for_each(|n| (n.answers, n.matched) = (false, 0));
        }
        groups.push(view);
    }
    let change = running.machine.read().member_change().map(|c| wire::MemberChange {
        id: c.id,
        add: c.add.as_ref().map_or(0, |(id, _)| *id),
        addr: c.add.as_ref().map(|(_, addr)| addr.clone()).unwrap_or_default(),
        remove: c.remove.unwrap_or(0),
    });
    wire::MembersStatus {
        cluster: running.cluster.to_string(),
        member: running.member,
        groups,
        change,
        stage,
    }
}

#[tonic::async_trait]
impl MembersService for Service {
    type BackupStream = BoxStream<'static, Result<wire::BackupPiece, Status>>;

    async fn backup(
        &self,
        request: Request<wire::BackupRequest>,
    ) -> Result<Response<Self::BackupStream>, Status> {
        let running = any(&self.0, &request.into_inner().cluster)?;
        let (threads, wall_ms) = (self.0.threads(), self.0.wall_ms());
        super::backup::backup(running, &*threads, wall_ms).await.map(Response::new)
    }

    async fn read_log(
        &self,
        request: Request<wire::ReadLogRequest>,
    ) -> Result<Response<wire::LogPiece>, Status> {
        let request = request.into_inner();
        super::archive::read_log(&*any(&self.0, &request.cluster)?, request).await.map(Response::new)
    }

    async fn status(
        &self,
        request: Request<wire::MembersRequest>,
    ) -> Result<Response<wire::MembersStatus>, Status> {
        let running = any(&self.0, &request.into_inner().cluster)?;
        Ok(Response::new(status(&running).await))
    }

    async fn add(
        &self,
        request: Request<wire::AddMemberRequest>,
    ) -> Result<Response<wire::MemberChanged>, Status> {
        change(&self.0, request.into_inner()).await
    }

    async fn replace(
        &self,
        request: Request<wire::ReplaceMemberRequest>,
    ) -> Result<Response<wire::MemberChanged>, Status> {
        change(&self.0, request.into_inner()).await
    }

    async fn remove(
        &self,
        request: Request<wire::RemoveMemberRequest>,
    ) -> Result<Response<wire::MemberChanged>, Status> {
        change(&self.0, request.into_inner()).await
    }

    async fn cancel(
        &self,
        request: Request<wire::CancelChangeRequest>,
    ) -> Result<Response<wire::MemberChanged>, Status> {
        change(&self.0, request.into_inner()).await
    }

    async fn transfer(
        &self,
        request: Request<wire::TransferLeadershipRequest>,
    ) -> Result<Response<wire::TransferredLeadership>, Status> {
        let request = request.into_inner();
        let running = any(&self.0, &request.cluster)?;
        let moves = transfer(&running, &request, false).await?;
        let leader = |m: &Move| wire::GroupLeader { group: m.group.0, leader: m.now };
        let leaders = moves.iter().map(leader).collect();
        Ok(Response::new(wire::TransferredLeadership { leaders, ..Default::default() }))
    }

    async fn plan(&self, request: Request<wire::PlanRequest>) -> Result<Response<wire::MembersPlan>, Status> {
        let write = request.into_inner().write;
        let write =
            write.ok_or_else(|| Status::invalid_argument("a write that this member does not know"))?;
        plan(&self.0, write).await.map(Response::new)
    }
}

impl Steps {
    /// Parses a forwarded change request, and checks that this member still leads.
    fn asked_to_lead(&self, r: wire::BeginChangeRequest) -> Result<(Arc<Running>, ChangeRequest), Status> {
        let running = running(&self.0, &r.cluster)?;
        meant(&running, r.to)?;
        if !running.leadership().own {
            return Err(Status::unavailable("this member does not lead any more; repeat"));
        }
        let wish = ChangeRequest {
            add: (!r.add.is_empty()).then_some(r.add),
            standby: r.standby,
            remove: (r.remove != 0).then_some(r.remove),
            cancel: r.cancel,
            confirm: r.confirm,
            change: r.change,
            if_revision: r.if_revision,
        };
        Ok((running, wish))
    }
}

#[tonic::async_trait]
impl MemberSteps for Steps {
    async fn begin(
        &self,
        request: Request<wire::BeginChangeRequest>,
    ) -> Result<Response<wire::BegunChange>, Status> {
        let (running, wish) = self.asked_to_lead(request.into_inner())?;
        begin(&self.0, &running, wish).await.map(Response::new)
    }

    async fn weigh(
        &self,
        request: Request<wire::BeginChangeRequest>,
    ) -> Result<Response<wire::MembersPlan>, Status> {
        let (running, wish) = self.asked_to_lead(request.into_inner())?;
        weigh(&self.0, &running, wish).await.map(Response::new)
    }

    async fn step(
        &self,
        request: Request<wire::GroupStepRequest>,
    ) -> Result<Response<wire::GroupLook>, Status> {
        let r = request.into_inner();
        let running = running(&self.0, &r.cluster)?;
        meant(&running, r.to)?;
        let group = crate::log::GroupId(r.group);
        let step = r.step.ok_or_else(|| Status::invalid_argument("a step that this member does not know"))?;
        let view = running.step_here(group, step.into()).await.map_err(Status::unavailable)?;
        Ok(Response::new(view_to_wire(group, view)))
    }

    async fn retire(
        &self,
        request: Request<wire::RetireMemberRequest>,
    ) -> Result<Response<wire::RetiredMember>, Status> {
        let r = request.into_inner();
        meant(&*running(&self.0, &r.cluster)?, r.to)?;
        // An internal error rather than a refusal, so that the sender retries.
        self.0.retire().await.map_err(|e| Status::internal(e.to_string()))?;
        Ok(Response::new(wire::RetiredMember {}))
    }
}
