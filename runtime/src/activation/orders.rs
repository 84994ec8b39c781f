//! An operator's writes to stored states, which wait for the next activation of their grain.

use std::{
    collections::HashMap,
    sync::atomic::{AtomicU64, AtomicUsize, Ordering},
    time::Duration,
};

use bytes::Bytes;
use millet_core::{
    BoxFuture, ErrorKind, Key, ShardId,
    store::{Token, Version},
};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::Detached;

/// Orders that wait for activations of one type; more are taken only for active grains, which are bounded.
const ORDERS: usize = 256;

/// An operator's write to one stored state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StateWrite {
    /// The state's name.
    pub state: String,
    /// JSON; `None`: the state is cleared.
    pub value: Option<Bytes>,
    /// Write only if the store has this version.
    pub if_version: Option<Version>,
    /// Write even if the grain cannot load the value.
    pub unread: bool,
}

/// What a write did.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StateWritten {
    /// The version that the write replaced, which includes the last activation's final save.
    pub was: Version,
    /// The size of the replaced value; `None`: nothing was stored.
    pub was_bytes: Option<usize>,
    /// The new version.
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
    /// Another write came first.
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

pub(crate) type Outcome = Result<StateWritten, NotWritten>;

/// The activation that holds a grain, for code that writes to its stores.
pub struct Holder {
    /// Its fencing token.
    pub token: Token,
    /// Its shard, if its type has shards.
    pub shard: Option<ShardId>,
    /// The version of its interface.
    pub version: u32,
    /// Makes calls under its lease.
    pub out: Detached,
    /// Records writes, if its type has history or indexes.
    pub history: Option<millet_commit::Active>,
}

/// Work on a grain's stores. It returns whether it has succeeded.
pub type Job = Box<dyn FnOnce(Holder) -> BoxFuture<'static, bool> + Send>;

pub(crate) enum Task {
    Write(StateWrite),
    /// Its order's `told` is dropped when it begins.
    Job(Job),
}

pub(crate) struct Order {
    pub(crate) number: u64,
    pub(crate) task: Task,
    pub(crate) told: oneshot::Sender<Outcome>,
}

/// An order that was accepted.
pub(crate) struct Accepted {
    pub(crate) number: u64,
    pub(crate) heard: oneshot::Receiver<Outcome>,
}

/// The orders of one grain type, at most one per grain. `operate::stored` takes an order back when its caller leaves.
#[derive(Default)]
pub(crate) struct Orders {
    waiting: AtomicUsize,
    numbers: AtomicU64,
    by_key: Mutex<HashMap<Key, Order>>,
}

impl Orders {
    pub(crate) fn add(&self, key: &Key, task: Task, is_active: bool) -> Result<Accepted, NotWritten> {
        let mut orders = self.by_key.lock();
        if orders.contains_key(key) || (orders.len() >= ORDERS && !is_active) {
            let what = "another write to a state is under way; ask again".into();
            return Err(NotWritten::Refused(ErrorKind::Unavailable { what }));
        }
        let (told, heard) = oneshot::channel();
        let number = self.numbers.fetch_add(1, Ordering::Relaxed);
        orders.insert(key.clone(), Order { number, task, told });
        self.waiting.store(orders.len(), Ordering::Release);
        Ok(Accepted { number, heard })
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.load(Ordering::Acquire) == 0
    }

    /// Every activation calls this, so it takes no lock while there are no orders.
    pub(crate) fn take(&self, key: &Key) -> Option<Order> {
        self.take_if(key, |_| true)
    }

    pub(crate) fn take_if(&self, key: &Key, is_meant: impl FnOnce(&Order) -> bool) -> Option<Order> {
        if self.is_empty() {
            return None;
        }
        let mut orders = self.by_key.lock();
        let order = orders.get(key).is_some_and(is_meant).then(|| orders.remove(key)).flatten();
        self.waiting.store(orders.len(), Ordering::Release);
        order
    }

    /// Fails the grain's order, because the activation that would carry it out did not start.
    pub(crate) fn refuse(&self, key: &Key, why: &ErrorKind) {
        let Some(order) = self.take(key) else { return };
        let _gone = order.told.send(Err(NotWritten::Refused(why.clone())));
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
        let first = orders.add(&key, Task::Write(write.clone()), false).expect("the first");
        let begun = orders.take(&key).expect("there");
        let second = orders.add(&key, Task::Write(write), false).expect("none waits");
        assert!(orders.take_if(&key, |order| order.number == first.number).is_none());
        assert_eq!(orders.take(&key).expect("there still").number, second.number);
        drop(begun);
    }
}
