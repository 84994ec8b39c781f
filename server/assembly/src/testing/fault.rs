//! Which writes a test aims at, and what happens to them.

use std::time::Duration;

use millet_core::{
    GrainId, GrainType, Service,
    callee::{Addressable, IntoKey},
    store::{Part, StoreError},
};

/// What happens to a write: a save, a clear or a commit.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum StoreFault {
    /// It is not stored, and the node gets this error. The node repeats a write after `Unavailable`.
    Refuse(StoreError),
    /// It is not stored, and the node gets `Unknown`.
    LoseRequest,
    /// It is stored, and the node gets `Unknown`.
    LoseAnswer,
    /// It reaches the store this much later, even if its node has crashed by then.
    Delay(Duration),
    /// It reaches the store when the trap is released, even if its node has crashed by then.
    Hold,
    /// It is stored, and the node hears so when the trap is released.
    HoldAnswer,
    /// The node gets `Unknown` at once. The write reaches the store when the trap is released.
    TimeOut,
    /// A node crashes.
    Crash(CrashAt),
}

/// When a node crashes, relative to a write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum CrashAt {
    /// The writer crashes, and the write never arrives.
    Before,
    /// The writer crashes, and the write arrives right afterwards.
    During,
    /// The writer crashes. The write arrives just after one of its states has been loaded again, or after the failover.
    Late,
    /// The writer hears the store's answer, and crashes when its task next waits.
    After,
    /// The node with this number crashes while the write is on its way.
    Other(usize),
}

/// Chooses among the writes that follow. Without [`skip`](Self::skip) and [`times`](Self::times), it is the next one.
#[derive(Clone, Debug)]
pub struct Writes {
    filter: Filter,
    skip: usize,
    times: usize,
}

#[derive(Clone, Debug)]
enum Filter {
    Any,
    Type(&'static str),
    Grains(Vec<GrainId>),
    SendingTo(GrainId),
}

impl Writes {
    /// Those of all grains, Millet's own included.
    pub fn any() -> Self {
        Self { filter: Filter::Any, skip: 0, times: 1 }
    }

    /// Those that change or check a state of a grain of this type.
    pub fn of_type<S: Service>() -> Self {
        Self { filter: Filter::Type(S::NAME), ..Self::any() }
    }

    /// Those that change or check a state of this grain.
    pub fn of<S: Addressable>(key: impl IntoKey<S>) -> Self {
        Self::of_grains([grain_id::<S>(key)])
    }

    /// Those that change or check a state of any of these grains. [`grain_id`] names one.
    pub fn of_grains(grains: impl IntoIterator<Item = GrainId>) -> Self {
        Self { filter: Filter::Grains(grains.into_iter().collect()), ..Self::any() }
    }

    /// Those in which another grain sends this one a message without a time. Refuse them with
    /// [`StoreError::full_inbox`] to test a full inbox without filling one.
    pub fn sending_to(receiver: GrainId) -> Self {
        Self { filter: Filter::SendingTo(receiver), ..Self::any() }
    }

    /// Lets so many pass first.
    #[must_use]
    pub fn skip(self, count: usize) -> Self {
        Self { skip: count, ..self }
    }

    /// So many in a row.
    #[must_use]
    pub fn times(self, count: usize) -> Self {
        Self { times: count, ..self }
    }

    /// Counts a write. True if it is chosen.
    pub(super) fn takes(&mut self, parts: &[Part]) -> bool {
        let fits = |part: &Part| match &self.filter {
            Filter::Any => true,
            Filter::Type(ty) => *ty == part.write().grain.ty.as_str(),
            Filter::Grains(grains) => grains.contains(part.write().grain),
            Filter::SendingTo(to) => {
                part.write().grain != to && part.sent().iter().any(|sent| sent.to == *to && sent.due_ms == 0)
            }
        };
        if self.times == 0 || !parts.iter().any(fits) {
            return false;
        }
        if self.skip > 0 {
            self.skip -= 1;
            return false;
        }
        self.times -= 1;
        true
    }
}

/// The name of a grain, as stores take it.
///
/// # Panics
/// If the type has no such key, or a name that no node would host.
#[track_caller]
pub fn grain_id<S: Addressable>(key: impl IntoKey<S>) -> GrainId {
    let ty = GrainType::of_service(S::Interface::NAME).expect("the grain type has a valid name");
    let key = key.into_key().expect("the text is a valid key");
    assert!(key.kind() == S::Interface::KEYS, "{ty} has keys of kind {:?}, not {key}", S::Interface::KEYS);
    GrainId::new(ty, key)
}
