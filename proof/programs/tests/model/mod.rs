//! What the manual promises, as checks of one program's history. Pure.
//!
//! The model predicts no schedule. Each turn's commit is either stored or lost, and the model collects what says which:
//! first promises ("its caller heard `Ok`", "it panicked"), then evidence ("its entry is in the store", "its message
//! never arrived"). A commit that is said to be both is a violation. Where the manual promises nothing, as after
//! `Unknown`, only the evidence has to agree, which is atomicity. The turns of a transaction share one commit.

mod data;
mod identity;
mod later;
mod messages;
mod past;
mod queue;
mod requests;
mod tasks;
mod timers;
mod turns;

use std::collections::BTreeMap;

use crate::{
    counts::Counts,
    history::{End, History, TurnId},
    program::{Case, Program},
};

/// The promise that a violation breaks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Rule {
    /// G8: a turn commits whole, and reads see exactly what is stored.
    Atomic,
    /// G2: a caller's answer tells the truth about the commit.
    Answer,
    /// G10, T12: a turn that fails is rolled back, where the manual says so.
    Rollback,
    /// A turn that returns `Err` after a failed send stores nothing.
    FailedSend,
    /// Without a fault, a correct program gets no error from the platform.
    NoSpuriousError,
    /// Q7, Q8, Q11: without a fault, memory and store agree on versions, so no activation ends.
    NeedlessEnd,
    /// Q1: unless its grain is hot, a turn outside of transactions sees none that is then lost.
    DirtyRead,
    /// G9: messages arrive once, in order, and not early. Reminders arrive at least once.
    Delivery,
    /// A timer fires once and not early, unless its activation ends.
    Timer,
    /// T16: only a message's own failures use up its tries.
    Parking,
    /// T15: no build runs a call without an argument that its sender has given.
    Version,
    /// G11, T14: a request or a transaction takes effect once, however its callers are retried.
    Once,
    /// R14, T14: effect keys are equal exactly if their requests are.
    EffectKey,
    /// T13: the last two also hold for all that follows from a `#[once(argument)]` call.
    Receipt,
    /// W15: a turn's context names only the request that has led to it.
    Identity,
    /// A job calls each grain once, and reports what has become of the call.
    Job,
    /// G13: at every time the histories add up, and a restore brings back what they show.
    History,
    /// W1, W2: a second turn follows its stored first turn, once and in the same activation.
    Later,
    /// G15, W6: a task whose start is stored ends once, as its plan says. No other task runs.
    TaskEnd,
    /// W6, W9: a cancel, a replace or a put-off counts exactly if it is stored.
    Cancel,
    /// W6, W10: so does a signal, also an early one.
    Signal,
    /// W7, W11: a stored step never runs again, and a restore leaves tasks alone.
    StoredStep,
    /// W8: a step has one effect key, and its transaction takes effect once.
    StepOnce,
    /// W9: a task that fails or is cancelled leaves nothing that has an `undo`.
    Compensation,
    UniqueIds,
    /// All work ends.
    Progress,
}

#[derive(Clone, Debug)]
pub struct Violation {
    pub rule: Rule,
    pub text: String,
}

type Verdict = Result<(), Violation>;

#[derive(Clone, Copy, PartialEq, Debug)]
enum Fate {
    Stored,
    Lost,
}

struct Model<'a> {
    case: &'a Case,
    program: &'a Program,
    history: &'a History,
    /// The first claim about each commit.
    claims: BTreeMap<TurnId, (Fate, Rule, String)>,
}

pub fn check(case: &Case, program: &Program, history: &History, counts: &mut Counts) -> Verdict {
    if let Some(work) = &history.unfinished {
        return violated(Rule::Progress, format!("{work} never ends"));
    }
    let mut model = Model { case, program, history, claims: BTreeMap::new() };
    model.failed_turns_are_lost()?;
    model.errors_have_a_cause()?;
    model.arguments_arrive()?;
    model.ids_are_unique()?;
    model.turns_serve_their_own_request()?;
    model.jobs_call_once()?;
    model.history_has_only_stored_changes()?;
    model.second_turns_follow_their_first()?;
    model.steps_take_effect_once()?;
    // Some claims depend on others.
    let mut known = None;
    while known.replace(model.claims.len()) != Some(model.claims.len()) {
        model.answers_are_true()?;
        model.stored_work_runs()?;
        model.publishes_arrive_once()?;
        model.tasks_end_once()?;
        model.reads_see_what_is_stored()?;
    }
    model.messages_keep_their_order()?;
    model.timers_fire_once()?;
    model.requests_take_effect_once()?;
    model.answers_belong_to_their_request()?;
    model.repeats_get_the_first_answer()?;
    model.effect_keys_name_requests()?;
    model.plain_turns_see_only_stored_transactions()?;
    model.activations_last()?;
    model.history_ends_with_the_store()?;
    model.transactions_have_one_time(counts)?;
    model.restore_brings_back_the_past()?;

    model.count_queued(counts);
    counts.add("model: program without excuse for errors", model.is_undisturbed().into());
    for turn in 0..history.turns.len() {
        let name = match model.fate(turn) {
            Some(Fate::Stored) => "model: turn proved stored",
            Some(Fate::Lost) => "model: turn proved lost",
            None => "model: turn undecided",
        };
        counts.add(name, 1);
    }
    Ok(())
}

impl Model<'_> {
    fn claim(&mut self, turn: TurnId, fate: Fate, rule: Rule, why: &str) -> Verdict {
        let text = || format!("turn {turn} is {fate:?}, as {why}");
        let (known, rule, first) =
            self.claims.entry(self.commit(turn)).or_insert_with(|| (fate, rule, text()));
        if *known == fate { Ok(()) } else { violated(*rule, format!("{first}; but {}", text())) }
    }

    fn fate(&self, turn: TurnId) -> Option<Fate> {
        self.claims.get(&self.commit(turn)).map(|(fate, ..)| *fate)
    }

    /// The turn whose commit holds this turn's changes. A joined turn that fails is rolled back by itself (T5).
    fn commit(&self, turn: TurnId) -> TurnId {
        match self.history.joined(turn) {
            Some(caller) if self.history.turns[turn].end == End::Ok => self.commit(caller),
            Some(_) | None => turn,
        }
    }

    /// Whether the turn is neither a message's, nor `#[once]`, nor in a transaction.
    fn is_plain(&self, turn: TurnId) -> bool {
        let turn = &self.history.turns[turn];
        !turn.via.is_message() && !turn.script.method.is_once() && !turn.script.method.is_transaction()
    }
}

fn violated(rule: Rule, text: String) -> Verdict {
    Err(Violation { rule, text })
}
