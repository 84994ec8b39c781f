//! Strict serializability of what is stored and of what is heard, and liveness.
//!
//! The instant of a transaction or turn is the arrival of its commit; those of one commit follow each other. Each must find
//! what it has read, and together they must leave what their programs would. A reader of one grain may have no commit. It
//! must have read all that was stored before, and nothing that is not stored when it answers. So it has an instant too.

use std::sync::Arc;

use millet_commit::rules::{Verdict, route};
use millet_core::store::{Budget, StoreError};
use stateright::Property;

use super::{Grain, Op, Phase, Sent, State, Transaction, Transactions};
use crate::{
    commit::{SESSION, grain, stored},
    scenario::Search,
};

/// A property.
pub const STALE_READ: &str = "g10: a commit finds what its transaction has read";
/// A property.
pub const PARTLY: &str = "g10: a commit has all of its transaction's changes, and no others";
/// A property.
pub const UNTRUE: &str = "g10: a transaction takes effect as often as its answer says";
/// A property.
pub const UNSTORED: &str = "q1: an answer shows all that was stored before, and only what is stored";
/// A property. It leaves out grains with a commit in a queue.
pub const DIFFERS: &str = "g10: a free grain has what the store has";
/// A property.
pub const STUCK: &str = "g10: at rest, every transaction has ended and every grain is free";
/// A property.
pub const STARVES: &str = "t8: the oldest transaction gives way to none";
/// A property.
pub const SPINS: &str = "t8: a transaction waits rather than retries again and again";
/// A property.
pub const OVERTAKES: &str = "q10: no reader passes an older writer that waits";
/// A property.
pub const ENDS_NEEDLESSLY: &str =
    "q7, q9: without a fault, a grain ends only once for each send to a full inbox";

/// A state without which a search would show nothing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Goal {
    /// A retried transaction commits.
    Retry,
    /// Two readers hold one grain.
    Sharing,
    /// One commit has several transactions or turns.
    Merge,
    /// A stage waits behind another one.
    Line,
    /// A transaction waits for staged changes before it goes to a queue.
    Settling,
    /// A coordinator stores a commit that a queue has declined.
    Fallback,
    /// A coordinator stores a commit after the store has refused its stage.
    Refusal,
}

type Checked = Property<Search<Transactions>>;

pub(super) fn all(goals: &[Goal]) -> Vec<Checked> {
    let always = [
        Checked::always(STALE_READ, |_, s| s.violated != Some(STALE_READ)),
        Checked::always(PARTLY, |_, s| s.violated != Some(PARTLY)),
        Checked::always(UNSTORED, |_, s| s.violated != Some(UNSTORED)),
        Checked::always(STARVES, |_, s| s.violated != Some(STARVES)),
        Checked::always(SPINS, |_, s| s.violated != Some(SPINS)),
        Checked::always(OVERTAKES, |_, s| s.violated != Some(OVERTAKES)),
        Checked::always(UNTRUE, |m, s| {
            s.transactions.iter().enumerate().all(|(number, own)| match own.phase {
                Phase::Answered(Verdict::Committed) => own.effects == u8::from(m.scenario.writes(number)),
                Phase::Answered(Verdict::Unknown) | Phase::Queued(_) => own.effects <= 1,
                Phase::Waiting if number >= m.scenario.programs.len() => own.effects <= 1,
                _ => own.effects == 0,
            })
        }),
        Checked::always(DIFFERS, |_, s| {
            let free = s.grains.iter().filter(|grain| grain.is_free() && s.depth(grain) == 0);
            free.flat_map(|grain| &grain.memory).all(|memory| memory.log == stored(&s.store, memory.key))
        }),
        Checked::always(ENDS_NEEDLESSLY, |Search { scenario, .. }, s| {
            let overflows = (0..s.transactions.len()).filter(|number| scenario.has_op(*number, Op::Overflow));
            let births = 1 + overflows.count() as u32;
            s.faults < scenario.faults || s.grains.iter().all(|grain| grain.births <= births)
        }),
        Checked::always(STUCK, |m, s| {
            let has_ended = s.transactions.iter().all(|own| matches!(own.phase, Phase::Answered(_)));
            let is_idle =
                |grain: &Grain| grain.lock.holders().len() + s.depth(grain) == 0 && !grain.is_ahead();
            (has_ended && s.grains.iter().all(is_idle)) || !m.is_at_rest(s)
        }),
    ];
    always.into_iter().chain(goals.iter().map(|goal| goal.property())).collect()
}

impl Goal {
    fn property(self) -> Checked {
        match self {
            Self::Retry => Checked::sometimes("a retried transaction commits", |_, s| {
                s.transactions.iter().any(|own| own.attempt.count > 0 && own.effects == 1)
            }),
            Self::Sharing => Checked::sometimes("readers share a grain", |_, s| {
                s.grains.iter().any(|grain| grain.holds.len() > 1)
            }),
            Self::Merge => Checked::sometimes("commits merge", |_, s| {
                s.flights.iter().any(|flight| flight.sent.claims.len() > 1)
            }),
            Self::Line => Checked::sometimes("a stage waits behind another", |_, s| {
                s.grains.iter().any(|grain| s.depth(grain) > 1)
            }),
            Self::Settling => Checked::sometimes("a hand-over waits for the other queue", |_, s| {
                s.transactions.iter().any(|own| matches!(own.phase, Phase::Settling(_, Some(_))))
            }),
            Self::Fallback => Checked::sometimes("a declined commit goes to the store", |_, s| {
                let mut direct = s.transactions.iter().filter(|own| own.phase == Phase::Committing);
                direct.any(|own| !own.was_refused && route::queue_of(&own.members.held, SESSION).is_some())
            }),
            Self::Refusal => Checked::sometimes("a refused transaction avoids the queue", |_, s| {
                s.transactions.iter().any(|own| own.phase == Phase::Committing && own.was_refused)
            }),
        }
    }
}

impl Transactions {
    /// A commit reaches the store.
    pub(super) fn land(&self, s: &mut State, Sent { commit, claims }: &Sent) -> Result<(), StoreError> {
        if claims.iter().any(|claim| self.has_op(claim.transaction, Op::Overflow)) {
            return Err(Budget::of(0).refusal(&grain(0)));
        }
        let mut serial = Vec::from_iter(self.keys().map(|key| stored(&s.store, key)));
        Arc::make_mut(&mut s.store).commit(commit)?;
        for claim in claims {
            let is_lone_reader = commit.parts().is_empty() && claim.reads.iter().flatten().count() == 1;
            let mut reads = claim.reads.iter().zip(&serial);
            if !is_lone_reader && reads.any(|(read, log)| read.as_ref().is_some_and(|read| read != log)) {
                s.violated.get_or_insert(STALE_READ);
            }
            if self.writes(claim.transaction) {
                let writes = self.calls(claim.transaction).iter().filter(|(_, op)| *op == Op::Write);
                writes.for_each(|(key, _)| serial[*key].push(claim.transaction as u8));
                s.transactions[claim.transaction].effects += 1;
            }
        }
        if self.keys().any(|key| serial[key] != stored(&s.store, key)) {
            s.violated.get_or_insert(PARTLY);
        }
        Ok(())
    }

    fn writes(&self, number: usize) -> bool {
        self.has_op(number, Op::Write) && !self.has_op(number, Op::Fail)
    }
}

impl State {
    /// Notes what the method reads, and makes its change.
    pub(super) fn run_method(&mut self, key: usize, number: usize, op: Op) {
        let (log, caller) = (&mut self.grains[key].memory().log, &mut self.transactions[number]);
        caller.has_old_read |= !log.starts_with(&stored(&self.store, key));
        caller.reads[key].get_or_insert_with(|| log.clone());
        log.extend((op != Op::Read).then_some(number as u8));
    }

    /// The caller hears the outcome. Every answer but `Unknown` may show what was read.
    pub(super) fn answer(&mut self, number: usize, verdict: Verdict) {
        let own = &mut self.transactions[number];
        let mut reads = own.reads.iter().enumerate().filter_map(|(key, read)| Some((key, read.as_ref()?)));
        let is_true =
            !own.has_old_read && reads.all(|(key, read)| stored(&self.store, key).starts_with(read));
        if verdict != Verdict::Unknown && !is_true {
            self.violated.get_or_insert(UNSTORED);
        }
        // How often it has tried no longer matters, so states that differ only in that count once.
        own.attempt.count = own.attempt.count.min(1);
        *own = Transaction {
            phase: Phase::Answered(verdict),
            effects: own.effects,
            ..Transaction::of(own.attempt)
        };
    }

    /// How many stages the grain's activation is in.
    fn depth(&self, grain: &Grain) -> usize {
        let Some(memory) = &grain.memory else { return 0 };
        self.queues.iter().map(|queue| queue.depth(&(memory.key, memory.token.epoch))).sum()
    }
}
