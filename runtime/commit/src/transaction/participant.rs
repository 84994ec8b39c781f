//! A grain in a transaction: waits for its lock, runs the holder's calls, and applies the verdict.

use std::{pin::pin, sync::Arc, time::Duration};

use bytes::Bytes;
use millet_core::{
    BootTime, BoxFuture, CallError, Envelope, ErrorKind, Frame, MethodId, Outcome, RequestId, limits,
    sabotage,
    store::{Change, Commit, MessageId, Part},
};
use tokio::{sync::oneshot, time::timeout};

use super::Scope;
use crate::{
    Active, Cause, Commits,
    errors::{fail, unanswered},
    fields::{cargo::Cargo, field::try_each, undo::Undo},
    history::journal::{Recorded, next_versions},
    loan::{Loan, Needs},
    once::{OnRefusal, without_answers},
    rules::{
        Attempt, Verdict,
        ending::{self, Ending},
        fault::Fault,
        is_change,
        lock::{Asked, Step},
        members::{Abort, Member, Members},
    },
    state::{Callers, Joined, Joining, LockRequest},
    storing::check_store,
    wire::{Join, Returned, encode, encode_with_rows},
};

/// So long an attempt that holds other grains waits for this one. A plain turn of this grain may be waiting for one of them.
const PATIENCE: Duration = Duration::from_secs(1);
/// How often a held grain looks whether its verdict can still come.
const LOOK_EVERY: Duration = Duration::from_millis(100);

impl Active {
    pub(crate) fn answer_join(
        self,
        join: Join,
        envelope: Envelope,
    ) -> BoxFuture<'static, Result<Bytes, ErrorKind>> {
        let Join { attempt, holds_others, longer_ms, call, rows } = join;
        let cargo = rows.map(|rows| {
            let cargo = Arc::<Cargo>::default();
            cargo.receive(rows, call.as_ref().map(|(_, args)| args));
            cargo
        });
        let (grain, deadline) = (envelope.target.clone(), envelope.deadline);
        let until = deadline.after(Duration::from_millis(longer_ms).min(limits::MAX_DEADLINE));
        let callers = call.is_none().then(|| self.callers_of(&envelope)).flatten();
        let call = call
            .map(|(method, args)| (Envelope { method: MethodId(method), args, ..envelope }, Cause::Joined));
        if let Some(why) = call.as_ref().and_then(|(call, _)| self.why_not_joined(call.method)) {
            return Box::pin(async { Err(ErrorKind::Aborted { why }) });
        }
        let joined = self.join(
            LockRequest { attempt, holds_others, until, call, taken: None, callers, cargo: cargo.clone() },
            deadline,
        );
        let node = self.node().clone();
        Box::pin(async move {
            let (outcome, mut members) = joined.await?;
            if let Err(CallError::Platform(error)) = &outcome {
                members.abort(Abort::of(&error.clone().at(&grain)));
            }
            let answer = (Returned::of(&outcome), &members);
            let answer = match cargo {
                None => encode(&answer),
                Some(cargo) => encode_with_rows(&answer, &cargo).unwrap_or_else(|alone| {
                    cargo.finish(node.drops());
                    alone
                }),
            };
            if answer.len() <= limits::MESSAGE_BYTES {
                return Ok(answer);
            }
            members.take_parts(None);
            let limit = limits::MESSAGE_BYTES;
            members.abort(Abort::Final(format!(
                "the answer and changes of a call to {grain} may have {limit} bytes"
            )));
            Ok(encode(&(None::<Returned>, members)))
        })
    }

    /// For a transaction that holds nothing and is about to wait here. Its callers keep their grains, so they may be in a ring.
    pub(super) fn callers_of(&self, call: &Envelope) -> Option<Callers> {
        call.chain.frames().first()?;
        self.resident.clone().watch_for_rings();
        Some((call.request, call.chain.clone(), self.owner().now()))
    }

    fn why_not_joined(&self, method: MethodId) -> Option<String> {
        let Some((name, marks)) = self.resident.method(method) else {
            return Some(format!("its build has no method #{:08x}", method.0));
        };
        marks.transaction.is_none().then(|| {
            format!("`{name}` was called in a transaction; mark it with #[transaction], or reach it with `ctx.send`")
        })
    }

    /// Asks for the lock at once. The call begins before `deadline`, or not at all.
    pub(super) fn join(&self, request: LockRequest, deadline: BootTime) -> BoxFuture<'static, Joined> {
        let left = deadline.since(self.owner().now());
        let patience = if request.holds_others { left.min(PATIENCE) } else { left };
        let (number, (answer, mut answered)) = (self.node().next_number(), oneshot::channel());
        self.ask(Box::new(Joining { number, request, answer }));
        let active = self.clone();
        Box::pin(async move {
            let answer = match timeout(patience, &mut answered).await {
                Ok(answer) => answer,
                Err(_) => {
                    let withdrawn = active.state().lock.withdraw(|joining| joining.number == number);
                    active.turn_away(withdrawn);
                    answered.await
                }
            };
            answer.unwrap_or_else(|_| Err(unanswered()))
        })
    }

    fn ask(&self, joining: Box<Joining>) {
        let mut state = self.state();
        let is_full = state.lock.waiting_count() >= self.resident.settings().waiting_calls;
        if let Some(why) = state.closed.clone().or_else(|| is_full.then(|| self.overloaded())) {
            return joining.refuse(why);
        }
        let LockRequest { attempt, holds_others, .. } = joining.request;
        let concerns_holder = state.lock.holder().is_some_and(|holder| holder.timestamp == attempt.timestamp);
        let asked = state.lock.ask(attempt, holds_others, joining);
        drop(state);
        match asked {
            Asked::Granted => self.serve_holder(),
            Asked::Queued if concerns_holder => self.commits.holder_has_news.notify_one(),
            Asked::Queued => {}
            Asked::Dies(joining) => self.turn_away([joining]),
        }
    }

    pub(crate) fn decide(&self, attempt: Attempt, verdict: Verdict) {
        let late = self.state().lock.decide(attempt, verdict);
        self.commits.holder_has_news.notify_one();
        self.turn_away(late);
    }

    fn serve_holder(&self) {
        self.enqueue(Needs::Grain, |loan| Box::pin(hold(loan)));
    }

    fn turn_away(&self, calls: impl IntoIterator<Item = Box<Joining>>) {
        for joining in calls {
            let abort = Abort::Conflict(self.owner().grain());
            drop(joining.answer.send(Ok((fail(abort.error()), Members::aborted(abort)))));
        }
    }
}

impl Commits {
    /// Those who wait for this grain through a transaction.
    pub fn waiting_callers(&self) -> Vec<Callers> {
        self.state().lock.waiting().filter_map(|joining| joining.request.callers.clone()).collect()
    }

    /// Fails the transaction that this call of theirs has begun. False if it does not wait here.
    pub fn refuse_waiting(&self, call: RequestId, why: ErrorKind) -> bool {
        let is_meant =
            |joining: &Joining| joining.request.callers.as_ref().is_some_and(|callers| callers.0 == call);
        let waiting = self.state().lock.withdraw(|joining| is_meant(joining));
        waiting.map(|joining| joining.refuse(why)).is_some()
    }
}

/// Keeps the grain for the lock's holder (T7).
async fn hold(mut loan: Loan<'_>) {
    let active = loan.active.clone();
    let step = active.state().lock.step();
    if let Step::Run(first) = step {
        match begin(&mut loan).await {
            Ok(undo) => {
                let (number, parts) = (first.number, Vec::new());
                Held {
                    loan: &mut loan,
                    undo,
                    number,
                    call_count: 0,
                    parts,
                    recorded: None,
                    has_handed: false,
                    last_stops: Vec::new(),
                }
                .serve(first)
                .await;
            }
            Err(why) => first.refuse(why),
        }
    }
    let mut state = active.state();
    let (dead, has_next) = (state.lock.release(), state.lock.holder().is_some());
    drop(state);
    active.turn_away(dead);
    if has_next {
        active.serve_holder();
    }
}

async fn begin(loan: &mut Loan<'_>) -> Result<Undo, ErrorKind> {
    let store = loan.active.node().store().cloned();
    store
        .and_then(|store| try_each(&mut loan.fields(), |field| check_store(field.slot(), &store)))
        .map_err(|why| ErrorKind::Aborted { why })?;
    loan.begin().await
}

struct Held<'a, 'g> {
    loan: &'a mut Loan<'g>,
    undo: Undo,
    number: u64,
    call_count: u32,
    /// As its last answer has carried them.
    parts: Vec<Part>,
    /// The last of them is that of the history.
    recorded: Option<Box<Recorded>>,
    has_handed: bool,
    /// Removed rows that no answer takes further, as at the transaction's first grain.
    last_stops: Vec<Arc<Cargo>>,
}

impl Held<'_, '_> {
    async fn serve(mut self, first: Box<Joining>) {
        let (active, LockRequest { attempt, until, .. }) = (self.loan.active.clone(), &first.request);
        let (coordinator, until, mut step) = (attempt.timestamp.session, *until, Step::Run(first));
        let verdict = loop {
            match step {
                Step::End(verdict) => break verdict,
                Step::Run(joining) => {
                    let Joining { request, answer, .. } = *joining;
                    drop(answer.send(Ok(self.run(request).await)));
                    sabotage!(T7, return);
                    if self.loan.lent.is_broken() {
                        break Verdict::Unknown;
                    }
                }
                Step::Wait => {
                    let is_quiet =
                        timeout(LOOK_EVERY, active.commits.holder_has_news.notified()).await.is_err();
                    let is_orphan = || active.node().has_ended(coordinator);
                    if active.owner().now() >= until
                        || active.owner().has_ended()
                        || (is_quiet && is_orphan())
                    {
                        // A verdict that has come stays.
                        let holder = active.state().lock.holder();
                        holder.into_iter().for_each(|holder| active.decide(holder, Verdict::Unknown));
                    }
                }
            }
            step = active.state().lock.step();
        };
        self.end(verdict).await;
    }

    async fn run(
        &mut self,
        LockRequest { attempt, until, call, taken, cargo, .. }: LockRequest,
    ) -> (Outcome, Members) {
        let (active, mut members) = (self.loan.active.clone(), Members::default());
        let (grain, token, mut outcome) = (active.owner().grain(), active.owner().token(), Ok(Bytes::new()));
        if let Some((call, cause)) = call {
            let chain = call.chain.with(Frame { grain: grain.clone(), shared: false });
            let refusal = match cause {
                Cause::Call => OnRefusal::Undo,
                Cause::Joined => OnRefusal::Keep,
                Cause::Message => OnRefusal::Fail,
            };
            let (is_last_stop, cargo) = (cargo.is_none(), cargo.unwrap_or_default());
            cargo.contents().turn = (token.session.0, self.number, self.call_count);
            let scope = Scope::new(active.clone(), attempt, until, chain, call.request, cargo.clone());
            let fault;
            ((outcome, fault), members) = {
                let turn = pin!(self.loan.turn(call, cause, &self.undo, refusal));
                cargo.around(pin!(scope.around(turn))).await
            };
            if let (Err(error), Fault::Blocked | Fault::Unclear) = (&outcome, fault) {
                // The method may have made an error of its own of that (T16).
                members.abort(Abort::Final(fault.named_in(format!("{grain}: {error}"))));
            }
            if !matches!(outcome, Err(CallError::Platform(_))) {
                let collected = cargo.around(pin!(self.collect(attempt, taken, outcome.is_err()))).await;
                match collected {
                    Ok(has_changed) => members.has_changed |= has_changed,
                    Err(why) => outcome = fail(why),
                }
            }
            if is_last_stop && outcome.is_ok() && !cargo.contents().rows.is_empty() {
                self.last_stops.push(cargo);
            }
            if let Err(CallError::App(_)) = outcome {
                members.note_refusal(&grain);
            }
        }
        self.call_count += 1;
        let (hold, call_count, parts) = ((token.epoch, self.number), self.call_count, self.handed_parts());
        members.add(Member { grain, session: token.session, hold, call_count, parts });
        (active.checked(outcome).await, members)
    }

    fn handed_parts(&self) -> Vec<Part> {
        let store = self.loan.active.node().store().expect("a grain is held only with a store");
        self.parts.iter().map(|part| part.clone().handed_over(&**store)).collect()
    }

    /// Returns whether the last turn has changed anything. The stored answer of a refusal does not count.
    async fn collect(
        &mut self,
        attempt: Attempt,
        taken: Option<MessageId>,
        has_failed: bool,
    ) -> Result<bool, ErrorKind> {
        // One entry has all changes of the transaction, so it is made anew.
        if self.recorded.take().is_some() {
            self.parts.pop();
        }
        let changes =
            self.loan.changes(&self.undo, Vec::from_iter(taken).into(), Some(attempt.timestamp)).await?;
        let earlier = std::mem::replace(&mut self.parts, changes.parts);
        self.recorded = changes.recorded;
        let own = &self.parts[..self.parts.len() - usize::from(self.recorded.is_some())];
        self.has_handed |= own.iter().any(is_change);
        if has_failed {
            return Ok(without_answers(&earlier) != without_answers(own));
        }
        Ok(!earlier.iter().filter(|part| is_change(part)).eq(own.iter().filter(|part| is_change(part))))
    }

    async fn end(self, verdict: Verdict) {
        let active = self.loan.active.clone();
        match ending::of(verdict, self.has_handed) {
            Ending::Keep => {
                if let Some(recorded) = self.recorded {
                    recorded.accept(&next_versions(&self.parts));
                }
                self.last_stops.iter().for_each(|cargo| cargo.finish(active.node().drops()));
                for part in self.parts.iter().filter(|part| is_change(part)) {
                    active.mark_saved(&mut self.loan.fields(), part, part.write().version.next());
                }
                let mut state = active.state();
                state.sent = Default::default();
                let on_commit = std::mem::take(&mut state.on_commit);
                drop(state);
                on_commit.into_iter().for_each(|effect| effect());
            }
            Ending::Restore => self.loan.restore(&self.undo),
            Ending::RestoreAndCheck => {
                self.loan.restore(&self.undo);
                Box::pin(end_if_stale(&active, &self.parts)).await;
            }
            Ending::End { next_opens } => {
                if next_opens {
                    active.owner().unsettle();
                }
                active.end("the outcome of its transaction has not come".into());
            }
        }
    }
}

async fn end_if_stale(active: &Active, parts: &[Part]) {
    let checks = parts.iter().map(|part| Part::new(part.write(), Change::Check)).collect();
    let Some(commit) = Commit::new(checks).ok().filter(|_| !parts.is_empty()) else { return };
    let checked = active.store(&commit, active.owner().now().after(PATIENCE)).await;
    if let (Verdict::Stale, Err(error)) = (ending::verdict(&checked, false), checked) {
        active.owner().unsettle();
        active.end(format!("the store has refused its part of a transaction: {error}"));
    }
}
