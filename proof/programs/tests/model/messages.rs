//! The promises of stored work (docs/sends.md, docs/reminders.md, docs/topics.md).

use std::collections::BTreeMap;

use millet::{CallError, ErrorKind, PlatformError};

use super::{Fate, Model, Rule, Verdict, violated};
use crate::{
    history::{ActId, End, TurnId, Value},
    program::{Script, Step, Via},
};

impl Model<'_> {
    pub(super) fn stored_work_runs(&mut self) -> Verdict {
        let history = self.history;
        for (id, sender, act) in history.grain_acts() {
            let Step::Invoke(via, script) = &act.step else { continue };
            if !via.is_stored() {
                continue;
            }
            let tries = history.tries(id);
            let parked_count = history.parked.iter().filter(|(parked, _)| *parked == id).count();
            if act.step.is_send() {
                self.arrives_with_commit(id, sender, parked_count.max(tries.len().min(1)))?;
            } else if act.value().is_some() && tries.is_empty() {
                return violated(Rule::Delivery, format!("the reminder of act {id} is never called"));
            }
            if let Some(Value::Due(due)) = act.value()
                && tries.iter().any(|turn| history.turns[*turn].at < *due)
            {
                return violated(Rule::Delivery, format!("the work of act {id} runs before its time"));
            }
            if let Via::Reminder { repeat_on_error, .. } = via {
                self.reminder_is_repeated(&tries, *repeat_on_error)?;
            } else {
                self.message_takes_effect_once(id, script, parked_count > 0)?;
            }
        }
        Ok(())
    }

    pub(super) fn jobs_call_once(&mut self) -> Verdict {
        let history = self.history;
        for (id, act) in history.acts.iter().enumerate() {
            let Step::Invoke(Via::Job, script) = &act.step else { continue };
            let parked_count = history.parked.iter().filter(|(parked, _)| *parked == id).count();
            let fault = match (act.value(), parked_count) {
                (Some(Value::JobCall(true)), 0) if history.tries(id).is_empty() => {
                    "has succeeded without a turn"
                }
                (Some(Value::JobCall(true)), 0) | (Some(Value::JobCall(false)), 1) => {
                    self.message_takes_effect_once(id, script, parked_count > 0)?;
                    continue;
                }
                (Some(_), _) => "is reported unlike its inbox",
                (None, _) => "is not counted once",
            };
            return violated(Rule::Job, format!("the call of act {id} {fault}"));
        }
        Ok(())
    }

    fn message_takes_effect_once(&mut self, id: ActId, script: &Script, is_parked: bool) -> Verdict {
        let tries = self.history.tries(id);
        if is_parked {
            self.has_used_its_tries(id, script, &tries)?;
            tries.iter().try_for_each(|turn| {
                self.claim(*turn, Fate::Lost, Rule::Delivery, "its message is parked")
            })?;
        } else if let Some((last, earlier)) = tries.split_last() {
            self.claim(*last, Fate::Stored, Rule::Delivery, "its message has left the inbox")?;
            earlier.iter().try_for_each(|turn| {
                self.claim(*turn, Fate::Lost, Rule::Delivery, "its message ran again")
            })?;
        }
        Ok(())
    }

    pub(super) fn publishes_arrive_once(&mut self) -> Verdict {
        let history = self.history;
        for (id, publisher, _) in history.grain_acts().filter(|(.., act)| act.step == Step::Publish) {
            for received in [&history.received, &history.received_by_key] {
                self.arrives_with_commit(id, publisher, received.iter().filter(|act| **act == id).count())?;
            }
        }
        Ok(())
    }

    /// For each sender and receiver. A topic's subscriber is a receiver `Err`.
    pub(super) fn messages_keep_their_order(&self) -> Verdict {
        let history = self.history;
        let turns = history.turns.iter().enumerate();
        let taken = turns.filter(|(id, turn)| turn.via == Via::Send && self.fate(*id) == Some(Fate::Stored));
        let taken = taken.map(|(_, turn)| (turn.cause, Ok(turn.script.grain)));
        let published = [("all keys", &history.received), ("each key", &history.received_by_key)]
            .into_iter()
            .flat_map(|(subscriber, acts)| acts.iter().map(move |act| (*act, Err(subscriber))));
        let mut latest = BTreeMap::new();
        for (act, receiver) in taken.chain(published) {
            let sender = history.acts[act].turn.map(|turn| history.grain(turn));
            if let Some(later) = latest.insert((sender, receiver), act).filter(|before| *before > act) {
                return violated(
                    Rule::Delivery,
                    format!("the message of act {later} overtakes that of act {act}"),
                );
            }
        }
        Ok(())
    }

    fn arrives_with_commit(&mut self, send: ActId, sender: TurnId, arrivals: usize) -> Verdict {
        let why = format!("the message of act {send} arrives {arrivals} times");
        match (self.history.acts[send].value(), arrivals) {
            (None, 0) => Ok(()),
            (Some(_), 0) => self.claim(sender, Fate::Lost, Rule::Delivery, &why),
            (Some(_), 1) => self.claim(sender, Fate::Stored, Rule::Delivery, &why),
            _ => violated(Rule::Delivery, why),
        }
    }

    fn reminder_is_repeated(&mut self, tries: &[TurnId], repeat_on_error: bool) -> Verdict {
        let Some(&last) = tries.last() else { return Ok(()) };
        match self.history.turns[last].end {
            End::Ok => self.claim(last, Fate::Stored, Rule::Delivery, "its reminder is done"),
            End::OwnError if !repeat_on_error => Ok(()),
            End::OwnError | End::PlatformError(_) | End::Panic | End::Cut => violated(
                Rule::Delivery,
                format!("the reminder of turn {last} is not repeated after its failure"),
            ),
        }
    }

    /// Each node counts tries by itself, so there may be more.
    fn has_used_its_tries(&self, send: ActId, script: &Script, tries: &[TurnId]) -> Verdict {
        let allowed = self.program.grains[script.grain].message_tries() as usize;
        let used = tries.iter().filter(|turn| self.may_use_a_try(**turn)).count();
        if used < allowed {
            return violated(
                Rule::Parking,
                format!("the message of act {send} is parked after {used} of {allowed} own failures"),
            );
        }
        Ok(())
    }

    fn may_use_a_try(&self, turn: TurnId) -> bool {
        match &self.history.turns[turn].end {
            End::Panic => true,
            // A passing fault uses no try, whatever error the method makes of it.
            End::OwnError => {
                let cause = self.history.acts_of(turn).last().and_then(|act| act.error());
                !matches!(cause, Some(CallError::Platform(error)) if is_passing(error))
            }
            End::PlatformError(error) => !self.is_undisturbed() && !is_passing(error),
            End::Ok => self.history.in_transaction(turn) && self.has_ignored_an_error(turn),
            End::Cut => false,
        }
    }

    /// In this turn or in one that has joined it. That may abort the transaction.
    fn has_ignored_an_error(&self, turn: TurnId) -> bool {
        self.history.acts_of(turn).any(|act| match &act.result {
            Some(Ok(Value::AnswerOf(callee))) => self.has_ignored_an_error(*callee),
            Some(Err(CallError::App(_))) => act.callee().is_some(),
            Some(Err(CallError::Platform(error))) => !is_passing(error),
            Some(Ok(_)) | None => false,
        })
    }
}

/// A full inbox, a quarantine or an outage (T16).
fn is_passing(error: &PlatformError) -> bool {
    matches!(
        error.kind(),
        ErrorKind::Overloaded { .. } | ErrorKind::Quarantined { .. } | ErrorKind::Unavailable { .. }
    )
}
