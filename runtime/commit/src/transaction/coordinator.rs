//! A transaction from its call to its answer. It runs beside its first grain, which it holds like any other: between two
//! attempts that grain is free.

use std::time::Duration;

use millet_core::{
    BootTime, BoxFuture, CallError, Envelope, ErrorKind, GrainId, Outcome, Ran, Sender, SessionId,
    marks::TransactionMark,
    store::{Commit, MessageId, StoreError},
    wait::Backoff,
};

use super::scope::record_answer;
use crate::{
    Active, Cause, Counter, Retry,
    errors::{fail, reason},
    history::entry::name_partners,
    rules::{
        Attempt, Timestamp, Verdict, ending,
        fault::Fault,
        is_change,
        members::{Abort, Members},
        millis,
    },
    state::{Joined, LockRequest},
    wire::{Join, Kind},
};

/// Between attempts that have met a fault. After a conflict the next one waits in a lock's queue instead.
const BACKOFF: Backoff = Backoff::from_millis(5, 250);
/// Attempts end this much before the caller's deadline, or a quarter of its time. So the caller hears a certain answer.
const RESERVE: Duration = Duration::from_millis(500);
/// The time for one try to tell a verdict.
const TELL_WITHIN: Duration = Duration::from_secs(1);
/// An overload that lasts longer is not retried, as for a player at the bound of stored answers.
const LONG_OVERLOAD: Duration = Duration::from_secs(60);

struct Coordinator {
    root: Active,
    /// With the deadline of the attempts.
    call: Envelope,
    /// The caller's deadline.
    until: BootTime,
    taken: Option<MessageId>,
    attempt: Attempt,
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
    async fn run(mut self, first: BoxFuture<'static, Joined>) -> Outcome {
        // Stored work counts the deaths that it may cause (T17). So only its first try gets over a lost call, and only one.
        let work = Retry::of(&self.call.context).filter(|retry| retry.work.is_some());
        let mut has_lost_a_call = false;
        let (mut joined, mut backoff) = (settled(first.await, Members::default()), BACKOFF);
        let outcome = loop {
            let abort = match self.finish(joined.0, joined.1).await {
                Ok(outcome) => break outcome,
                Err(abort) => abort,
            };
            let owner = self.root.owner();
            let lost = work.as_ref().filter(|_| Fault::of(&abort.error()) == Fault::Unclear);
            let gives_up = lost
                .is_some_and(|work| std::mem::replace(&mut has_lost_a_call, true) || work.has_failed_before);
            let is_in_time = match abort {
                _ if gives_up => false,
                Abort::Conflict(_) => owner.now() < self.call.deadline,
                _ => owner.pause(backoff.pause(), self.call.deadline).await,
            };
            if !is_in_time && has_lost_a_call {
                break fail(ErrorKind::Aborted { why: Fault::Unclear.named_in(reason(abort.error())) });
            } else if !is_in_time {
                break fail(abort.error());
            }
            if owner.has_ended() {
                return fail(ErrorKind::Fenced);
            }
            self.root.node().count(Counter::Repeated, 1);
            self.attempt = self.attempt.next(self.root.node().clock.wall_ms());
            joined = Box::pin(self.try_again(abort)).await;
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
    async fn try_again(&self, last: Abort) -> (Outcome, Members) {
        let mut members = Members::default();
        if let Abort::Conflict(grain) = last
            && grain != self.call.target
        {
            let longer_ms = millis(self.until.since(self.call.deadline));
            let join = Kind::Join(Join {
                attempt: self.attempt,
                holds_others: false,
                longer_ms,
                call: None,
                rows: None,
            });
            let sender = Some(Sender { session: self.attempt.timestamp.session, epoch: None });
            let (request, chain) = (self.call.request, self.call.chain.clone());
            let envelope = Envelope { sender, request, chain, ..join.to(&grain, self.call.deadline) };
            record_answer(&mut members, &grain, self.root.node().owners.call(envelope).await, None);
        }
        match &members.abort {
            Some(abort) => (fail(abort.error()), members),
            None => settled(self.call_root(!members.held.is_empty()).await, members),
        }
    }

    fn call_root(&self, holds_others: bool) -> BoxFuture<'static, Joined> {
        let &Self { attempt, until, taken, .. } = self;
        let call = Some((self.call.clone(), if taken.is_some() { Cause::Message } else { Cause::Call }));
        let callers =
            (attempt.count > 0 && !holds_others).then(|| self.root.callers_of(&self.call)).flatten();
        self.root.join(
            LockRequest { attempt, holds_others, until, call, taken, callers, cargo: None },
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
                Err(Abort::Retryable("its deadline has passed".into()))
            }
            (outcome, _) => return self.commit(outcome, members).await,
        };
        self.tell_others(&members, Verdict::Aborted);
        self.root.decide(self.attempt, Verdict::Aborted);
        ended
    }

    /// A method's own error rests on reads too, so these are checked. The first grain has taken its changes back then, and
    /// may have added the stored answer of a request with an id.
    async fn commit(&self, outcome: Outcome, mut members: Members) -> Result<Outcome, Abort> {
        let mut parts = members.take_parts(outcome.is_err().then_some(&self.call.target));
        name_partners(&mut parts);
        let has_changes = parts.iter().any(is_change);
        let stored = match Commit::new(parts) {
            Ok(commit) if commit.parts().is_empty() => Ok(()),
            Ok(commit) => self.root.store(&commit, self.call.deadline).await,
            Err(error) => Err(error),
        };
        let verdict = ending::verdict(&stored, has_changes);
        self.tell_others(
            &members,
            if outcome.is_ok() || verdict == Verdict::Stale { verdict } else { Verdict::Aborted },
        );
        let blocked = |error: StoreError| Fault::Blocked.named_in(error.to_string());
        let ended = match stored {
            Ok(()) => Ok(self.root.checked(outcome).await),
            Err(StoreError::Unknown(why)) if verdict == Verdict::Unknown => Ok(fail(ErrorKind::Unknown {
                why: format!("the transaction's commit may be stored or not: {why}"),
            })),
            Err(error @ (StoreError::Unknown(_) | StoreError::Unavailable(_))) => {
                Err(Abort::Retryable(blocked(error)))
            }
            Err(error) if verdict == Verdict::Stale => Err(Abort::Retryable(blocked(error))),
            Err(error @ StoreError::Full(_)) => Ok(fail(ErrorKind::Aborted { why: blocked(error) })),
            Err(error) => Ok(fail(ErrorKind::Aborted { why: error.to_string() })),
        };
        self.root.decide(self.attempt, verdict);
        ended
    }

    fn tell_others(&self, members: &Members, verdict: Verdict) {
        let held = members.held.iter().map(|member| (&member.grain, Some(member.session)));
        for (grain, session) in held.chain(members.unanswered.iter().map(|grain| (grain, None))) {
            if *grain != self.call.target {
                self.tell(grain, session, verdict);
            }
        }
    }

    /// A grain that does not hear it waits until the deadline, and may end then (T1).
    fn tell(&self, grain: &GrainId, session: Option<SessionId>, verdict: Verdict) {
        let (node, until) = (self.root.node().clone(), self.until);
        let mut envelope =
            Kind::Decide(self.attempt, verdict).to(grain, node.clock.boottime().after(TELL_WITHIN));
        let peer = session.filter(|session| *session != self.attempt.timestamp.session);
        // A call would wait for a shard that is being handed over, and the shard waits for this verdict.
        if peer.is_none() && node.owners.dispatch_here(envelope.clone()).is_some() && session.is_some() {
            return;
        }
        let sent = peer.and_then(|peer| node.owners.send_to(peer, &mut envelope));
        let told = async move {
            if let Some(sent) = sent
                && sent.await.is_ok()
            {
                return;
            }
            let mut backoff = BACKOFF;
            loop {
                envelope.deadline = node.clock.boottime().after(TELL_WITHIN);
                let Err(CallError::Platform(error)) = node.owners.call(envelope.clone()).await else {
                    return;
                };
                if matches!(Abort::of(&error), Abort::Final(_)) || node.clock.boottime() >= until {
                    return;
                }
                tokio::time::sleep(backoff.pause()).await;
            }
        };
        self.root.node().spawner.spawn("verdict", Box::pin(told));
    }
}

/// Adds the first grain's answer to what the attempt holds already.
fn settled(joined: Joined, mut members: Members) -> (Outcome, Members) {
    let (outcome, below) = joined.unwrap_or_else(|why| (fail(why), Members::default()));
    members.merge(below);
    (outcome, members)
}

fn ends_attempts(error: &ErrorKind) -> bool {
    error.ran() == Ran::Yes
        || matches!(error, ErrorKind::Overloaded { retry_after, .. } if *retry_after > LONG_OVERLOAD)
}
