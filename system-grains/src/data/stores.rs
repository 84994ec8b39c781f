//! The stores of a node, the place of a state in them, and the right to write there.

use std::{fmt, sync::Arc};

use millet_core::{
    GrainId, ShardId,
    store::{StateStore, Token, Version, Write},
};
use serde::{Deserialize, Serialize};

use crate::data::error::DataError;

pub(crate) const DEFAULT: &str = "default";

/// The table in which a grain remembers the reminders and messages that imports have given it.
pub(crate) const RECEIPTS: &str = "millet.imported";

pub(crate) const HISTORY: &str = millet_runtime::commit::history::SLOT;

pub(crate) type Store = Arc<dyn StateStore>;

/// The stores of a node by name, the default one first.
#[derive(Clone)]
pub struct Stores {
    all: Vec<(String, Store)>,
    /// What `named` returns for the default one.
    recording: Option<Store>,
}

impl Stores {
    pub(crate) fn new(mut stores: Vec<(String, Store)>) -> Self {
        stores.sort_by_cached_key(|(name, _)| (name != DEFAULT, name.clone()));
        Self { all: stores, recording: None }
    }

    pub(crate) fn with_recording(&self, recording: Option<Store>) -> Self {
        Self { all: self.all.clone(), recording }
    }

    /// The names of all but the default one.
    pub fn added(&self) -> Vec<String> {
        self.distinct().map(|(name, _)| name.clone()).filter(|name| name != DEFAULT).collect()
    }

    /// The names of those that cannot be searched. Lists and exports leave them out.
    pub fn skipped(&self) -> Vec<String> {
        self.distinct().filter(|(_, store)| !store.has_tables()).map(|(name, _)| name.clone()).collect()
    }

    /// A store with several names comes once, under the first.
    pub(crate) fn distinct(&self) -> impl DoubleEndedIterator<Item = &(String, Store)> {
        self.all.iter().filter(|(name, store)| self.name_of(store) == name)
    }

    pub(crate) fn name_of(&self, store: &Store) -> &str {
        self.all.iter().find(|(_, own)| Arc::ptr_eq(own, store)).map_or("", |(name, _)| name)
    }

    pub(crate) fn named(&self, name: &str) -> Result<&Store, DataError> {
        let recording = |store| self.recording.as_ref().filter(|_| self.name_of(store) == DEFAULT);
        self.all
            .iter()
            .find(|(own, _)| own == name)
            .map(|(_, store)| recording(store).unwrap_or(store))
            .ok_or_else(|| {
                let known: Vec<_> = self.all.iter().map(|(name, _)| name.as_str()).collect();
                DataError::Invalid(format!("there is no store {name:?}; name one of: {}", known.join(", ")))
            })
    }
}

/// Names a state or table within its grain.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) struct Place {
    pub(crate) store: String,
    pub(crate) name: String,
}

impl Place {
    pub(crate) fn in_default(name: &str) -> Self {
        Self { store: DEFAULT.into(), name: name.into() }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.store.as_str() {
            DEFAULT => f.write_str(&self.name),
            store => write!(f, "{store}:{}", self.name),
        }
    }
}

/// A grain, with the token of the activation that holds it.
#[derive(Clone, Copy)]
pub(crate) struct Held<'a> {
    pub(crate) grain: &'a GrainId,
    pub(crate) shard: Option<ShardId>,
    pub(crate) token: Token,
}

impl<'a> Held<'a> {
    pub(crate) fn write(self, slot: &'a str, version: Version) -> Write<'a> {
        Write { grain: self.grain, slot, shard: self.shard, token: self.token, version }
    }
}
