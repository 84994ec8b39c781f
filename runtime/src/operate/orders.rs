//! An operator's hand in a stored state: seen as it lies in the store, replaced, cleared. For states that their
//! grain cannot load, above all.
//!
//! Looking fences nobody. A write is an order that the grain's next activation carries out between its claim and
//! its load: it has the right to the grain (R1), its token is the highest, and it opens the store before it writes
//! (R2, R3, R25). Whoever was active before has ended in good order.

use std::{
    collections::HashMap,
    sync::atomic::{AtomicU64, AtomicUsize, Ordering},
    time::Duration,
};

use bytes::Bytes;
use millet_core::{BoxFuture, ErrorKind, GrainId, Key, store::Version};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::{
    Grain, Runtime,
    activation::{
        Activation,
        host::{AnyHost, Host},
    },
    life,
    life::Stillborn,
    state::{
        saving,
        saving::{LoadError, careful, visit},
        stored::Slot,
    },
};

/// Orders that wait for activations of one type; more are refused.
const ORDERS: usize = 256;
/// What an order may take that is being carried out when its time is up.
const GRACE: Duration = Duration::from_secs(5);

/// A state as it lies in its store.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StoredState {
    /// The state's name within its grain.
    pub name: &'static str,
    /// Of the last write; 0: there was none.
    pub version: Version,
    /// Byte by byte; `None`: never written, or cleared.
    pub value: Option<Bytes>,
    /// Why the grain cannot load it.
    pub problem: Option<String>,
}

/// What is to be written.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StateWrite {
    /// The state's name.
    pub state: String,
    /// JSON; `None`: the state is cleared.
    pub value: Option<Bytes>,
    /// Only if this is the version that is stored.
    pub if_version: Option<Version>,
    /// Also if the grain cannot load it.
    pub unread: bool,
}

/// What a write did.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StateWritten {
    /// The version that it replaced: of whatever the last activation saved at its end.
    pub was: Version,
    /// How long that was; `None`: nothing was stored.
    pub was_bytes: Option<usize>,
    /// The version that it made.
    pub version: Version,
}

/// Why a state was not written.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum NotWritten {
    /// The grain has no such state.
    #[error("there is no state {state:?}; there are: {known}")]
    NoSuchState {
        /// What was asked for.
        state: String,
        /// The names of the grain's states, separated by commas, or `none`.
        known: String,
    },
    /// Somebody has written meanwhile.
    #[error("version {} is stored, not {}: look again, and decide anew", .stored.0, .wanted.0)]
    Version {
        /// The version in the store.
        stored: Version,
        /// The version that the write expected.
        wanted: Version,
    },
    /// The grain could not load it.
    #[error("the grain could not load it: {0}")]
    Unfit(String),
    /// Nothing was done: the grain is elsewhere, or cannot be made.
    #[error("{0}")]
    Refused(ErrorKind),
    /// Nothing was done in time.
    #[error("nothing was done within {0:?}: the grain was busy, or the store did not answer")]
    Late(Duration),
    /// It may be written or not.
    #[error("outcome unknown: {0}")]
    Unknown(String),
}

type Outcome = Result<StateWritten, NotWritten>;

struct Order {
    number: u64,
    write: StateWrite,
    told: oneshot::Sender<Outcome>,
}

/// An order that was accepted.
pub(crate) struct Accepted {
    number: u64,
    heard: oneshot::Receiver<Outcome>,
}

/// The orders of one grain type: at most one a grain. Who asked takes theirs back when they go: see [`Standing`].
#[derive(Default)]
pub(crate) struct Orders {
    waiting: AtomicUsize,
    numbers: AtomicU64,
    by_key: Mutex<HashMap<Key, Order>>,
}

impl Orders {
    fn add(&self, key: &Key, write: StateWrite) -> Result<Accepted, NotWritten> {
        let mut orders = self.by_key.lock();
        if orders.contains_key(key) || orders.len() == ORDERS {
            let what = "another write to a state is under way; ask again".into();
            return Err(NotWritten::Refused(ErrorKind::Unavailable { what }));
        }
        let (told, heard) = oneshot::channel();
        let number = self.numbers.fetch_add(1, Ordering::Relaxed);
        orders.insert(key.clone(), Order { number, write, told });
        self.waiting.store(orders.len(), Ordering::Release);
        Ok(Accepted { number, heard })
    }

    /// There are none, as a rule: every activation asks.
    fn take(&self, key: &Key) -> Option<Order> {
        self.take_if(key, |_| true)
    }

    fn take_if(&self, key: &Key, is_meant: impl FnOnce(&Order) -> bool) -> Option<Order> {
        if self.waiting.load(Ordering::Acquire) == 0 {
            return None;
        }
        let mut orders = self.by_key.lock();
        let order = orders.get(key).is_some_and(is_meant).then(|| orders.remove(key)).flatten();
        self.waiting.store(orders.len(), Ordering::Release);
        order
    }

    /// An activation that could have carried it out did not come to life.
    pub(crate) fn refuse(&self, key: &Key, why: &Stillborn) {
        let Some(order) = self.take(key) else { return };
        let kind = match why {
            Stillborn::Refused(kind) => kind.clone(),
            Stillborn::Fenced => ErrorKind::Fenced,
            Stillborn::Unavailable(what) => ErrorKind::Unavailable { what: what.clone() },
            Stillborn::Failed(why) | Stillborn::Panicked(why) => {
                ErrorKind::ActivateFailed { why: why.clone() }
            }
        };
        let _gone = order.told.send(Err(NotWritten::Refused(kind)));
    }
}

/// Does what an operator has ordered, before the grain loads its states.
pub(crate) async fn carry_out<G: Grain>(act: &Activation<G>, g: &mut G) -> Result<(), Stillborn> {
    let Some(Order { write, told, number: _ }) = act.host.orders.take(&act.key) else { return Ok(()) };
    let outcome = Box::pin(written(act, g, &write)).await;
    let lost = match &outcome {
        // A save with an unknown outcome ends the activation (R3).
        Err(NotWritten::Unknown(why)) => Some(why.clone()),
        Ok(_) | Err(_) => None,
    };
    let _gone = told.send(outcome);
    lost.map_or(Ok(()), |why| Err(Stillborn::Unavailable(why)))
}

async fn written<G: Grain>(act: &Activation<G>, g: &mut G, write: &StateWrite) -> Outcome {
    let slots = saving::slots(g);
    let slot = named(&slots, &write.state)?;
    let until = act.host.deps.clock.boottime().after(GRACE);
    let stored = saving::open(act, slot, until).await.map_err(|e| match e {
        LoadError::Fenced => NotWritten::Refused(ErrorKind::Fenced),
        LoadError::Unavailable(what) | LoadError::Unusable(what) => {
            NotWritten::Refused(ErrorKind::Unavailable { what })
        }
    })?;
    if let Some(wanted) = write.if_version.filter(|wanted| *wanted != stored.version) {
        return Err(NotWritten::Version { stored: stored.version, wanted });
    }
    if !write.unread {
        fits(g, &write.state, write.value.as_ref()).map_err(NotWritten::Unfit)?;
    }
    match saving::write(act, slot, stored.version, write.value.clone(), until).await {
        Ok(version) => {
            let was_bytes = stored.value.as_ref().map(Bytes::len);
            Ok(StateWritten { was: stored.version, was_bytes, version })
        }
        Err(ErrorKind::Unknown { why }) => Err(NotWritten::Unknown(why)),
        Err(kind) => Err(NotWritten::Refused(kind)),
    }
}

fn named<'a>(slots: &'a [std::sync::Arc<Slot>], state: &str) -> Result<&'a Slot, NotWritten> {
    let slot = slots.iter().find(|slot| slot.name == state);
    slot.map(|slot| &**slot).ok_or_else(|| {
        let known: Vec<_> = slots.iter().map(|slot| slot.name).collect();
        let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
        NotWritten::NoSuchState { state: state.to_owned(), known }
    })
}

/// Whether a grain that was made for this can load a state.
fn fits<G: Grain>(g: &mut G, state: &str, value: Option<&Bytes>) -> Result<(), String> {
    let mut loaded = Ok(());
    visit(g, |field| {
        if field.slot().name == state {
            loaded = careful(|| field.load(Version(0), value.map(|v| &v[..])));
        }
    });
    loaded
}

/// What a host does for operators without its type.
pub(crate) trait Ordered {
    fn stored<'a>(&'a self, key: &'a Key) -> BoxFuture<'a, Result<Vec<StoredState>, String>>;
    fn check(&self, key: &Key, write: &StateWrite) -> Result<(), NotWritten>;
    fn order(&self, key: &Key, write: StateWrite) -> Result<Accepted, NotWritten>;
    /// Takes the order with this number back. False: it is not there any more, but being carried out.
    fn take_back(&self, key: &Key, number: u64) -> bool;
    /// Activates a grain that nobody has called.
    fn wake(&self, key: &Key);
}

impl<G: Grain> Host<G> {
    /// A grain that is never activated: it knows what its states are.
    fn sample(&self, key: &Key) -> Result<Box<G>, String> {
        match life::create(key, self) {
            Ok((g, _)) => Ok(g),
            Err(Stillborn::Failed(why) | Stillborn::Panicked(why) | Stillborn::Unavailable(why)) => Err(why),
            Err(Stillborn::Refused(kind)) => Err(kind.to_string()),
            Err(Stillborn::Fenced) => Err(ErrorKind::Fenced.to_string()),
        }
    }
}

impl<G: Grain> Ordered for Host<G> {
    fn stored<'a>(&'a self, key: &'a Key) -> BoxFuture<'a, Result<Vec<StoredState>, String>> {
        Box::pin(async move {
            let mut g = self.sample(key)?;
            let grain = GrainId::new(self.ty.clone(), key.clone());
            let mut all = Vec::new();
            for slot in saving::slots(&mut *g) {
                let name = slot.name;
                let stored = saving::answered(slot.store.look(&grain, name)).await;
                let stored = stored.map_err(|e| format!("state {name:?}: {e}"))?;
                let problem = fits(&mut *g, name, stored.value.as_ref()).err();
                all.push(StoredState { name, version: stored.version, value: stored.value, problem });
            }
            Ok(all)
        })
    }

    fn check(&self, key: &Key, write: &StateWrite) -> Result<(), NotWritten> {
        let unmade = |why| NotWritten::Refused(ErrorKind::ActivateFailed { why });
        let mut g = self.sample(key).map_err(unmade)?;
        named(&saving::slots(&mut *g), &write.state)?;
        if write.unread {
            Ok(())
        } else {
            fits(&mut *g, &write.state, write.value.as_ref()).map_err(NotWritten::Unfit)
        }
    }

    fn order(&self, key: &Key, write: StateWrite) -> Result<Accepted, NotWritten> {
        self.orders.add(key, write)
    }

    fn take_back(&self, key: &Key, number: u64) -> bool {
        self.orders.take_if(key, |order| order.number == number).is_some()
    }

    fn wake(&self, key: &Key) {
        self.begin(key);
    }
}

/// Takes an order back when nobody waits for it any more.
struct Standing<'a> {
    host: &'a dyn AnyHost,
    key: &'a Key,
    number: u64,
}

impl Standing<'_> {
    fn take_back(&self) -> bool {
        self.host.take_back(self.key, self.number)
    }
}

impl Drop for Standing<'_> {
    fn drop(&mut self) {
        self.take_back();
    }
}

impl Runtime {
    /// The states of a grain as they lie in their stores, whoever holds it. Fences nobody.
    ///
    /// # Errors
    /// Its type is not hosted here, it cannot be made, or a store does not answer.
    pub async fn stored_states(&self, grain: &GrainId) -> Result<Vec<StoredState>, String> {
        match self.hosts.by_name.get(&grain.ty) {
            Some(host) => host.stored(&grain.key).await,
            None => Err(format!("grains of type {} are not hosted here", grain.ty)),
        }
    }

    /// Whether [`Runtime::write_state`] could write this, as far as its type says.
    ///
    /// # Errors
    /// Why the type refuses this write.
    pub fn check_state(&self, grain: &GrainId, write: &StateWrite) -> Result<(), NotWritten> {
        self.host_of(grain)?.check(&grain.key, write)
    }

    /// Ends the activation of a grain, if there is one, and has the next one write a state before it loads any.
    /// Nothing keeps the grain from being activated afterwards.
    ///
    /// # Errors
    /// [`NotWritten`]; only `Unknown` may have been done.
    ///
    /// Cancel safety: what has not begun when it is dropped will not be done; what has begun ends.
    pub async fn write_state(
        &self,
        grain: &GrainId,
        write: StateWrite,
        limit: Duration,
    ) -> Result<StateWritten, NotWritten> {
        let host = self.host_of(grain)?;
        let until = self.deps.clock.boottime().after(limit);
        let Accepted { number, mut heard } = host.order(&grain.key, write)?;
        let order = Standing { host: &**host, key: &grain.key, number };
        // Whatever is born from here on finds the order.
        let end = |guard: &_| {
            let _is_active = host.end_one(&grain.key, guard);
        };
        let left = self.ended(until, end).await;
        if left == 0 {
            host.wake(&grain.key);
        }
        let unheard = || NotWritten::Unknown("the runtime has stopped".into());
        let now = self.deps.clock.boottime();
        let outcome = match tokio::time::timeout(until.since(now), &mut heard).await {
            Ok(outcome) => outcome.unwrap_or_else(|_| Err(unheard())),
            Err(_) if order.take_back() => return Err(NotWritten::Late(limit)),
            Err(_) => match tokio::time::timeout(GRACE, heard).await {
                Ok(outcome) => outcome.unwrap_or_else(|_| Err(unheard())),
                Err(_) => Err(NotWritten::Unknown("the store does not answer".into())),
            },
        };
        if outcome.is_ok() {
            host.release(&grain.key);
        }
        outcome
    }

    fn host_of(&self, grain: &GrainId) -> Result<&std::sync::Arc<dyn AnyHost>, NotWritten> {
        self.hosts.by_name.get(&grain.ty).ok_or_else(|| {
            let what = format!("grains of type {} are not hosted here", grain.ty);
            NotWritten::Refused(ErrorKind::Unavailable { what })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first order is being carried out when its time is up; the second one is somebody else's.
    #[test]
    fn nobody_takes_back_the_order_of_another() {
        let orders = Orders::default();
        let key = Key::Int(1);
        let write = StateWrite { state: "one".into(), value: None, if_version: None, unread: false };
        let first = orders.add(&key, write.clone()).expect("the first");
        let begun = orders.take(&key).expect("there");
        let second = orders.add(&key, write).expect("none waits");
        assert!(orders.take_if(&key, |order| order.number == first.number).is_none());
        assert_eq!(orders.take(&key).expect("there still").number, second.number);
        drop(begun);
    }
}
