//! What the runs have really exercised. A campaign that has missed something fails, since it proves nothing about it.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use crate::{
    history::{End, History, Value},
    plan::{Deed, Ending, Note},
    program::{Flow, Kind, Method, Program, Step},
};

/// What every campaign must have seen, by group. So it must every method and every kind of grain.
const REQUIRED: &[(&str, &[&str])] = &[
    ("step", &["Add", "RemoveOldest", "Clear", "Save", "Read", "Publish", "SequenceId", "NewId", "Effect"]),
    ("turn by", &["Call", "DetachedCall", "KeptCall", "Job", "Send", "SendAfterMs", "Reminder", "Timer"]),
    ("retry of", &["Call", "Send", "SendAfterMs", "Reminder"]),
    ("end", &["Ok", "OwnError", "PlatformError", "Panic", "Cut"]),
    ("fault", &["CrashBefore", "CrashAfter", "LoseRequest", "LoseAnswer", "full inbox refused a commit"]),
    ("fault", &["store down", "host of build Old left", "host of build New left", "reshard"]),
    (
        "seen",
        &["stored answer", "failed send", "parked message", "topic message", "new argument", "joined turn"],
    ),
    ("seen", &["retry with other calls", "parallel calls", "parallel calls in a transaction"]),
    ("seen", &["failed call of a job", "restore that changes a field"]),
    ("model", &["transaction in several histories"]),
    ("turn by", &["LaterMs"]),
    ("order", &["Start", "Replace", "Cancel", "Signal", "PutOff", "Refused", "TooLate"]),
    ("order by", &["Call", "Send", "SendAfterMs", "transaction", "transaction that fails"]),
    ("task", &["Done", "Failed", "Cancelled", "Replaced", "timed method", "signal taken"]),
    ("task", &["step", "compensation", "further attempt"]),
    ("sweep", &["crash points that struck"]),
    ("model", &["turn proved stored", "turn proved lost", "program without excuse for errors"]),
];

/// The same for contests.
const REQUIRED_OF_CONTESTS: &[(&str, &[&str])] = &[
    ("queue", &["merged transaction", "merged request of a hot grain"]),
    ("method", &["Reader"]),
    (
        "fault",
        &["CrashBefore", "CrashAfter", "LoseRequest", "LoseAnswer", "Slow", "full inbox refused a commit"],
    ),
    ("model", &["turn proved lost", "program without excuse for errors"]),
];

/// Counts by name. A name is `group: item`.
#[derive(Clone, Default)]
pub struct Counts(BTreeMap<String, usize>);

impl Counts {
    pub fn add(&mut self, name: &str, count: usize) {
        *self.0.entry(name.to_owned()).or_default() += count;
    }

    pub fn of(&self, name: &str) -> usize {
        self.0.get(name).copied().unwrap_or(0)
    }

    pub fn merge(&mut self, other: &Self) {
        other.0.iter().for_each(|(name, count)| self.add(name, *count));
    }

    pub fn add_history(&mut self, program: &Program, history: &History) {
        for (id, turn) in history.turns.iter().enumerate() {
            self.add(&variant("method", turn.script.method), 1);
            self.add(&variant("grain", program.grains[turn.script.grain]), 1);
            self.add(&variant("turn by", turn.via), 1);
            self.add(&variant("retry of", turn.via), (history.tries(turn.cause)[0] != id).into());
            self.add(&variant("end", &turn.end), 1);
            let calls = |turn| history.acts_of(turn).filter_map(|act| Some(act.callee()?.id));
            let differs = calls(id).zip(calls(history.tries(turn.cause)[0])).any(|(now, first)| now != first);
            self.add("seen: retry with other calls", differs.into());
            if turn.end == End::Ok && turn.script.steps.iter().any(is_parallel) {
                self.add("seen: parallel calls", 1);
                self.add("seen: parallel calls in a transaction", history.in_transaction(id).into());
            }
            self.add("seen: new argument", turn.has_new_argument.into());
            self.add("seen: joined turn", history.joined(id).is_some().into());
            if let End::PlatformError(error) = &turn.end {
                self.add(&variant("error", error.kind()), 1);
            }
        }
        for (id, act) in history.acts.iter().enumerate() {
            match (&act.step, act.value()) {
                (_, Some(Value::AnswerOf(turn))) => {
                    self.add("seen: stored answer", (history.turns[*turn].cause != id).into())
                }
                (_, Some(Value::JobCall(false))) => self.add("seen: failed call of a job", 1),
                (Step::Task(_, op), Some(Value::Accepted(_))) => self.add(&variant("order", op), 1),
                (Step::Task(..), Some(refusal)) => self.add(&variant("order", refusal), 1),
                (Step::Invoke(..) | Step::Fail(_) | Step::Panic(_), Some(_)) => {}
                (step, Some(_)) => self.add(&variant("step", step), 1),
                (step, None) => self.add("seen: failed send", step.is_send().into()),
            }
        }
        self.add("seen: recorded change", history.past.values().map(Vec::len).sum());
        let has_changed = history.restored.as_ref().is_some_and(|(_, restored)| *restored != history.stored);
        self.add("seen: restore that changes a field", has_changed.into());
        self.add("seen: parked message", history.parked.len());
        self.add("seen: topic message", history.received.len());
        self.add_tasks(history);
    }

    fn add_tasks(&mut self, history: &History) {
        for (_, id, _) in history.grain_acts().filter(|(.., act)| act.accepted().is_some()) {
            let (turn, in_transaction) = (&history.turns[id], history.in_transaction(id));
            self.add(&variant("order by", turn.via), 1);
            self.add("order by: transaction", in_transaction.into());
            self.add("order by: transaction that fails", (in_transaction && turn.end != End::Ok).into());
        }
        for (_, note) in &history.notes {
            match note {
                Note::Posted(stride) if stride.is_undo => self.add("task: compensation", 1),
                Note::Posted(_) => self.add("task: step", 1),
                Note::Rang(_) => self.add("task: timed method", 1),
                Note::Ended(_, ending) => self.add(&variant("task", ending), 1),
            }
            if let Note::Ended(_, Ending::Done(signals)) = note {
                self.add("task: signal taken", signals.iter().flatten().count());
            }
        }
        let attempts = history.task_events.iter().filter(|event| matches!(event.deed, Deed::Attempt(_)));
        let strides = BTreeSet::from_iter(attempts.clone().map(|event| event.stride));
        self.add("task: further attempt", attempts.count() - strides.len());
    }

    /// What is required and has never happened.
    pub fn missing(&self, is_contest: bool) -> Vec<String> {
        let required = if is_contest { REQUIRED_OF_CONTESTS } else { REQUIRED };
        let named = required
            .iter()
            .flat_map(|(group, items)| items.iter().map(move |item| format!("{group}: {item}")));
        let methods =
            Method::OUTSIDE_TRANSACTIONS.iter().chain(&Method::TRANSACTIONS).map(|m| variant("method", m));
        let kinds = Kind::ALL.map(|kind| variant("grain", kind));
        named.chain(methods.filter(|_| !is_contest)).chain(kinds).filter(|name| self.of(name) == 0).collect()
    }
}

fn is_parallel(step: &Step) -> bool {
    matches!(step, Step::Block(Flow::Parallel, calls) if calls.len() > 1)
}

/// The name under which an enum's variant is counted.
fn variant(group: &str, value: impl fmt::Debug) -> String {
    format!("{group}: {}", format!("{value:?}").split(['(', ' ']).next().unwrap())
}

/// One line for each group.
impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for (name, count) in &self.0 {
            let (group, item) = name.split_once(": ").unwrap();
            groups.entry(group).or_default().push(format!("{item} {count}"));
        }
        groups.iter().try_for_each(|(group, items)| writeln!(f, "{group:>10}: {}", items.join(", ")))
    }
}
