//! Transactions and the turns of hot grains, over up to three grains on two nodes (G10; T1 to T9, Q1 to Q10). Their code
//! ignores every error, as a careless user's would. No deadline is due, so a deadlock stays one.
//!
//! `coordinator`, `participant` and `queue` stand for the product's drivers. `properties` judges what is stored and heard.

mod coordinator;
mod participant;
mod properties;
mod queue;

use std::{collections::BTreeSet, sync::Arc};

use millet_commit::rules::{
    Attempt, Timestamp, Verdict,
    lock::{Access, Lock},
    members::Members,
    queue::{Queue, Ticket},
};
use millet_core::{
    Epoch, SessionId,
    memory_store::Tables,
    store::{Commit, Version},
};
use stateright::Property;

pub use self::properties::{
    DIFFERS, ENDS_NEEDLESSLY, Goal, OVERTAKES, PARTLY, SPINS, STALE_READ, STARVES, STUCK, UNSTORED, UNTRUE,
};
use super::{Memory, SESSION};
use crate::scenario::{Scenario, Search, those};

const GRAINS: usize = 3;
const NODES: usize = 2;

/// What a call does.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Op {
    /// Reads the grain, which it shares with other readers.
    Read,
    /// Reads and changes it.
    Write,
    /// Changes it, and returns an error that the transaction ignores.
    Refuse,
    /// Changes it. The transaction then answers with its own error, so its commit has only checks.
    Fail,
    /// Changes it, and sends to a full inbox. The store refuses every commit that has this call.
    Overflow,
}

/// Bounds of one run.
#[derive(Clone, Copy, Debug)]
pub struct Transactions {
    /// For each transaction, oldest first, its calls: grain and operation. It runs on the node of its first grain.
    pub programs: &'static [&'static [(usize, Op)]],
    /// Plain turns of hot grains, which read or write. They begin in this order, and are numbered after the transactions.
    pub turns: &'static [(usize, Op)],
    /// For each grain, its node.
    pub nodes: &'static [usize],
    /// Whether held grains make offers to their node's queue.
    pub has_offers: bool,
    /// The grains for which other work always waits. Others are contested only by what the model runs.
    pub wanted: &'static [usize],
    /// A transaction's first call makes the others, and occupies its grain meanwhile. That grain hears the verdict at once.
    pub is_nested: bool,
    /// Active grains take their steps at once, and the store answers a queue at once.
    pub is_prompt: bool,
    /// Faults, in all.
    pub faults: u8,
    /// What the search must reach.
    pub goals: &'static [Goal],
}

/// Everything at one moment.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct State {
    store: Arc<Tables>,
    grains: Vec<Grain>,
    /// The plain turns are among them.
    transactions: Vec<Transaction>,
    verdicts: BTreeSet<(usize, Attempt, Verdict)>,
    queues: [Arc<Queue<Activation, Claim>>; NODES],
    /// The stages that a task is about to start, with their nodes.
    due: BTreeSet<(usize, Ticket)>,
    flights: Vec<Flight>,
    late: Vec<Late>,
    faults: u8,
    violated: Option<&'static str>,
}

type Activation = (usize, Epoch);

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct Grain {
    memory: Option<Memory>,
    births: u32,
    next_opens: bool,
    lock: Lock<Call>,
    holds: Vec<Hold>,
    /// The transaction whose call is making further calls.
    running: Option<usize>,
    /// Stands for the number of the next hold: it tells two holds of one attempt apart.
    give_ups: u64,
    staged: Ticket,
    stored: Ticket,
    has_failed: bool,
    /// The plain turns whose answers wait for a commit.
    outputs: Vec<(Ticket, usize)>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Call {
    transaction: usize,
    access: Access,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Hold {
    attempt: Attempt,
    number: u64,
    before: Vec<u8>,
    call_count: u32,
    offer: Option<Offer>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Offer {
    Open,
    /// With the state's next version, unless the commit only checks it.
    Taken(Ticket, Option<Version>),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Transaction {
    attempt: Attempt,
    phase: Phase,
    /// The grain that it waits for before its first call.
    contested: Option<(usize, Access)>,
    next_call: usize,
    /// Its first call has begun to make the others, and has not returned.
    is_calling: bool,
    members: Members,
    commit: Option<Commit>,
    /// It goes to no queue again (Q9).
    was_refused: bool,
    reads: [Option<Vec<u8>>; GRAINS],
    /// One of these lacked a change that was stored at the time.
    has_old_read: bool,
    effects: u8,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
enum Phase {
    Running,
    Waiting,
    /// It waits for the staged changes of these grains, and then goes to this queue.
    Settling(Vec<usize>, Option<SessionId>),
    /// Its commit is on the way to the store.
    Committing,
    /// Its commit is on the way to this queue.
    Handing(SessionId),
    Queued(SessionId),
    Answered(Verdict),
}

/// What an attempt or a plain turn has read. It travels with the commit, for the properties.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Claim {
    transaction: usize,
    attempt: Attempt,
    reads: [Option<Vec<u8>>; GRAINS],
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Sent {
    commit: Commit,
    claims: Vec<Claim>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct HandOver {
    node: usize,
    holds: Vec<(Activation, u64)>,
    commit: Commit,
    claim: Claim,
}

/// A stage under way.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Flight {
    stage: (usize, Ticket),
    released: Vec<(Activation, Ticket)>,
    sent: Sent,
    /// The store's answer is on its way back.
    is_stored: bool,
}

/// A message that nobody waits for.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
enum Late {
    Commit(Sent),
    HandOver(HandOver),
}

/// One thing that happens.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Action {
    /// A transaction makes its next call or ends its calls, or its commit reaches a queue or the store.
    Advance(usize),
    /// A plain turn runs.
    Turn(usize),
    /// A transaction hears from this grain whether all that it has seen there is stored.
    Settle(usize, usize),
    /// A grain is activated, runs a call, applies a verdict, or ends after a failed commit.
    Serve(usize),
    /// A verdict reaches a grain.
    Hear(usize, Attempt, Verdict),
    /// A node sends a stage.
    Start(usize, Ticket),
    /// A stage reaches the store, or the answer reaches its queue.
    Store(usize),
    /// A commit or a hand-over that nobody waits for arrives.
    Land(usize),
    /// Uses up one of the faults.
    Fault(Fault),
}

/// One thing that goes wrong.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fault {
    /// A grain runs a call, and the answer is lost.
    LoseAnswer(usize),
    /// An activation is lost. Its stages may still be sent.
    Crash(usize),
    /// A held grain stops waiting for the verdict of this attempt.
    GiveUp(usize, Attempt),
    /// The store or a queue does not answer a transaction in time.
    TimeOut(usize),
    /// A transaction's hand-over is refused before it reaches the queue.
    Decline(usize),
    /// The store does not answer a queue in time.
    Silence(usize),
    /// A transaction's node dies, and the grains learn that its session has ended.
    Abandon(usize),
}

impl Scenario for Transactions {
    type State = State;
    type Action = Action;

    fn begin(&self) -> State {
        let begun = |number| {
            let timestamp = Timestamp { wall_ms: 0, session: SESSION, number: number as u64 };
            Transaction::of(Attempt { timestamp, count: 0 })
        };
        let (store, verdicts, queues, due, flights, late, violated) = Default::default();
        let transactions = (0..self.programs.len() + self.turns.len()).map(begun).collect();
        let (grains, faults) = (vec![Grain::default(); self.nodes.len()], self.faults);
        let mut s =
            State { store, grains, transactions, verdicts, queues, due, flights, late, faults, violated };
        self.keys().for_each(|key| s.activate(key));
        s
    }

    fn due(&self, s: &State, actions: &mut Vec<Action>) {
        actions.extend(s.verdicts.iter().map(|&(key, attempt, verdict)| Action::Hear(key, attempt, verdict)));
        actions.extend(self.keys().filter(|key| s.grains[*key].has_work()).map(Action::Serve));
        actions.extend((0..s.flights.len()).map(Action::Store));
        actions.extend(s.due.iter().map(|&(node, stage)| Action::Start(node, stage)));
        for number in 0..self.programs.len() {
            match &s.transactions[number].phase {
                Phase::Running | Phase::Committing | Phase::Handing(_) => {
                    actions.push(Action::Advance(number))
                }
                Phase::Settling(keys, _) => {
                    let knows = |key: &&usize| s.grains[**key].has_failed || !s.grains[**key].is_ahead();
                    actions.extend(keys.iter().filter(knows).map(|key| Action::Settle(number, *key)));
                }
                Phase::Waiting | Phase::Queued(_) | Phase::Answered(_) => {}
            }
        }
        let mut turns = self.programs.len()..s.transactions.len();
        let next = turns.find(|number| s.transactions[*number].phase == Phase::Running);
        actions.extend(next.filter(|number| s.grains[self.calls(*number)[0].0].is_free()).map(Action::Turn));
    }

    fn optional(&self, s: &State, actions: &mut Vec<Action>) {
        actions.extend((0..s.late.len()).map(Action::Land));
        if s.faults == 0 {
            return;
        }
        let mut faults = Vec::from_iter((0..s.flights.len()).map(Fault::Silence));
        for (key, grain) in s.grains.iter().enumerate().filter(|(_, grain)| grain.memory.is_some()) {
            faults.extend(those([
                (grain.lock.holders().len() > 0 || grain.is_ahead(), Fault::Crash(key)),
                (grain.has_call(), Fault::LoseAnswer(key)),
            ]));
            let waits = |hold: &&Hold| grain.running.is_none() && grain.lock.is_held_by(hold.attempt);
            faults.extend(grain.holds.iter().filter(waits).map(|hold| Fault::GiveUp(key, hold.attempt)));
        }
        for (number, own) in s.transactions[..self.programs.len()].iter().enumerate() {
            let has_sent = matches!(own.phase, Phase::Committing | Phase::Handing(_) | Phase::Queued(_));
            faults.extend(those([
                (has_sent, Fault::TimeOut(number)),
                (matches!(own.phase, Phase::Handing(_)), Fault::Decline(number)),
                (own.phase == Phase::Running && !own.is_calling, Fault::Abandon(number)),
            ]));
        }
        actions.extend(faults.into_iter().map(Action::Fault));
    }

    fn apply(&self, s: &mut State, action: Action) {
        match action {
            Action::Advance(number) => self.advance(s, number),
            Action::Turn(number) => self.turn(s, number),
            Action::Settle(number, key) => self.note_settled(s, number, key),
            Action::Serve(key) => self.serve(s, key, false),
            Action::Hear(key, attempt, verdict) => {
                s.verdicts.remove(&(key, attempt, verdict));
                s.decide(key, attempt, verdict);
            }
            Action::Start(node, stage) => s.start(node, stage),
            Action::Store(at) => self.store_stage(s, at),
            Action::Land(at) => match s.late.remove(at) {
                Late::Commit(sent) => _ = self.land(s, &sent),
                Late::HandOver(hand_over) => _ = s.take(hand_over),
            },
            Action::Fault(fault) => self.inject(s, fault),
        }
        for key in self.keys().filter(|_| self.is_prompt) {
            while s.grains[key].memory.is_some() && s.grains[key].has_work() {
                self.serve(s, key, false);
            }
        }
    }

    fn properties(&self) -> Vec<Property<Search<Self>>> {
        properties::all(self.goals)
    }
}

impl Transactions {
    fn inject(&self, s: &mut State, fault: Fault) {
        s.faults -= 1;
        match fault {
            Fault::LoseAnswer(key) => self.serve(s, key, true),
            Fault::Crash(key) => s.deactivate(key, true),
            Fault::GiveUp(key, attempt) => {
                s.grains[key].give_ups += 1;
                s.decide(key, attempt, Verdict::Unknown);
            }
            Fault::TimeOut(number) => self.time_out(s, number),
            Fault::Decline(number) => self.decline(s, number),
            Fault::Silence(at) => self.time_out_stage(s, at),
            Fault::Abandon(number) => self.end(s, number, Verdict::Unknown, false),
        }
    }

    fn keys(&self) -> std::ops::Range<usize> {
        0..self.nodes.len()
    }

    fn key_of(&self, grain: &millet_core::GrainId) -> usize {
        self.keys().find(|key| super::grain(*key) == *grain).expect("it is a grain of the model")
    }

    /// A node's session has the node's number.
    fn session_of(&self, key: usize) -> SessionId {
        SessionId(self.nodes[key] as u64)
    }

    fn calls(&self, number: usize) -> &'static [(usize, Op)] {
        match number.checked_sub(self.programs.len()) {
            Some(turn) => &self.turns[turn..=turn],
            None => self.programs[number],
        }
    }

    fn has_op(&self, number: usize, op: Op) -> bool {
        self.calls(number).iter().any(|call| call.1 == op)
    }
}
