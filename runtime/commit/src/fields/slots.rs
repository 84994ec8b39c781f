//! The named states of a grain type, and the store that each is in.

use std::{
    any::Any,
    collections::BTreeSet,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

use millet_codec::json::{
    Kept,
    known::{has_id, is_same},
    versioned,
};
use millet_core::store::StateStore;
use parking_lot::{Mutex, RwLock};

use super::{drops::Drops, versions::Versions};

/// The limit on field names that a slot remembers having logged.
const LOGGED_NAMES: usize = 64;

/// A named state of a grain type: which store it lives in. One per type and name, shared by all grains.
pub struct Slot {
    /// The stored name, within its grain.
    pub name: &'static str,
    /// The store that keeps it.
    pub store: Arc<dyn StateStore>,
    is_secret: AtomicBool,
    is_never_restored: AtomicBool,
    is_unchecked: AtomicBool,
    /// Unknown stored fields that were logged already: millions of grains have the same ones.
    logged: Mutex<BTreeSet<String>>,
    pub(crate) builds: Builds,
    /// Set by the first grain that is created. `indexed` builds on this module, so it alone knows the type.
    pub(super) indexes: OnceLock<Box<dyn Any + Send + Sync>>,
}

/// What a slot needs for the values of other builds.
#[derive(Default)]
pub(crate) struct Builds {
    declared_name: OnceLock<&'static str>,
    /// Written only by the first grains that are created.
    pub(crate) versions: OnceLock<RwLock<Versions>>,
    /// A loaded value has had unknown fields. Until then, tables need not look for any.
    pub(crate) has_unknown: AtomicBool,
    drops: OnceLock<Arc<Drops>>,
    /// Set in a dry run. Losses then go here, and not to the log.
    pub(crate) rehearsal: OnceLock<Box<Mutex<Losses>>>,
}

/// What a dry run has found in one stored value, in words.
#[derive(Default)]
pub struct Losses {
    /// What the value would lack after its next save.
    pub missing: Option<String>,
    /// A field that the type does not know, beside one that gets its default.
    pub renamed: Option<String>,
}

impl Slot {
    /// A slot of this name.
    pub fn new(name: &'static str, store: Arc<dyn StateStore>) -> Arc<Self> {
        let (is_secret, is_never_restored, is_unchecked, logged) = Default::default();
        Arc::new(Self {
            name,
            store,
            is_secret,
            is_never_restored,
            is_unchecked,
            logged,
            builds: Builds::default(),
            indexes: OnceLock::new(),
        })
    }

    /// Keeps its values and row keys out of all that operators are shown, errors and logs.
    pub fn make_secret(&self) {
        self.is_secret.store(true, Ordering::Relaxed);
    }

    /// Whether a grain of its type has declared it secret.
    pub fn is_secret(&self) -> bool {
        self.is_secret.load(Ordering::Relaxed)
    }

    /// Keeps it as it is when its grain is put back to an earlier time.
    pub fn make_never_restored(&self) {
        self.is_never_restored.store(true, Ordering::Relaxed);
    }

    /// Whether a grain of its type has declared that it never goes back.
    pub fn is_never_restored(&self) -> bool {
        self.is_never_restored.load(Ordering::Relaxed)
    }

    /// Leaves it out of the commits that do not change it, so that more grains fit into a transaction. T3 then holds only
    /// if each turn that changes it also saves a state that is checked, and that every build declares.
    #[doc(hidden)]
    pub fn make_unchecked(&self) {
        self.is_unchecked.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_checked_in(&self, store: &Arc<dyn StateStore>) -> bool {
        Arc::ptr_eq(&self.store, store) && !self.is_unchecked.load(Ordering::Relaxed)
    }

    /// Its name in the program. It differs from the stored one after `Create::formerly`.
    pub fn declared_name(&self) -> &'static str {
        self.builds.declared_name.get().unwrap_or(&self.name)
    }

    /// Sets [`declared_name`](Self::declared_name).
    pub fn declare_as(&self, name: &'static str) {
        self.builds.declared_name.get_or_init(|| name);
    }

    /// Counts the unknown fields that it drops with those of its node.
    pub fn count_in(&self, drops: &Arc<Drops>) {
        self.builds.drops.get_or_init(|| drops.clone());
    }

    pub(crate) fn drops(&self) -> &Drops {
        self.builds.drops.get_or_init(Arc::default)
    }

    #[inline]
    pub(crate) fn has_unknown(&self) -> bool {
        self.builds.has_unknown.load(Ordering::Relaxed)
    }

    /// One of its values has lost these unknown fields, if there are any.
    #[inline]
    pub fn note_dropped(&self, fields: &BTreeSet<&str>) {
        if !fields.is_empty() {
            self.note_some_dropped(fields);
        }
    }

    #[cold]
    fn note_some_dropped(&self, fields: &BTreeSet<&str>) {
        match self.builds.rehearsal.get() {
            Some(losses) => losses.lock().missing = Some(self.listed(fields)),
            None => {
                self.drops().note(self.name, &self.listed(fields), self.remember("dropped", fields).is_some())
            }
        }
    }

    /// Rows that are cleared without a look at each count as one drop, if they may have unknown fields.
    pub(crate) fn note_unread_dropped(&self) {
        if self.has_unknown() {
            self.note_dropped(&["(any in the rows that were cleared unread)"].into());
        }
    }

    /// A row is saved with `kept`. Without an `id`, nothing tells one that was edited from one that was replaced.
    #[cold]
    pub(crate) fn note_if_inherited(&self, old: &[u8], new: &[u8], kept: &Kept) {
        let text = String::from_utf8_lossy;
        let is_saved = self.builds.rehearsal.get().is_none();
        if is_saved && !has_id(versioned::split(new).1) && !is_same(&text(old), &text(new)) {
            self.drops().note_inherited(self.name, self.not_yet_logged("inherited", &kept.names()));
        }
    }

    /// Names of fields, for the log.
    pub(crate) fn listed(&self, fields: &BTreeSet<&str>) -> String {
        self.quote(Vec::from_iter(fields.iter().copied().take(LOGGED_NAMES)).join(", "))
    }

    /// A text that may quote a value or a key, unless they are secret.
    pub(crate) fn quote(&self, text: impl ToString) -> String {
        if self.is_secret() { "(secret)".into() } else { text.to_string() }
    }

    /// Lists those `fields` that were not yet logged with the outcome `what`, and remembers them.
    #[inline]
    pub(crate) fn not_yet_logged(&self, what: &str, fields: &BTreeSet<&str>) -> Option<String> {
        // Every save of the type asks, so the usual answer takes no lock.
        if fields.is_empty() { None } else { self.remember(what, fields) }
    }

    fn remember(&self, what: &str, fields: &BTreeSet<&str>) -> Option<String> {
        let mut logged = self.logged.lock();
        let mut new = Vec::new();
        for field in fields {
            if logged.len() < LOGGED_NAMES && logged.insert(format!("{what} {field}")) {
                new.push(*field);
            }
        }
        (!new.is_empty()).then(|| self.quote(new.join(", ")))
    }
}
