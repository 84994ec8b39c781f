//! What the activations of one node share: `counters`, the `waking` of receivers, and which inboxes are `full`.

pub(crate) mod counters;
mod full;
pub(crate) mod reading;
pub(crate) mod waking;

use std::{
    any::Any,
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use futures::FutureExt as _;
use millet_core::{
    Clock, GrainId, RequestId, SessionId,
    store::{Budget, StateStore},
    world::Spawner,
};
use millet_directory::Owners;
use parking_lot::Mutex;

use crate::{
    Retry, Try,
    fields::drops::Drops,
    message::Parts,
    rules::{allowance::Allowances, plan::Failures},
    tries::LastCalls,
};
use counters::Counter;
use waking::Wakes;

/// One node.
pub struct Node {
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) spawner: Arc<dyn Spawner>,
    pub(crate) owners: Arc<dyn Owners>,
    store: Option<Arc<dyn StateStore>>,
    wakes: Wakes,
    /// A query has found an index that needs work.
    pub(crate) index_wakeup: Arc<tokio::sync::Notify>,
    full: Mutex<BTreeSet<(GrainId, Budget)>>,
    /// Until this [`BootTime`](millet_core::BootTime), the store counts as full.
    store_full_until: AtomicU64,
    /// The failed messages of each inbox. They are kept on the node, because a failure may end the activation.
    pub(crate) failures: Mutex<BTreeMap<GrainId, Failures>>,
    last_calls: Arc<LastCalls>,
    /// What players have added to the stored answers of this node's grains.
    pub(crate) allowances: Mutex<Allowances>,
    /// The store is known to take commits.
    pub(crate) is_upgraded: AtomicBool,
    /// The [`Viewer`](crate::watch::Viewer), if the program has views.
    pub(crate) viewer: OnceLock<Box<dyn Any + Send + Sync>>,
    pub(crate) parts: OnceLock<Arc<dyn Parts>>,
    /// Held by stored work that runs alone (T17).
    alone: Arc<tokio::sync::Mutex<()>>,
    /// Calls of `#[once]` methods that a retry of their turn would double.
    unsafe_calls: AtomicU64,
    drops: Arc<Drops>,
    numbers: AtomicU64,
    counts: [AtomicU64; Counter::COUNT],
}

impl Node {
    /// `store` is the one called `default`.
    pub fn new(
        clock: Arc<dyn Clock>,
        spawner: Arc<dyn Spawner>,
        owners: Arc<dyn Owners>,
        store: Option<Arc<dyn StateStore>>,
    ) -> Arc<Self> {
        let (wakes, full, failures, is_upgraded, viewer, numbers, counts) = Default::default();
        Arc::new(Self {
            clock,
            spawner,
            owners,
            store,
            wakes,
            index_wakeup: Arc::default(),
            full,
            store_full_until: AtomicU64::new(0),
            failures,
            is_upgraded,
            viewer,
            parts: OnceLock::new(),
            last_calls: Arc::default(),
            allowances: Mutex::default(),
            alone: Arc::default(),
            unsafe_calls: AtomicU64::new(0),
            drops: Arc::default(),
            numbers,
            counts,
        })
    }

    /// The store that has the inboxes and takes the commits. The error says what the node lacks.
    pub fn store(&self) -> Result<&Arc<dyn StateStore>, String> {
        self.store.as_ref().filter(|store| store.has_tables()).ok_or_else(|| {
            "sends, transactions, `#[once]` and hot grains need a store \"default\" that implements `commit`, `rows`, \
             `inbox`, `due` and `has_tables`"
                .to_owned()
        })
    }

    /// The permit to run a suspected poison message or reminder. A node runs one at a time (T17).
    ///
    /// Cancel safety: may be dropped at any time.
    pub async fn alone(&self) -> tokio::sync::OwnedMutexGuard<()> {
        self.alone.clone().lock_owned().await
    }

    /// Begins the try of a turn that may run again.
    pub fn begin_try(&self, grain: GrainId, request: RequestId, retry: Option<Arc<Retry>>) -> Arc<Try> {
        Try::new(grain, request, retry, self.owners.has_old_nodes(), &self.last_calls)
    }

    /// A `#[once]` method is called through a reference of the node. Warns if a turn that may run again does that.
    pub fn note_fresh_id(&self, method: &str) {
        if let Some(running) = Try::running()
            && (self.unsafe_calls.fetch_add(1, Ordering::Relaxed) + 1).is_power_of_two()
        {
            let why = "a reference from a `Node` makes a new request on each try; use `ctx.get`";
            tracing::warn!(grain = %running.grain(), method, why, "a retry of this turn would run a `#[once]` method again");
        }
    }

    pub(crate) fn has_ended(&self, session: SessionId) -> bool {
        self.owners.until_ended(session).now_or_never().is_some()
    }

    /// The unknown fields that its grains have dropped.
    pub fn drops(&self) -> &Arc<Drops> {
        &self.drops
    }

    /// Reads a counter.
    pub fn read(&self, counter: Counter) -> u64 {
        self.counts[counter as usize].load(Ordering::Relaxed)
    }

    pub(crate) fn count(&self, counter: Counter, count: usize) {
        self.counts[counter as usize].fetch_add(count as u64, Ordering::Relaxed);
    }

    /// Higher than every earlier one.
    pub(crate) fn next_number(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::Relaxed)
    }
}
