//! Which turns serve the same request, and what follows from that (docs/requests.md, T13, T14).

use std::collections::BTreeMap;

use millet::CallError;

use super::{Fate, Model, Rule, Verdict, violated};
use crate::{
    history::{ActId, End, TurnId, Value},
    program::{Deploy, Step, Via},
};

/// A request as the program's author means it. The model never computes Millet's ids.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Identity {
    origin: Origin,
    /// The calls that lead here: each with its script, and how often its caller's turn had called that before.
    path: Vec<(usize, usize)>,
    /// Whether a message, a reminder or a `#[once]` turn is on the way.
    is_repeatable: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Origin {
    /// A call from outside, a send, a reminder or a timer.
    Act(ActId),
    /// All calls of this script have the same receipt.
    Receipt(usize),
}

impl Identity {
    fn rule_or(&self, rule: Rule) -> Rule {
        if matches!(self.origin, Origin::Receipt(_)) { Rule::Receipt } else { rule }
    }
}

impl Model<'_> {
    pub(super) fn requests_take_effect_once(&self) -> Verdict {
        let mut done = BTreeMap::new();
        for (id, turn) in self.history.turns.iter().enumerate() {
            // A refusal that has changed nothing may run again.
            let has_effect =
                self.fate(id) == Some(Fate::Stored) && (turn.end == End::Ok || self.has_added(id));
            if has_effect
                && (turn.script.method.is_once() || self.commits_once(id))
                && let Some(request) = self.identity(turn.cause)
                && let Some(first) = done.insert(request.clone(), id)
            {
                return violated(
                    request.rule_or(Rule::Once),
                    format!("turns {first} and {id} are one request, and both are stored"),
                );
            }
        }
        Ok(())
    }

    /// A transaction that has changed something is not repeated by a retry. Another build gives it other arguments.
    fn commits_once(&self, turn: TurnId) -> bool {
        let is_first = self.history.in_transaction(turn) && self.history.joined(turn).is_none();
        is_first && self.has_added(turn) && self.case.deploy == Deploy::OneBuild
    }

    /// So two intended equal calls count twice.
    pub(super) fn answers_belong_to_their_request(&self) -> Verdict {
        for (id, act) in self.history.acts.iter().enumerate() {
            let Some(callee) = act.callee() else { continue };
            let Some(Ok(Value::AnswerOf(turn)) | Err(CallError::App(turn))) = act.result else { continue };
            let cause = self.call_answered_by(turn);
            let keeps_answers = callee.method.is_once() || callee.method.is_transaction();
            let is_repeat = keeps_answers && self.identity(cause) == self.identity(id);
            if cause != id && !is_repeat {
                return violated(
                    Rule::Once,
                    format!("act {id} gets the answer of another request, act {cause}"),
                );
            }
            if act.value().is_some() != (self.history.turns[turn].end == End::Ok) {
                return violated(
                    Rule::Answer,
                    format!("act {id} does not hear what turn {turn} has returned"),
                );
            }
        }
        Ok(())
    }

    /// Also if that is the method's own `Err`, unless a failed call or send has kept it from being stored.
    pub(super) fn repeats_get_the_first_answer(&self) -> Verdict {
        let mut answers = BTreeMap::new();
        for (id, act) in self.history.acts.iter().enumerate().filter(|(_, act)| act.turn.is_none()) {
            if let Some(Ok(Value::AnswerOf(turn)) | Err(CallError::App(turn))) = act.result
                && (act.value().is_some() || !self.may_be_no_answer(turn))
                && !self.has_failed_to_send(turn)
                && *answers.entry(self.identity(id)).or_insert(turn) != turn
            {
                return violated(
                    Rule::Receipt,
                    format!("act {id} repeats a request, and gets another answer"),
                );
            }
        }
        Ok(())
    }

    pub(super) fn effect_keys_name_requests(&self) -> Verdict {
        let mut effects = Vec::new();
        for (id, turn, act) in self.history.grain_acts() {
            let Some(Value::EffectKey(key)) = act.value() else { continue };
            let Some(request) = self.identity(self.history.turns[turn].cause) else { continue };
            for (other, other_request, other_key) in &effects {
                let text = match (request == *other_request, key == *other_key) {
                    (true, false) => "one request, with two effect keys",
                    (false, true) => "two requests, with one effect key",
                    (true, true) | (false, false) => continue,
                };
                return violated(
                    request.rule_or(Rule::EffectKey),
                    format!("acts {other} and {id} serve {text}"),
                );
            }
            effects.push((id, request, key));
        }
        Ok(())
    }

    /// The request that a call, send, reminder or timer makes. `None` where the manual does not say.
    fn identity(&self, id: ActId) -> Option<Identity> {
        let act = &self.history.acts[id];
        let Step::Invoke(via, script) = &act.step else { return None };
        if matches!(via, Via::LaterMs(_)) {
            return None;
        }
        let is_repeatable = script.method.is_once() || via.is_stored();
        if via.is_call() && script.method.has_receipt() {
            return Some(Identity { origin: Origin::Receipt(script.id), path: Vec::new(), is_repeatable });
        }
        let Some(caller) = act.turn.filter(|_| via.is_call()).map(|turn| &self.history.turns[turn]) else {
            return Some(Identity { origin: Origin::Act(id), path: Vec::new(), is_repeatable });
        };
        let mut request =
            self.identity(caller.cause).filter(|request| *via == Via::Call || request.is_repeatable)?;
        let earlier =
            caller.acts.iter().filter(|other| **other < id && self.history.acts[**other].step == act.step);
        request.path.push((script.id, earlier.count()));
        request.is_repeatable |= is_repeatable;
        Some(request)
    }
}
