//! What every part of one runtime shares.

use std::{
    any::{Any, TypeId},
    collections::HashMap,
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicU64, Ordering},
    },
};

use millet_core::{
    BootTime, Clock, RequestId,
    store::StateStore,
    world::{Entropy, Spawner},
};
use millet_directory::Owners;
use tokio::sync::Semaphore;

use crate::{
    calling::road::Roads,
    metrics::stats::Counters,
    stripe::{Apart, STRIPES, stripe},
    time::timers::Timers,
};

pub(crate) struct Deps {
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) spawner: Arc<dyn Spawner>,
    pub(crate) entropy: Arc<dyn Entropy>,
    pub(crate) owners: Arc<dyn Owners>,
    pub(crate) stores: HashMap<String, Arc<dyn StateStore>>,
    pub(crate) resources: HashMap<TypeId, Arc<dyn Any + Send + Sync>>,
    pub(crate) timers: Arc<Timers>,
    pub(crate) counters: Counters,
    pub(crate) start: BootTime,
    /// Request ids made here: random half, counted half.
    pub(crate) request_prefix: u64,
    pub(crate) requests: [Apart<AtomicU64>; STRIPES],
    /// A permit per tell that may still go on its way to another node.
    pub(crate) tells: Arc<Semaphore>,
    /// By stripe; they end with the runtime.
    pub(crate) roads: OnceLock<Vec<Weak<Roads>>>,
}

impl Deps {
    /// Milliseconds since this runtime's start; wraps after 49 days, used for differences only.
    #[inline]
    pub(crate) fn ms(&self, now: BootTime) -> u32 {
        #[expect(clippy::cast_possible_truncation, reason = "wraps on purpose")]
        let ms = (now.0.saturating_sub(self.start.0) / 1_000_000) as u32;
        ms
    }

    /// A request id for a call that no request caused.
    #[inline]
    pub(crate) fn fresh_request(&self) -> RequestId {
        let stripe = stripe();
        let n = self.requests[stripe].0.fetch_add(1, Ordering::Relaxed);
        let n = n.wrapping_mul(STRIPES as u64) | stripe as u64;
        RequestId((u128::from(self.request_prefix) << 64) | u128::from(n))
    }
}
