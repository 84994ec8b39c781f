//! A commit: changes of several states, of one grain or of several, that a store applies together or not at all (G8).

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;

use super::{Budget, MessageId, Outgoing, RowChange, StateStore, StoreError, Token, Version, Write};
use crate::{Epoch, GrainId, Key, ShardId, limits};

/// Parts within the limits, each for another state. Clones share the parts.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Commit {
    parts: Arc<Vec<Part>>,
}

/// One state's part in a commit.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Part {
    grain: GrainId,
    slot: String,
    shard: Option<ShardId>,
    token: Token,
    version: Version,
    change: Change,
    rows: Vec<RowChange>,
    sent: Vec<Outgoing>,
    taken: Vec<MessageId>,
    basis: Option<u64>,
}

/// What a commit does with a state.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Change {
    /// Nothing. The commit depends on what was read, so token and version must still hold.
    Check,
    /// Stores this value.
    Save(Bytes),
    /// Removes the value. Floor and version stay, and so do rows that the part does not remove.
    Clear,
}

impl Commit {
    /// A commit of these parts.
    ///
    /// # Errors
    /// `TooLarge` for too many bytes. `Invalid` for too many parts, rows or messages, for a state or row that is named
    /// twice, and for two generations of one type, of which one would fence the other.
    pub fn new(parts: Vec<Part>) -> Result<Self, StoreError> {
        Self::check(&parts).map(|()| Self { parts: Arc::new(parts) })
    }

    /// Fails as [`new`](Self::new) would.
    #[doc(hidden)]
    pub fn check(parts: &[Part]) -> Result<(), StoreError> {
        let sum = |count: fn(&Part) -> usize| parts.iter().map(count).sum::<usize>();
        let is_of_one_grain = || parts.iter().all(|part| part.grain == parts[0].grain);
        let part_limit = match parts.len() > limits::COMMIT_PARTS && !is_of_one_grain() {
            true => limits::TRANSACTION_PARTS,
            false => limits::COMMIT_PARTS,
        };
        for (what, count, limit) in [
            ("states", parts.len(), part_limit),
            ("changed rows", sum(|part| part.rows.len()), limits::COMMIT_ROWS),
            ("messages", sum(|part| part.sent.len() + part.taken.len()), limits::COMMIT_MESSAGES),
        ] {
            if count > limit {
                let why =
                    format!("it has {count} {what}, and may have {limit}; spread them over several turns");
                return Err(StoreError::Invalid(why));
            }
        }
        for (at, part) in parts.iter().enumerate() {
            part.check()?;
            if let Some(why) = parts[..at].iter().find_map(|earlier| part.conflict_with(earlier)) {
                return Err(StoreError::Invalid(why));
            }
        }
        within(sum(Part::bytes), limits::COMMIT_BYTES)
    }

    /// The parts, in the order in which they were given.
    pub fn parts(&self) -> &[Part] {
        &self.parts
    }

    /// Whether it has more parts than a build up to 0.1.1 reads.
    #[doc(hidden)]
    pub fn is_wide(&self) -> bool {
        self.parts.len() > limits::COMMIT_PARTS
    }

    /// Takes it apart again.
    pub fn into_parts(self) -> Vec<Part> {
        Arc::unwrap_or_clone(self.parts)
    }

    /// The parts that change their state.
    pub fn changes(&self) -> impl Iterator<Item = &Part> {
        self.parts.iter().filter(|part| part.change != Change::Check)
    }

    /// The receivers whose inboxes must have room: all but those that it also takes messages from.
    pub fn growing_inboxes(&self) -> BTreeSet<&GrainId> {
        self.needing_room().map(|sent| &sent.to).collect()
    }

    /// The budgets of those inboxes that must have room.
    #[doc(hidden)]
    pub fn growing_budgets(&self) -> BTreeSet<(&GrainId, Budget)> {
        self.needing_room().map(|sent| (&sent.to, Budget::of(sent.due_ms))).collect()
    }

    fn needing_room(&self) -> impl Iterator<Item = &Outgoing> {
        let takes =
            |grain: &GrainId| self.parts.iter().any(|part| !part.taken.is_empty() && part.grain == *grain);
        self.parts.iter().flat_map(|part| &part.sent).filter(move |sent| !takes(&sent.to))
    }

    /// The rule for versions, for a store that has checked all floors. `stored` has, for each part, the state's version
    /// and the epoch that wrote it. True if the commit is to be written; false if it is stored already (R3).
    ///
    /// # Errors
    /// `Version`, for the first part whose version is not the stored one.
    pub fn is_new(&self, stored: &[(Version, Epoch)]) -> Result<bool, StoreError> {
        assert_eq!(stored.len(), self.parts.len(), "one version for each part");
        let parts = || self.parts.iter().zip(stored);
        let Some((part, &(stored, _))) = parts().find(|(part, (version, _))| part.version != *version) else {
            return Ok(true);
        };
        let is_done = |(part, stored): (&Part, &(Version, Epoch))| {
            part.change == Change::Check || *stored == (part.version.next(), part.token.epoch)
        };
        match self.changes().next().is_some() && parts().all(is_done) {
            true => Ok(false),
            false => Err(StoreError::Version { given: part.version, stored }),
        }
    }
}

impl Part {
    /// A change of the state that `write` names.
    pub fn new(write: Write<'_>, change: Change) -> Self {
        let Write { grain, slot, shard, token, version } = write;
        let (grain, slot, (rows, sent, taken)) = (grain.clone(), slot.to_owned(), Default::default());
        Self { grain, slot, shard, token, version, change, rows, sent, taken, basis: None }
    }

    /// Prepares it for a commit that another node may send. `store` is that of the activation's own node.
    #[must_use]
    pub fn handed_over(self, store: &dyn StateStore) -> Self {
        Self { basis: Some(store.basis(self.write())), ..self }
    }

    /// The [basis](StateStore::basis) with which it was handed over. `None` for a part that its own node commits.
    pub fn basis(&self) -> Option<u64> {
        self.basis
    }

    /// The same part without its changes.
    #[must_use]
    pub fn to_check(&self) -> Self {
        Self { basis: self.basis, ..Self::new(self.write(), Change::Check) }
    }

    /// The same part with another change.
    #[doc(hidden)]
    #[must_use]
    pub fn with_change(self, change: Change) -> Self {
        Self { change, ..self }
    }

    /// Also changes these rows of the state, given in the order of their keys.
    #[must_use]
    pub fn with_rows(self, rows: Vec<RowChange>) -> Self {
        Self { rows, ..self }
    }

    /// Also adds these messages to their receivers' inboxes.
    #[must_use]
    pub fn with_sent(self, sent: Vec<Outgoing>) -> Self {
        Self { sent, ..self }
    }

    /// Also removes these messages from the inbox of its own grain, as far as they are there.
    #[must_use]
    pub fn with_taken(self, taken: Vec<MessageId>) -> Self {
        Self { taken, ..self }
    }

    /// The rows that it changes.
    pub fn rows(&self) -> &[RowChange] {
        &self.rows
    }

    /// Those rows without the ones that carry index entries, which come last in the part of a turn.
    #[doc(hidden)]
    pub fn table_rows(&self) -> &[RowChange] {
        &self.rows[..self.rows.partition_point(|(key, _)| !super::listing::is_reserved(key))]
    }

    /// The messages that it adds.
    pub fn sent(&self) -> &[Outgoing] {
        &self.sent
    }

    /// The messages that it removes.
    pub fn taken(&self) -> &[MessageId] {
        &self.taken
    }

    /// The state, with the token and version to check.
    pub fn write(&self) -> Write<'_> {
        Write {
            grain: &self.grain,
            slot: &self.slot,
            shard: self.shard,
            token: self.token,
            version: self.version,
        }
    }

    /// What happens to the state.
    pub fn change(&self) -> &Change {
        &self.change
    }

    /// The value that it saves, if any.
    pub fn value(&self) -> Option<&Bytes> {
        match &self.change {
            Change::Save(value) => Some(value),
            Change::Check | Change::Clear => None,
        }
    }

    /// The length of [`value`](Self::value).
    pub fn value_bytes(&self) -> usize {
        self.value().map_or(0, Bytes::len)
    }

    /// What it counts toward [`limits::COMMIT_BYTES`]: its value, its rows with their keys, its messages with their
    /// addresses.
    pub fn bytes(&self) -> usize {
        let rows = self.rows.iter().map(|(key, value)| key.len() + value.as_ref().map_or(0, Bytes::len));
        let sent = self.sent.iter().map(|Outgoing { to, body, .. }| {
            let key_bytes = if let Key::Text(text) = &to.key { text.len() } else { size_of::<u64>() };
            to.ty.as_str().len() + key_bytes + body.len()
        });
        self.value_bytes() + rows.chain(sent).sum::<usize>()
    }

    fn check(&self) -> Result<(), StoreError> {
        let row_values = || self.rows.iter().filter_map(|(_, value)| value.as_ref());
        for value in row_values().chain(self.value()).chain(self.sent.iter().map(|sent| &sent.body)) {
            within(value.len(), limits::STATE_BYTES)?;
        }
        self.rows.iter().try_for_each(|(key, _)| within(key.len(), limits::ROW_KEY_BYTES))?;
        // Only a version that rises tells a repeat from a new commit.
        let why = if self.change == Change::Check && self.rows.len() + self.sent.len() + self.taken.len() > 0
        {
            "has rows or messages, but is only checked"
        } else if self.change == Change::Clear && row_values().next().is_some() {
            "gets rows, but no value"
        } else if !self.rows.is_sorted_by(|a, b| a.0 < b.0) {
            "has rows whose keys do not rise"
        } else if self.sent.iter().any(|sent| sent.due_ms > MessageId::NEVER_MS) {
            "sends a message whose time is out of range"
        } else {
            return Ok(());
        };
        Err(StoreError::Invalid(format!("the state {:?} of {} {why}", self.slot, self.grain)))
    }

    fn conflict_with(&self, other: &Self) -> Option<String> {
        if self.grain == other.grain && self.slot == other.slot {
            return Some(format!("it names the state {:?} of {} twice", self.slot, self.grain));
        }
        let is_mixed = self.token.epoch.grant.generation != other.token.epoch.grant.generation;
        (is_mixed && self.grain.ty == other.grain.ty)
            .then(|| format!("it has two generations of {}", self.grain.ty))
    }
}

fn within(bytes: usize, limit: usize) -> Result<(), StoreError> {
    if bytes > limit { Err(StoreError::TooLarge { bytes, limit }) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{GrainType, Grant, SessionId};

    fn part(key: u64, generation: u32, bytes: usize) -> Part {
        let grain = &GrainId::new(GrainType::new("a.Grain").unwrap(), key);
        let epoch = Epoch { grant: Grant { generation, index: 1 }, activation: 1 };
        let token = Token { epoch, session: SessionId(1) };
        let write = Write { grain, slot: "s", shard: None, token, version: Version(0) };
        Part::new(write, Change::Save(vec![0; bytes].into()))
    }

    #[test]
    fn a_commit_that_no_store_could_apply_is_refused_with_its_reason() {
        let (full, rest) = (limits::STATE_BYTES, limits::COMMIT_BYTES - limits::STATE_BYTES);
        assert!(Commit::new(vec![part(1, 1, full), part(2, 1, rest)]).is_ok());
        let row = |key: usize, bytes| (key.to_be_bytes().to_vec().into(), Some(vec![0; bytes].into()));
        let table = |change, rows| vec![Part { change, ..part(1, 1, 0) }.with_rows(rows)];
        let saved = |rows| table(Change::Save(Bytes::new()), rows);
        for (parts, reason) in [
            (saved((0..10_001).map(|key| row(key, 0)).collect()), "10001 changed rows"),
            (saved(vec![row(1, full), row(2, rest)]), "limit of 6291456"),
            (saved(vec![(vec![0; 1025].into(), None)]), "limit of 1024"),
            (saved(vec![row(1, 0), row(1, 0)]), "do not rise"),
            (table(Change::Check, vec![row(1, 0)]), "only checked"),
            (table(Change::Clear, vec![row(1, 0)]), "no value"),
            (vec![part(1, 1, full), part(2, 1, rest + 1)], "limit of 6291456"),
            (vec![part(1, 1, full + 1)], "limit of 4194304"),
            (vec![part(1, 1, 0), part(2, 1, 0), part(1, 1, 0)], "twice"),
            (vec![part(1, 1, 0), part(2, 2, 0)], "two generations"),
            ((0..513).map(|key| part(key, 1, 0)).collect(), "513 states"),
            ((0..257).map(|n| Part { slot: n.to_string(), ..part(1, 1, 0) }).collect(), "257 states"),
        ] {
            let refusal = Commit::new(parts).map(drop).unwrap_err().to_string();
            assert!(refusal.contains(reason), "{refusal}");
        }
    }
}
