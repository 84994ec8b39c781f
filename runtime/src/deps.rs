//! What every part of one runtime shares.

use std::{
    any::{Any, TypeId},
    collections::HashMap,
    hash::{BuildHasherDefault, Hasher},
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
};

use millet_commit::fields::slots::Slot;
use millet_core::{
    BootTime, Clock, GrainId, RequestId,
    store::StateStore,
    world::{Entropy, Spawner},
};
use millet_directory::Owners;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::{
    arrivals::Arrivals,
    backlog::Backlog,
    bounds::Room,
    deadlines::Deadlines,
    metrics::stats::Counters,
    outbox::Outbox,
    retries::Retries,
    site::{LabelSets, Limits},
    stripe::{Apart, STRIPES, stripe},
    time::driver::Timers,
};

pub(crate) struct Deps {
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) spawner: Arc<dyn Spawner>,
    pub(crate) entropy: Arc<dyn Entropy>,
    pub(crate) owners: Arc<dyn Owners>,
    pub(crate) stores: HashMap<String, Arc<dyn StateStore>>,
    pub(crate) resources: HashMap<TypeId, Arc<dyn Any + Send + Sync>>,
    pub(crate) commits: Arc<millet_commit::Node>,
    pub(crate) commit_queue: millet_commit::CommitQueue,
    pub(crate) neighbours: OnceLock<Weak<dyn millet_commit::Neighbours>>,
    pub(crate) timers: Arc<Timers>,
    pub(crate) counters: Counters,
    /// Spawned work and waits that a drain waits for, until their continuations run.
    pub(crate) awaited_work: AtomicUsize,
    /// Of those, the waits of later answers.
    pub(crate) waits: AtomicUsize,
    pub(crate) hooks: Option<Arc<crate::hooks::run::Hooks>>,
    /// Calls never read them here: the room, the backlog and the hosts have copies.
    pub(crate) limits: Mutex<Limits>,
    pub(crate) deadlines: Deadlines,
    pub(crate) build_name: Arc<str>,
    pub(crate) labels: LabelSets,
    pub(crate) room: Arc<Room>,
    /// The task of `upkeep` has started.
    pub(crate) has_upkeep: AtomicBool,
    pub(crate) arrivals: Mutex<Arrivals>,
    pub(crate) start: BootTime,
    /// The random high half of the request ids made here. `requests` counts the low half.
    pub(crate) request_prefix: u64,
    pub(crate) requests: [Apart<AtomicU64>; STRIPES],
    /// One permit for each tell that may be in flight to another node.
    pub(crate) tells: Arc<Semaphore>,
    pub(crate) outbox: Outbox,
    pub(crate) retries: Mutex<Retries>,
    pub(crate) backlog: Arc<Backlog>,
    /// One permit for each search for a ring of calls.
    pub(crate) ring_searches: Semaphore,
    /// One set per stripe. Weak, so that they are dropped with the runtime.
    pub(crate) bindings: OnceLock<[Weak<Bindings>; STRIPES]>,
    /// `Runtime::slots_for_scan`, for code that has no runtime.
    pub(crate) declared_slots: OnceLock<Box<DeclaredSlots>>,
}

type DeclaredSlots = dyn Fn(&GrainId) -> Option<Result<Vec<Arc<Slot>>, String>> + Send + Sync;

impl Deps {
    /// `None` on a node without bounds.
    #[inline]
    pub(crate) fn room(&self) -> Option<&Arc<Room>> {
        self.room.is_on().then_some(&self.room)
    }

    /// Milliseconds since this runtime's start; wraps after 49 days, used for differences only.
    #[inline]
    pub(crate) fn ms(&self, now: BootTime) -> u32 {
        #[expect(clippy::cast_possible_truncation, reason = "wraps on purpose")]
        let ms = (now.0.saturating_sub(self.start.0) / 1_000_000) as u32;
        ms
    }

    /// A request id for a call that no request caused.
    #[inline(always)]
    pub(crate) fn fresh_request(&self) -> RequestId {
        let stripe = stripe();
        let n = self.requests[stripe].0.fetch_add(1, Ordering::Relaxed);
        let n = n.wrapping_mul(STRIPES as u64) | stripe as u64;
        RequestId((u128::from(self.request_prefix) << 64) | u128::from(n))
    }
}

/// The bindings (`calling::binding`) of one stripe, by the marker type of their service. They are `Any`, because
/// `calling` imports this module.
#[derive(Default)]
pub(crate) struct Bindings {
    hosted: ByType,
    /// Bindings of called services that are not hosted here. The program's number of services bounds the map.
    foreign: Mutex<ByType>,
}

type ByType = HashMap<TypeId, Arc<dyn Any + Send + Sync>, BuildHasherDefault<TypeHasher>>;

/// A `TypeId` is a hash already, so it is taken as it is.
#[derive(Default)]
struct TypeHasher(u64);

impl Hasher for TypeHasher {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        self.0 = bytes.iter().fold(self.0, |hash, byte| hash.rotate_left(8) ^ u64::from(*byte));
    }
    #[inline]
    fn write_u64(&mut self, hash: u64) {
        self.0 ^= hash;
    }
    #[inline]
    fn finish(&self) -> u64 {
        self.0
    }
}

impl Bindings {
    pub(crate) fn add<B: Any + Send + Sync>(&mut self, service: TypeId, binding: B) {
        self.hosted.insert(service, Arc::new(binding));
    }

    #[inline(always)]
    pub(crate) fn get_or<B: Any + Send + Sync>(
        &self,
        service: TypeId,
        foreign: impl FnOnce() -> B,
    ) -> Arc<B> {
        let found = match self.hosted.get(&service) {
            Some(hosted) => hosted.clone(),
            None => self.foreign_or(service, foreign),
        };
        found.downcast().expect("all bindings have one type")
    }

    #[inline(never)]
    fn foreign_or<B: Any + Send + Sync>(
        &self,
        service: TypeId,
        make: impl FnOnce() -> B,
    ) -> Arc<dyn Any + Send + Sync> {
        self.foreign.lock().entry(service).or_insert_with(|| Arc::new(make())).clone()
    }

    pub(crate) fn hosts(&self, service: TypeId) -> bool {
        self.hosted.contains_key(&service)
    }
}
