//! What a turn's end and its caller's answer say about its commit (docs/grains.md, docs/transactions.md).

use std::collections::BTreeSet;

use millet::{CallError, ErrorKind, Ran};

use super::{Fate, Model, Rule, Verdict, violated};
use crate::{
    history::{Act, End, TurnId, Value},
    program::{Build, Deploy, Field, Method, Step, Via},
};

impl Model<'_> {
    pub(super) fn failed_turns_are_lost(&mut self) -> Verdict {
        for (id, turn) in self.history.turns.iter().enumerate() {
            if self.is_forbidden(&self.history.acts[turn.cause]) {
                return violated(
                    Rule::Rollback,
                    format!("turn {id} has run, though its call must be refused"),
                );
            }
            if let Some((rule, why)) = self.why_lost(id) {
                self.claim(id, Fate::Lost, rule, why)?;
            } else if self.is_plain(id) && self.is_spared_and_never_panics(turn.script.grain) {
                self.claim(id, Fate::Stored, Rule::Answer, "a plain turn keeps its changes")?;
            }
        }
        Ok(())
    }

    fn why_lost(&self, id: TurnId) -> Option<(Rule, &'static str)> {
        let (turn, in_transaction) = (&self.history.turns[id], self.history.in_transaction(id));
        let changes_paged =
            |act: &Act| matches!(act.step, Step::Add(Field::PagedTable) | Step::Clear(Field::PagedTable));
        let is_repeated = matches!(turn.via, Via::Reminder { repeat_on_error: true, .. });
        let why = match turn.end {
            End::Cut => "it never returned",
            End::Panic => "it panicked",
            _ if self.has_failed(id, changes_paged) => "a change of its paged table failed",
            _ if in_transaction && self.has_failed(id, |act| act.callee().is_some()) => {
                "a joined call failed (T5)"
            }
            End::Ok => return None,
            _ if in_transaction => "it returned Err in a transaction",
            _ if turn.via.is_message() => "it returned Err for a message (T12)",
            _ if turn.script.method.is_once() && is_repeated => "its #[once] reminder is repeated on errors",
            End::PlatformError(_) if turn.script.method.is_once() => "#[once] stores no platform error",
            _ if turn.script.method.is_once() && self.has_ended_with_a_failure(id) => {
                "#[once] stores no platform error, whatever wraps it"
            }
            _ if self.has_failed_to_send(id) => {
                return Some((Rule::FailedSend, "it returned Err after a failed send"));
            }
            End::OwnError | End::PlatformError(_) => return None,
        };
        Some((Rule::Rollback, why))
    }

    pub(super) fn answers_are_true(&mut self) -> Verdict {
        let history = self.history;
        for (id, act) in history.acts.iter().enumerate().filter(|(_, act)| act.callee().is_some()) {
            // Within a transaction, an answer holds only if that commits.
            if act
                .turn
                .is_some_and(|turn| history.in_transaction(turn) && self.fate(turn) != Some(Fate::Stored))
            {
                continue;
            }
            let tries = history.tries(id);
            match &act.result {
                Some(Ok(Value::AnswerOf(turn))) => {
                    self.claim(*turn, Fate::Stored, Rule::Answer, "its caller heard Ok")?
                }
                Some(Err(CallError::App(turn)))
                    if self.why_lost(*turn).is_none() && !self.may_be_no_answer(*turn) =>
                {
                    self.claim(
                        *turn,
                        Fate::Stored,
                        Rule::Answer,
                        "its caller heard an Err that keeps changes",
                    )?;
                }
                Some(Err(CallError::Platform(error))) if error.ran() == Ran::No => {
                    if let Some(&turn) =
                        tries.last().filter(|turn| history.in_transaction(**turn) || self.has_added(**turn))
                    {
                        self.claim(turn, Fate::Lost, Rule::Answer, "its caller heard that it did not run")?;
                    }
                }
                Some(_) | None => {}
            }
            for &turn in tries.iter().rev().skip(1) {
                if history.in_transaction(turn) || self.has_added(turn) {
                    self.claim(turn, Fate::Lost, Rule::Answer, "Millet ran its call again")?;
                }
            }
        }
        Ok(())
    }

    pub(super) fn errors_have_a_cause(&self) -> Verdict {
        for (id, act) in self.history.acts.iter().enumerate() {
            let Some(CallError::Platform(error)) = act.error() else { continue };
            // Another build repeats a request with other arguments. No fault makes an argument bad.
            if matches!(error.kind(), ErrorKind::BadArgument { .. })
                && self.case.deploy == Deploy::OneBuild
                && !self.breaks_rules()
            {
                return violated(Rule::Once, format!("act {id} is taken for another request: {error}"));
            }
            // A transaction sees the conflicts that Millet retries it for.
            if self.is_undisturbed() && !act.turn.is_some_and(|turn| self.history.in_transaction(turn)) {
                return violated(Rule::NoSpuriousError, format!("act {id} fails without any fault: {error}"));
            }
        }
        Ok(())
    }

    pub(super) fn arguments_arrive(&self) -> Verdict {
        for (id, turn) in self.history.turns.iter().enumerate() {
            let sender = self.history.acts[turn.cause].build;
            if turn.has_new_argument
                != (sender == Build::New && self.program.grains[turn.script.grain].is_versioned())
            {
                return violated(
                    Rule::Version,
                    format!("turn {id} has other arguments than build {sender:?} gave it"),
                );
            }
        }
        Ok(())
    }

    /// Also those of turns that were rolled back: an id may have left by a call.
    pub(super) fn ids_are_unique(&self) -> Verdict {
        let mut seen = BTreeSet::new();
        for act in &self.history.acts {
            if let Some(Value::Id(id)) = act.value()
                && !seen.insert((act.step == Step::NewId, id))
            {
                return violated(Rule::UniqueIds, format!("{:?} gives {id} twice", act.step));
            }
        }
        Ok(())
    }

    /// Whether nothing excuses an error of the platform.
    pub(super) fn is_undisturbed(&self) -> bool {
        self.case.spares(self.program)
            && self.history.turns.iter().all(|turn| turn.end != End::Panic)
            && !self.breaks_rules()
    }

    pub(super) fn is_spared_and_never_panics(&self, grain: usize) -> bool {
        self.case.spares(self.program)
            && self.history.turns.iter().all(|turn| turn.script.grain != grain || turn.end != End::Panic)
    }

    /// Whether the error of a `#[once]` turn follows a failure of the platform. It is stored only after a possible refund.
    pub(super) fn may_be_no_answer(&self, turn: TurnId) -> bool {
        self.history.turns[turn].script.method.is_once() && self.has_failed(turn, |_| true)
    }

    fn has_ended_with_a_failure(&self, turn: TurnId) -> bool {
        matches!(self.history.acts_of(turn).last().and_then(Act::error), Some(CallError::Platform(_)))
    }

    /// Whether the turn has added an entry, a message or a task.
    pub(super) fn has_added(&self, turn: TurnId) -> bool {
        let adds =
            |act: &Act| act.value().is_some() && (act.step.is_send() || matches!(act.step, Step::Add(_)));
        self.history
            .acts_of(turn)
            .any(|act| adds(act) || act.accepted().is_some_and(|it| it.started.is_some()))
    }

    /// An order for a task that is refused counts as such a send.
    pub(super) fn has_failed_to_send(&self, turn: TurnId) -> bool {
        self.has_failed(turn, |act| act.step.is_send() || act.step.is_for_task())
            || self.history.acts_of(turn).any(|act| act.value() == Some(&Value::Refused))
    }

    /// Whether the program makes a forbidden call, goes on in a transaction after another grain's `Err`, or fails after a
    /// refused order for a task.
    fn breaks_rules(&self) -> bool {
        self.history.grain_acts().any(|(id, turn, act)| {
            let caller = &self.history.turns[turn];
            let goes_on = caller.end == End::Ok || caller.acts.last() != Some(&id);
            let is_refused = act.callee().is_some() && matches!(act.error(), Some(CallError::App(_)));
            let fails_after_order = act.value() == Some(&Value::Refused) && caller.end != End::Ok;
            self.is_forbidden(act)
                || fails_after_order
                || (self.history.in_transaction(turn) && is_refused && goes_on)
        })
    }

    /// A call of an unmarked method in a transaction, or of a `join` method outside of one.
    fn is_forbidden(&self, act: &Act) -> bool {
        act.callee().is_some_and(|callee| {
            match act.turn.is_some_and(|turn| self.history.in_transaction(turn)) {
                true => !callee.method.is_transaction(),
                false => callee.method == Method::Join,
            }
        })
    }

    /// Whether the platform has failed such an act of this turn.
    pub(super) fn has_failed(&self, turn: TurnId, is_such: impl Fn(&Act) -> bool) -> bool {
        self.history
            .acts_of(turn)
            .any(|act| is_such(act) && matches!(act.error(), Some(CallError::Platform(_))))
    }
}
