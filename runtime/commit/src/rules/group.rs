//! The changes of consecutive turns of one activation, merged into one commit. Pure.

use std::collections::BTreeMap;

use bytes::Bytes;
use millet_core::{
    limits,
    store::{Change, Commit, MessageId, Outgoing, Part, StoreError, Version},
};

use super::is_change;

/// A commit that can take further turns.
#[derive(Default, Debug)]
pub struct Group {
    states: Vec<Merged>,
    sent: Vec<Outgoing>,
    /// Of the rows and messages that were added. A row counts again each time.
    size: Size,
}

#[derive(Debug)]
struct Merged {
    /// Names the state, with the version that the store has before this commit.
    first: Part,
    change: Change,
    rows: BTreeMap<Bytes, Option<Bytes>>,
    taken: Vec<MessageId>,
}

#[derive(Clone, Copy, Default, Debug)]
struct Size {
    rows: usize,
    messages: usize,
    bytes: usize,
}

impl Size {
    fn with(self, part: &Part) -> Self {
        Self {
            rows: self.rows + part.rows().len(),
            messages: self.messages + part.sent().len() + part.taken().len(),
            bytes: self.bytes + part.bytes() - part.value_bytes(),
        }
    }
}

impl Group {
    /// Whether the commit stays within its limits with this turn.
    pub fn has_room_for(&self, parts: &[Part]) -> bool {
        let size = parts.iter().fold(self.size, Size::with);
        let held = self
            .states
            .iter()
            .map(|state| if let Change::Save(value) = &state.change { value.len() } else { 0 });
        let values: usize = held.chain(parts.iter().map(Part::value_bytes)).sum();
        size.rows <= limits::COMMIT_ROWS
            && size.messages <= limits::COMMIT_MESSAGES
            && size.bytes + values <= limits::COMMIT_BYTES
    }

    /// Adds a part of the next turn. If it is a change, returns the version that its state has after this commit.
    pub fn add(&mut self, part: &Part) -> Option<Version> {
        let found = self.states.iter().position(|state| state.first.write().slot == part.write().slot);
        let at = found.unwrap_or_else(|| {
            let first = Part::new(part.write(), Change::Check);
            self.states.push(Merged {
                first,
                change: Change::Check,
                rows: BTreeMap::new(),
                taken: Vec::new(),
            });
            self.states.len() - 1
        });
        debug_assert_eq!(
            part.write().token,
            self.states[0].first.write().token,
            "only one activation's parts merge"
        );
        debug_assert!(
            part.write().version <= self.states[at].first.write().version.next(),
            "a commit adds one version"
        );
        let state = Some(&mut self.states[at]).filter(|_| is_change(part))?;
        state.change = part.change().clone();
        state.rows.extend(part.rows().iter().cloned());
        state.taken.extend(part.taken());
        self.sent.extend_from_slice(part.sent());
        self.size = self.size.with(part);
        Some(state.first.write().version.next())
    }

    /// The commit. All its sends are in one part, which keeps their order.
    pub fn into_commit(mut self) -> Result<Commit, StoreError> {
        // The next activation opens every declared state, so one of them is enough to fence this commit.
        let is_fenced = self
            .states
            .iter()
            .any(|state| state.change != Change::Check && !state.first.write().slot.starts_with("millet."));
        self.states.retain(|state| state.change != Change::Check || !is_fenced);
        let parts = self.states.into_iter().map(|Merged { first, change, rows, taken }| {
            let part =
                Part::new(first.write(), change).with_rows(rows.into_iter().collect()).with_taken(taken);
            if is_change(&part) { part.with_sent(std::mem::take(&mut self.sent)) } else { part }
        });
        let parts = parts.collect();
        debug_assert!(self.sent.is_empty(), "a change carries the sends");
        Commit::new(parts)
    }
}
