//! A table without its types: the rows in memory, what the turn has changed, and what its commit must hold. Pure.
//!
//! `before` has the stored JSON of every row that the turn has touched. So a commit costs what was touched, and leaves
//! out what is the same.

use std::{any::Any, collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use millet_codec::json::{
    Kept,
    known::{Known, has_id},
};
use millet_core::{
    error::beginning,
    limits,
    store::{RowChange, TableHeader, Version},
};

use crate::fields::{
    departures::{Departure, Departures, type_hash, without_version},
    key::{self, RowKey},
    moved_rows::{Carried, MovedRows, RowId, Unknown},
    paging::Paging,
    slots::Slot,
    staged_rows::Layer,
    stored::{RowValue, panic_as_error},
};

/// The rows of a table that is loaded whole. Its activation must end within a caller's deadline.
pub(crate) const WHOLE_ROWS: u64 = 100_000;
/// The stored keys and JSON of such a table. Also what one turn may touch, or one range return, of a paged table.
pub(crate) const HELD_BYTES: usize = 64 * 1024 * 1024;
/// A table with more rows is emptied by making it void, and not by naming each row in the turn's commit.
pub(crate) const CLEARED_ROWS: usize = 1000;
/// The rows that an operator is shown of an active table.
const SHOWN_ROWS: usize = 20;

/// The rows of a [`Table`](crate::fields::Table) or [`PagedTable`](crate::fields::PagedTable).
pub struct Rows {
    pub(crate) slot: Arc<Slot>,
    decode: Decode,
    pub(crate) version: Version,
    /// What the store has at `version`.
    header: Option<TableHeader>,
    /// See [`Field::may_be_swept`](super::field::Field::may_be_swept).
    pub(crate) may_be_swept: bool,
    /// The number of rows, with the turn's changes.
    pub(crate) len: usize,
    /// All rows; of a paged table only those that the turn has touched.
    pub(crate) held: BTreeMap<Bytes, Row>,
    /// The stored size of the rows that were put into `held`.
    held_bytes: usize,
    /// The touched keys. The JSON is empty for a row that a paged table has removed without reading it.
    pub(crate) before: BTreeMap<Bytes, Option<Bytes>>,
    /// The turn has removed all stored rows without touching each.
    is_cleared: bool,
    /// A change has failed, so the turn must not be stored.
    pub(crate) failure: Option<Box<str>>,
    pub(crate) departures: Option<Box<Departures>>,
    /// The key from which the rows of a table that this activation has made void are still stored.
    pub(crate) purge_from: Option<Bytes>,
    pub(crate) paging: Option<Box<Paging>>,
}

pub(crate) struct Row {
    pub(crate) pair: Box<dyn Pair>,
    /// As it was last loaded or encoded, with the fields that this build does not know. Empty for an inserted row.
    pub(crate) json: Bytes,
    /// False if `json` certainly has no such fields.
    pub(crate) has_unknown: bool,
}

/// A table's part of a commit.
pub(crate) struct RowChanges {
    pub(crate) rows: Vec<RowChange>,
    pub(crate) header: TableHeader,
}

/// A key with its value.
pub(crate) trait Pair: Any + Send + Sync {
    /// The value's JSON, with the unknown fields of `stored`.
    fn encode(&self, slot: &Slot, key: &[u8], stored: Option<&[u8]>) -> Result<Bytes, String>;
    /// `None` for a value that cannot be encoded.
    fn known(&self) -> Option<Known>;
    /// Of the value.
    fn type_name(&self) -> &'static str;
}

type Decode = fn(&Slot, &[u8], &[u8]) -> Result<Parsed, String>;
type Parsed = (Box<dyn Pair>, Option<Kept>);

impl<K: RowKey, V: RowValue> Pair for (K, V) {
    fn encode(&self, slot: &Slot, key: &[u8], stored: Option<&[u8]>) -> Result<Bytes, String> {
        read_key::<K>(slot, key)?;
        let kept = stored.map(|json| slot.decode::<V>(json)).transpose()?.and_then(|loaded| loaded.kept);
        let (json, kept) = slot.encode(&self.1, kept.as_ref())?;
        if let (Some(kept), Some(stored)) = (&kept, stored) {
            slot.note_if_inherited(stored, &json, kept);
        }
        Ok(json)
    }
    fn known(&self) -> Option<Known> {
        Known::of(&self.1).ok()
    }
    fn type_name(&self) -> &'static str {
        std::any::type_name::<V>()
    }
}

const OWN_TYPES: &str = "a table holds rows of its own types";

impl dyn Pair {
    pub(crate) fn typed<K: RowKey, V: RowValue>(&self) -> &(K, V) {
        (self as &dyn Any).downcast_ref().expect(OWN_TYPES)
    }
    pub(crate) fn value_mut<K: RowKey, V: RowValue>(&mut self) -> &mut V {
        &mut (self as &mut dyn Any).downcast_mut::<(K, V)>().expect(OWN_TYPES).1
    }
    pub(crate) fn into_typed<K: RowKey, V: RowValue>(self: Box<Self>) -> (K, V) {
        *(self as Box<dyn Any>).downcast().expect(OWN_TYPES)
    }
}

impl Rows {
    /// Whether the table could load this row.
    ///
    /// # Errors
    /// Names the row, and what is wrong with its key or value.
    pub fn fits(&self, key: &[u8], json: &[u8]) -> Result<(), String> {
        self.check_size(key, json).and_then(|()| self.parse(key, json).map(drop))
    }

    /// Whether the table could be loaded with so many rows, and so many bytes of keys and JSON.
    ///
    /// # Errors
    /// It is loaded whole, and they are too many.
    pub fn fits_size(&self, count: u64, bytes: usize) -> Result<(), String> {
        if self.paging.is_some() || (count <= WHOLE_ROWS && bytes <= HELD_BYTES) {
            return Ok(());
        }
        Err(format!(
            "table {:?} is too large to be loaded whole: it may have {WHOLE_ROWS} rows and {HELD_BYTES} bytes; \
             make it a `PagedTable`, which reads the same rows",
            self.slot.name
        ))
    }

    pub(crate) fn new<K: RowKey, V: RowValue>(slot: Arc<Slot>) -> Self {
        Self::empty(slot, |slot, key, json| {
            let (key, loaded) = (read_key::<K>(slot, key)?, slot.decode::<V>(json)?);
            Ok((Box::new((key, loaded.value)), loaded.kept))
        })
    }

    fn empty(slot: Arc<Slot>, decode: Decode) -> Self {
        let (version, header, len, held, held_bytes, before, is_cleared, failure, purge_from, paging) =
            Default::default();
        Self {
            slot,
            decode,
            version,
            header,
            may_be_swept: false,
            len,
            held,
            held_bytes,
            before,
            is_cleared,
            failure,
            departures: None,
            purge_from,
            paging,
        }
    }

    /// Takes over the stored header, and forgets all rows.
    pub(crate) fn load_header(&mut self, version: Version, value: Option<&[u8]>) -> Result<(), String> {
        let name = self.slot.name;
        let plain =
            || format!("{name:?} is stored as a plain state, not as a table; give the table another name");
        let header = value.map(|value| TableHeader::decode(value).ok_or_else(plain)).transpose()?;
        *self = Self {
            version,
            header,
            may_be_swept: header.is_none() && version > Version(0),
            paging: self.paging.take(),
            ..Self::empty(self.slot.clone(), self.decode)
        };
        self.len = self.stored_len();
        self.fits_size(self.len as u64, 0)
    }

    /// The stored rows that count. A table without any never reads, so a sweep of its empty head does not disturb it.
    pub(crate) fn stored_len(&self) -> usize {
        match self.header.filter(|_| !self.is_cleared) {
            Some(TableHeader::Rows(count)) => usize::try_from(count).unwrap_or(usize::MAX),
            Some(TableHeader::Void) | None => 0,
        }
    }

    pub(crate) fn parse(&self, key: &[u8], json: &[u8]) -> Result<Box<dyn Pair>, String> {
        self.parse_with_kept(key, json).map(|(pair, _)| pair)
    }

    #[inline]
    pub(crate) fn parse_with_kept(&self, key: &[u8], json: &[u8]) -> Result<Parsed, String> {
        panic_as_error(|| (self.decode)(&self.slot, key, json)).map_err(|why| in_row(&self.slot, key, &why))
    }

    /// Takes a stored row into memory. A paged table touches it next.
    pub(crate) fn hold(&mut self, key: Bytes, json: Bytes) -> Result<(), String> {
        self.held_bytes += key.len() + json.len();
        self.fits_size(self.held.len() as u64, self.held_bytes)?;
        if self.held_bytes > HELD_BYTES {
            let name = self.slot.name;
            return Err(format!("a turn may touch {HELD_BYTES} bytes of table {name:?}; use several turns"));
        }
        let row = self.stored_row(&key, json)?;
        self.held.insert(key, row);
        Ok(())
    }

    pub(crate) fn stored_row(&self, key: &[u8], json: Bytes) -> Result<Row, String> {
        let (pair, kept) = self.parse_with_kept(key, &json)?;
        Ok(Row { pair, json, has_unknown: kept.is_some() })
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<&dyn Pair> {
        self.held.get(key).map(|row| &*row.pair)
    }

    pub(crate) fn get_mut(&mut self, key: Bytes) -> Option<&mut dyn Pair> {
        let row = self.held.get_mut(&key)?;
        self.before.entry(key).or_insert_with(|| Some(row.json.clone()));
        Some(&mut *row.pair)
    }

    pub(crate) fn insert(&mut self, key: Bytes, pair: Box<dyn Pair>) -> Option<Box<dyn Pair>> {
        let old = self.held.insert(key.clone(), Row { pair, json: Bytes::new(), has_unknown: false });
        if let Some(old) = old.as_ref().filter(|_| self.slot.has_unknown()) {
            self.depart(&key, old, self.carry(&key, old), true);
        }
        let (old, json) = old.map(|row| (row.pair, row.json)).unzip();
        self.before.entry(key).or_insert(json);
        self.len += usize::from(old.is_none());
        old
    }

    pub(crate) fn remove(&mut self, key: Bytes) -> Option<Box<dyn Pair>> {
        let row = self.held.remove(&key)?;
        self.depart(&key, &row, self.carry(&key, &row), false);
        self.before.entry(key).or_insert(Some(row.json));
        self.len = self.len.saturating_sub(1);
        Some(row.pair)
    }

    /// Remembers a row that has left its key, in case the turn puts it elsewhere.
    pub(crate) fn depart(&mut self, key: &Bytes, row: &Row, carried: Option<RowId>, is_overwritten: bool) {
        if self.slot.has_unknown() && !row.json.is_empty() {
            self.departures.get_or_insert_default().0.push(Departure {
                key: key.clone(),
                json: row.json.clone(),
                ty: type_hash(row.pair.type_name()),
                has_unknown: row.has_unknown,
                is_overwritten,
                carried,
                is_taken: false,
            });
        }
    }

    /// Gives a row to the running transaction, if another grain may see it and could recognise it.
    pub(crate) fn carry(&self, key: &[u8], row: &Row) -> Option<RowId> {
        let moved_rows = MovedRows::current()
            .filter(|_| !self.slot.is_secret() && !self.slot.name.starts_with("millet."))?;
        let stored = without_version(&self.slot, &row.json)
            .filter(|json| moved_rows.has_room(json.len()) && has_id(json))?;
        let (ty, unknown) = (type_hash(row.pair.type_name()), self.unknown_in(key, row));
        Some(moved_rows.add(Carried { ty, stored, unknown, is_taken: false }))
    }

    fn unknown_in(&self, key: &[u8], row: &Row) -> Option<Box<Unknown>> {
        let (pair, kept) = row.has_unknown.then(|| self.parse_with_kept(key, &row.json))?.ok()?;
        let fields = self.slot.listed(&kept?.all());
        Some(Box::new(Unknown { known: pair.known()?.json, table: self.slot.name.into(), fields }))
    }

    /// Removes a row of a paged table that is stored, unless the turn has touched it.
    pub(crate) fn remove_unread(&mut self, key: Bytes) {
        if self.before.contains_key(&key) {
            return drop(self.remove(key));
        }
        self.before.insert(key, Some(Bytes::new()));
        self.len = self.len.saturating_sub(1);
    }

    /// Removes the rows in memory, and the `stored` ones.
    pub(crate) fn clear(&mut self, stored: Vec<Bytes>) {
        let held = std::mem::take(&mut self.held);
        held.iter()
            .filter(|(_, row)| row.has_unknown)
            .for_each(|(key, row)| self.depart(key, row, None, false));
        let held = held.into_iter().map(|(key, row)| (key, row.json));
        for (key, json) in held.chain(stored.into_iter().map(|key| (key, Bytes::new()))) {
            self.before.entry(key).or_insert(Some(json));
        }
        self.len = 0;
        // Finishes a removal that was interrupted.
        self.is_cleared |= self.header == Some(TableHeader::Void);
    }

    /// Removes all rows of a paged table without knowing their keys.
    pub(crate) fn clear_unread(&mut self) {
        self.slot.note_unread_dropped();
        (self.held, self.before, self.len, self.is_cleared) = (BTreeMap::new(), BTreeMap::new(), 0, true);
    }

    #[inline]
    pub(crate) fn is_dirty(&self) -> bool {
        !self.before.is_empty() || self.is_cleared || self.failure.is_some()
    }

    /// Encodes what the turn has changed.
    pub(crate) fn changes(&mut self) -> Result<RowChanges, String> {
        self.failure.as_deref().map_or(Ok(()), Err)?;
        if self.is_cleared && self.len > 0 && self.header != Some(TableHeader::Void) {
            return Err(format!(
                "table {:?} had more than {CLEARED_ROWS} rows, so the turn that clears it cannot add any; add them in the next",
                self.slot.name
            ));
        }
        let mut rows = Vec::new();
        for (key, was) in &self.before {
            let mut json = None;
            if let Some(row) = self.held.get_mut(key) {
                let stored = row.has_unknown.then_some(&row.json[..]);
                row.json = panic_as_error(|| row.pair.encode(&self.slot, key, stored))
                    .map_err(|why| in_row(&self.slot, key, &why))?;
                let json = json.insert(row.json.clone());
                self.check_size(key, json)?;
            }
            if json != *was {
                rows.push((key.clone(), json));
            }
        }
        self.fits_size(self.len as u64, self.bytes_when_saved())?;
        Ok(match self.becomes_void() {
            true => RowChanges { rows: Vec::new(), header: TableHeader::Void },
            false => RowChanges { rows, header: TableHeader::Rows(self.len as u64) },
        })
    }

    /// The store has accepted [`changes`](Self::changes).
    pub(crate) fn mark_saved(&mut self, version: Version) {
        if let Some(departures) = self.departures.take() {
            for row in departures.0.iter().filter(|row| row.has_unknown && row.carried.is_none()) {
                if let Ok((_, Some(kept))) = self.parse_with_kept(&row.key, &row.json) {
                    self.slot.note_dropped(&kept.all());
                }
            }
        }
        (self.header, self.purge_from) = match self.becomes_void() {
            true => (Some(TableHeader::Void), Some(Bytes::new())),
            false => (Some(TableHeader::Rows(self.len as u64)), None),
        };
        (self.version, self.held_bytes, self.is_cleared) = (version, self.bytes_when_saved(), false);
        let touched = std::mem::take(&mut self.before);
        let Some(paging) = &mut self.paging else { return };
        let held = std::mem::take(&mut self.held);
        if self.len == 0 {
            return paging.clear();
        }
        for (key, was) in &touched {
            paging.put(key, held.get(key).map(|row| &row.json[..]), was.is_some());
        }
    }

    /// Precedes [`mark_saved`](Self::mark_saved) if the store may lack these rows. Reads see them while the layer lives.
    pub(crate) fn mark_staged(&mut self, version: Version, rows: &[RowChange]) -> Option<Arc<Layer>> {
        self.paging.as_mut()?.staged_rows.add(self.version, version, rows)
    }

    /// [`changes`](Self::changes) has found none.
    pub(crate) fn mark_unchanged(&mut self) {
        let stored = (self.header, self.purge_from.take());
        self.mark_saved(self.version);
        (self.header, self.purge_from) = stored;
    }

    /// Rolls back all changes since the last save (T9).
    pub(crate) fn restore(&mut self) -> Result<(), String> {
        let before = std::mem::take(&mut self.before);
        (self.is_cleared, self.failure, self.departures) = (false, None, None);
        if self.paging.is_some() {
            (self.held, self.held_bytes, self.len) = (BTreeMap::new(), 0, self.stored_len());
            return Ok(());
        }
        for (key, was) in before {
            match was {
                Some(json) => self.held.insert(key.clone(), self.stored_row(&key, json)?),
                None => self.held.remove(&key),
            };
        }
        self.len = self.held.len();
        Ok(())
    }

    /// Whether the turn adds rows to a void table, whose old ones must be removed first.
    pub(crate) fn refills_void(&self) -> bool {
        self.header == Some(TableHeader::Void) && self.len > 0
    }

    /// The old rows of a void table are gone, and so is its header.
    pub(crate) fn mark_emptied(&mut self, version: Version) {
        self.mark_purged(version, None);
        self.is_cleared = false;
    }

    /// Whether [`purge_some`](crate::save::purge::purge_some) has work.
    pub fn needs_purge(&self) -> bool {
        self.purge_from.is_some()
    }

    /// A page of a void table's rows is gone. Without a `rest`, so is its header.
    pub(crate) fn mark_purged(&mut self, version: Version, rest: Option<Bytes>) {
        self.header = self.header.filter(|_| rest.is_some());
        (self.version, self.purge_from) = (version, rest);
    }

    /// JSON for operators, of at most `limit` bytes: the number of rows, and the first of those in memory.
    pub(crate) fn summary(&self, limit: usize) -> Result<String, String> {
        let mut json = format!(r#"{{"millet.rows":{}"#, self.len);
        for (key, row) in self.held.iter().take(SHOWN_ROWS) {
            let key = millet_codec::json::write(&key::show(key), millet_codec::json::Form::Stored)
                .map_err(|e| e.to_string())?;
            if row.json.is_empty() || json.len() + key.len() + row.json.len() + ",:}".len() > limit {
                break;
            }
            json += &format!(",{key}:{}", String::from_utf8_lossy(&row.json));
        }
        let no_room = || format!("table {:?} is not shown: the other states take all room", self.slot.name);
        Some(json + "}").filter(|json| json.len() <= limit).ok_or_else(no_room)
    }

    fn becomes_void(&self) -> bool {
        self.len == 0 && (self.is_cleared || self.stored_len() > CLEARED_ROWS)
    }

    fn bytes_when_saved(&self) -> usize {
        if self.paging.is_some() {
            return 0;
        }
        self.before.iter().fold(self.held_bytes, |bytes, (key, was)| {
            let size = |json: &Bytes| key.len() + json.len();
            bytes + self.held.get(key).map_or(0, |row| size(&row.json)) - was.as_ref().map_or(0, size)
        })
    }

    pub(crate) fn check_size(&self, key: &[u8], json: &[u8]) -> Result<(), String> {
        for (what, bytes, limit) in
            [("key", key.len(), limits::ROW_KEY_BYTES), ("value", json.len(), limits::STATE_BYTES)]
        {
            if bytes > limit {
                let name = self.slot.name;
                return Err(in_row(
                    &self.slot,
                    key,
                    &format!("a {what} of table {name:?} may have {limit} bytes, not {bytes}"),
                ));
            }
        }
        Ok(())
    }
}

pub(crate) fn read_key<K: RowKey>(slot: &Slot, key: &[u8]) -> Result<K, String> {
    let other =
        || format!("the key in table {:?} cannot be read as {}", slot.name, std::any::type_name::<K>());
    K::from_stored(key).ok_or_else(other)
}

pub(crate) fn in_row(slot: &Slot, key: &[u8], why: &str) -> String {
    format!("row {}: {why}", slot.quote(beginning(&key::show(key), 100)))
}
