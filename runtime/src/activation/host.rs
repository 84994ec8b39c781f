//! What all activations of one grain type share: options, catalog, counters, and the records of their failures.

use std::{
    any::{Any, TypeId},
    collections::{BTreeMap, HashSet},
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use crate::hooks::run::Hooks;
use crate::metrics::slow::SlowTurns;
use millet_commit::fields::starting::Plan;
use millet_core::{BootTime, ErrorKind, GrainId, GrainType, Grant, Key, MethodId, MethodInfo, ShardId};
use parking_lot::Mutex;

use super::{
    Activation, Runs as _, any_grain::GrainTable, catalog::Catalog, failures::Failures, orders::Orders,
    slots::Slot, source::Source, trouble::Troubles,
};
use crate::{
    GrainOptions, Placement, bounds::Room, calling::message::FirstPoll, deps::Deps, metrics::meter::Meter,
    site::Limits,
};

/// The limit on remembered keys whose last write has an unknown outcome. Beyond it, every activation of the type opens
/// its states instead of only loading them.
const UNSETTLED: usize = 16_384;

pub(crate) struct Host {
    pub(crate) me: Weak<Self>,
    pub(crate) ty: GrainType,
    pub(crate) grain: GrainTable,
    pub(crate) options: GrainOptions,
    pub(crate) idle_ms: Option<u32>,
    /// Its activations count towards the node's bounds. Millet's own grains and those that belong to their node do not.
    pub(crate) is_bounded: bool,
    /// It is one of Millet's own types.
    pub(crate) is_system: bool,
    /// `u64::MAX` is no limit.
    turn_limit_ns: AtomicU64,
    pub(crate) deps: Arc<Deps>,
    pub(crate) catalog: Catalog,
    pub(crate) meter: Meter,
    /// With hooks every turn is timed, so turns that are not timed never look for them.
    pub(crate) hooks: Option<Arc<Hooks>>,
    pub(crate) slow_turns: SlowTurns,
    numbers: AtomicU32,
    has_empty_activate: AtomicBool,
    pub(crate) slots: Mutex<Vec<(String, Arc<Slot>)>>,
    /// Made by the first grain that loads its states.
    pub(crate) plan: OnceLock<Option<Plan>>,
    pub(crate) troubles: Mutex<Troubles>,
    pub(crate) troubled: AtomicUsize,
    pub(crate) failures: Mutex<Failures>,
    pub(crate) orders: Orders,
    unsettled: Mutex<HashSet<Key>>,
    all_unsettled: AtomicBool,
    pub(crate) swept: AtomicUsize,
    /// How often a worker of the pool was picked.
    pub(crate) picks: AtomicUsize,
    /// Since when spawned work has kept each shard from moving, under which grant.
    pub(crate) kept_shards: Mutex<BTreeMap<ShardId, (Grant, BootTime)>>,
}

impl Host {
    pub(crate) fn new(ty: GrainType, grain: GrainTable, options: GrainOptions, deps: Arc<Deps>) -> Arc<Self> {
        let idle_ms = options.idle_after.map(|d| u32::try_from(d.as_millis()).unwrap_or(u32::MAX).max(1));
        let catalog = Catalog::new(deps.entropy.next_u64());
        let is_system = ty.as_str().starts_with("millet.");
        let hooks = deps.hooks.clone().filter(|_| !is_system);
        let host = Arc::new_cyclic(|me| Self {
            me: me.clone(),
            is_bounded: !options.placement.is_local() && !is_system,
            slow_turns: SlowTurns::default(),
            is_system,
            turn_limit_ns: AtomicU64::new(u64::MAX),
            ty,
            grain,
            options,
            idle_ms,
            deps,
            catalog,
            meter: Meter::new(grain.service.methods).timing_all(hooks.is_some()),
            hooks,
            numbers: AtomicU32::new(0),
            has_empty_activate: AtomicBool::new(false),
            slots: Mutex::default(),
            plan: OnceLock::new(),
            troubles: Mutex::default(),
            troubled: AtomicUsize::new(0),
            failures: Mutex::default(),
            orders: Orders::default(),
            unsettled: Mutex::default(),
            all_unsettled: AtomicBool::new(false),
            swept: AtomicUsize::new(0),
            picks: AtomicUsize::new(0),
            kept_shards: Mutex::default(),
        });
        host.set_limits(&host.deps.limits.lock());
        host
    }

    /// Takes the node's limits on turns. They do not bind Millet's own types.
    pub(crate) fn set_limits(&self, limits: &Limits) {
        let of_node = |limit: Duration| (!limit.is_zero() && !self.is_system).then_some(limit);
        self.slow_turns.set_limit(of_node(limits.slow_turn));
        let limit = self.options.turn_limit.or(of_node(limits.turn_limit));
        let limit_ns = limit.and_then(|limit| limit.as_nanos().try_into().ok());
        self.turn_limit_ns.store(limit_ns.unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    #[inline]
    pub(crate) fn turn_limit(&self) -> Option<Duration> {
        let limit_ns = self.turn_limit_ns.load(Ordering::Relaxed);
        (limit_ns != u64::MAX).then(|| Duration::from_nanos(limit_ns))
    }

    pub(crate) fn method(&self, id: MethodId) -> Option<&'static MethodInfo> {
        self.grain.service.methods.iter().find(|m| m.id == id)
    }

    /// Whether every call that has run is answered before the grain's next activation begins.
    pub(crate) fn answers_in_turns(&self) -> bool {
        self.grain.service.marks.is_empty() && !self.options.is_hot
    }

    /// The room in which each of its activations takes a place, from its claim to its end.
    pub(crate) fn room(&self) -> Option<&Arc<Room>> {
        self.deps.room().filter(|_| self.is_bounded)
    }

    /// Counts an activation that got its lease while the node had no bounds, if it has some now.
    #[inline]
    pub(crate) fn give_place(&self, act: &Activation) {
        if let Some(place) = self.room().map(Room::take_anyway)
            && act.flags.set_placed()
        {
            place.keep();
        }
    }

    /// Activation numbers never repeat within a process (R3); `None` when they are used up.
    pub(crate) fn next_number(&self) -> Option<u32> {
        let n = self.numbers.try_update(Ordering::Relaxed, Ordering::Relaxed, |n| n.checked_add(1)).ok()?;
        n.checked_add(1)
    }

    /// Whether the type is known to keep the default of [`crate::Grain::activate`], which says so when it runs.
    pub(crate) fn has_empty_activate(&self) -> bool {
        self.has_empty_activate.load(Ordering::Relaxed)
    }

    pub(crate) fn note_empty_activate(&self) {
        // A store would take the cache line from every other core.
        if !self.has_empty_activate() {
            self.has_empty_activate.store(true, Ordering::Relaxed);
        }
    }

    /// Activates a grain without a message, unless it is active.
    pub(crate) fn begin(&self, key: &Key) {
        self.begin_with(key, &mut |act, _| {
            act.commits().into_iter().for_each(|_| act.active().end_dormancy())
        });
    }

    /// As `begin`. `prepare` sees the activation, and whether it is new, before a new one starts.
    pub(crate) fn begin_with(&self, key: &Key, prepare: &mut impl FnMut(&Arc<Activation>, bool)) {
        let Some(me) = self.me.upgrade() else { return };
        let mut is_new = false;
        let make = || {
            is_new = true;
            Activation::called(key.clone(), me)
        };
        if let Some(act) =
            self.catalog.find_or(key, make).inspect(|act| prepare(act, is_new)).filter(|_| is_new)
        {
            Activation::start_run(act, &*self.deps.spawner, None, None, FirstPoll::Spawned);
        }
    }

    /// Fails while the grain is in quarantine or in backoff after a failed activation.
    pub(crate) fn may_activate(&self, key: &Key) -> Result<(), ErrorKind> {
        if self.troubled.load(Ordering::Acquire) == 0 {
            return Ok(());
        }
        let now = self.deps.clock.boottime();
        self.troubles.lock().check(key, now)
    }

    /// Counts an activation that has found no room, and returns its error. A leased grain goes elsewhere; a sharded one
    /// cannot.
    pub(crate) fn full(&self, room: &Room) -> ErrorKind {
        self.deps.counters.declined.add(1);
        if self.options.has_leases() {
            return ErrorKind::Moved { holder: None, node: None, grant: None };
        }
        let what = format!("the node that has its shard is full, with {} activations", room.used());
        ErrorKind::Overloaded { retry_after: Duration::from_secs(1), what }
    }

    pub(crate) fn activated(&self, key: &Key) {
        self.meter.activated.add(1);
        if self.troubled.load(Ordering::Acquire) > 0 {
            self.with_troubles(|t| t.activated(key));
        }
    }
    pub(crate) fn activation_failed(&self, key: &Key, why: &str, now: BootTime) {
        self.meter.activations_failed.add(1);
        self.with_troubles(|t| t.failed(key, why, now));
    }
    pub(crate) fn panicked(&self, key: &Key, now: BootTime) {
        if self.with_troubles(|t| t.panicked(key, now)) {
            tracing::error!(grain = %GrainId::new(self.ty.clone(), key.clone()), "panicked too often: in quarantine");
        }
    }
    /// Records a failure for operators.
    pub(crate) fn failed(&self, key: &Key, method: &'static str, what: &str) {
        let now = self.deps.clock.boottime();
        self.failures.lock().note(key, now, method, what);
    }
    pub(crate) fn with_troubles<T>(&self, f: impl FnOnce(&mut Troubles) -> T) -> T {
        let mut troubles = self.troubles.lock();
        let out = f(&mut troubles);
        self.troubled.store(troubles.len(), Ordering::Release);
        out
    }

    pub(crate) fn in_quarantine(&self) -> usize {
        let now = self.deps.clock.boottime();
        self.troubles.lock().quarantined(now).count()
    }

    /// Records that the grain's last write has an unknown outcome, so that its next activation fences it (R3).
    pub(crate) fn mark_unsettled(&self, key: &Key) {
        let mut unsettled = self.unsettled.lock();
        if unsettled.len() < UNSETTLED {
            unsettled.insert(key.clone());
        } else {
            self.all_unsettled.store(true, Ordering::Release);
        }
    }

    pub(crate) fn mark_settled(&self, key: &Key) {
        self.unsettled.lock().remove(key);
    }

    pub(crate) fn is_unsettled(&self, key: &Key) -> bool {
        self.all_unsettled.load(Ordering::Acquire) || self.unsettled.lock().contains(key)
    }
}

impl Source for Host {
    fn slot(&self, store: &str, name: &'static str) -> Result<Arc<Slot>, String> {
        if let Placement::Pool(_) = self.options.placement {
            return Err(format!(
                "the workers of a pool have no state; remove state {name:?}, or make the type leased"
            ));
        }
        let mut slots = self.slots.lock();
        if let Some((_, slot)) = slots.iter().find(|(s, slot)| s == store && slot.name == name) {
            return Ok(slot.clone());
        }
        let found = self.deps.stores.get(store).ok_or_else(|| {
            let mut known: Vec<_> = self.deps.stores.keys().map(String::as_str).collect();
            known.sort_unstable();
            format!(
                "no state store {store:?} for state {name:?}; known: {}; add it with `.store({store:?}, …)`",
                known.join(", ")
            )
        })?;
        if self.options.history.is_some()
            && !self.deps.commits.store().is_ok_and(|own| Arc::ptr_eq(own, found))
        {
            return Err(format!(
                "a type with history keeps all states in the store \"default\"; declare {name:?} there"
            ));
        }
        let slot = Slot::new(name, found.clone());
        slot.count_in(self.deps.commits.drops());
        slots.push((store.to_owned(), slot.clone()));
        Ok(slot)
    }

    fn resource(&self, ty: TypeId, name: &'static str) -> Result<Arc<dyn Any + Send + Sync>, String> {
        let found = self.deps.resources.get(&ty).cloned();
        found
            .ok_or_else(|| format!("no resource of type {name}; give one to the builder with `.resource(…)`"))
    }
}
