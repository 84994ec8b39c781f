//! The [`Directory`] holds one node's parts, applies the keeper's events to them, and publishes the view.
//!
//! This file, `claims`, `handover`, `watch` and `forward` drive the pure parts (`leases`, `shards`, `view`, `cache`).
//!
//! Locks are leaves, with three exceptions:
//!
//! - `feed_shards` reads the view, and notes drains, under the shard book's lock.
//! - `change_view` replaces the view under the lock `changing`.
//! - `open_shard` registers a shard's hook under the shard book's lock.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ops::Deref,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use arc_swap::{ArcSwap, ArcSwapOption};
use millet_core::{
    BootTime, GrainId, GrainType, Grant, NodeId, Revision, SessionId, SessionLease, limits, map::HashMap,
    world::Spawner,
};
use parking_lot::{Mutex, RwLock};
use tokio::sync::{Notify, oneshot, watch};

use crate::{
    backlog::PROBE_EVERY,
    cache::RouteCache,
    census::Census,
    keeper_loop::{KeeperEvent, Vitals},
    leases::LeaseBook,
    leaving::Leaving,
    neighbours::{self, Deaths},
    owners::{HandedTo, Residents},
    pauses::Pauses,
    placement::Known,
    session_figures::{SessionCounters, SessionFigures},
    setup::{Deps, DirectoryConfig, TypeConfig},
    shard_hooks::ShardHooks,
    shards::{ShardBook, ShardEffect, ShardKey},
    snowflake::{NoId, Snowflakes},
    view::{Delta, Liveness, View},
};

/// How long [`Directory::accepts_from`] waits for the watch to hear of a new session.
const NEW_SESSION_WAIT: Duration = Duration::from_secs(1);

/// Finds and follows owners for one node. Made once per node, shared by its runtime, gateway and
/// transport; implements [`crate::Owners`].
pub struct Directory {
    pub(crate) me: Weak<Self>,
    pub(crate) deps: Deps,
    pub(crate) node: NodeId,
    pub(crate) types: HashMap<GrainType, TypeConfig>,
    /// Has the hosted types too.
    pub(crate) known: HashMap<GrainType, Known>,
    pub(crate) census: Census,
    /// Makes random placement differ between nodes, and from one probe to the next.
    pub(crate) salt: AtomicU64,
    /// Of the types that this build places by round robin.
    pub(crate) rotations: Mutex<BTreeMap<GrainType, millet_placement::Rotation>>,
    pub(crate) residents: RwLock<Option<Arc<dyn Residents>>>,
    /// Every call reads the session and the view, so a read of either writes no shared memory.
    session: ArcSwapOption<SessionLease>,
    view: ArcSwap<View>,
    /// Held while the next view is made.
    changing: Mutex<()>,
    pub(crate) deaths: Mutex<Deaths>,
    pub(crate) has_old_nodes: AtomicBool,
    /// Signals a change of the view's tables, of this node's session or of a shard's stage. Wakes parked calls (R26).
    changed: watch::Sender<()>,
    /// Counts those signals. A call reads the count, and subscribes only if it has to wait.
    changes: AtomicU64,
    pub(crate) leases: Mutex<LeaseBook>,
    pub(crate) shards: RwLock<ShardBook>,
    pub(crate) shard_hooks: ShardHooks,
    pub(crate) pauses: Pauses,
    /// The revoked shards that have not begun to close, each with the start of its drain.
    pub(crate) draining: Mutex<BTreeMap<(ShardKey, Grant), BootTime>>,
    pub(crate) routes: RouteCache,
    /// Releases and moves not yet sent; at most one per lease that this node held.
    pub(crate) releases: Mutex<VecDeque<HandBack>>,
    pub(crate) release_queued: Notify,
    ids: Snowflakes,
    vitals: Arc<Vitals>,
    counters: SessionCounters,
    pub(crate) resync: Notify,
    leaving: Leaving,
    /// Sessions whose end is awaited. Dropping a sender wakes its waiters.
    awaited: Mutex<BTreeMap<SessionId, watch::Sender<()>>>,
    stopped: watch::Sender<bool>,
}

/// The session that a lease moves to, and the channel for the move's outcome.
pub(crate) type MoveTarget = (SessionId, oneshot::Sender<HandedTo>);

/// A lease on its way back to the metadata store.
pub(crate) struct HandBack {
    pub(crate) grain: GrainId,
    pub(crate) session: SessionId,
    pub(crate) grant: Grant,
    /// Who is to get the lease; `None` if it is only released.
    pub(crate) to: Option<MoveTarget>,
}

impl Directory {
    /// Puts a directory together. Nothing runs before [`Directory::start`].
    pub fn new(deps: Deps, config: DirectoryConfig) -> Arc<Self> {
        Self::knowing(deps, config, Vec::new())
    }

    /// As [`Directory::new`], with what the build knows of the types that it calls.
    pub fn knowing(deps: Deps, config: DirectoryConfig, known: Vec<(GrainType, Known)>) -> Arc<Self> {
        let deaths = Deaths { count: 0, last_ms: deps.clock.wall_ms() };
        let hosted =
            |t: &TypeConfig| (t.decl.ty.clone(), Known { placement: Some(t.placement), version: None });
        Arc::new_cyclic(|me| Self {
            me: me.clone(),
            known: config.types.iter().map(hosted).chain(known).collect(),
            census: Census::default(),
            salt: AtomicU64::new(config.node.0),
            rotations: Mutex::default(),
            deps,
            node: config.node,
            types: config.types.into_iter().map(|t| (t.decl.ty.clone(), t)).collect(),
            residents: RwLock::default(),
            session: ArcSwapOption::empty(),
            view: ArcSwap::default(),
            changing: Mutex::default(),
            deaths: Mutex::new(deaths),
            has_old_nodes: AtomicBool::new(false),
            changed: watch::Sender::new(()),
            changes: AtomicU64::new(0),
            leases: Mutex::default(),
            shards: RwLock::default(),
            shard_hooks: ShardHooks::default(),
            pauses: Pauses::default(),
            draining: Mutex::default(),
            routes: RouteCache::new(limits::ROUTES),
            releases: Mutex::default(),
            release_queued: Notify::new(),
            ids: Snowflakes::default(),
            vitals: Arc::default(),
            counters: SessionCounters::default(),
            resync: Notify::new(),
            leaving: Leaving::default(),
            awaited: Mutex::default(),
            stopped: watch::Sender::new(false),
        })
    }

    /// Gives the directory the runtime that it finds grains for. Once, before [`Directory::start`].
    pub fn attach(&self, residents: Arc<dyn Residents>) {
        *self.residents.write() = Some(residents);
    }

    /// Starts the watch, the release queue, the census and the probe of the async runtime. Once.
    pub fn start(&self) {
        self.start_with_watch_on(&*self.deps.spawner);
    }

    /// As [`Directory::start`], with the watch on threads that no turn and no client holds up. A watch that falls behind
    /// ends the session (R17).
    pub fn start_with_watch_on(&self, spawner: &dyn Spawner) {
        let Some(me) = self.me.upgrade() else { return };
        spawner.spawn("directory-watch", Box::pin(me.clone().watch_loop()));
        self.spawn("directory-releases", me.clone().release_loop());
        self.spawn("directory-census", me.clone().census_loop());
        self.spawn("directory-probe", me.probe_loop());
    }

    /// Ends the directory's tasks and its keeper, and drops the runtime. It notifies no other node. Call it after
    /// [`Directory::leave`], or to simulate a crash.
    pub fn stop(&self) {
        self.vitals.stop();
        self.stopped.send_replace(true);
        *self.residents.write() = None;
        self.notify_changed();
    }

    /// What the keeper's thread reads: hand it to [`crate::keeper_loop()`].
    pub fn vitals(&self) -> Arc<Vitals> {
        self.vitals.clone()
    }

    /// The latest view of the cluster. Take it once per decision.
    pub fn view(&self) -> Arc<View> {
        self.view.load_full()
    }

    /// As [`Directory::view`], but borrowed. Do not hold it across a wait.
    #[inline]
    pub fn glance(&self) -> impl Deref<Target = Arc<View>> {
        self.view.load()
    }

    /// The current session, frozen or not; compute validity from it, with a fresh clock read (R12).
    pub fn session(&self) -> Option<Arc<SessionLease>> {
        self.session.load_full()
    }

    /// As `session`, but borrowed. It does not touch the reference count, which all threads share.
    pub(crate) fn glance_at_session(&self) -> impl Deref<Target = Option<Arc<SessionLease>>> {
        self.session.load()
    }

    /// The id of the current session, unless it is dead; whether it is valid depends on the time.
    pub fn living_session(&self) -> Option<SessionId> {
        self.session.load().as_ref().filter(|s| !s.is_dead()).map(|s| s.id())
    }

    /// The id of the current session if it is valid at `now`, a clock read made just before.
    #[inline]
    pub(crate) fn session_at(&self, now: BootTime) -> Option<SessionId> {
        self.session.load().as_ref().filter(|s| s.valid_at(now)).map(|s| s.id())
    }

    /// The current session if it is valid at this very moment.
    pub fn valid_session(&self) -> Option<Arc<SessionLease>> {
        self.session().filter(|s| s.valid_at(self.deps.clock.boottime()))
    }

    /// Why this node cannot answer calls yet, in words for people; `None` if it can.
    pub fn waits_for(&self) -> Option<String> {
        let Some(session) = self.valid_session() else {
            return Some("it has no valid session: no leader of the metadata store renews one".into());
        };
        if self.is_set_aside() {
            return Some(
                "it is set aside, because links fail or have failed lately (docs/operate/network.md)".into(),
            );
        }
        let is_known = matches!(self.view().session_state(session.id()), Liveness::Alive(_));
        (!is_known).then(|| "its view of the cluster has not got as far as its own session".into())
    }

    /// Statistics of this node's sessions.
    pub fn session_figures(&self) -> SessionFigures {
        let until = self.session().filter(|s| !s.is_dead()).map(|s| s.valid_until());
        self.counters.read(self.deps.clock.boottime(), until)
    }

    /// A cluster-wide unique id (R33).
    pub fn next_id(&self) -> Result<u64, NoId> {
        self.ids.next(self.deps.clock.boottime(), self.deps.clock.wall_ms())
    }

    /// Whether something decided under this session may be accepted (G1c): not if it has ended. Waits up
    /// to a second for the watch to hear of a newer one; then it is refused for now.
    ///
    /// Cancel safety: may be dropped at any time.
    pub async fn accepts_from(&self, session: SessionId) -> bool {
        let limit = self.deps.clock.boottime().after(NEW_SESSION_WAIT);
        let mut revision = tokio::time::interval(Duration::from_millis(20));
        loop {
            match self.view().session_state(session) {
                Liveness::Alive(_) => return true,
                Liveness::Ended => return false,
                Liveness::Newer if self.deps.clock.boottime() >= limit => return false,
                Liveness::Newer => {
                    revision.tick().await;
                }
            }
        }
    }

    /// Takes an event of the keeper. Quick: may be called on the keeper's thread.
    pub fn on_keeper_event(&self, event: KeeperEvent) {
        self.count(&event);
        match event {
            KeeperEvent::Ready { session, worker } => {
                if let Some(old) = self.session().map(|s| s.id()) {
                    self.end_session(old);
                }
                self.ids.session_ready(session.clone(), worker);
                self.leases.lock().session(Some(session.id()));
                self.shards.write().session(Some(session.id()));
                let id = session.id();
                self.session.store(Some(session));
                tracing::info!(node = %self.node, session = %id, "session ready");
                if self.is_leaving() {
                    self.drain_again(id);
                }
                let mine = self.view().shards_of(id);
                self.feed_shards(&mine);
                self.notify_changed();
            }
            KeeperEvent::Renewed { session, reserved_ms } => self.ids.reserved(session, reserved_ms),
            KeeperEvent::Frozen(session) => {
                if let Some(residents) = self.residents() {
                    self.spawn("directory-session-frozen", async move { residents.session_frozen(session) });
                }
                self.notify_changed();
            }
            KeeperEvent::Thawed(_) => self.notify_changed(),
            KeeperEvent::Ended(session) => self.end_session(session),
            // Apply the ends before the renewal in the same answer counts (R17). Notifications run on a task, off the
            // keeper's thread.
            KeeperEvent::EndedElsewhere { sessions, revision } => {
                let delta = self.change_view(|view| view.apply_ended(&sessions, revision));
                if let Some(me) = self.me.upgrade().filter(|_| delta.changed) {
                    self.spawn("directory-ended-elsewhere", async move { me.announce(&delta) });
                }
            }
            KeeperEvent::Resync => self.resync.notify_one(),
            KeeperEvent::Alarm(text) => tracing::error!(node = %self.node, "{text}"),
        }
    }

    fn count(&self, event: &KeeperEvent) {
        let now = self.deps.clock.boottime();
        match event {
            KeeperEvent::Ready { .. } => self.counters.begun(now),
            KeeperEvent::Renewed { .. } => self.counters.renewed(now),
            KeeperEvent::Frozen(_) => self.counters.frozen(now),
            KeeperEvent::Thawed(_) => self.counters.no_longer_frozen(now),
            KeeperEvent::Ended(_) => self.counters.ended(now),
            KeeperEvent::EndedElsewhere { .. } | KeeperEvent::Resync | KeeperEvent::Alarm(_) => {}
        }
    }

    /// Ends a session of this node, once: first its lease object (R12), then the books, and then, on a task, the
    /// runtime's activations (R4, R28).
    pub(crate) fn end_session(&self, session: SessionId) {
        let current = self.session.load();
        let Some(lease) = current.as_ref().filter(|s| s.id() == session) else { return };
        let was = self.session.compare_and_swap(&*current, None);
        if !was.as_ref().is_some_and(|was| Arc::ptr_eq(was, lease)) {
            return;
        }
        lease.end();
        // Of this session only: the keeper may have made the next one ready meanwhile.
        self.leases.lock().ended(session);
        self.shards.write().ended(session);
        self.shard_hooks.session_ended(session);
        self.releases.lock().retain(|back| back.session != session);
        if self.vitals.is_stopped() && self.residents().is_none_or(|residents| residents.activations() == 0) {
            tracing::info!(node = %self.node, %session, "own session ended after the drain");
        } else {
            tracing::warn!(node = %self.node, %session, "own session ended: everything under it is dropped");
        }
        if let Some(residents) = self.residents() {
            self.spawn("directory-session-ended", async move { residents.session_ended(session) });
        }
        self.notify_changed();
    }

    /// Replaces the published view, and notifies the parts that the change concerns.
    pub(crate) fn update_view(&self, change: impl FnOnce(&mut View) -> Delta) -> Delta {
        let delta = self.change_view(change);
        self.announce(&delta);
        delta
    }

    /// Replaces the published view. Readers are held up for the exchange of a pointer only.
    fn change_view(&self, change: impl FnOnce(&mut View) -> Delta) -> Delta {
        let one_at_a_time = self.changing.lock();
        let before = self.view();
        let mut view = View::clone(&before);
        let delta = change(&mut view);
        for _ in delta.ended.iter().filter(|id| before.session(**id).is_some_and(neighbours::was_serving)) {
            let mut deaths = self.deaths.lock();
            *deaths = Deaths { count: deaths.count + 1, last_ms: self.deps.clock.wall_ms() };
        }
        if delta.changed {
            self.has_old_nodes.store(neighbours::has_old_nodes(&view), Ordering::Relaxed);
        }
        self.vitals.set_revision(view.revision());
        self.view.store(Arc::new(view));
        drop(one_at_a_time);
        delta
    }

    fn announce(&self, delta: &Delta) {
        for &session in &delta.ended {
            self.deps.peers.session_ended(session);
            self.end_session(session); // if it is the own one
        }
        self.feed_shards(&delta.shards);
        if delta.changed {
            self.wake_end_waiters();
            self.notify_changed();
        }
    }

    /// Resolves when the view has the end of `session`.
    pub(crate) fn end_of(&self, session: SessionId) -> impl Future<Output = ()> + use<> {
        let mut ended =
            self.awaited.lock().entry(session).or_insert_with(|| watch::Sender::new(())).subscribe();
        self.wake_end_waiters();
        let me = self.me.upgrade();
        async move {
            // A directory that is dropped would drop the sender too.
            let _kept = me;
            let _dropped = ended.changed().await;
        }
    }

    fn wake_end_waiters(&self) {
        let view = self.view();
        self.awaited.lock().retain(|session, _| view.session_state(*session) != Liveness::Ended);
    }

    /// Passes the current rows to the shard book. The view is read under the book's lock, so the book sees rows in
    /// revision order whichever thread calls (R8). No code takes the book's lock while it holds the view's.
    fn feed_shards(&self, keys: &[ShardKey]) {
        if keys.is_empty() {
            return;
        }
        let effects: Vec<ShardEffect> = {
            let mut book = self.shards.write();
            let view = self.view();
            // Sorted, because hash maps have another order in every process, and the effects are visible outside.
            let keys: BTreeSet<_> = keys.iter().collect();
            keys.into_iter()
                .flat_map(|key| self.feed_shard(&mut book, key, view.shard(&key.0, key.1)))
                .collect()
        };
        self.perform_shards(effects);
    }

    async fn probe_loop(self: Arc<Self>) {
        let mut stopped = self.stopped();
        loop {
            self.salt.fetch_add(1, Ordering::Relaxed);
            let activations = self.residents().map_or(0, |r| r.activations());
            self.vitals.set_sessions(self.view().sessions().count());
            self.vitals.beat(activations, self.ids.wanted_ms(self.deps.clock.wall_ms()));
            self.vitals.backlog.probed(self.deps.clock.boottime());
            tokio::select! {
                () = tokio::time::sleep(PROBE_EVERY) => {}
                _ = stopped.wait_for(|s| *s) => return self.vitals.backlog.close(),
            }
        }
    }

    pub(crate) fn residents(&self) -> Option<Arc<dyn Residents>> {
        self.residents.read().clone()
    }

    pub(crate) fn spawn(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.deps.spawner.spawn(name, Box::pin(task));
    }

    /// Wakes every parked call and waiter.
    pub(crate) fn notify_changed(&self) {
        self.changes.fetch_add(1, Ordering::AcqRel);
        self.changed.send_replace(());
    }

    /// Tells of changes to the view's tables and to this node's session. Subscribe before looking, then wait.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    /// Read it before the state. If it differs after subscribing to [`Directory::changes`], a change was missed.
    pub(crate) fn change_count(&self) -> u64 {
        self.changes.load(Ordering::Acquire)
    }

    pub(crate) fn stopped(&self) -> watch::Receiver<bool> {
        self.stopped.subscribe()
    }

    pub(crate) fn is_leaving(&self) -> bool {
        self.leaving.is_set()
    }

    pub(crate) fn leaving(&self) -> &Leaving {
        &self.leaving
    }

    pub(crate) fn revision(&self) -> Revision {
        self.view.load().revision()
    }
}
