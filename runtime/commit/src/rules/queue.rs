//! A node's commit queue: orders staged commits, merges them (group commit), and spreads failures (Q3, Q7). Pure.
//!
//! A staged commit builds on the earlier ones of its activations, so it must be stored after them, and must fail if they
//! do. A transaction has several activations, so these dependencies form a graph. Commits that are stored as one are a
//! *stage*. Each activation has a *line*: the stages that its memory counts as stored, oldest first.
//!
//! ```plain
//! line of A:  [1] [2]      stage 1 is in flight
//! line of B:      [2]      stage 2 has a transaction of A and B; it waits for 1, and takes their further commits
//! line of C:  [3]          stage 3 shares no activation; it is in flight too, and does not fail with 1
//! ```
//!
//! Invariants:
//!
//! - A stage is sent only when it is first in all its lines (Q7).
//! - A stage takes further commits only while it is unsent and last in all its lines. So no two stages wait for each other.
//! - A stage that fails takes along every stage behind it in any line, and those behind them. None of these was sent (Q3).
//!
//! `rules/group.rs` merges the parts of a stage, and `save/queue_driver.rs` sends it.

use std::collections::{BTreeMap, VecDeque};

use millet_core::{
    sabotage,
    store::{Part, Version},
};

use super::group::Group;

/// The most transactions in one stage.
const TRANSACTIONS: usize = 1024;

/// Counts the commits that a queue has taken. A stage has the number of its first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug)]
pub struct Ticket(u64);

/// The stages of the activations `A`, with the transactions `T` that wait for them.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Queue<A, T> {
    stages: BTreeMap<Ticket, Queued<A, T>>,
    lines: BTreeMap<A, VecDeque<Ticket>>,
    last: Ticket,
}

/// Commits that are stored as one.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Stage<A, T> {
    /// Their parts.
    pub group: Group,
    /// The activations that count them as stored, each with its last commit among them.
    pub released: Vec<(A, Ticket)>,
    /// The transactions among them.
    pub transactions: Vec<T>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Queued<A, T> {
    stage: Stage<A, T>,
    /// It is under way, or another stage is behind it.
    is_closed: bool,
    /// The driver was told to send it.
    is_due: bool,
}

/// What has become of a commit.
#[derive(Debug)]
pub struct Added {
    /// Its own number.
    pub ticket: Ticket,
    /// The stage that has it.
    pub stage: Ticket,
    /// For each part that is a change, the version that its state will have.
    versions: Vec<Option<Version>>,
    /// The driver must [`start`](Queue::start) the stage.
    pub is_due: bool,
}

impl Added {
    /// The changes among the commit's parts, with their versions.
    pub fn changes<'a>(&self, parts: &'a [Part]) -> impl Iterator<Item = (&'a Part, Version)> {
        parts.iter().zip(&self.versions).filter_map(|(part, version)| Some((part, (*version)?)))
    }
}

impl<A, T> Default for Queue<A, T> {
    fn default() -> Self {
        Self { stages: BTreeMap::new(), lines: BTreeMap::new(), last: Ticket::default() }
    }
}

impl<A: Ord + Clone, T> Queue<A, T> {
    /// Takes the commit of a turn or of a transaction. The activations `released` go on as if it were stored; none of them
    /// may have been in a stage that has failed. The grains of other parts are held until the verdict.
    pub fn add(&mut self, released: &[A], parts: &[Part], transaction: Option<T>) -> Added {
        self.last.0 += 1;
        let (ticket, id) = (self.last, self.merge_last_stages(released, parts).unwrap_or(self.last));
        for activation in released {
            let line = self.lines.entry(activation.clone()).or_default();
            let last = line.back().copied();
            if last != Some(id) {
                line.push_back(id);
                last.into_iter().for_each(|last| self.queued(last).is_closed = true);
            }
        }
        debug_assert!(
            self.stages.get(&id).is_none_or(|queued| !queued.is_closed),
            "a closed stage takes no commit"
        );
        let stage = &mut self.stages.entry(id).or_insert_with(Queued::new).stage;
        for activation in released {
            match stage.released.iter_mut().find(|(known, _)| known == activation) {
                Some((_, last)) => *last = ticket,
                None => stage.released.push((activation.clone(), ticket)),
            }
        }
        stage.transactions.extend(transaction);
        let versions = parts.iter().map(|part| stage.group.add(part)).collect();
        Added { ticket, stage: id, versions, is_due: self.make_due(id) }
    }

    /// Adds a part that depends on the versions of the commit that was just added.
    pub fn amend(&mut self, added: &Added, part: &Part) {
        self.queued(added.stage).stage.group.add(part);
    }

    /// How many stages the activation is in.
    pub fn depth(&self, activation: &A) -> usize {
        self.lines.get(activation).map_or(0, VecDeque::len)
    }

    /// Takes a stage that was due, to be sent. `None` if it has merged, failed, or got behind another one since.
    pub fn start(&mut self, id: Ticket) -> Option<Stage<A, T>> {
        let is_first = self.is_first(id, self.stages.get(&id)?);
        let Queued { stage, is_closed, is_due } = self.queued(id);
        *is_due = is_first;
        if !is_first {
            return None;
        }
        *is_closed = true;
        let (mut group, transactions) =
            (std::mem::take(&mut stage.group), std::mem::take(&mut stage.transactions));
        if transactions.is_empty() {
            group.drop_needless_checks();
        }
        Some(Stage { group, released: stage.released.clone(), transactions })
    }

    /// A stage is stored. Returns those that are due now.
    pub fn finish(&mut self, id: Ticket) -> Vec<Ticket> {
        debug_assert!(
            self.stages.get(&id).is_none_or(|queued| queued.is_closed),
            "a stage is closed when it is sent"
        );
        let mut next = self.remove(id).map(|(_, next)| next).unwrap_or_default();
        next.retain(|next| self.make_due(*next));
        next
    }

    /// A stage has failed or is in doubt. Returns those that depend on it, which were never sent. The activations of all
    /// of them must end (Q2).
    pub fn fail(&mut self, id: Ticket) -> Vec<Stage<A, T>> {
        let (mut lost, mut behind) = (Vec::new(), self.remove(id).map(|(_, next)| next).unwrap_or_default());
        while let Some(id) = behind.pop() {
            if let Some((stage, next)) = self.remove(id) {
                sabotage!(Q3, let stage = Stage { released: Vec::new(), ..stage });
                behind.extend(next);
                lost.push(stage);
            }
        }
        lost
    }

    /// Merges the open stages that are last in these activations' lines, as far as there is room for `parts` too.
    fn merge_last_stages(&mut self, released: &[A], parts: &[Part]) -> Option<Ticket> {
        let mut merged = None;
        for activation in released {
            let last = self.lines.get(activation).and_then(VecDeque::back).copied();
            let Some(last) = last.filter(|last| Some(*last) != merged && self.stages[last].takes(parts))
            else {
                continue;
            };
            let into = *merged.get_or_insert(last);
            if into != last
                && self.stages[&into].stage.group.can_absorb(&self.stages[&last].stage.group, parts)
            {
                merged = Some(self.absorb(into.min(last), into.max(last)));
            }
        }
        merged
    }

    /// Both are last in all their lines, so they share no activation.
    fn absorb(&mut self, into: Ticket, other: Ticket) -> Ticket {
        debug_assert!(
            self.stages[&other]
                .stage
                .released
                .iter()
                .all(|(activation, _)| self.lines[activation].back() == Some(&other)),
            "an open stage is last in all its lines"
        );
        let other = self.stages.remove(&other).expect("a line has only queued stages").stage;
        for (activation, _) in &other.released {
            *self.lines.get_mut(activation).and_then(VecDeque::back_mut).expect("it is in the stage") = into;
        }
        let stage = &mut self.queued(into).stage;
        stage.group.absorb(other.group);
        stage.released.extend(other.released);
        stage.transactions.extend(other.transactions);
        into
    }

    /// Also returns the stages that were directly behind it.
    fn remove(&mut self, id: Ticket) -> Option<(Stage<A, T>, Vec<Ticket>)> {
        let (stage, mut next) = (self.stages.remove(&id)?.stage, Vec::new());
        for (activation, _) in &stage.released {
            let line = self.lines.get_mut(activation).expect("it is in the stage");
            let at = line.iter().position(|known| *known == id).expect("its line has the stage");
            line.remove(at);
            next.extend(line.get(at).filter(|behind| !next.contains(*behind)));
            if line.is_empty() {
                self.lines.remove(activation);
            }
        }
        Some((stage, next))
    }

    fn make_due(&mut self, id: Ticket) -> bool {
        let queued = &self.stages[&id];
        let becomes_due = !queued.is_due && self.is_first(id, queued);
        self.queued(id).is_due |= becomes_due;
        becomes_due
    }

    fn is_first(&self, id: Ticket, queued: &Queued<A, T>) -> bool {
        sabotage!(Q7, return true);
        queued.stage.released.iter().all(|(activation, _)| self.lines[activation][0] == id)
    }

    fn queued(&mut self, id: Ticket) -> &mut Queued<A, T> {
        self.stages.get_mut(&id).expect("a line has only queued stages")
    }
}

impl<A, T> Queued<A, T> {
    fn new() -> Self {
        let stage = Stage { group: Group::default(), released: Vec::new(), transactions: Vec::new() };
        Self { stage, is_closed: false, is_due: false }
    }

    fn takes(&self, parts: &[Part]) -> bool {
        !self.is_closed
            && self.stage.transactions.len() < TRANSACTIONS
            && self.stage.group.has_room_for(parts)
    }
}
