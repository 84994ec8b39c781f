//! Group commit: merges the changes of consecutive turns and transactions into one commit (Q4). Pure.
//!
//! A merged state has the version that the first change builds on, and the last value. So its version rises by one, however
//! many turns share the commit. Only parts of the same activation are merged.

use millet_core::{
    limits, sabotage,
    store::{Change, Commit, MessageId, Outgoing, Part, RowChange, StoreError, Version},
};

use super::is_change;

/// A commit that can take further ones.
#[derive(Clone, PartialEq, Eq, Hash, Default, Debug)]
pub struct Group {
    states: Vec<Merged>,
    size: Size,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Merged {
    /// Names the state, with the version that the store has before this commit.
    first: Part,
    change: Change,
    /// In the order of their turns. Of one key, the last counts.
    rows: Vec<RowChange>,
    /// One state has all sends of its grain, which keeps their order.
    sent: Vec<Outgoing>,
    taken: Vec<MessageId>,
}

/// A row counts again each time that it changes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
struct Size {
    rows: usize,
    messages: usize,
    bytes: usize,
}

impl Group {
    /// Whether these parts build on what it has, and the commit stays within its limits with them.
    pub fn has_room_for(&self, parts: &[Part]) -> bool {
        let follows = |part| self.admits(part, |state| state.version() == part.write().version);
        let new_count = || parts.iter().filter(|part| self.position(part).is_none()).count();
        let fits = |more| self.states.len() + more <= limits::COMMIT_PARTS;
        parts.iter().map(Size::of).fold(self.size, Size::plus).fits()
            && (fits(parts.len()) || fits(new_count()))
            && parts.iter().all(follows)
    }

    /// Whether the two can be one commit that has room for `parts`, given that each has room for them.
    pub fn can_absorb(&self, other: &Self, parts: &[Part]) -> bool {
        // Neither builds on the other, so they may share only a state that both have read.
        let agrees =
            |theirs: &Merged| self.admits(&theirs.first, |own| own == theirs && own.change == Change::Check);
        parts.iter().map(Size::of).fold(self.size.plus(other.size), Size::plus).fits()
            && self.states.len() + other.states.len() + parts.len() <= limits::COMMIT_PARTS
            && other.states.iter().all(agrees)
    }

    /// Adds all of another group.
    pub fn absorb(&mut self, mut other: Self) {
        other.states.retain(|state| self.position(&state.first).is_none());
        self.states.append(&mut other.states);
        self.size = self.size.plus(other.size);
    }

    /// Adds a part of the next turn. If it is a change, returns the version that its state has after this commit.
    pub fn add(&mut self, part: &Part) -> Option<Version> {
        let at = self.position(part).unwrap_or_else(|| {
            let (rows, sent, taken) = Default::default();
            self.states.push(Merged { first: part.to_check(), change: Change::Check, rows, sent, taken });
            self.states.len() - 1
        });
        let state = is_change(part).then_some(&mut self.states[at])?;
        self.size = self.size.plus(Size::of(part));
        if let Change::Save(replaced) = std::mem::replace(&mut state.change, part.change().clone()) {
            self.size.bytes -= replaced.len();
        }
        state.rows.extend_from_slice(part.rows());
        state.taken.extend(part.taken());
        if !part.sent().is_empty() {
            let has_sent =
                |state: &Merged| !state.sent.is_empty() && state.first.write().grain == part.write().grain;
            let carrier = self.states.iter().position(has_sent).unwrap_or(at);
            self.states[carrier].sent.extend_from_slice(part.sent());
        }
        Some(self.states[at].version())
    }

    /// For the turns of one activation. The next one opens every declared state, so one of them fences the commit.
    pub fn drop_needless_checks(&mut self) {
        let changes = |state: &Merged| state.change != Change::Check;
        if self.states.iter().any(|state| changes(state) && !state.first.write().slot.starts_with("millet."))
        {
            self.states.retain(changes);
        }
    }

    /// The commit.
    pub fn into_commit(self) -> Result<Commit, StoreError> {
        let parts = self.states.into_iter().map(|Merged { first, change, mut rows, sent, taken }| {
            rows.reverse();
            rows.sort_by(|a, b| a.0.cmp(&b.0));
            rows.dedup_by(|a, b| a.0 == b.0);
            first.with_change(change).with_rows(rows).with_sent(sent).with_taken(taken)
        });
        Commit::new(parts.collect())
    }

    fn position(&self, part: &Part) -> Option<usize> {
        let new = part.write();
        let mut known = self.states.iter().map(|state| state.first.write());
        known.position(|own| own.grain == new.grain && own.slot == new.slot)
    }

    /// A commit has one activation of a grain and one generation of a type. `agrees` judges the part's own state.
    fn admits(&self, part: &Part, agrees: impl Fn(&Merged) -> bool) -> bool {
        sabotage!(Q4, return true);
        let new = part.write();
        self.states.iter().all(|state| {
            let own = state.first.write();
            if own.grain == new.grain {
                return own.token == new.token && (own.slot != new.slot || agrees(state));
            }
            own.token.epoch.grant.generation == new.token.epoch.grant.generation
                || own.grain.ty != new.grain.ty
        })
    }
}

impl Merged {
    /// After this commit.
    fn version(&self) -> Version {
        let before = self.first.write().version;
        if self.change == Change::Check { before } else { before.next() }
    }
}

impl Size {
    fn of(part: &Part) -> Self {
        Self {
            rows: part.rows().len(),
            messages: part.sent().len() + part.taken().len(),
            bytes: part.bytes(),
        }
    }

    fn plus(self, other: Self) -> Self {
        Self {
            rows: self.rows + other.rows,
            messages: self.messages + other.messages,
            bytes: self.bytes + other.bytes,
        }
    }

    fn fits(self) -> bool {
        self.rows <= limits::COMMIT_ROWS
            && self.messages <= limits::COMMIT_MESSAGES
            && self.bytes <= limits::COMMIT_BYTES
    }
}
