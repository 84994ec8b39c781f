//! A grain while transactions hold its lock (T7): runs their calls, collects their changes, and applies their verdicts.

use std::{pin::pin, sync::Arc, time::Duration};

use bytes::Bytes;
use millet_core::{
    BootTime, CallError, Envelope, ErrorKind, Frame, MethodId, Outcome, Ran, sabotage,
    store::{Change, Commit, MessageId, Part, Version},
};
use tokio::time::timeout;

use super::{handing::Offered, scope::Scope};
use crate::{
    Active, Cause,
    active::queue::Taken,
    borrowed::{BorrowedGrain, Needs},
    errors::fail,
    fields::{field::try_each, moved_rows::MovedRows},
    history::journal::{Recorded, next_versions},
    once::{OnRefusal, without_answers},
    rules::{
        Attempt, Verdict,
        ending::{self, Ending},
        fault::{AbortReason, Fault},
        is_change,
        lock::Step,
        members::{Abort, Member, Members, Standing},
    },
    save::{changes::check_store, undo::Undo},
    state::{LockRequest, WaitingCall},
};

/// How often a held grain checks whether its verdict can still come.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The time for asking the store whether it was this grain's part that it has refused.
const CHECK_WITHIN: Duration = Duration::from_secs(1);

/// The grain, for as long as one writer or overlapping readers hold it.
struct Held<'g> {
    borrowed: BorrowedGrain<'g>,
    /// `None` until the first call. Readers change nothing, so they share it.
    undo: Option<Undo>,
    holds: Vec<Hold>,
}

/// What one attempt has done with the grain.
struct Hold {
    attempt: Attempt,
    until: BootTime,
    number: u64,
    call_count: u32,
    /// As its last answer has carried them.
    parts: Vec<Part>,
    /// The last of them is that of the history. An offer has it meanwhile.
    recorded: Option<Box<Recorded>>,
    offered: Option<Offered>,
    /// The queue has taken its commit, whatever the verdict says.
    staged: Option<Taken>,
    /// A reply has carried a change to the coordinator, which may store it (T1).
    has_handed: bool,
    /// Removed rows that no answer takes further, as at the transaction's first grain.
    last_stops: Vec<Arc<MovedRows>>,
}

impl Active {
    /// The lock has new holders.
    pub(super) fn serve_holders(&self) {
        self.enqueue(Needs::Grain, |borrowed| {
            Box::pin(Held { borrowed, undo: None, holds: Vec::new() }.serve())
        });
    }
}

impl Held<'_> {
    async fn serve(mut self) {
        let active = self.borrowed.active.clone();
        loop {
            let step = active.state().lock.step();
            match step {
                Step::Run(waiter) => self.run(waiter).await,
                Step::Wait => self.wait().await,
                Step::End(attempt, verdict) => {
                    if let (Some(hold), Some(undo)) = (self.take_hold(attempt), &self.undo) {
                        hold.end(&mut self.borrowed, undo, verdict).await;
                    }
                    if self.release(attempt) {
                        return;
                    }
                }
            }
        }
    }

    async fn run(&mut self, waiter: Box<WaitingCall>) {
        let (active, WaitingCall { number, request, answer }) = (self.borrowed.active.clone(), *waiter);
        let attempt = request.attempt;
        let mut hold = self.take_hold(attempt).unwrap_or_else(|| Hold::new(number, &request));
        let joined = match prepare(&mut self.borrowed, &mut self.undo, &request).await {
            Ok(undo) if hold.withdraw_offer() => Ok(hold.run(&mut self.borrowed, undo, request).await),
            Ok(_) => Err(ErrorKind::Aborted { why: "its transaction has ended".into() }),
            Err(why) => Err(why),
        };
        let has_ended = joined.is_err() || self.borrowed.lent.is_broken();
        drop(answer.send(joined));
        sabotage!(T7, return active.decide(attempt, Verdict::Aborted));
        self.holds.push(hold);
        if has_ended {
            active.state().lock.drain();
            self.holds.iter().for_each(|hold| active.decide(hold.attempt, Verdict::Unknown));
        }
    }

    async fn wait(&mut self) {
        let active = &self.borrowed.active;
        let is_quiet = timeout(POLL_INTERVAL, active.commits.holder_wakeup.notified()).await.is_err();
        let (now, has_ended) = (active.owner().now(), active.owner().has_ended());
        for &Hold { attempt, until, .. } in &self.holds {
            if now >= until || has_ended || (is_quiet && active.node().has_ended(attempt.timestamp.session)) {
                // A verdict that has come stays.
                active.decide(attempt, Verdict::Unknown);
            }
        }
    }

    /// True if it was the last holder. Other work then has its turn before the next ones.
    fn release(&self, attempt: Attempt) -> bool {
        let (active, mut state) = (&self.borrowed.active, self.borrowed.active.state());
        let was_last = state.lock.holders().len() <= 1;
        if was_last && state.lock.waiting_count() > 0 {
            state.grace.note_release();
            if state.grace.is_earned() {
                state.lock.give_grace();
            }
        }
        let (dead, has_next) = (state.lock.release(attempt), state.lock.holders().len() > 0);
        drop(state);
        active.abort_waiters(dead);
        if was_last && has_next {
            active.serve_holders();
        }
        was_last
    }

    fn take_hold(&mut self, attempt: Attempt) -> Option<Hold> {
        let at = self.holds.iter().position(|hold| hold.attempt == attempt)?;
        Some(self.holds.swap_remove(at))
    }
}

/// Makes the grain ready for a call.
async fn prepare<'a>(
    borrowed: &mut BorrowedGrain<'_>,
    undo: &'a mut Option<Undo>,
    request: &LockRequest,
) -> Result<&'a Undo, ErrorKind> {
    if !request.knows_queues {
        borrowed.wait_for_staged().await?;
    }
    if let Some(undo) = undo {
        return if borrowed.lent.is_broken() { Err(ErrorKind::Fenced) } else { Ok(undo) };
    }
    let store = borrowed.active.node().store().cloned();
    store
        .and_then(|store| try_each(&mut borrowed.fields(), |field| check_store(field.slot(), &store)))
        .map_err(|why| ErrorKind::Aborted { why })?;
    Ok(undo.insert(borrowed.begin_ahead().await?))
}

impl Hold {
    fn new(number: u64, &LockRequest { attempt, until, .. }: &LockRequest) -> Self {
        let (call_count, parts, recorded, offered, staged, has_handed, last_stops) = Default::default();
        Self { attempt, until, number, call_count, parts, recorded, offered, staged, has_handed, last_stops }
    }

    async fn run(
        &mut self,
        borrowed: &mut BorrowedGrain<'_>,
        undo: &Undo,
        mut request: LockRequest,
    ) -> (Outcome, Members) {
        let (active, (mut outcome, mut members)) =
            (borrowed.active.clone(), (Ok(Bytes::new()), Members::default()));
        if let Some((call, cause)) = request.call.take() {
            let method = call.method;
            (outcome, members) = self.turn(borrowed, undo, (call, cause), &mut request).await;
            if !self.may_keep_effects(&active, method) {
                borrowed.restore(undo);
                (self.parts, self.recorded, self.has_handed) = Default::default();
                let conflict = Abort::Conflict(active.owner().grain());
                outcome = fail(conflict.error());
                members.abort(conflict);
            }
        }
        self.call_count += 1;
        let (grain, token) = (active.owner().grain(), active.owner().token());
        let store = active.node().store().expect("a grain is held only with a store");
        let parts = self.parts.iter().map(|part| part.clone().handed_over(&**store)).collect();
        // A panic ends the hold, so nothing could be awaited here. A retry would only panic again.
        let has_panicked = matches!(&outcome, Err(CallError::Platform(error)) if error.ran() == Ran::Yes);
        let standing =
            if has_panicked { Standing::default() } else { self.offer(&active, borrowed.lent.is_wanted()) };
        let (hold, call_count) = ((token.epoch, self.number), self.call_count);
        members.add(Member { grain, session: token.session, hold, call_count, parts, standing });
        (active.checked(outcome).await, members)
    }

    async fn turn(
        &mut self,
        borrowed: &mut BorrowedGrain<'_>,
        undo: &Undo,
        (call, cause): (Envelope, Cause),
        request: &mut LockRequest,
    ) -> (Outcome, Members) {
        let (grain, token) = (borrowed.active.owner().grain(), borrowed.active.owner().token());
        let chain = call.chain.with(Frame { grain: grain.clone(), shared: false });
        let refusal = match cause {
            Cause::Call => OnRefusal::Undo,
            Cause::Joined => OnRefusal::Keep,
            Cause::Message => OnRefusal::Fail,
        };
        let (is_last_stop, moved_rows) =
            (request.moved_rows.is_none(), request.moved_rows.take().unwrap_or_default());
        moved_rows.contents().turn = (token.session.0, self.number, self.call_count);
        let scope = Scope::new(borrowed.active.clone(), request, chain, call.request, moved_rows.clone());
        let ((mut outcome, fault), mut members) = {
            let turn = pin!(borrowed.turn(call, cause, undo, refusal));
            moved_rows.around(pin!(scope.around(turn))).await
        };
        if let (Err(error), Fault::Blocked | Fault::Unclear) = (&outcome, fault) {
            // The method may have made an error of its own of that (T16).
            members.abort(Abort::Final(AbortReason::new(fault, format!("{grain}: {error}"))));
        }
        if !matches!(outcome, Err(CallError::Platform(_))) {
            let collected =
                moved_rows.around(pin!(self.collect(borrowed, undo, request.taken, outcome.is_err()))).await;
            match collected {
                Ok(has_changed) => members.has_changed |= has_changed,
                Err(why) => outcome = fail(why),
            }
        }
        if is_last_stop && outcome.is_ok() && !moved_rows.contents().rows.is_empty() {
            self.last_stops.push(moved_rows);
        }
        if let Err(CallError::App(_)) = outcome {
            members.note_refusal(&grain);
        }
        (outcome, members)
    }

    /// Returns whether the last turn has changed anything. The stored answer of a refusal does not count.
    async fn collect(
        &mut self,
        borrowed: &mut BorrowedGrain<'_>,
        undo: &Undo,
        taken: Option<MessageId>,
        has_failed: bool,
    ) -> Result<bool, ErrorKind> {
        // One entry has all changes of the transaction, so it is made anew.
        if self.recorded.take().is_some() {
            self.parts.pop();
        }
        let changes =
            borrowed.changes(undo, Vec::from_iter(taken).into(), Some(self.attempt.timestamp)).await?;
        let earlier = std::mem::replace(&mut self.parts, changes.parts);
        self.recorded = changes.recorded;
        let own = &self.parts[..self.parts.len() - usize::from(self.recorded.is_some())];
        self.has_handed |= own.iter().any(is_change);
        if has_failed {
            return Ok(without_answers(&earlier) != without_answers(own));
        }
        Ok(!earlier.iter().filter(|part| is_change(part)).eq(own.iter().filter(|part| is_change(part))))
    }

    /// A method with `&self` can send and set timers. It needs the grain alone then, now and in later transactions.
    fn may_keep_effects(&self, active: &Active, method: MethodId) -> bool {
        let mut state = active.state();
        let has_effects = self.has_handed || !state.sent.0.is_empty() || !state.on_commit.is_empty();
        if !has_effects || !state.lock.is_shared() {
            return true;
        }
        if !state.writing_readers.contains(&method) {
            state.writing_readers.push(method);
        }
        state.lock.upgrade()
    }

    /// Offers this hold for early release, and reports how contested the grain is.
    fn offer(&mut self, active: &Active, is_wanted: bool) -> Standing {
        let is_ahead = active.commits.is_ahead();
        let mut state = active.state();
        if is_wanted {
            state.lock.drain();
        }
        let is_alone = !state.lock.is_shared();
        let waiting = state.lock.waiting_count() + usize::from(is_ahead) + usize::from(is_wanted);
        drop(state);
        if is_alone || is_ahead {
            self.offered = Some(Offered::new(active, self.number, self.attempt, self.recorded.take()));
        }
        let contention = if is_alone { u32::try_from(waiting).unwrap_or(u32::MAX) } else { 0 };
        Standing { is_ahead, is_offered: self.offered.is_some(), contention }
    }

    /// False if the queue has taken the commit.
    fn withdraw_offer(&mut self) -> bool {
        match self.offered.take().map(Offered::withdraw) {
            Some(Ok(recorded)) => self.recorded = recorded,
            Some(Err(staged)) => self.staged = Some(staged),
            None => {}
        }
        self.staged.is_none()
    }

    async fn end(mut self, borrowed: &mut BorrowedGrain<'_>, undo: &Undo, verdict: Verdict) {
        self.withdraw_offer();
        match (self.staged.take(), ending::of(verdict, self.has_handed)) {
            (Some(Taken::Checked), _) | (None, Ending::Restore) => borrowed.restore(undo),
            (Some(Taken::Kept(versions)), _) => self.keep(borrowed, versions),
            (None, Ending::Keep) => {
                if let Some(recorded) = self.recorded.take() {
                    recorded.accept(&next_versions(&self.parts));
                }
                self.keep(borrowed, self.changes().map(|part| part.write().version.next()));
            }
            (None, Ending::RestoreAndCheck) => {
                borrowed.restore(undo);
                Box::pin(end_if_stale(&borrowed.active, &self.parts)).await;
            }
            (None, Ending::End { next_opens }) => {
                if next_opens {
                    borrowed.active.owner().mark_write_in_doubt();
                }
                borrowed.active.end("the outcome of its transaction has not come".into());
            }
        }
    }

    /// Counts the changes as stored, with these versions.
    fn keep(&self, borrowed: &mut BorrowedGrain<'_>, versions: impl IntoIterator<Item = Version>) {
        let active = borrowed.active.clone();
        self.last_stops.iter().for_each(|moved_rows| moved_rows.finish(active.node().drops()));
        for (part, version) in self.changes().zip(versions) {
            active.mark_saved(&mut borrowed.fields(), part, version);
        }
        let mut state = active.state();
        (state.sent, state.claims) = Default::default();
        let on_commit = std::mem::take(&mut state.on_commit);
        drop(state);
        on_commit.into_iter().for_each(|effect| effect());
    }

    fn changes(&self) -> impl Iterator<Item = &Part> {
        self.parts.iter().filter(|part| is_change(part))
    }
}

async fn end_if_stale(active: &Active, parts: &[Part]) {
    let checks = parts.iter().map(|part| Part::new(part.write(), Change::Check)).collect();
    let Some(commit) = Commit::new(checks).ok().filter(|_| !parts.is_empty()) else { return };
    let checked = active.store(&commit, active.owner().now().after(CHECK_WITHIN)).await;
    if let (Verdict::Stale, Err(error)) = (ending::verdict(&checked, false), checked) {
        active.owner().mark_write_in_doubt();
        active.end(format!("the store has refused its part of a transaction: {error}"));
    }
}
