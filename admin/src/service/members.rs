//! Forwards `Members` requests to this node's metadata member. Writes are deduplicated and audited like all others.

use std::{future::Future, sync::Arc, time::Duration};

use millet_proto::{
    admin::WriteOptions,
    wire::{
        AddMemberRequest, BackupRequest, CancelChangeRequest, GroupLeader, LogPiece, MemberChanged,
        MembersPlan, MembersRequest, MembersStatus, PlanRequest, ReadLogRequest, RemoveMemberRequest,
        ReplaceMemberRequest, TransferLeadershipRequest, TransferredLeadership, members_server::Members,
    },
};
use millet_raft_meta::stall;
use prost::{Message, Name};
use tonic::{Request, Response, Status};

use super::{Admin, Answer, write::WriteRequest};

/// How long a change with an operation id is awaited, so that a repeated request gets its outcome.
/// No request waits longer.
const OUTCOME_WAIT_MS: u64 = 6 * 3_600_000;
/// This service enforces a request's timeout. The member waits this much longer.
const SLACK_MS: u64 = 1_000;

/// Wraps the `Members` service of this node's member.
pub(super) struct Service<M> {
    admin: Arc<Admin>,
    members: Arc<M>,
}

impl<M: Members> Service<M> {
    pub(super) fn new(admin: Arc<Admin>, members: M) -> Self {
        Self { admin, members: Arc::new(members) }
    }

    /// Runs a write once. Returns its id and the member's answer, or `None` if it is still running.
    async fn once<Q, A, F>(
        &self,
        mut asking: WriteRequest,
        message: Q,
        act: impl FnOnce(Arc<M>, Q) -> F,
    ) -> Result<(String, Option<A>), Status>
    where
        A: Message + Default,
        F: Future<Output = Answer<A>> + Send + 'static,
    {
        let id = self.admin.name(&mut asking);
        let (admin, known, acting) = (self.admin.clone(), id.clone(), act(self.members.clone(), message));
        let act = async move {
            let answer = acting.await?.into_inner();
            admin.operations.lock().keep(&known, answer.encode_to_vec());
            Ok(Vec::new())
        };
        let done = self.admin.write(asking, act).await?.done;
        let kept = self.admin.operations.lock().kept(&id).filter(|_| done);
        let answer = kept.map(|answer| A::decode(&*answer)).transpose();
        Ok((id, answer.map_err(|e| Status::internal(format!("what was kept of operation: {e}")))?))
    }

    /// Starts a membership change and waits for it until the request's timeout. Without one, until it has stalled.
    async fn change<Q, F>(
        &self,
        message: Q,
        mut asking: WriteRequest,
        act: impl FnOnce(Arc<M>, Q) -> F,
    ) -> Answer<MemberChanged>
    where
        F: Future<Output = Answer<MemberChanged>> + Send + 'static,
    {
        let act = |members, message| {
            let acting = act(members, message);
            async move {
                match acting.await? {
                    changed if changed.get_ref().done => Ok(changed),
                    late => Err(Status::deadline_exceeded(late.into_inner().text)),
                }
            }
        };
        let (operation_id, has_timeout) = (self.admin.name(&mut asking), asking.options.timeout_ms != 0);
        asking.max_timeout = Duration::from_millis(OUTCOME_WAIT_MS - SLACK_MS);
        if !has_timeout {
            asking.options.timeout_ms = OUTCOME_WAIT_MS;
        }
        // The write runs in a task of its own, so it goes on when this wait is dropped.
        let changed = tokio::select! {
            biased;
            ended = self.once(asking, message, act) => ended?.1,
            () = stall::stalled(stall::LIMIT, || status_of(self.members.clone())), if !has_timeout => None,
        };
        let changed = changed.unwrap_or_else(|| MemberChanged {
            text: "under way still: the same operation id waits on".into(),
            ..MemberChanged::default()
        });
        Ok(Response::new(MemberChanged { operation_id, ..changed }))
    }
}

async fn status_of<M: Members>(members: Arc<M>) -> Option<MembersStatus> {
    members.status(Request::new(MembersRequest::default())).await.ok().map(Response::into_inner)
}

/// Handles a transfer that names neither source nor target. It moves leadership away from the leaders at the first
/// attempt. Otherwise a retry after a partial failure would move some groups back.
async fn transfer_away<M: Members>(
    admin: &Admin,
    id: &str,
    members: &M,
    wish: TransferLeadershipRequest,
) -> Answer<TransferredLeadership> {
    let mut moved = Vec::new();
    for led in first_leaders(admin, id, members).await? {
        if wish.group.is_none_or(|group| group == led.group) {
            let (group, from) = (Some(led.group), led.leader);
            let ask = TransferLeadershipRequest { group, from, ..wish.clone() };
            moved.extend(members.transfer(Request::new(ask)).await?.into_inner().leaders);
        }
    }
    match moved.is_empty() {
        // The group does not exist. Let the member produce the error.
        true => members.transfer(Request::new(wish)).await,
        false => Ok(Response::new(TransferredLeadership { leaders: moved, ..Default::default() })),
    }
}

/// Each group's leader at an operation's first attempt. Stored as the operation's answer until the real one exists.
async fn first_leaders<M: Members>(admin: &Admin, id: &str, members: &M) -> Result<Vec<GroupLeader>, Status> {
    let kept = admin.operations.lock().kept(id).unwrap_or_default();
    let first = TransferredLeadership::decode(&*kept).map_err(|e| Status::internal(e.to_string()))?;
    if !first.leaders.is_empty() {
        return Ok(first.leaders);
    }
    let status = members.status(Request::new(MembersRequest::default())).await?.into_inner();
    let leaders: Vec<_> =
        status.groups.iter().map(|g| GroupLeader { group: g.group, leader: g.leader }).collect();
    if leaders.iter().any(|led| led.leader == 0) {
        return Err(Status::unavailable("a group has no leader now: repeat"));
    }
    let first = TransferredLeadership { leaders, ..Default::default() };
    admin.operations.lock().keep(id, first.encode_to_vec());
    Ok(first.leaders)
}

/// Splits a change request into its message and its write options.
fn split<Q: Name>(
    method: &'static str,
    request: Request<Q>,
    options: impl Fn(&mut Q) -> (&mut String, &mut u64),
) -> (Q, WriteRequest) {
    let (mut message, asking) = WriteRequest::new(method, request, |message| {
        let (id, limit_ms) = options(message);
        let timeout_ms = std::mem::take(limit_ms);
        Some(WriteOptions { operation_id: std::mem::take(id), timeout_ms, ..WriteOptions::default() })
    });
    // A caller that gave no operation id will not ask for the outcome again.
    let is_named = !asking.options.operation_id.is_empty();
    let own = match asking.options.timeout_ms {
        0 => 0,
        ms => ms.saturating_add(SLACK_MS),
    };
    *options(&mut message).1 = if is_named { OUTCOME_WAIT_MS } else { own };
    (message, asking)
}

#[tonic::async_trait]
impl<M: Members> Members for Service<M> {
    async fn status(&self, request: Request<MembersRequest>) -> Answer<MembersStatus> {
        self.members.status(request).await
    }

    async fn plan(&self, request: Request<PlanRequest>) -> Answer<MembersPlan> {
        self.members.plan(request).await
    }

    type BackupStream = M::BackupStream;

    async fn backup(&self, request: Request<BackupRequest>) -> Answer<Self::BackupStream> {
        self.members.backup(request).await
    }

    async fn read_log(&self, request: Request<ReadLogRequest>) -> Answer<LogPiece> {
        self.members.read_log(request).await
    }

    async fn add(&self, request: Request<AddMemberRequest>) -> Answer<MemberChanged> {
        let (message, asking) = split("AddMember", request, |r| (&mut r.operation_id, &mut r.limit_ms));
        let act = |members: Arc<M>, r| async move { members.add(Request::new(r)).await };
        self.change(message, asking, act).await
    }

    async fn replace(&self, request: Request<ReplaceMemberRequest>) -> Answer<MemberChanged> {
        let (message, asking) = split("ReplaceMember", request, |r| (&mut r.operation_id, &mut r.limit_ms));
        let act = |members: Arc<M>, r| async move { members.replace(Request::new(r)).await };
        self.change(message, asking, act).await
    }

    async fn remove(&self, mut request: Request<RemoveMemberRequest>) -> Answer<MemberChanged> {
        // Keep `confirm` out of the digest, so that a refused write can be confirmed under the same id.
        let confirm = std::mem::take(&mut request.get_mut().confirm);
        let (message, asking) = split("RemoveMember", request, |r| (&mut r.operation_id, &mut r.limit_ms));
        let act = |members: Arc<M>, r| async move {
            members.remove(Request::new(RemoveMemberRequest { confirm, ..r })).await
        };
        self.change(message, asking, act).await
    }

    async fn cancel(&self, request: Request<CancelChangeRequest>) -> Answer<MemberChanged> {
        let ask = request.get_ref();
        if ask.change == 0 && !ask.operation_id.is_empty() {
            let why = "asked again, it might give up a later change: name the one that is meant, as the status shows it";
            return Err(Status::invalid_argument(why));
        }
        let (message, asking) = split("CancelChange", request, |r| (&mut r.operation_id, &mut r.limit_ms));
        let act = |members: Arc<M>, r| async move { members.cancel(Request::new(r)).await };
        self.change(message, asking, act).await
    }

    async fn transfer(&self, request: Request<TransferLeadershipRequest>) -> Answer<TransferredLeadership> {
        let options = |r: &mut TransferLeadershipRequest| {
            let operation_id = std::mem::take(&mut r.operation_id);
            Some(WriteOptions { operation_id, ..WriteOptions::default() })
        };
        let (message, mut asking) = WriteRequest::new("TransferLeadership", request, options);
        let (admin, id) = (self.admin.clone(), self.admin.name(&mut asking));
        let act = |members: Arc<M>, r: TransferLeadershipRequest| async move {
            match (r.from, r.to, r.spread) {
                (0, 0, false) => transfer_away(&admin, &id, &*members, r).await,
                _ => members.transfer(Request::new(r)).await,
            }
        };
        let (operation_id, led) = self.once(asking, message, act).await?;
        let late = || Status::deadline_exceeded("under way still: the same operation id waits on");
        Ok(Response::new(TransferredLeadership { operation_id, ..led.ok_or_else(late)? }))
    }
}
