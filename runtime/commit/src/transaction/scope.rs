//! The transaction context of one joined turn: it makes the turn's calls join the transaction, and collects their replies.
//!
//! The scope is a task-local of the turn's future. So it covers every reference of its activation, also one kept in a field.

use std::{
    pin::Pin,
    sync::{Arc, OnceLock},
};

use futures::future::join_all;
use millet_core::{
    BootTime, BoxFuture, Chain, Envelope, ErrorKind, GrainId, Outcome, PlatformError, RequestId, sabotage,
};
use parking_lot::Mutex;

use super::joining::{Answered, record_answer};
use crate::{
    Active, Commits, Try,
    errors::{fail, unanswered},
    fields::{indexed::Claim, moved_rows::MovedRows},
    rules::{
        Attempt,
        fault::{AbortReason, Fault},
        lock::Access,
        members::{Abort, Members},
        millis,
    },
    state::LockRequest,
    wire::{self, Join},
};

tokio::task_local! {
    static SCOPE: Arc<Scope>;
}

/// A joined turn that is running.
pub struct Scope {
    active: Active,
    attempt: Attempt,
    knows_queues: bool,
    /// The transaction's deadline.
    until: BootTime,
    /// Ends with this turn's grain.
    chain: Chain,
    request: RequestId,
    detached: OnceLock<Arc<Try>>,
    members: Mutex<Members>,
    moved_rows: Arc<MovedRows>,
    /// Calls that the method no longer waits for. Their answers name the grains that need a verdict.
    dropped: Mutex<Vec<(GrainId, BoxFuture<'static, Answered>)>>,
}

impl Commits {
    /// The scope, if the calling code is a joined turn of this activation.
    pub fn scope(&self) -> Option<Arc<Scope>> {
        SCOPE.try_with(Arc::clone).ok().filter(|scope| std::ptr::eq(&*scope.active.commits, self))
    }
}

impl Scope {
    pub(super) fn new(
        active: Active,
        &LockRequest { attempt, until, knows_queues, .. }: &LockRequest,
        chain: Chain,
        request: RequestId,
        moved_rows: Arc<MovedRows>,
    ) -> Arc<Self> {
        let (detached, members, dropped) = Default::default();
        Arc::new(Self {
            active,
            attempt,
            knows_queues,
            until,
            chain,
            request,
            detached,
            members,
            moved_rows,
            dropped,
        })
    }

    /// Gives calls through detached references the same ids in every attempt, apart from those of the turn's other calls.
    pub fn detached_try(&self) -> Arc<Try> {
        let begin =
            || self.active.node().begin_try(self.active.owner().grain(), RequestId(!self.request.0), None);
        self.detached.get_or_init(begin).clone()
    }

    /// Runs the turn. Returns what its calls have done, too. The turn is pinned, because each wrapper would copy it.
    pub(super) async fn around(
        self: Arc<Self>,
        turn: Pin<&mut impl Future<Output = (Outcome, Fault)>>,
    ) -> ((Outcome, Fault), Members) {
        let (outcome, fault) = SCOPE.scope(self.clone(), turn).await;
        let has_dropped = !self.dropped.lock().is_empty();
        if has_dropped {
            Box::pin(self.wait_for_dropped(&outcome)).await;
        }
        ((outcome, fault), std::mem::take(&mut *self.members.lock()))
    }

    async fn wait_for_dropped(&self, outcome: &Outcome) {
        let (grains, answers): (Vec<_>, Vec<_>) =
            std::mem::take(&mut *self.dropped.lock()).into_iter().unzip();
        let answers = join_all(answers).await;
        let mut members = self.members.lock();
        for (grain, answer) in grains.iter().zip(answers) {
            record_answer(&mut members, grain, answer, None);
            if outcome.is_ok() {
                members.abort(Abort::Final(AbortReason::own(format!(
                    "a call to {grain} was dropped; await every call of a transaction"
                ))));
            }
            // The method cannot know what the call has done, so its own error must abort (T5).
            members.has_changed = true;
        }
    }

    /// Refuses an output that a repeat of the transaction would double, and aborts it (T8). `what` is "a tell", say.
    pub fn refuse(&self, what: &str) -> Result<(), ErrorKind> {
        sabotage!(T8Output, return Ok(()));
        let grain = self.active.owner().grain();
        Err(self.abort(Abort::Final(AbortReason::own(format!(
            "{grain} has made {what} in a transaction, which could not be rolled back; move it to a method without \
             #[transaction], and use `ctx.send` to run that after the commit"
        )))))
    }

    /// Whether one of the turn's calls has changed or sent anything.
    pub(crate) fn has_changed_others(&self) -> bool {
        self.members.lock().has_changed
    }

    /// Leaves a change of the grain's memory to the commit, because an abort could not roll it back.
    pub fn on_commit(&self, effect: Box<dyn FnOnce() + Send>) {
        self.active.state().on_commit.push(effect);
    }

    /// Its attempt.
    pub fn attempt(&self) -> Attempt {
        self.attempt
    }

    /// Lets the grain store this unique key in this attempt (K4).
    pub fn note_claim(&self, claim: Claim) {
        let claims = &mut self.active.state().claims;
        if !claims.contains(&claim) {
            claims.push(claim);
        }
    }

    /// Waits for the transactions that have released the grain before their commits were stored.
    pub fn earlier_commits(&self) -> BoxFuture<'static, Result<(), ErrorKind>> {
        self.active.commits.stored()
    }

    /// Aborts the transaction, because a call of this turn could not be made.
    pub fn fail(&self, error: &PlatformError) {
        sabotage!(T5, return);
        self.members.lock().abort.get_or_insert_with(|| Abort::of(error));
    }

    /// Makes a joined call. Every error of the platform is `Aborted`, and the transaction cannot commit after it.
    ///
    /// Cancel safety: the turn waits for a dropped call before it ends, and cannot commit.
    pub fn call(self: Arc<Self>, call: Envelope) -> BoxFuture<'static, Outcome> {
        Box::pin(async move {
            if !self.active.may_leave().await {
                self.fail(&ErrorKind::Fenced.into());
            }
            if let Some(abort) = &self.members.lock().abort {
                return fail(abort.error());
            }
            let (grain, deadline) = (call.target.clone(), call.deadline.min(self.until));
            let join = Join {
                attempt: self.attempt,
                holds_others: true,
                longer_ms: millis(self.until.since(deadline)),
                call: Some((call.method.0, call.args.clone())),
                rows: Some(self.moved_rows.contents().rows.clone()),
                access: self.knows_queues.then(Access::default),
            };
            self.active.note_call(self.attempt);
            let (method, chain) = (wire::METHOD, self.chain.clone());
            let sent = self.active.send_join(join, Envelope { method, deadline, chain, ..call });
            let mut flight = PendingCall { scope: &self, grain: &grain, answer: None };
            let answer = flight.answer.insert(sent).await;
            flight.answer = None;
            let mut members = self.members.lock();
            if let Err(error) = &answer
                && matches!(error.kind(), ErrorKind::Unavailable { .. })
            {
                members.abort(Abort::Conflict(grain.clone()));
            }
            match (record_answer(&mut members, &grain, answer, Some(&self.moved_rows)), &members.abort) {
                (Some(returned), None | Some(Abort::Refused(_))) => returned.into_outcome(),
                (_, abort) => fail(abort.as_ref().map_or_else(|| unanswered().into(), Abort::error)),
            }
        })
    }

    fn abort(&self, abort: Abort) -> ErrorKind {
        let (error, _) = abort.error().into_parts();
        self.members.lock().abort(abort);
        error
    }
}

/// A call under way.
struct PendingCall<'a> {
    scope: &'a Scope,
    grain: &'a GrainId,
    answer: Option<BoxFuture<'static, Answered>>,
}

impl Drop for PendingCall<'_> {
    fn drop(&mut self) {
        if let Some(answer) = self.answer.take() {
            self.scope.dropped.lock().push((self.grain.clone(), answer));
        }
    }
}
