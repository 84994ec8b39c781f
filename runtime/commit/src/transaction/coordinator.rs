//! The coordinator: runs a transaction's attempts, and retries them until one ends it or the deadline passes.
//!
//! It runs outside the turns of its first grain, the *root*, which it locks like any other. Between attempts it is free.

use std::time::Duration;

use bytes::Bytes;
use millet_core::{
    BootTime, BoxFuture, CallError, Envelope, ErrorKind, Outcome, Ran, Sender, marks::TransactionMark,
    store::MessageId, wait::Backoff,
};

use super::joining::record_answer;
use crate::{
    Active, Cause, Counter, Retry,
    errors::{fail, reason},
    rules::{
        Attempt, Timestamp,
        fault::{AbortReason, Fault},
        lock::Access,
        members::{Abort, Members},
        millis,
    },
    state::{Joined, LockRequest},
    wire::{self, Join},
};

/// The backoff after a fault. After a conflict the next one waits in a lock's queue instead.
pub(super) const BACKOFF: Backoff = Backoff::from_millis(5, 250);
/// Attempts end this much before the caller's deadline, or a quarter of its time. So the caller gets a definite answer.
const RESERVE: Duration = Duration::from_millis(500);
/// How often a transaction that waits for another grain checks whether its first grain has left. Its node may be leaving.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// An overload that lasts longer is not retried, as for a player at the bound of stored answers.
const LONG_OVERLOAD: Duration = Duration::from_secs(60);

pub(super) struct Coordinator {
    pub(super) root: Active,
    /// With the deadline of the attempts.
    pub(super) call: Envelope,
    /// The caller's deadline.
    pub(super) until: BootTime,
    /// The message that has made the call.
    pub(super) taken: Option<MessageId>,
    pub(super) attempt: Attempt,
}

impl Active {
    /// Begins a transaction at this grain, which is active. `taken` is the message that has made the call. An error that
    /// the directory follows means that the activation has ended, and that the transaction has had no effect.
    pub(crate) fn transact(
        &self,
        mut call: Envelope,
        taken: Option<MessageId>,
    ) -> BoxFuture<'static, Outcome> {
        if let Some((name, marks)) = self.resident.method(call.method)
            && marks.transaction == Some(TransactionMark::Join)
        {
            let why = format!("`{name}` only joins transactions; call it from a #[transaction] method");
            return Box::pin(async { fail(ErrorKind::Aborted { why }) });
        }
        let (node, now, until) = (self.node(), self.owner().now(), call.deadline);
        let left = until.since(now);
        call.deadline = now.after(left - RESERVE.min(left / 4));
        let timestamp = Timestamp {
            wall_ms: node.clock.wall_ms(),
            session: self.owner().token().session,
            number: node.next_number(),
        };
        let coordinator =
            Coordinator { root: self.clone(), call, until, taken, attempt: Attempt { timestamp, count: 0 } };
        let first = coordinator.call_root(false);
        Box::pin(coordinator.run(first))
    }
}

impl Coordinator {
    async fn run(mut self, first: impl Future<Output = Joined>) -> Outcome {
        // Stored work counts the deaths that it may cause (T17). So only its first try gets over a lost call, and only one.
        let work = Retry::of(&self.call.context).filter(|retry| retry.work.is_some());
        let mut has_lost_a_call = false;
        let (mut joined, mut backoff) = (merge_root_answer(first.await, Members::default()), BACKOFF);
        let outcome = loop {
            let wanted = joined.1.wanted;
            let abort = match self.finish(joined.0, joined.1).await {
                Ok(outcome) => break outcome,
                Err(abort) => abort,
            };
            let owner = self.root.owner();
            let lost = work.as_ref().filter(|_| Fault::of_error(&abort.error()) == Fault::Unclear);
            let gives_up = lost
                .is_some_and(|work| std::mem::replace(&mut has_lost_a_call, true) || work.has_failed_before);
            let is_in_time = match abort {
                _ if gives_up => false,
                Abort::Conflict(_) => owner.now() < self.call.deadline,
                _ => owner.pause(backoff.pause(), self.call.deadline).await,
            };
            if !is_in_time && has_lost_a_call {
                break fail(
                    AbortReason::new(Fault::Unclear, reason(abort.error().into_parts().0)).into_error(),
                );
            } else if !is_in_time {
                break fail(abort.error());
            }
            if owner.has_ended() {
                return fail(ErrorKind::Fenced);
            }
            self.root.node().count(Counter::Repeated, 1);
            self.attempt = self.attempt.next(self.root.node().clock.wall_ms());
            joined = Box::pin(self.try_again(abort, wanted)).await;
        };
        let counter = match &outcome {
            Ok(_) => Counter::Committed,
            Err(error) if error.ran() == Ran::Unknown => Counter::InDoubt,
            Err(_) => Counter::Aborted,
        };
        self.root.node().count(counter, 1);
        outcome
    }

    /// After a conflict, it first waits for that grain while it holds nothing.
    async fn try_again(&self, last: Abort, wanted: Access) -> (Outcome, Members) {
        let mut members = Members::default();
        if let Abort::Conflict(grain) = last
            && grain != self.call.target
        {
            let longer_ms = millis(self.until.since(self.call.deadline));
            let join = Join {
                attempt: self.attempt,
                holds_others: false,
                longer_ms,
                call: None,
                rows: None,
                access: Some(wanted),
            };
            let sender = Some(Sender { session: self.attempt.timestamp.session, epoch: None });
            let (request, chain) = (self.call.request, self.call.chain.clone());
            let plain = wire::envelope(&grain, wire::METHOD, Bytes::new(), self.call.deadline);
            let mut held = self.root.send_join(join, Envelope { sender, request, chain, ..plain });
            let answer = loop {
                match tokio::time::timeout(POLL_INTERVAL, &mut held).await {
                    Ok(answer) => break answer,
                    Err(_) if self.root.owner().has_ended() => break Err(ErrorKind::Fenced.into()),
                    Err(_) => {}
                }
            };
            record_answer(&mut members, &grain, answer, None);
        }
        match &members.abort {
            Some(abort) => (fail(abort.error()), members),
            None => merge_root_answer(self.call_root(!members.held.is_empty()).await, members),
        }
    }

    fn call_root(&self, holds_others: bool) -> impl Future<Output = Joined> + use<> {
        let &Self { attempt, until, taken, .. } = self;
        let call = Some((self.call.clone(), if taken.is_some() { Cause::Message } else { Cause::Call }));
        let callers =
            (attempt.count > 0 && !holds_others).then(|| self.root.callers_of(&self.call)).flatten();
        let access =
            self.root.access_of(self.call.method).ok().filter(|_| taken.is_none()).unwrap_or_default();
        self.root.join(
            LockRequest {
                attempt,
                access,
                holds_others,
                knows_queues: true,
                until,
                call,
                taken,
                callers,
                moved_rows: None,
            },
            self.call.deadline,
        )
    }

    /// Commits or aborts an attempt. Returns the answer, or why there should be another attempt.
    async fn finish(&self, outcome: Outcome, mut members: Members) -> Result<Outcome, Abort> {
        let ended = match (outcome, members.abort.take()) {
            (Err(CallError::Platform(error)), _) if ends_attempts(error.kind()) => Ok(Err(error.into())),
            (_, Some(abort @ (Abort::Conflict(_) | Abort::Retryable(_)))) => Err(abort),
            (_, Some(abort @ Abort::Final(_))) | (Ok(_), Some(abort)) => Ok(fail(abort.error())),
            (Err(CallError::Platform(error)), _) => match Abort::of(&error) {
                abort @ Abort::Retryable(_) => Err(abort),
                _ => Ok(Err(error.into())),
            },
            // The message stays, and nobody hears the error.
            (outcome @ Err(_), _) if self.taken.is_some() => Ok(outcome),
            _ if self.root.owner().now() >= self.until => {
                Err(Abort::Retryable(AbortReason::own("its deadline has passed".into())))
            }
            (outcome, _) => return self.commit(outcome, members).await,
        };
        self.abort(ended, &members).await
    }
}

/// Adds the first grain's answer to what the attempt holds already.
fn merge_root_answer(joined: Joined, mut members: Members) -> (Outcome, Members) {
    let (outcome, below) = joined.unwrap_or_else(|why| (fail(why), Members::default()));
    members.merge(below);
    (outcome, members)
}

fn ends_attempts(error: &ErrorKind) -> bool {
    error.ran() == Ran::Yes
        || matches!(error, ErrorKind::Overloaded { retry_after, .. } if *retry_after > LONG_OVERLOAD)
}
