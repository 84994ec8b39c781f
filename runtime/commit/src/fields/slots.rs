//! The named states of a grain type, and the store that each is in.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use millet_core::store::StateStore;
use parking_lot::Mutex;

/// The limit on field names that a slot remembers having logged.
const TOLD: usize = 64;

/// A named state of a grain type: which store it lives in. One per type and name, shared by all grains.
pub struct Slot {
    /// The name within its grain.
    pub name: &'static str,
    /// The store that keeps it.
    pub store: Arc<dyn StateStore>,
    is_secret: AtomicBool,
    /// Unknown stored fields that were logged already: millions of grains have the same ones.
    told: Mutex<BTreeSet<String>>,
}

impl Slot {
    /// A slot of this name.
    pub fn new(name: &'static str, store: Arc<dyn StateStore>) -> Arc<Self> {
        Arc::new(Self { name, store, is_secret: AtomicBool::new(false), told: Mutex::default() })
    }

    /// Keeps its values and row keys out of all that operators are shown, errors and logs.
    pub fn make_secret(&self) {
        self.is_secret.store(true, Ordering::Relaxed);
    }

    /// Whether a grain of its type has declared it secret.
    pub fn is_secret(&self) -> bool {
        self.is_secret.load(Ordering::Relaxed)
    }

    /// A text that may quote a value or a key, unless they are secret.
    pub(crate) fn quote(&self, text: impl ToString) -> String {
        if self.is_secret() { "(secret)".into() } else { text.to_string() }
    }

    /// Lists those `fields` that were not yet logged with the outcome `what`, and remembers them.
    #[inline]
    pub(crate) fn untold(&self, what: &str, fields: &BTreeSet<&str>) -> Option<String> {
        // Every save of the type asks, so the usual answer takes no lock.
        if fields.is_empty() { None } else { self.remember(what, fields) }
    }

    fn remember(&self, what: &str, fields: &BTreeSet<&str>) -> Option<String> {
        let mut told = self.told.lock();
        let mut new = Vec::new();
        for field in fields {
            if told.len() < TOLD && told.insert(format!("{what} {field}")) {
                new.push(*field);
            }
        }
        (!new.is_empty()).then(|| self.quote(new.join(", ")))
    }
}
