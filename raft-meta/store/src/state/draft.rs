//! Works out what a write or commit changes in the engine, and whether there is room for it. `apply` has checked its
//! tokens and versions. Nothing is changed here, so a refusal leaves no trace (G8).

use std::{borrow::Cow, collections::BTreeMap, io, rc::Rc, slice};

use bytes::{Bytes, BytesMut};
use millet_core::{
    GrainId, limits,
    store::{
        Budget, Commit, MessageId, Outgoing, RowChange, StoreError, TableHeader, Token, Write,
        index::{IndexId, Phase, Registration},
        listing::{self, OWNED},
    },
};

use super::{
    keys,
    packed::Value,
    rows::{self, Extent, Head, Ledger},
    terms::{Fault, RowSource, Terms},
};
use crate::engine::Put;

/// So many more compressed bytes never count as growth, if the plain bytes do not grow.
const TOLERANCE_BYTES: u64 = 512;

/// By how much so many compressed bytes may grow without counting as growth.
pub(super) fn tolerance_bytes(stored_bytes: u64) -> u64 {
    (stored_bytes / 8).max(TOLERANCE_BYTES)
}

/// Whether the quota has caused this error.
pub fn is_over_quota(error: &StoreError) -> bool {
    matches!(error, StoreError::OverQuota(_))
}

/// What the store has of a state that is about to change.
pub(super) struct Before {
    /// Of its head.
    pub key: Bytes,
    pub head: Head,
    /// Those of its type.
    pub indexes: Rc<[Registration]>,
}

/// The changes of one operation.
pub(super) struct Draft<'a> {
    rows: &'a dyn RowSource,
    /// Of states and tables. A commit names each of them once, so none is read again.
    changes: Vec<Put>,
    /// Of messages and their counts, which can change several times.
    inboxes: BTreeMap<Bytes, Option<Bytes>>,
    /// The keys and values of index entries are cut from this, so that they share allocations.
    buffer: BytesMut,
    are_compressed: slice::Iter<'a, bool>,
    quota_bytes: u64,
    timed_limit: Option<u64>,
    /// `None` below feature level 7, where all rows must be those that older builds write.
    ledger: Option<Ledger>,
    added: Size,
    removed: Size,
}

#[derive(Default)]
struct Size {
    plain_bytes: u64,
    stored_bytes: u64,
}

impl Size {
    /// Whether replacing `old` by this is growth. A value of the same length may compress a little worse than the last.
    fn exceeds(&self, old: &Self) -> bool {
        let tolerance = tolerance_bytes(old.stored_bytes);
        self.plain_bytes > old.plain_bytes || self.stored_bytes > old.stored_bytes + tolerance
    }

    fn add_row(&mut self, key: &[u8], extent: Extent) {
        self.plain_bytes += key.len() as u64 + u64::from(extent.plain_bytes);
        self.stored_bytes += key.len() as u64 + 1 + u64::from(extent.stored_bytes);
    }

    fn add_state(&mut self, key: &[u8], head: Head, plain_bytes: Option<u64>) {
        self.plain_bytes += plain_bytes.map_or(0, |bytes| key.len() as u64 + bytes);
        self.stored_bytes += head.counted_bytes(key);
    }
}

impl<'a> Draft<'a> {
    pub fn new(rows: &'a dyn RowSource, ledger: Option<Ledger>, terms: Terms<'a>) -> Self {
        let (inboxes, added, removed) = Default::default();
        let (are_compressed, quota_bytes) = (terms.are_compressed.iter(), terms.quota_bytes);
        Self {
            rows,
            changes: Vec::with_capacity(8),
            inboxes,
            buffer: BytesMut::new(),
            are_compressed,
            quota_bytes,
            timed_limit: terms.timed_limit,
            ledger,
            added,
            removed,
        }
    }

    /// Adds a commit. `heads` has one item for each part that changes its state.
    pub fn commit(&mut self, commit: &Commit, heads: impl IntoIterator<Item = Before>) -> Result<(), Fault> {
        self.ledger.get_or_insert_default();
        for (to, budget) in commit.growing_budgets() {
            self.check_room(to, budget)?;
        }
        for (part, head) in commit.changes().zip(heads) {
            self.write(part.write(), head, part.value(), part.rows())?;
            part.taken().iter().try_for_each(|id| self.put_message(part.write().grain, *id, None))?;
        }
        for Outgoing { to, due_ms, body } in commit.changes().flat_map(|part| part.sent()) {
            let ledger = self.ledger.get_or_insert_default();
            ledger.last_message = ledger.last_message.saturating_add(1);
            let id = MessageId { due_ms: *due_ms, number: ledger.last_message };
            self.put_message(to, id, Some(Value { bytes: body.clone(), is_compressed: false }))?;
        }
        Ok(())
    }

    /// Adds the change of one state.
    pub fn write(
        &mut self,
        write: Write<'_>,
        Before { key: head_key, head: old, indexes }: Before,
        value: Option<&Bytes>,
        table: &[RowChange],
    ) -> io::Result<()> {
        let value = value.map(|bytes| self.next_value(bytes));
        if !indexes.is_empty() {
            self.follow_indexes(write, &indexes, value.as_ref(), table)?;
        }
        let row_count = old.row_count().saturating_add_signed(self.change_table(write, table)?);
        let extent = Extent { row_count, ..value.as_ref().map(Value::extent).unwrap_or_default() };
        let Token { epoch, session } = write.token;
        let (version, has_value) = (write.version.next(), value.is_some());
        let mut new = Head { floor: epoch, session, version, writer: epoch, has_value, extent: None };
        let value_key = rows::value_key(&head_key);
        if self.ledger.is_some() {
            new.extent = Some(extent);
            let before = self.plain_bytes(old, &value_key)?;
            // Erasing begins with this header, which may be a few bytes longer than the one that it replaces.
            let is_void =
                value.as_ref().and_then(|v| TableHeader::decode(&v.bytes)) == Some(TableHeader::Void);
            let after = before.filter(|_| is_void).or(has_value.then_some(extent.plain_bytes.into()));
            self.removed.add_state(&head_key, old, before);
            if is_void && table.is_empty() {
                // The rows are about to go, so the rest of a turn that clears a table may grow a little.
                self.removed.plain_bytes += row_count * head_key.len() as u64;
            }
            self.added.add_state(&head_key, new, after);
        }
        self.changes.push((head_key, Some(new.encode())));
        self.changes.push((value_key, value.map(|value| value.bytes)));
        Ok(())
    }

    /// Replaces an owner's entries in an index.
    pub fn list(&mut self, id: IndexId, owner: &[u8], new: &[u8]) -> io::Result<()> {
        let key = keys::position_key_in(&mut self.buffer, id, [&[OWNED], owner]);
        let row = self.rows.row(&key)?;
        let old = row
            .as_deref()
            .map_or(Some(&[][..]), |row| row.strip_prefix(&[0]))
            .ok_or_else(rows::unreadable)?;
        listing::replace(owner, old, new, |position, old, new| {
            let key = keys::position_key_in(&mut self.buffer, id, position);
            self.put_position(key, old, new);
        });
        Ok(())
    }

    /// Sets or removes a position of an index. It is stored as a table's row is, and never compressed.
    pub fn put_position(&mut self, key: Bytes, old: Option<&[u8]>, new: Option<&[u8]>) {
        for (size, value) in [(&mut self.removed, old), (&mut self.added, new)] {
            if let Some(bytes) = value.map(|value| value.len() as u32) {
                size.add_row(&key, Extent { plain_bytes: bytes, stored_bytes: bytes, row_count: 0 });
            }
        }
        self.changes.push((key, new.map(|value| keys::joined_in(&mut self.buffer, &[&[0], value]))));
    }

    /// The changes and the new ledger, unless they grow the store beyond its quota.
    pub fn finish(mut self) -> Result<(Vec<Put>, Option<Ledger>), StoreError> {
        self.changes.extend(self.inboxes);
        let Some(ledger) = self.ledger else { return Ok((self.changes, None)) };
        let stored_bytes = ledger
            .stored_bytes
            .saturating_add(self.added.stored_bytes)
            .saturating_sub(self.removed.stored_bytes);
        if self.added.exceeds(&self.removed) && stored_bytes > self.quota_bytes {
            return Err(StoreError::OverQuota(format!(
                "the built-in store has reached its quota of {} bytes; erase data, give the members more disk, raise `node.state_quota_bytes`, or move to PostgreSQL (docs/operate/full-disk.md)",
                self.quota_bytes
            )));
        }
        Ok((self.changes, Some(Ledger { stored_bytes, ..ledger })))
    }

    fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        self.inboxes.get(key).cloned().map_or_else(|| self.rows.row(key), Ok)
    }

    fn next_value(&mut self, bytes: &Bytes) -> Value {
        Value { bytes: bytes.clone(), is_compressed: self.are_compressed.next() == Some(&true) }
    }

    /// The plain length of a state's value, if it has one.
    fn plain_bytes(&self, head: Head, value_key: &[u8]) -> io::Result<Option<u64>> {
        Ok(match head.extent {
            _ if !head.has_value => None,
            Some(extent) => Some(extent.plain_bytes.into()),
            None => self.get(value_key)?.map(|value| value.len() as u64),
        })
    }

    /// Changes the entries of a state and of its rows. The next flags of compression are those of `table`.
    fn follow_indexes(
        &mut self,
        write: Write<'_>,
        indexes: &[Registration],
        value: Option<&Value>,
        table: &[RowChange],
    ) -> io::Result<()> {
        let mut table = Cow::from(table);
        if self.are_compressed.as_slice().contains(&true) {
            let values = table.to_mut().iter_mut().filter_map(|(key, value)| Some((key, value.as_mut()?)));
            for ((key, bytes), is_compressed) in values.zip(self.are_compressed.clone().copied()) {
                if listing::is_reserved(key) {
                    *bytes = Value { bytes: bytes.clone(), is_compressed }.unpack()?;
                }
            }
        }
        // A header is too short to be compressed, and of other values it only matters that they exist.
        let value = value.map(|value| if value.is_compressed { &[][..] } else { &value.bytes[..] });
        for index in indexes.iter().filter(|index| index.slot == write.slot && index.phase != Phase::Dropping)
        {
            for (row, listing) in listing::changes(index.id, value, &table) {
                self.list(index.id, &listing::owner(&write.grain.key, row), &listing)?;
            }
        }
        Ok(())
    }

    /// Returns the change in the number of rows.
    fn change_table(&mut self, write: Write<'_>, changes: &[RowChange]) -> io::Result<i64> {
        let mut prefix = None;
        let put = |(key, value): &RowChange| {
            let value = value.as_ref().map(|bytes| self.next_value(bytes));
            if listing::is_reserved(key) {
                return Ok(0);
            }
            let key =
                keys::joined(prefix.get_or_insert_with(|| keys::table_prefix(write.grain, write.slot)), key);
            let change = self.count_row(&key, self.row(&key)?.as_ref(), value.as_ref());
            self.changes.push((key, value.as_ref().map(Value::encode_row)));
            Ok(change)
        };
        changes.iter().map(put).sum()
    }

    fn row(&self, key: &[u8]) -> io::Result<Option<Value>> {
        self.get(key)?.as_ref().map(Value::decode_row).transpose()
    }

    /// Counts the bytes of a table's row or a message that is set or removed. Returns the change in their number.
    fn count_row(&mut self, key: &[u8], old: Option<&Value>, new: Option<&Value>) -> i64 {
        for (size, value) in [(&mut self.removed, old), (&mut self.added, new)] {
            if let Some(value) = value {
                size.add_row(key, value.extent());
            }
        }
        i64::from(new.is_some()) - i64::from(old.is_some())
    }

    fn count(&self, key: &[u8]) -> io::Result<u64> {
        self.get(key)?.map_or(Ok(0), |count| rows::decode_u64(&count))
    }

    /// The index of times has the number of messages at each, so this reads three rows at most.
    fn check_room(&self, to: &GrainId, budget: Budget) -> Result<(), Fault> {
        let (all, limit) = (self.count(&keys::message_count_key(to))?, limits::INBOX_MESSAGES as u64);
        let at = |due_ms| self.count(&keys::time_key(to, due_ms));
        let (budget, is_full) = match (budget, self.timed_limit) {
            (_, None) => (Budget::Immediate, all >= limit),
            (Budget::Immediate, Some(_)) => {
                (budget, all >= limit && at(0)? + at(MessageId::NEVER_MS)? >= limit)
            }
            (Budget::Timed, Some(limit)) => (budget, all >= limit && all.saturating_sub(at(0)?) >= limit),
        };
        if is_full { Err(budget.refusal(to).into()) } else { Ok(()) }
    }

    fn put_message(&mut self, grain: &GrainId, id: MessageId, body: Option<Value>) -> io::Result<()> {
        let key = keys::message_key(grain, id);
        // A new message has a new number, so it replaces nothing.
        let old = if body.is_some() { None } else { self.row(&key)? };
        let change = self.count_row(&key, old.as_ref(), body.as_ref());
        self.inboxes.insert(key, body.as_ref().map(Value::encode_row));
        for key in [keys::message_count_key(grain), keys::time_key(grain, id.due_ms)] {
            let count = self.count(&key)?.saturating_add_signed(change);
            self.inboxes.insert(key, (count > 0).then(|| rows::encode_u64(count)));
        }
        Ok(())
    }
}
