//! The indexes of a state or table: their functions, and the rows by which a commit brings their entries along (K1).
//! `millet_core::store::listing` has the form of those rows. The crate's `indexes` fills and queries.
//!
//! A state remembers the record of its last save. While that stays the same, a save only says so, and the store has nothing
//! to do. A table's changed rows always bring their records.

use std::{
    any::Any,
    collections::BTreeSet,
    iter,
    sync::atomic::{AtomicBool, Ordering},
};

use bytes::Bytes;
use millet_codec::json::{self, Form, Kept};
use millet_core::{
    error::beginning,
    store::{
        Change, RowChange, Version,
        index::IndexId,
        listing::{self, RECORD, SAME},
    },
};
use serde::Serialize;

use super::{
    field::{Field, Mode, StateOrTable},
    key::{self, RowKey},
    paged::PagedTable,
    rows::Rows,
    slots::Slot,
    stored::{RowValue, panic_as_error},
    whole::Table,
};

/// The most bytes of an index's key, and of the key of an indexed row. With a grain's key, both must fit into an entry of
/// PostgreSQL's B-tree.
pub const KEY_BYTES: usize = 512;
/// The most keys of one value in one index. Each is written by every save that changes the projection.
pub const KEYS: usize = 64;
/// The most bytes of a projection's JSON, which every entry repeats.
pub const SHOWN_BYTES: usize = 1024;
/// One save of so many brings its record in any case. That ends the mark of a state that changes too often for a repair.
/// Such a state saves every few milliseconds. A shorter period puts a record into most groups of PostgreSQL's saves.
const FULL_PERIOD: u64 = 256;

/// What names an index. Its entries are filled anew if anything but `is_unique` changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct IndexName {
    /// The grains' type.
    pub ty: &'static str,
    /// The stored name of the state or table.
    pub state: &'static str,
    /// Its own name.
    pub name: &'static str,
    /// The program raises it when the function changes.
    pub version: u32,
    /// Whether each key must be claimed (K4).
    pub is_unique: bool,
}

/// A key of a unique index that the running transaction has claimed for its grain.
pub type Claim = (IndexId, Bytes);

/// What `#[index]` can stand on.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot have an #[index]",
    note = "put it on a `Persistent<T>`, a `Table<K, V>` or a `PagedTable<K, V>`"
)]
pub trait Indexable: StateOrTable {
    /// What an index's function gets: a state's value, or a row's key and value.
    type Value: Any;
    /// Parses a stored state or row.
    fn decode(slot: &Slot, row: &[u8], json: &[u8]) -> Result<Self::Value, String>;
    /// The value of a plain state, and what it remembers.
    fn open(_field: &mut dyn Field) -> Option<(&dyn Any, &mut Remembered)> {
        None
    }
}

/// One index, without the program's types.
pub struct Definition {
    pub(crate) name: IndexName,
    pub(crate) id: IndexId,
    entries: Box<Entries>,
}

/// Returns a value's keys, but at most one more than it may have, and its projection.
type Entries = dyn Fn(&dyn Any) -> (Vec<Bytes>, Result<String, json::Error>) + Send + Sync;
type Open = fn(&mut dyn Field) -> Option<(&dyn Any, &mut Remembered)>;
type Decode = fn(&Slot, &[u8], &[u8]) -> Result<Box<dyn Any>, String>;

/// The indexes of one slot.
pub struct Indexes {
    pub(crate) all: Vec<Definition>,
    pub(crate) is_table: bool,
    decode: Decode,
    open: Open,
    /// The value of the row [`SAME`]. Each save copies it, because all threads would contend for a count of references.
    ids: Vec<u8>,
    /// The store is known to have indexes. An earlier release would take records for the rows of a table.
    is_known: AtomicBool,
}

/// What a plain state remembers of its stored value. Most states have none of it, and millions of them may be idle.
#[derive(Default)]
pub struct Remembered(Option<Box<Rare>>);

#[derive(Default)]
struct Rare {
    kept: Option<Kept>,
    /// Of the value that memory counts as stored.
    stored: Record,
    /// Of the value that was encoded last, which may never be stored.
    encoded: Record,
    /// That record equals the stored one, so `encoded` has no bytes.
    is_same: bool,
}

#[derive(Clone, Default)]
struct Record {
    bytes: Option<Bytes>,
    /// False if its commit has not brought it along. That commit may be merged with the next.
    is_told: bool,
}

impl IndexName {
    /// Its id in the store.
    pub fn id(&self) -> IndexId {
        let Self { ty, state, name, version, is_unique: _ } = self;
        IndexId(xxhash_rust::xxh3::xxh3_64(format!("{ty} {name} {version} {state}").as_bytes()))
    }
}

impl Definition {
    /// An index of the values `V`.
    pub fn new<V: Any, K: RowKey, P: Serialize + 'static, I: IntoIterator<Item = K> + 'static>(
        name: IndexName,
        keys: fn(&V) -> I,
        show: fn(&V) -> P,
    ) -> Self {
        let entries = move |value: &dyn Any| {
            let value = value.downcast_ref().expect("an index gets the values of its own field");
            let keys = keys(value).into_iter().take(KEYS + 1).map(|key| key::encode(&key)).collect();
            (keys, json::write(&show(value), Form::Stored))
        };
        Self { name, id: name.id(), entries: Box::new(entries) }
    }

    /// Appends a value's listing.
    fn list(&self, value: &dyn Any, listing: &mut Vec<u8>) -> Result<(), String> {
        let (mut keys, shown) = (self.entries)(value);
        let name = self.name.name;
        if keys.len() > KEYS {
            return Err(format!(
                "a value may have {KEYS} keys in the index {name}; give it fewer, or use a table"
            ));
        }
        let shown =
            shown.map_err(|error| format!("the projection of the index {name} has no JSON: {error}"))?;
        keys.sort_unstable();
        keys.dedup();
        for key in keys {
            for (what, bytes, limit) in
                [("key", key.len(), KEY_BYTES), ("projection", shown.len(), SHOWN_BYTES)]
            {
                if bytes > limit {
                    return Err(format!(
                        "a {what} of the index {name} may have {limit} bytes, not {bytes}; shorten it"
                    ));
                }
            }
            listing::push_entry(listing, &key, if shown == "null" { &[] } else { shown.as_bytes() });
        }
        Ok(())
    }

    /// The keys that a record has in this index.
    pub(crate) fn keys_in(&self, record: &Bytes) -> Vec<Bytes> {
        let listing = listing::listing_in(record, self.id).unwrap_or_default();
        listing::entries(&listing).map(|(head, _)| listing.slice_ref(&head[1..head.len() - 1])).collect()
    }
}

impl Slot {
    /// Its indexes, once a grain has declared them.
    #[inline]
    pub(crate) fn indexes(&self) -> Option<&Indexes> {
        self.indexes.get()?.downcast_ref()
    }
}

impl Indexes {
    /// Gives the slot of `field` its indexes, unless an earlier grain has. An error says why it cannot have them.
    pub fn declare<F: Indexable>(field: &mut F, all: fn() -> Vec<Definition>) -> Result<(), String> {
        let decode: Decode = |slot, row, json| Ok(Box::new(F::decode(slot, row, json)?));
        Self::declare_any(field.as_state_or_table(), all, decode, F::open)
    }

    fn declare_any(
        field: &mut dyn Field,
        all: fn() -> Vec<Definition>,
        decode: Decode,
        open: Open,
    ) -> Result<(), String> {
        if field.slot().indexes().is_some() {
            return Ok(());
        }
        let (all, is_table, state) = (all(), field.table().is_some(), field.slot().name);
        if field.slot().is_secret() {
            return Err(format!("an index would show the secret state {state:?}; index another state"));
        }
        if field.mode() != Mode::Through && all.iter().any(|index| index.name.is_unique) {
            return Err(format!("state {state:?} has a unique index, so it must be write-through"));
        }
        let ids = all.iter().flat_map(|index| index.id.0.to_be_bytes()).collect();
        let indexes = Self { all, is_table, decode, open, ids, is_known: false.into() };
        field.slot().indexes.get_or_init(|| Box::new(indexes));
        Ok(())
    }

    /// From now on, commits bring their entries.
    pub(crate) fn note_known(&self) {
        self.is_known.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_known(&self) -> bool {
        self.is_known.load(Ordering::Relaxed)
    }

    /// The listing of a stored state or row in one index.
    pub(crate) fn listing(
        &self,
        slot: &Slot,
        index: &Definition,
        row: &[u8],
        json: &[u8],
    ) -> Result<Bytes, String> {
        check_row_key(slot, row)?;
        let mut listing = Vec::new();
        panic_as_error(|| index.list(&*(self.decode)(slot, row, json)?, &mut listing))?;
        Ok(listing.into())
    }

    /// The record of a stored state or row. `None` if its type cannot read it.
    pub(crate) fn stored_record(
        &self,
        slot: &Slot,
        row: &[u8],
        json: &[u8],
    ) -> Result<Option<Bytes>, String> {
        let Ok(value) = panic_as_error(|| (self.decode)(slot, row, json)) else { return Ok(None) };
        check_row_key(slot, row)?;
        panic_as_error(|| self.record(&*value)).map(|record| Some(record.into()))
    }

    /// A field has been loaded, with a value or without.
    pub(crate) fn note_loaded(&self, field: &mut dyn Field, has_value: bool) {
        if let Some((value, remembered)) = (self.open)(field) {
            let bytes =
                has_value.then(|| panic_as_error(|| self.record(value)).ok()).flatten().map(Bytes::from);
            remembered.0.get_or_insert_default().stored = Record { bytes, is_told: true };
        }
    }

    /// What was encoded last of a field is stored, or staged.
    pub(crate) fn note_saved(&self, field: &mut dyn Field) {
        if let Some(rare) = (self.open)(field).and_then(|(_, remembered)| remembered.0.as_mut()) {
            let Record { bytes, is_told } = std::mem::take(&mut rare.encoded);
            let bytes = if std::mem::take(&mut rare.is_same) { rare.stored.bytes.take() } else { bytes };
            rare.stored = Record { bytes, is_told };
        }
    }

    /// The rows that bring the entries of a field's change, which has these `rows` if it is a table.
    ///
    /// # Errors
    /// A value is beyond a limit, or has a new unique key that is not among the `claims`.
    pub(crate) fn rows(
        &self,
        field: &mut dyn Field,
        (change, rows): (&Change, &[RowChange]),
        claims: &[Claim],
    ) -> Result<Vec<RowChange>, String> {
        let (version, is_told) = (field.version(), self.is_known());
        let mut brought = match field.table() {
            Some(table) => self.of_table(table, rows, claims)?,
            None => self.of_state(field, (change, version), is_told, claims)?,
        };
        brought.retain(|_| is_told);
        Ok(brought)
    }

    fn of_state(
        &self,
        field: &mut dyn Field,
        (change, version): (&Change, Version),
        is_told: bool,
        claims: &[Claim],
    ) -> Result<Vec<RowChange>, String> {
        let (value, remembered) = (self.open)(field).expect("a field that is no table is a state");
        let rare = remembered.0.get_or_insert_default();
        let (same_key, record_key) = (Bytes::from_static(SAME), Bytes::from_static(RECORD));
        if *change == Change::Clear {
            (rare.encoded, rare.is_same) = Default::default();
            // They replace those of an earlier turn in the same commit.
            return Ok(vec![(same_key, None), (record_key, None)]);
        }
        let record = self.record(value)?;
        rare.is_same = rare.stored.bytes.as_deref() == Some(&record[..]);
        rare.encoded = Record { bytes: None, is_told };
        if rare.is_same && rare.stored.is_told && !version.0.is_multiple_of(FULL_PERIOD) {
            return Ok(vec![(same_key, Some(Bytes::copy_from_slice(&self.ids)))]);
        }
        let record = Bytes::from(record);
        if !rare.is_same {
            self.check_claims(iter::once(&record), || Vec::from_iter(rare.stored.bytes.clone()), claims)?;
            rare.encoded.bytes = Some(record.clone());
        }
        Ok(vec![(record_key, Some(record))])
    }

    fn of_table(&self, table: &Rows, rows: &[RowChange], claims: &[Claim]) -> Result<Vec<RowChange>, String> {
        // A key may move from one row to another.
        let before = || {
            let stored = table.before.iter().filter_map(|(key, json)| Some((key, json.as_ref()?)));
            stored.filter_map(|(key, json)| self.stored_record(&table.slot, key, json).ok()?).collect()
        };
        let mut brought = Vec::new();
        for (key, pair) in rows.iter().filter_map(|(key, _)| Some((key, table.get(key)?))) {
            check_row_key(&table.slot, key)?;
            brought.push((record_key(key), Some(self.record(pair)?.into())));
        }
        self.check_claims(brought.iter().filter_map(|(_, record)| record.as_ref()), before, claims)?;
        Ok(brought)
    }

    fn record(&self, value: &dyn Any) -> Result<Vec<u8>, String> {
        let mut record = Vec::with_capacity(64);
        for index in &self.all {
            listing::push_listing(&mut record, index.id, |listing| index.list(value, listing))?;
        }
        Ok(record)
    }

    /// Refuses a unique key in the new `records` that none had `before`, unless the transaction has claimed it (K4).
    fn check_claims<'a>(
        &self,
        records: impl Iterator<Item = &'a Bytes> + Clone,
        before: impl Fn() -> Vec<Bytes>,
        claims: &[Claim],
    ) -> Result<(), String> {
        for index in self.all.iter().filter(|index| index.name.is_unique) {
            let had = BTreeSet::from_iter(before().iter().flat_map(|record| index.keys_in(record)));
            let is_new = |key: &Bytes| !had.contains(key) && !claims.contains(&(index.id, key.clone()));
            if let Some(key) = records.clone().flat_map(|record| index.keys_in(record)).find(is_new) {
                return Err(format!(
                    "the key {} of the unique index {} is not claimed; call `{}.claim(ctx, &key)` in the same #[transaction]",
                    beginning(&key::show(&key), 100),
                    index.name.name,
                    index.name.name.to_uppercase()
                ));
            }
        }
        Ok(())
    }
}

impl Remembered {
    /// The stored fields that this build does not know.
    pub fn kept(&self) -> Option<&Kept> {
        self.0.as_ref()?.kept.as_ref()
    }

    /// Replaces them.
    pub fn keep(&mut self, kept: Option<Kept>) {
        if kept.is_some() || self.0.is_some() {
            self.0.get_or_insert_default().kept = kept;
        }
    }
}

impl<K: RowKey, V: RowValue> Indexable for Table<K, V> {
    type Value = (K, V);
    fn decode(slot: &Slot, row: &[u8], json: &[u8]) -> Result<(K, V), String> {
        Ok((super::rows::read_key(slot, row)?, slot.decode(json)?.value))
    }
}

impl<K: RowKey, V: RowValue> Indexable for PagedTable<K, V> {
    type Value = (K, V);
    fn decode(slot: &Slot, row: &[u8], json: &[u8]) -> Result<(K, V), String> {
        <Table<K, V> as Indexable>::decode(slot, row, json)
    }
}

/// The key of the row that has a source's record.
pub(crate) fn record_key(row: &[u8]) -> Bytes {
    [RECORD, row].concat().into()
}

fn check_row_key(slot: &Slot, key: &[u8]) -> Result<(), String> {
    match key.len() <= KEY_BYTES {
        true => Ok(()),
        false => Err(format!(
            "a key of the indexed table {:?} may have {KEY_BYTES} bytes, not {}",
            slot.name,
            key.len()
        )),
    }
}
