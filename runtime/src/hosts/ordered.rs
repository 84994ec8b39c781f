//! What a host does for an operator who reads or replaces a stored state.

use bytes::Bytes;
use millet_commit::fields::{field::Visitor, retry::catch_store_panic};
use millet_core::{BoxFuture, ErrorKind, GrainId, Key, store::Version};

use crate::{
    activation::{
        any_grain::AnyGrain,
        host::Host,
        orders::{Accepted, NotWritten, StateWrite, Task},
    },
    lifecycle::start,
    state::{
        edit::{fits, named, writable},
        fields,
    },
    unwind::caught_now,
};

/// A state as its store has it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StoredState {
    /// The state's name within its grain.
    pub name: &'static str,
    /// The version of the last write; 0: there was none.
    pub version: Version,
    /// The stored bytes; `None`: never written, or cleared.
    pub value: Option<Bytes>,
    /// Why the grain cannot load it.
    pub problem: Option<String>,
}

impl Host {
    /// Creates a grain without activating it, for a `look` at its states.
    fn sample<T>(&self, key: &Key, look: impl FnOnce(&mut dyn AnyGrain) -> T) -> Result<T, String> {
        let (mut g, _) = start::create(key, self)?;
        let seen = caught_now(|| look(&mut *g)).map_err(|panic| panic.in_hook("persist"));
        if let Err(panic) = caught_now(|| drop(g)) {
            tracing::warn!(ty = %self.ty, why = panic.in_hook("drop"), "a grain that was never activated panicked");
        }
        seen
    }
}

impl Host {
    pub(crate) fn stored<'a>(&'a self, key: &'a Key) -> BoxFuture<'a, Result<Vec<StoredState>, String>> {
        Box::pin(async move {
            let grain = GrainId::new(self.ty.clone(), key.clone());
            let mut all = Vec::new();
            for slot in self.sample(key, fields::slots)? {
                let name = slot.name;
                let stored = catch_store_panic(slot.store.look(&grain, name)).await;
                let stored = stored.map_err(|e| format!("state {name:?}: {e}"))?;
                let problem = self.sample(key, |g| fits(g, name, stored.value.as_ref()))?.err();
                all.push(StoredState { name, version: stored.version, value: stored.value, problem });
            }
            Ok(all)
        })
    }

    pub(crate) fn check(&self, key: &Key, write: &StateWrite) -> Result<(), NotWritten> {
        let checked = self.sample(key, |g| {
            named(&fields::slots(g), &write.state)?;
            writable(g, write).map_err(NotWritten::Unfit)
        });
        checked.map_err(|why| NotWritten::Refused(ErrorKind::ActivateFailed { why }))?
    }

    pub(crate) fn declared(&self, key: &Key, see: Visitor<'_>) -> Result<(), String> {
        self.sample(key, |g| fields::visit(g, see))
    }

    /// Whether a grain that was created here has declared a former name or a version.
    pub(crate) fn has_changed_states(&self) -> bool {
        self.slots
            .lock()
            .iter()
            .any(|(_, slot)| slot.declared_name() != slot.name || *slot.versions().end() > 1)
    }

    pub(crate) fn order(&self, key: &Key, task: Task) -> Result<Accepted, NotWritten> {
        self.orders.add(key, task, self.catalog.find(key).is_some())
    }

    /// Takes the order with this number back. False if an activation has started on it already.
    pub(crate) fn take_back(&self, key: &Key, number: u64) -> bool {
        self.orders.take_if(key, |order| order.number == number).is_some()
    }

    /// Activates a grain without a message.
    pub(crate) fn wake(&self, key: &Key) {
        self.begin(key);
    }
}
