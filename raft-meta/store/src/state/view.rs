//! The engine's rows with the changes of one batch of entries on top. The rules in `apply` and `upkeep` work on it.
//!
//! The few rows that every operation needs are decoded once, and the ledger is encoded once.

use std::{
    cell::{OnceCell, RefCell},
    io,
    rc::Rc,
};

use bytes::Bytes;
use millet_core::{GrainType, Grant, SessionId, map::HashMap, store::index::Registration};

use super::{
    rows::{self, GENERATION, Head, LEDGER, Ledger, OLDEST, SEALED},
    terms::RowSource,
};
use crate::engine::{Engine, Put};

impl RowSource for dyn Engine {
    fn row(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        self.get(key)
    }
}

/// The engine's rows and changes not yet made in it.
pub(super) struct Rows<'a, S: ?Sized = dyn Engine> {
    pub engine: &'a S,
    pub changes: HashMap<Bytes, Option<Bytes>>,
    oldest: OnceCell<SessionId>,
    moved_to: OnceCell<Option<String>>,
    /// By the type's id.
    generations: RefCell<Vec<(u64, u32)>>,
    /// The same.
    indexes: RefCell<Vec<(u64, Rc<[Registration]>)>>,
    /// If it has changed. It is not among `changes`.
    ledger: Option<Ledger>,
}

impl<S: RowSource + ?Sized> RowSource for Rows<'_, S> {
    fn row(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        self.get(key)
    }
}

impl<'a, S: RowSource + ?Sized> Rows<'a, S> {
    pub fn new(engine: &'a S) -> Self {
        let (changes, oldest, moved_to, generations, indexes) = Default::default();
        Self { engine, changes, oldest, moved_to, generations, indexes, ledger: None }
    }

    /// The changes, in the order of their keys.
    pub fn into_changes(self) -> Vec<Put> {
        let ledger = self.ledger.map(|ledger| (Bytes::from_static(LEDGER), Some(ledger.encode())));
        let mut changes = Vec::from_iter(self.changes.into_iter().chain(ledger));
        changes.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        changes
    }

    pub fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        self.changes.get(key).cloned().map_or_else(|| self.engine.row(key), Ok)
    }

    /// Not for a row that has a setter of its own.
    pub fn put(&mut self, key: Bytes, value: Bytes) {
        self.changes.insert(key, Some(value));
    }

    pub fn head(&self, key: &[u8]) -> io::Result<Head> {
        self.get(key)?.map_or(Ok(Head::default()), |b| Head::decode(&b))
    }

    pub fn oldest(&self) -> io::Result<SessionId> {
        cached(&self.oldest, || self.get(OLDEST)?.map_or(Ok(0), |b| rows::decode_u64(&b)).map(SessionId))
    }

    pub fn set_oldest(&mut self, oldest: SessionId) {
        self.put(Bytes::from_static(OLDEST), rows::encode_u64(oldest.0));
        self.oldest.take();
    }

    pub fn ledger(&self) -> io::Result<Option<Ledger>> {
        match &self.ledger {
            Some(changed) => Ok(Some(changed.clone())),
            None => self.engine.row(LEDGER)?.as_deref().map(Ledger::decode).transpose(),
        }
    }

    pub fn set_ledger(&mut self, ledger: Ledger) {
        self.ledger = Some(ledger);
    }

    /// The database that the store is sealed for.
    pub fn moved_to(&self) -> io::Result<Option<String>> {
        cached(&self.moved_to, || {
            Ok(self.get(SEALED)?.as_deref().map(rows::decode_text).transpose()?.map(str::to_owned))
        })
    }

    pub fn set_moved_to(&mut self, target: String) {
        self.put(Bytes::from_static(SEALED), target.into());
        self.moved_to.take();
    }

    /// The type's generation floor, or that of all types.
    pub fn generation(&self, ty: &GrainType) -> io::Result<u32> {
        let mut known = self.generations.borrow_mut();
        if let Some(&(_, generation)) = known.iter().find(|(id, _)| *id == ty.id()) {
            return Ok(generation);
        }
        let generation = self.floor(&rows::generation_key(ty))?.max(self.floor(GENERATION)?).generation;
        known.push((ty.id(), generation));
        Ok(generation)
    }

    pub fn set_generation(&mut self, ty: &GrainType, generation: u32) {
        self.set_floor(&rows::generation_key(ty), Grant { generation, index: 0 });
        self.generations.get_mut().clear();
    }

    /// The registrations of a type's indexes.
    pub fn indexes(&self, ty: &GrainType) -> io::Result<Rc<[Registration]>> {
        let mut known = self.indexes.borrow_mut();
        if let Some((_, all)) = known.iter().find(|(id, _)| *id == ty.id()) {
            return Ok(all.clone());
        }
        let stored = self.get(&rows::indexes_key(ty))?.as_deref().map(rows::decode_indexes).transpose()?;
        let all = Rc::<[_]>::from(stored.unwrap_or_default());
        known.push((ty.id(), all.clone()));
        Ok(all)
    }

    pub fn set_indexes(&mut self, ty: &GrainType, all: &[Registration]) {
        let value = (!all.is_empty()).then(|| rows::encode_indexes(all));
        self.changes.insert(Bytes::copy_from_slice(&rows::indexes_key(ty)), value);
        self.indexes.get_mut().clear();
    }

    pub fn floor(&self, key: &[u8]) -> io::Result<Grant> {
        self.get(key)?.map_or(Ok(Grant::default()), |b| rows::decode_grant(&b))
    }

    pub fn set_floor(&mut self, key: &[u8], grant: Grant) {
        self.put(Bytes::copy_from_slice(key), rows::encode_grant(grant));
    }
}

fn cached<T: Clone>(cell: &OnceCell<T>, read: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    cell.get().map_or_else(|| read().map(|value| cell.get_or_init(|| value)), Ok).cloned()
}
