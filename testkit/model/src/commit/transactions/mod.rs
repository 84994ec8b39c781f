//! Transactions over two grains (G10; T1 to T9). Their code ignores every error, as a careless user's would.
//!
//! A transaction's instant is the arrival of its commit. If every commit finds what its calls have read, and leaves what
//! its program would, the history is strictly serializable. No deadline is due, so a deadlock stays one.

mod step;

use std::collections::BTreeSet;

use millet_commit::rules::{Attempt, Timestamp, Verdict, lock::Lock, members::Members};
use millet_core::{memory_store::Tables, store::Commit};
use stateright::Property;

use super::{Memory, SESSION, stored};
use crate::scenario::{Scenario, Search, those};

/// A property.
pub const STALE_READ: &str = "g10: a commit finds what its transaction has read";
/// A property.
pub const PARTLY: &str = "g10: a commit has all of its transaction's changes, and no others";
/// A property.
pub const UNTRUE: &str = "g10: a transaction takes effect as often as its answer says";
/// A property.
pub const DIFFERS: &str = "g10: a free grain has what the store has";
/// A property.
pub const STUCK: &str = "g10: at rest, every transaction has ended and every grain is free";
/// A property.
pub const STARVES: &str = "t8: the oldest transaction gives way to none";

/// What a call does.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Op {
    /// Reads the grain.
    Read,
    /// Reads and changes it.
    Write,
    /// Changes it, and returns an error.
    Refuse,
}

/// Bounds of one run.
#[derive(Clone, Copy, Debug)]
pub struct Transactions {
    /// For each transaction, oldest first, its calls: grain and operation.
    pub programs: &'static [&'static [(usize, Op)]],
    /// Faults, in all.
    pub faults: u8,
}

/// Everything at one moment.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct State {
    store: Tables,
    grains: [Grain; 2],
    transactions: Vec<Transaction>,
    verdicts: BTreeSet<(usize, Attempt, Verdict)>,
    /// Commits that nobody waits for.
    late: Vec<Sent>,
    faults: u8,
    violated: Option<&'static str>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct Grain {
    memory: Option<Memory>,
    births: u32,
    next_opens: bool,
    /// With the numbers of the transactions whose calls wait.
    lock: Lock<usize>,
    /// The state before the hold, and the calls since.
    held: Option<(Vec<u8>, u32)>,
    /// Stands for the number of the hold: it tells two holds of one attempt apart.
    give_ups: u64,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Transaction {
    attempt: Attempt,
    phase: Phase,
    /// The grain that it waits for before its first call.
    contested: Option<usize>,
    next_call: usize,
    members: Members,
    reads: [Option<Vec<u8>>; 2],
    effects: u8,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
enum Phase {
    Running,
    Waiting,
    Committing(Sent),
    Answered(Verdict),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Sent {
    transaction: usize,
    commit: Commit,
    reads: [Option<Vec<u8>>; 2],
}

/// One thing that happens.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Action {
    /// A transaction makes its next call, sends its commit, or gets the store's answer.
    Advance(usize),
    /// A grain is activated, runs a call, or applies a verdict.
    Serve(usize),
    /// A verdict reaches a grain.
    Hear(usize, Attempt, Verdict),
    /// A grain runs a call, and the answer is lost.
    LoseAnswer(usize),
    /// A grain's node dies.
    Crash(usize),
    /// A held grain stops waiting for its verdict.
    GiveUp(usize),
    /// The store does not answer a transaction in time.
    TimeOut(usize),
    /// A transaction's node dies, and the grains learn that its session has ended.
    Abandon(usize),
    /// A commit that nobody waits for arrives.
    Land(usize),
}

impl Scenario for Transactions {
    type State = State;
    type Action = Action;

    fn begin(&self) -> State {
        let begun = |number| {
            Transaction::of(Attempt {
                timestamp: Timestamp { wall_ms: 0, session: SESSION, number },
                count: 0,
            })
        };
        let (store, grains, verdicts, late, violated) = Default::default();
        let transactions = (0..self.programs.len() as u64).map(begun).collect();
        State { store, grains, transactions, verdicts, late, faults: self.faults, violated }
    }

    fn due(&self, s: &State, actions: &mut Vec<Action>) {
        actions.extend(s.verdicts.iter().map(|&(key, attempt, verdict)| Action::Hear(key, attempt, verdict)));
        actions.extend((0..2).map(Action::Serve));
        let can_go_on =
            |number: &usize| matches!(s.transactions[*number].phase, Phase::Running | Phase::Committing(_));
        actions.extend((0..s.transactions.len()).filter(can_go_on).map(Action::Advance));
    }

    fn optional(&self, s: &State, actions: &mut Vec<Action>) {
        actions.extend((0..s.late.len()).map(Action::Land));
        if s.faults == 0 {
            return;
        }
        for (key, grain) in s.grains.iter().enumerate().filter(|(_, grain)| grain.memory.is_some()) {
            actions.extend(those([
                (grain.lock.holders().len() > 0, Action::Crash(key)),
                (grain.held.is_some(), Action::GiveUp(key)),
                (grain.has_call(), Action::LoseAnswer(key)),
            ]));
        }
        for (number, Transaction { phase, .. }) in s.transactions.iter().enumerate() {
            actions.extend(those([
                (matches!(phase, Phase::Committing(_)), Action::TimeOut(number)),
                (matches!(phase, Phase::Running), Action::Abandon(number)),
            ]));
        }
    }

    fn apply(&self, s: &mut State, action: Action) {
        self.step(s, action);
    }

    fn properties(&self) -> Vec<Property<Search<Self>>> {
        vec![
            Property::always(STALE_READ, |_, s: &State| s.violated != Some(STALE_READ)),
            Property::always(PARTLY, |_, s: &State| s.violated != Some(PARTLY)),
            Property::always(STARVES, |_, s: &State| s.violated != Some(STARVES)),
            Property::always(UNTRUE, |_, s: &State| {
                s.transactions.iter().all(|transaction| match transaction.phase {
                    Phase::Answered(Verdict::Committed) => transaction.effects == 1,
                    Phase::Answered(Verdict::Unknown) => transaction.effects <= 1,
                    _ => transaction.effects == 0,
                })
            }),
            Property::always(DIFFERS, |_, s: &State| {
                let mut free =
                    s.grains.iter().filter(|grain| grain.held.is_none()).flat_map(|grain| &grain.memory);
                free.all(|memory| memory.log == stored(&s.store, memory.key))
            }),
            Property::always(STUCK, |m: &Search<Self>, s: &State| {
                let has_ended =
                    s.transactions.iter().all(|transaction| matches!(transaction.phase, Phase::Answered(_)));
                (has_ended && s.grains.iter().all(|grain| grain.lock.holders().len() == 0))
                    || !m.is_at_rest(s)
            }),
            Property::sometimes("a repeated transaction commits", |_, s: &State| {
                s.transactions
                    .iter()
                    .any(|transaction| transaction.attempt.count > 0 && transaction.effects == 1)
            }),
        ]
    }
}
