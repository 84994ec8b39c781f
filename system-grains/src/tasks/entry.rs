//! What a run stores of its task. Each method is the work of one turn, and its commit is stored before the run goes on.

use std::collections::{BTreeMap, BTreeSet};

use millet_core::sabotage;
use millet_runtime::beside::AnyTurn;

use super::{
    attempts::{Attempts, Failure, Policy, Verdict},
    book::Book,
    counts::TaskEvent,
    error::shortened,
    names::TaskId,
    rows::{Head, Part, Row, StepEnd, StepRow, TaskState, Value},
};

/// The first pause of a task that is stuck. Later ones are a minute.
const STUCK_MS: u64 = 5_000;

/// Why a task's function is not run further.
#[derive(Debug)]
pub(super) enum Stop {
    /// The run has ended: the task waits, or the activation is gone.
    Suspended,
    /// The task is to compensate and end, as its head says.
    Unwind,
    /// It has broken a rule, and fails.
    Failed(String),
    /// This build cannot go on with it.
    Stuck(String),
}

/// A task, within a turn of its grain.
pub(super) struct Entry<'a> {
    pub(super) book: &'a mut Book,
    pub(super) turn: AnyTurn<'a>,
    pub(super) id: TaskId,
}

/// What a run needs to replay its task.
pub(super) struct Journal {
    pub(super) arguments: String,
    pub(super) steps: BTreeMap<String, StepRow>,
    pub(super) undone: Vec<String>,
    /// The steps whose compensations a cancel needs, and which the replay has not passed yet.
    pub(super) ahead: BTreeSet<String>,
    pub(super) seed: u64,
}

/// What a run has to know of its head after each turn.
#[derive(Clone, Copy, Default)]
pub(super) struct Standing {
    pub(super) attempts: Attempts,
    pub(super) is_cancelled: bool,
    pub(super) is_undoing: bool,
    pub(super) no_return_at: u32,
}

impl Standing {
    /// Whether the function runs only to find its compensations.
    pub(super) fn is_unwinding(&self) -> bool {
        self.is_cancelled || self.is_undoing
    }
}

/// What a step means for a cancel.
#[derive(Clone, Copy, Default)]
pub(super) struct Role {
    pub(super) has_undo: bool,
    pub(super) no_return: bool,
    /// A build has put it before a step that the cancel must compensate.
    pub(super) outlasts_cancel: bool,
}

/// The signal that a wait takes.
#[derive(Clone, Copy)]
pub(super) struct Awaited {
    pub(super) name: &'static str,
    /// Says why a value does not have the signal's type.
    pub(super) check: fn(&str) -> Result<(), String>,
}

impl Entry<'_> {
    pub(super) fn head(&self) -> &Head {
        self.book.head(self.id)
    }

    pub(super) fn standing(&self) -> Standing {
        let head = self.head();
        let is_cancelled = head.cancel.is_some();
        sabotage!(W9, let is_cancelled = false);
        Standing {
            attempts: head.attempts,
            is_cancelled,
            is_undoing: head.is_undoing,
            no_return_at: head.no_return_at,
        }
    }

    /// Counts the run's first attempt (W8).
    pub(super) fn begin(&mut self) -> Result<Journal, Stop> {
        let (id, session, now_ms) = (self.id, self.turn.session().0, self.turn.now_ms());
        if !self.head().is_due(now_ms) {
            // The task was put off after its alarm had rung.
            return Err(self.end_run());
        }
        let head = self.book.edit(id);
        head.attempts = head.attempts.taken_over(session);
        if head.attempts.kills_nodes() {
            return Err(self.pause("six nodes have died while it ran; find the cause, and retry it".into()));
        }
        head.attempts = head.attempts.begun(session, now_ms);
        (head.state, head.due_ms, head.signal, head.has_begun) = (TaskState::Running, None, None, true);
        let undone = Vec::from_iter(self.book.steps(Part::Undo, id).map(|(name, _)| name.clone()));
        let owed = self.book.steps(Part::Step, id).filter(|(_, row)| self.head().owes(row));
        Ok(Journal {
            arguments: self.book.json(Part::Arguments, id).cloned().unwrap_or_default(),
            steps: self.book.steps(Part::Step, id).map(|(name, row)| (name.clone(), row.clone())).collect(),
            ahead: owed.map(|(name, _)| name).filter(|name| !undone.contains(name)).cloned().collect(),
            undone,
            seed: self.head().seed,
        })
    }

    /// Stores how a step or a compensation has ended (W7).
    pub(super) fn store(
        &mut self,
        part: Part,
        name: String,
        end: StepEnd,
        Role { has_undo, no_return, .. }: Role,
    ) -> Result<(), Stop> {
        let bytes = if let StepEnd::Value(json) = &end { json.len() } else { 0 };
        // Compensations make room, so they are never refused.
        if let (Part::Step, Err(why)) = (part, self.book.check_room("its result", bytes)) {
            return Err(self.pause_after_effect(name, why));
        }
        let head = self.book.edit(self.id);
        (head.bytes, head.step_count) = (head.bytes + bytes, head.step_count + 1);
        let (number, attempts) = (head.step_count, head.attempts.count);
        if no_return && head.cancel.is_none() {
            head.no_return_at = number;
        }
        let row = StepRow { number, attempts, has_undo, end: Some(end), ..StepRow::default() };
        self.book.rows.insert(part.named(self.id, &name), Row(Value::Step(row)));
        self.go_on()
    }

    /// Ends a failed attempt. `Ok` if the step has failed for good, and the function is to hear it.
    pub(super) fn fail(
        &mut self,
        name: String,
        why: String,
        failure: Failure,
        policy: Policy,
    ) -> Result<StepEnd, Stop> {
        self.book.tally.add(TaskEvent::AttemptFailed);
        let head = self.book.edit(self.id);
        let verdict = head.attempts.fail(failure, policy);
        if !head.attempts.is_unsure() && !head.is_undoing {
            self.book.rows.remove(&Part::Step.named(self.id, &name));
        }
        self.obey(verdict, name, why, policy)
    }

    /// As [`fail`](Self::fail), for a step whose last try was lost with its activation.
    pub(super) fn exhaust(&mut self, name: String, policy: Policy) -> Result<StepEnd, Stop> {
        let head = self.book.edit(self.id);
        head.attempts = head.attempts.unused();
        let verdict = head.attempts.exhausted(policy);
        self.obey(verdict, name, "its last try ended with its node or its activation".into(), policy)
    }

    fn obey(&mut self, verdict: Verdict, name: String, why: String, policy: Policy) -> Result<StepEnd, Stop> {
        let (now_ms, head) = (self.turn.now_ms(), self.book.edit(self.id));
        let may_have_run = head.attempts.is_unsure();
        head.step = Some(name.clone());
        match verdict {
            Verdict::Retry(pause_ms) => {
                // Up to a quarter less, so that tasks which failed together do not return together.
                let pause_ms = pause_ms - head.seed.rotate_left(head.attempts.count) % (pause_ms / 4 + 1);
                head.error = Some(why);
                let is_over =
                    head.cancel.is_some() && !head.is_undoing && !may_have_run && !policy.outlasts_cancel;
                Err(self
                    .suspend(TaskState::Retrying, now_ms.saturating_add(if is_over { 0 } else { pause_ms })))
            }
            Verdict::Pause if head.is_undoing => Err(self.pause(format!("its compensation fails: {why}"))),
            Verdict::Pause => {
                Err(self.pause(format!("the step may have taken effect, and has no try left: {why}")))
            }
            Verdict::Fail => {
                let end = StepEnd::Failed { why, may_have_run };
                let part = if head.is_undoing { Part::Undo } else { Part::Step };
                self.store(part, name, end.clone(), Role::default()).map(|()| end)
            }
        }
    }

    /// Sleeps, or waits for a signal. The time counts from the first run that came here.
    pub(super) fn wait(
        &mut self,
        name: String,
        signal: Option<Awaited>,
        until_ms: u64,
    ) -> Result<StepEnd, Stop> {
        if self.standing().is_cancelled {
            return Err(Stop::Unwind);
        }
        let (id, now_ms) = (self.id, self.turn.now_ms());
        let mut row = match self.book.step(id, &name) {
            Some(row) => row.clone(),
            None => {
                self.book.check_room("a further wait", 0).map_err(Stop::Stuck)?;
                let head = self.book.edit(id);
                head.step_count += 1;
                StepRow { number: head.step_count, until_ms: Some(until_ms), ..StepRow::default() }
            }
        };
        let (until_ms, mut signals) = (row.until_ms.unwrap_or(until_ms), self.book.signals(id));
        let mut misfit = None;
        let sent = signal.and_then(|Awaited { name, check }| {
            signals.iter().position(|sent| {
                sent.name == name
                    && sent.at_ms <= until_ms
                    && check(&sent.json).map_err(|why| misfit = Some(why)).is_ok()
            })
        });
        if let Some(at) = sent {
            row.end = Some(StepEnd::Value(signals.remove(at).json));
            self.book.rows.insert(Part::Signals.of(id), Row(Value::Signals(signals)));
        } else if now_ms >= until_ms && misfit.is_none() {
            row.end = Some(StepEnd::TimeOver);
        }
        let end = row.end.clone();
        self.book.rows.insert(Part::Step.named(id, &name), Row(Value::Step(row)));
        if let Some(end) = end {
            return self.go_on().map(|()| end);
        }
        let head = self.book.edit(id);
        (head.step, head.signal) = (Some(name), signal.map(|signal| signal.name.into()));
        // The value stays, because another build may be able to read it (W11).
        if let Some((why, Awaited { name, .. })) = misfit.zip(signal) {
            return Err(Stop::Stuck(format!(
                "signal {name:?} has a value of another type; send one that fits, deploy a build that reads it, or cancel \
                 the task: {why}"
            )));
        }
        (head.attempts, head.error) = Default::default();
        Err(self.suspend(if signal.is_some() { TaskState::Waiting } else { TaskState::Sleeping }, until_ms))
    }

    /// Stores what must be known before a step runs: that it may need its compensation, or that cancels are refused.
    pub(super) fn announce(&mut self, name: &str, role: Role) -> Result<(), Stop> {
        let Role { has_undo, no_return, outlasts_cancel } = role;
        let (id, now_ms) = (self.id, self.turn.now_ms());
        let open_since_ms = self.book.step(id, name).and_then(|row| row.open_since_ms);
        // Only a further attempt of an open step can tell whether there is something to compensate.
        if self.standing().is_cancelled && open_since_ms.is_none() && !outlasts_cancel {
            return Err(Stop::Unwind);
        }
        self.book.check_room("a further step", 0).map_err(Stop::Stuck)?;
        let head = self.book.edit(id);
        head.refuses_cancel |= no_return && head.cancel.is_none();
        if has_undo {
            head.attempts = head.attempts.open_since(open_since_ms);
            let (number, open_since_ms) = (head.step_count + 1, open_since_ms.or(Some(now_ms)));
            let row = StepRow { number, has_undo, open_since_ms, ..StepRow::default() };
            self.book.rows.insert(Part::Step.named(id, name), Row(Value::Step(row)));
        }
        Ok(())
    }

    /// Shows operators a step that takes long. If a drain drops it, that uses no try (W8).
    pub(super) fn note_slow(&mut self, name: String, is_moving: bool) {
        let head = self.book.edit(self.id);
        head.step = Some(name);
        if is_moving {
            head.attempts = head.attempts.moving();
        }
    }

    pub(super) fn report(&mut self, json: String) -> Result<(), String> {
        if self.head().cancel.is_some() {
            return Ok(());
        }
        self.book.check_room("the progress", json.len())?;
        let old_bytes = self.book.json(Part::Progress, self.id).map_or(0, String::len);
        let head = self.book.edit(self.id);
        head.bytes = (head.bytes + json.len()).saturating_sub(old_bytes);
        self.book.rows.insert(Part::Progress.of(self.id), Row(Value::Json(json)));
        Ok(())
    }

    /// Notes how the function has ended, and concludes the task unless it has to compensate. `Ok` if it has to.
    /// `reached` names the steps whose compensations the run has, or that have had them.
    pub(super) fn close(
        &mut self,
        returned: Option<Result<String, String>>,
        reached: &[String],
        receives: bool,
    ) -> Result<(), Stop> {
        let bytes = returned.iter().flatten().map(String::len).sum();
        if bytes > 0 && self.head().cancel.is_none() {
            self.book.check_room("its result", bytes).map_err(Stop::Stuck)?;
        }
        let Standing { is_cancelled, is_undoing, .. } = self.standing();
        let must_undo = is_cancelled || is_undoing || !matches!(returned, Some(Ok(_)));
        sabotage!(W9Undo, let must_undo = false);
        if must_undo {
            self.require_compensations(reached)?;
        }
        let head = self.book.edit(self.id);
        sabotage!(W9, head.cancel = None);
        if head.is_undoing {
            return Ok(());
        }
        head.returned = returned;
        if must_undo && !reached.is_empty() {
            head.is_undoing = true;
            return self.go_on();
        }
        Err(self.conclude(receives))
    }

    /// Stops the run if it would leave out a compensation.
    fn require_compensations(&mut self, reached: &[String]) -> Result<(), Stop> {
        let left_out = self
            .book
            .steps(Part::Step, self.id)
            .find(|(name, row)| self.head().owes(row) && !reached.contains(name));
        match left_out.map(|(name, row)| (name.clone(), row.end.is_some())) {
            None => Ok(()),
            Some((name, true)) => Err(Stop::Stuck(format!(
                "this build does not reach the compensation of step {name:?}; deploy one that does, or cancel the task with force"
            ))),
            Some((name, false)) => Err(self.pause(format!(
                "step {name:?} may have taken effect, but the function has dropped it or no longer reaches it; retry the task \
                 with a build that awaits it"
            ))),
        }
    }

    pub(super) fn conclude(&mut self, receives: bool) -> Stop {
        self.book.edit(self.id).ending_ms = Some(self.turn.now_ms());
        match self.book.conclude(self.turn, self.id, receives) {
            Ok(()) => self.end_run(),
            Err(error) => Stop::Stuck(error.to_string()),
        }
    }

    /// Leaves the task to another build (W11).
    pub(super) fn stick(&mut self, why: String) -> Stop {
        self.book.tally.add(TaskEvent::Stuck);
        let (why, head) = (shortened(why), self.book.edit(self.id));
        if head.error.as_ref() != Some(&why) {
            tracing::warn!(grain = %self.turn.grain(), task = head.name, why, "a task is stuck");
        }
        (head.attempts, head.error) = (head.attempts.unused(), Some(why));
        let due_ms = self.turn.now_ms() + head.attempts.pause_ms(STUCK_MS);
        self.suspend(TaskState::Stuck, due_ms)
    }

    /// Pauses a task whose step has run, but cannot be stored.
    pub(super) fn pause_after_effect(&mut self, name: String, why: String) -> Stop {
        let (session, head) = (self.turn.session().0, self.book.edit(self.id));
        (head.attempts, head.step) = (head.attempts.taken_over(session), Some(name));
        self.pause(format!("the step has run, but {why}; mend that, and retry the task"))
    }

    pub(super) fn pause(&mut self, why: String) -> Stop {
        self.book.tally.add(TaskEvent::Paused);
        let (why, head) = (shortened(why), self.book.edit(self.id));
        tracing::error!(grain = %self.turn.grain(), task = head.name, why, "a task is paused until an operator acts");
        (head.state, head.due_ms, head.error) = (TaskState::Paused, None, Some(why));
        head.attempts = head.attempts.unused();
        self.end_run()
    }

    /// Counts the first attempt of the next step. If a drain waits, the next activation runs that instead.
    fn go_on(&mut self) -> Result<(), Stop> {
        let (now_ms, head) = (self.turn.now_ms(), self.book.edit(self.id));
        (head.attempts, head.step, head.error) = Default::default();
        if self.turn.is_draining() {
            return Err(self.suspend(TaskState::Scheduled, now_ms));
        }
        head.attempts = head.attempts.begun(self.turn.session().0, now_ms);
        Ok(())
    }

    fn suspend(&mut self, state: TaskState, due_ms: u64) -> Stop {
        let head = self.book.edit(self.id);
        (head.state, head.due_ms) = (state, Some(due_ms));
        self.end_run()
    }

    fn end_run(&mut self) -> Stop {
        self.book.remove_run(self.id);
        let due_ms = self.book.find(self.id.into()).and_then(|(_, head)| head.due_ms);
        if let Some(Err(error)) = due_ms.map(|due_ms| self.book.set_alarm(self.turn, due_ms)) {
            // The alarm that has watched the run is still in the inbox, and sets the next one.
            tracing::warn!(grain = %self.turn.grain(), %error, "a task's alarm is set late");
        }
        Stop::Suspended
    }
}

impl Head {
    /// Whether it needs a run now, if it has none.
    pub(super) fn is_due(&self, now_ms: u64) -> bool {
        self.state == TaskState::Running || self.due_ms.is_some_and(|due_ms| due_ms <= now_ms)
    }
}
