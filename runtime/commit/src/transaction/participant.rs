//! Drives a grain's lock (`rules/lock.rs`): queues the calls of transactions, times their waits out, and aborts the losers.

use std::time::Duration;

use millet_core::{BootTime, Envelope, ErrorKind, MethodId, RequestId};
use tokio::{sync::oneshot, time::timeout};

use crate::{
    Active, Cause, Commits,
    errors::{fail, unanswered},
    rules::{
        Attempt, Verdict,
        lock::{Access, Asked},
        members::{Abort, Members},
    },
    state::{Callers, Joined, LockRequest, WaitingCall},
};

/// How long an attempt that holds other grains waits for this one. A plain turn of this grain may be waiting for one of them.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);
/// A lock's queue that has not moved for this long may be deadlocked.
const STALL: Duration = Duration::from_millis(10);
/// A wait of this many times `STALL` counts as a stall too, because it blocks the attempt's other grains.
const MAX_POLLS: u32 = 25;

impl Active {
    /// For a transaction that holds nothing and is about to wait here. Its callers keep their grains, so they may deadlock.
    pub(super) fn callers_of(&self, call: &Envelope) -> Option<Callers> {
        call.chain.frames().first()?;
        self.resident.clone().watch_for_rings();
        Some((call.request, call.chain.clone(), self.owner().now()))
    }

    /// How a method holds the grain. The error says why it joins no transaction.
    pub(super) fn access_of(&self, method: MethodId) -> Result<Access, String> {
        let Some((name, marks)) = self.resident.method(method) else {
            return Err(format!("its build has no method #{:08x}", method.0));
        };
        if marks.transaction.is_none() {
            return Err(format!(
                "`{name}` was called in a transaction; mark it with #[transaction], or reach it with `ctx.send`"
            ));
        }
        let shares = marks.is_shared && !self.state().writing_readers.contains(&method);
        Ok(if shares { Access::Read } else { Access::Write })
    }

    /// Asks for the lock at once. The call begins before `deadline`, or not at all. Only a transaction's first method is
    /// awaited beyond it.
    pub(super) fn join(
        &self,
        request: LockRequest,
        deadline: BootTime,
    ) -> impl Future<Output = Joined> + use<> {
        let left = deadline.since(self.owner().now());
        let lock_timeout = if request.holds_others { left.min(LOCK_TIMEOUT) } else { left };
        let is_first = matches!(request.call, Some((_, Cause::Call | Cause::Message)));
        let (number, (answer, mut answered)) = (self.node().next_number(), oneshot::channel());
        let progress = self.ask(Box::new(WaitingCall { number, request, answer }));
        let active = self.clone();
        async move {
            let mut answer = timeout(lock_timeout, active.watch_for_stall(progress, &mut answered)).await;
            if answer.is_err() {
                active.abort_waiters(active.commits.withdraw(|waiter| waiter.number == number));
                answer =
                    if is_first { Ok(answered.await) } else { timeout(left - lock_timeout, answered).await };
            }
            let late = |_| ErrorKind::Unknown { why: "no reply by the deadline".into() };
            answer.map_err(late)?.unwrap_or_else(|_| Err(unanswered()))
        }
    }

    /// Waits for the answer. With the `progress` of the line that the call has joined, it ends the grace after a stall.
    async fn watch_for_stall<F: Future + Unpin>(&self, progress: Option<u32>, mut answered: F) -> F::Output {
        let Some(mut seen) = progress else { return answered.await };
        for look in 1..=MAX_POLLS {
            if let Ok(answer) = timeout(STALL, &mut answered).await {
                return answer;
            }
            let mut state = self.state();
            let has_stalled =
                std::mem::replace(&mut seen, state.grace.progress()) == seen || look == MAX_POLLS;
            let dead = if has_stalled { state.lock.end_grace() } else { Vec::new() };
            if !dead.is_empty() {
                state.grace.note_stall();
            }
            drop(state);
            self.abort_waiters(dead);
        }
        answered.await
    }

    /// Returns the progress of the line, if the call waits in it while its attempt holds other grains.
    fn ask(&self, waiter: Box<WaitingCall>) -> Option<u32> {
        let mut state = self.state();
        let is_full = state.lock.waiting_count() >= self.resident.settings().waiting_calls;
        if let Some(why) = state.closed.clone().or_else(|| is_full.then(|| self.overloaded())) {
            waiter.refuse(why);
            return None;
        }
        let LockRequest { attempt, access, holds_others, .. } = waiter.request;
        let asked = state.lock.ask(attempt, access, holds_others, waiter);
        let is_in_line = holds_others && !state.lock.is_held_by(attempt);
        let progress = is_in_line.then(|| state.grace.progress());
        drop(state);
        match asked {
            Asked::Granted => self.serve_holders(),
            Asked::Holds(dead) => {
                self.commits.holder_wakeup.notify_one();
                self.abort_waiters(dead);
            }
            Asked::Queued => {}
            Asked::Dies(waiter) => self.abort_waiters([waiter]),
        }
        progress
    }

    pub(crate) fn decide(&self, attempt: Attempt, verdict: Verdict) {
        let late = self.state().lock.decide(attempt, verdict);
        self.commits.holder_wakeup.notify_one();
        self.abort_waiters(late);
    }

    /// The running call of this attempt calls another grain.
    pub(super) fn note_call(&self, attempt: Attempt) {
        let mut state = self.state();
        state.grace.note_call();
        let dead = state.lock.note_call(attempt);
        drop(state);
        self.abort_waiters(dead);
    }

    pub(super) fn abort_waiters(&self, calls: impl IntoIterator<Item = Box<WaitingCall>>) {
        for waiter in calls {
            let abort = Abort::Conflict(self.owner().grain());
            let (outcome, wanted) = (fail(abort.error()), waiter.request.access);
            drop(waiter.answer.send(Ok((outcome, Members { wanted, ..Members::aborted(abort) }))));
        }
    }
}

impl Commits {
    /// The turns that wait for this grain through a transaction, for deadlock detection.
    pub fn waiting_callers(&self) -> Vec<Callers> {
        self.state().lock.waiting().filter_map(|waiter| waiter.request.callers.clone()).collect()
    }

    /// Fails the transaction that this call of theirs has begun. False if it does not wait here.
    pub fn refuse_waiting(&self, call: RequestId, why: ErrorKind) -> bool {
        let is_meant =
            |waiter: &WaitingCall| waiter.request.callers.as_ref().is_some_and(|callers| callers.0 == call);
        self.withdraw(is_meant).map(|waiter| waiter.refuse(why)).is_some()
    }

    fn withdraw(&self, is_meant: impl Fn(&WaitingCall) -> bool) -> Option<Box<WaitingCall>> {
        let withdrawn = self.state().lock.withdraw(|waiter| is_meant(waiter));
        withdrawn.inspect(|_| self.holder_wakeup.notify_one())
    }
}
