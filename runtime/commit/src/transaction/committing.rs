//! The coordinator's commit phase: stores an attempt's commit or hands it to a queue, and sends the verdict to its grains.

use std::time::Duration;

use futures::future::join_all;
use millet_core::{
    CallError, Envelope, ErrorKind, GrainId, Outcome, Sender, SessionId, limits, sabotage,
    store::{Commit, StoreError},
};
use tokio::time::timeout;

use super::coordinator::{BACKOFF, Coordinator};
use crate::{
    Active,
    active::queue::CommitOutcome,
    errors::fail,
    history::{commit_time, entry::name_partners},
    rules::{
        Verdict, ending,
        fault::AbortReason,
        members::{Abort, Member, Members},
        route::{self, Handed},
    },
    wire::{HandOver, Kind, decode},
};

/// The timeout of one try to deliver a verdict.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(1);
/// With less time left, a commit goes to no queue. A held grain ends at the deadline, and its stage would fail with it.
const QUEUE_TIME: Duration = Duration::from_millis(100);
/// At least this many of the last refused transactions are remembered.
const REFUSED: usize = 4096;

impl Coordinator {
    /// Returns the answer, or why there should be another attempt.
    ///
    /// A method's own error rests on reads too, so these are checked. The first grain has rolled its changes back then, and
    /// may have added the stored answer of a request with an id.
    pub(super) async fn commit(&self, outcome: Outcome, mut members: Members) -> Result<Outcome, Abort> {
        let mut parts = members.take_parts(outcome.is_err().then_some(&self.call.target));
        name_partners(&mut parts);
        members.commit_ms = commit_time::agree(&mut parts);
        self.root.note_commit_time(members.commit_ms);
        let commit = match Commit::new(parts) {
            Ok(commit) => commit,
            Err(error) => {
                return self.abort(Ok(fail(ErrorKind::Aborted { why: error.to_string() })), &members).await;
            }
        };
        let has_changes = commit.changes().next().is_some();
        if let Some(queue) = self.queue_of(&members).filter(|_| !commit.parts().is_empty()) {
            self.settle(&members, Some(queue)).await?;
            let ended = self.hand_over(queue, &members, &commit, outcome.is_ok()).await;
            if let Some(verdict) = ended.handed.verdict(has_changes) {
                return self.end_handed(outcome, members, (queue, ended), verdict).await;
            }
        }
        self.settle(&members, None).await?;
        let stored = match commit.parts().is_empty() {
            true => Ok(()),
            false => self.root.store(&commit, self.call.deadline).await,
        };
        let verdict = ending::verdict(&stored, has_changes);
        self.send_verdict_to_others(&members, for_others(&outcome, verdict));
        let ended = match stored {
            Ok(()) => Ok(self.root.checked(outcome).await),
            Err(StoreError::Unknown(why)) if verdict == Verdict::Unknown => Ok(in_doubt(&why)),
            Err(error @ (StoreError::Unknown(_) | StoreError::Unavailable(_))) => {
                Err(Abort::Retryable(AbortReason::blocked(error)))
            }
            Err(error) if verdict == Verdict::Stale => Err(Abort::Retryable(AbortReason::blocked(error))),
            Err(error @ StoreError::Full(_)) => Ok(fail(AbortReason::blocked(error).into_error())),
            Err(error) => Ok(fail(ErrorKind::Aborted { why: error.to_string() })),
        };
        self.root.decide(self.attempt, verdict);
        ended
    }

    /// Ends an attempt without a commit. Its answer may follow from staged changes, so it waits for them (Q1).
    pub(super) async fn abort(
        &self,
        ended: Result<Outcome, Abort>,
        members: &Members,
    ) -> Result<Outcome, Abort> {
        if ended.is_ok() {
            self.settle(members, None).await?;
        }
        self.send_verdict_to_all(members, Verdict::Aborted);
        ended
    }

    fn queue_of(&self, members: &Members) -> Option<SessionId> {
        let queue = route::queue_of(&members.held, self.attempt.timestamp.session)?;
        let was_refused = self.root.queue().refused.iter().any(|set| set.contains(&self.call.request.0));
        sabotage!(Q9, let was_refused = false);
        (!was_refused && self.root.owner().now().after(QUEUE_TIME) < self.until).then_some(queue)
    }

    /// Waits for the staged changes that the attempt has seen outside of this queue (Q8). An error has aborted the attempt.
    async fn settle(&self, members: &Members, queue: Option<SessionId>) -> Result<(), Abort> {
        let ahead = || members.held.iter().filter(|member| route::must_settle(member, queue));
        if ahead().next().is_none() {
            return Ok(());
        }
        let settled = join_all(Vec::from_iter(ahead().map(|member| self.is_settled(member)))).await;
        let Some((lost, _)) = ahead().zip(settled).find(|(_, is_settled)| !is_settled) else { return Ok(()) };
        self.send_verdict_to_all(members, Verdict::Aborted);
        Err(Abort::Retryable(AbortReason::blocked(format!(
            "an earlier commit of {} is not stored",
            lost.grain
        ))))
    }

    async fn is_settled(&self, Member { grain, session, .. }: &Member) -> bool {
        if *session == self.attempt.timestamp.session {
            let Some(here) = self.find_here(grain) else { return false };
            let left = self.call.deadline.since(self.root.owner().now());
            return timeout(left, here.settle(self.attempt)).await == Ok(true);
        }
        let mut envelope = Kind::Settle(self.attempt).to(grain, self.call.deadline);
        let Some(sent) = self.root.node().owners.send_to(*session, &mut envelope) else { return false };
        sent.await.is_ok_and(|answer| decode(&answer) == Ok(true))
    }

    /// It is sent once, and never repeated.
    async fn hand_over(
        &self,
        queue: SessionId,
        members: &Members,
        commit: &Commit,
        is_ok: bool,
    ) -> CommitOutcome {
        let released = || members.held.iter().filter(|member| route::is_released(member, Some(queue)));
        let holds = Vec::from_iter(
            released().map(|member| (member.hold.1, is_ok || member.grain == self.call.target)),
        );
        let (attempt, own) = (self.attempt, self.attempt.timestamp.session);
        if !self.root.may_leave().await {
            return Handed::Declined.into();
        } else if queue == own {
            let ended = self.root.enqueue_commit(attempt, &holds, commit);
            // The released grain counts the message as removed, while the store still lists it. Its inbox would run it
            // again, so it waits for the queue, whose writes have deadlines of their own (T10).
            if self.taken.is_some() {
                return ended.await;
            }
            return timeout(self.until.since(self.root.owner().now()), ended)
                .await
                .unwrap_or_else(|_| Handed::Unknown("no answer by the deadline".into()).into());
        }
        let grain = &released().next().expect("the queue is that of a member").grain;
        let request = Kind::HandOver(HandOver { attempt, holds, parts: commit.parts().to_vec() });
        let sender = Some(Sender { session: own, epoch: None });
        let mut envelope = Envelope { sender, ..request.to(grain, self.until) };
        let fits = envelope.args.len() <= limits::MESSAGE_BYTES;
        let Some(sent) = fits.then(|| self.root.node().owners.send_to(queue, &mut envelope)).flatten() else {
            return Handed::Declined.into();
        };
        CommitOutcome::from(match sent.await {
            // The grain is not active.
            Ok(answer) if answer.is_empty() => Handed::Declined,
            Ok(answer) => decode(&answer).unwrap_or_else(|why| Handed::Unknown(why.to_string())),
            Err(CallError::Platform(error)) => Handed::of(&error),
            Err(error @ CallError::App(_)) => Handed::Unknown(error.to_string()),
        })
    }

    async fn end_handed(
        &self,
        outcome: Outcome,
        mut members: Members,
        (queue, CommitOutcome { handed, is_checked }): (SessionId, CommitOutcome),
        verdict: Verdict,
    ) -> Result<Outcome, Abort> {
        if !matches!(handed, Handed::Unknown(_)) {
            members.held.retain(|member| !route::is_released(member, Some(queue)));
        }
        let holds_root = members.held.iter().any(|member| member.grain == self.call.target);
        self.send_verdict_to_others(&members, for_others(&outcome, verdict));
        let ended = match handed {
            Handed::Stored if is_checked && !holds_root => Ok(outcome),
            Handed::Stored => Ok(self.root.checked(outcome).await),
            Handed::Unknown(why) if verdict == Verdict::Unknown => Ok(in_doubt(&why)),
            Handed::Unknown(why) | Handed::Dropped(why) => Err(Abort::Retryable(AbortReason::blocked(why))),
            Handed::Refused(why) => {
                self.note_refused();
                Err(Abort::Retryable(AbortReason::blocked(why)))
            }
            Handed::Declined => unreachable!("it has no verdict"),
        };
        if holds_root {
            self.root.decide(self.attempt, verdict);
        }
        ended
    }

    /// The store does not say which transaction of a stage it has refused, so each is retried without a queue (Q9).
    fn note_refused(&self) {
        let [newer, older] = &mut self.root.queue().refused;
        if newer.len() >= REFUSED {
            *older = std::mem::take(newer);
        }
        newer.insert(self.call.request.0);
    }

    fn find_here(&self, grain: &GrainId) -> Option<Active> {
        self.root.resident.neighbours()?.find(grain)
    }

    fn send_verdict_to_all(&self, members: &Members, verdict: Verdict) {
        self.send_verdict_to_others(members, verdict);
        self.root.decide(self.attempt, verdict);
    }

    fn send_verdict_to_others(&self, members: &Members, verdict: Verdict) {
        let held = members.held.iter().map(|member| (&member.grain, Some(member.session)));
        for (grain, session) in held.chain(members.unanswered.iter().map(|grain| (grain, None))) {
            if *grain != self.call.target {
                self.send_verdict(grain, session, verdict, members.commit_ms);
            }
        }
    }

    /// A grain that does not get the verdict waits until the deadline, and may end then (T1).
    fn send_verdict(
        &self,
        grain: &GrainId,
        session: Option<SessionId>,
        verdict: Verdict,
        commit_ms: Option<u64>,
    ) {
        let peer = session.filter(|session| *session != self.attempt.timestamp.session);
        // A call would wait for a shard that is being handed over, and the shard waits for this verdict.
        if peer.is_none() {
            if let Some(here) = self.find_here(grain) {
                here.note_commit_time(commit_ms);
                here.decide(self.attempt, verdict);
            }
            if session.is_some() {
                return;
            }
        }
        let (node, until) = (self.root.node().clone(), self.until);
        let mut envelope = Kind::Decide(self.attempt, verdict, commit_ms)
            .to(grain, node.clock.boottime().after(VERDICT_TIMEOUT));
        let sent = peer.and_then(|peer| node.owners.send_to(peer, &mut envelope));
        let delivery = async move {
            if let Some(sent) = sent
                && sent.await.is_ok()
            {
                return;
            }
            let mut backoff = BACKOFF;
            loop {
                envelope.deadline = node.clock.boottime().after(VERDICT_TIMEOUT);
                let Err(CallError::Platform(error)) = node.owners.call(envelope.clone()).await else {
                    return;
                };
                if matches!(Abort::of(&error), Abort::Final(_)) || node.clock.boottime() >= until {
                    return;
                }
                tokio::time::sleep(backoff.pause()).await;
            }
        };
        self.root.node().spawner.spawn("verdict", Box::pin(delivery));
    }
}

/// After a method's own error, only the first grain keeps anything.
fn for_others(outcome: &Outcome, verdict: Verdict) -> Verdict {
    if outcome.is_ok() || verdict == Verdict::Stale { verdict } else { Verdict::Aborted }
}

fn in_doubt(why: &str) -> Outcome {
    fail(ErrorKind::Unknown { why: format!("the transaction's commit may be stored or not: {why}") })
}
