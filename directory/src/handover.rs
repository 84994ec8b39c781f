//! Carries out what the shard book decides (open, close, ack), and the graceful leave of a node.

use std::{sync::Arc, time::Duration};

use millet_core::{
    BootTime, GrainType, Grant, SessionId, SessionLease,
    control::{Point, reached},
    lease::MetaError,
    model::SessionState,
    store::StoreError,
};

use crate::{
    directory::Directory,
    held_shard::Shard,
    metadata::ShardAck,
    placement::BACKOFF,
    shard_hooks::ShardListener,
    shards::{ShardEffect, ShardKey, Stage},
};

/// This long before its deadline, a leave stops waiting for the leader's revokes and closes its shards itself.
const FORCE_CLOSE_MARGIN: Duration = Duration::from_secs(2);
/// A leave checks at least this often whether its shards are gone.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a draining node tries to report the drain for a new session. After that, the drain must be requested again.
const DRAIN_REPORT_TIMEOUT: Duration = Duration::from_secs(30);

/// What a graceful leave left behind.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Left {
    /// Activations of leased grains that had not ended.
    pub activations: usize,
    /// Shards that were not handed over or closed.
    pub shards: usize,
    /// The session has been closed in the store. If not, it expires one TTL after its last renewal.
    pub closed: bool,
}

impl Directory {
    /// Leaves the cluster: chosen for nothing new, shards handed over, leased grains ended, then the
    /// session closed: [`Directory::drain`] and [`Directory::close`] in one.
    ///
    /// Cancel safety: dropping it leaves the node draining; calling it again goes on.
    pub async fn leave(&self, until: BootTime) -> Left {
        let drained = self.drain(until).await;
        self.close(drained, until).await
    }

    /// The first half of a leave: ends activations and hands shards over. The session stays valid, so that answers
    /// which are still in the transport can leave.
    pub async fn drain(&self, until: BootTime) -> Left {
        self.leaving().drain();
        self.notify_changed();
        self.drained(until).await
    }

    /// Goes on with a drain.
    ///
    /// # Errors
    /// It has been taken back meanwhile.
    pub async fn drain_on(&self, until: BootTime) -> Result<Left, &'static str> {
        match self.is_leaving() {
            true => Ok(self.drained(until).await),
            false => Err("the drain was taken back"),
        }
    }

    /// Begins a drain for failing links (N4). [`Directory::drain_on`] carries it out.
    #[doc(hidden)]
    pub fn set_aside(&self) {
        self.leaving().set_aside();
        self.notify_changed();
    }

    /// Whether this node drains for failing links.
    #[doc(hidden)]
    pub fn is_set_aside(&self) -> bool {
        self.leaving().is_set_aside()
    }

    /// Ends a drain for failing links. A drain that an operator has asked for goes on.
    ///
    /// # Errors
    /// As [`Directory::undrain`].
    #[doc(hidden)]
    pub async fn take_back(&self, until: BootTime) -> Result<(), &'static str> {
        if self.leaving().is_only_set_aside() { self.undrain(until).await } else { Ok(()) }
    }

    /// Whether this node has activations or shards.
    #[doc(hidden)]
    pub fn holds_grains(&self) -> bool {
        self.residents().is_some_and(|residents| residents.activations() > 0)
            || self.shards.read().all().next().is_some()
    }

    /// Makes this node's calls to a sharded type wait until `until`, or until its generation ends. Calls that a grain of the
    /// type waits for still pass. It replaces an earlier pause.
    #[doc(hidden)]
    pub fn pause(&self, ty: &GrainType, generation: u32, until: BootTime) {
        self.pauses.set(ty, generation, until);
    }

    /// Tells `listener` of the shards of a type that this node acquires and releases. Before [`Directory::start`].
    #[doc(hidden)]
    pub fn listen_to_shards(&self, ty: GrainType, listener: Arc<dyn ShardListener>) {
        self.shard_hooks.listen(ty, listener);
    }

    /// Marks the node as stopping. Its drain can no longer be cancelled.
    pub fn depart(&self) {
        self.leaving().depart();
        self.notify_changed();
    }

    async fn drained(&self, until: BootTime) -> Left {
        let Some(session) = self.session() else { return Left { activations: 0, shards: 0, closed: false } };
        self.leaving().begin_step(self.deps.clock.boottime(), until);
        let is_noted = self.report_to_store(until, || self.deps.meta.drain(session.id())).await;
        let residents = self.residents();
        let activations = async {
            match &residents {
                Some(residents) => residents.drain(until).await,
                None => 0,
            }
        };
        let (activations, shards) = futures::join!(activations, self.hand_over(&session, is_noted, until));
        Left { activations, shards, closed: false }
    }

    /// Takes a drain back: new grains and shards may come again.
    ///
    /// # Errors
    /// Why it could not be, or that it is not known: the node is left draining, and the same again is harmless.
    ///
    /// Cancel safety: dropping it leaves the node draining, or not.
    pub async fn undrain(&self, until: BootTime) -> Result<(), &'static str> {
        let session = self.session().ok_or("the node has no session: it holds nothing that drains")?;
        const STOPPING: &str = "the node is stopping: that cannot be taken back";
        if self.leaving().departs() {
            return Err(STOPPING);
        }
        match self.retry_until(until, || self.deps.meta.undrain(session.id())).await {
            Some(Ok(())) => {}
            Some(Err(MetaError::SessionNotAlive(_))) => {
                return Err("its session has ended meanwhile; look again");
            }
            Some(Err(MetaError::Refused(_))) => {
                return Err("the metadata store's build does not know it: start the node again instead");
            }
            Some(Err(MetaError::Unavailable(_))) | None => {
                return Err("not known: the metadata store did not answer in time; repeat");
            }
        }
        let back = self.leaving().undrain();
        self.notify_changed();
        if back {
            return Ok(());
        }
        // It began to stop meanwhile: the store is told once more.
        self.report_to_store(until, || self.deps.meta.drain(session.id())).await;
        Err(STOPPING)
    }

    /// Reports the drain again for a new session, which the store would otherwise choose for grains and shards.
    pub(crate) fn drain_again(&self, session: SessionId) {
        let Some(me) = self.me.upgrade() else { return };
        self.spawn("directory-drain-again", async move {
            let until = me.deps.clock.boottime().after(DRAIN_REPORT_TIMEOUT);
            if me.is_leaving() {
                me.report_to_store(until, || me.deps.meta.drain(session)).await;
            }
        });
    }

    /// The second half: ends the session early, only if nothing runs under it any more, and with its
    /// fence set before the store is told (R18). Otherwise the keeper just stops, and the session expires.
    pub async fn close(&self, drained: Left, until: BootTime) -> Left {
        self.vitals().stop();
        let Some(session) = self.session() else { return drained };
        if drained.activations > 0 || drained.shards > 0 {
            tracing::warn!(?drained, "not closing the session: turns still run; it will expire");
            return drained;
        }
        session.end();
        // Check again behind the fence: a briefly cancelled drain or a late shard may have started something.
        let left = self.residents().map_or(0, |r| r.activations());
        let held = self.shards.read().all().count();
        if left > 0 || held > 0 {
            tracing::warn!(left, held, "not closing the session: turns may still run; it will expire");
            return Left {
                activations: usize::try_from(left).unwrap_or(usize::MAX),
                shards: held,
                closed: false,
            };
        }
        let closed = self.report_to_store(until, || self.deps.meta.close(session.id())).await;
        self.end_session(session.id());
        Left { closed, ..drained }
    }

    /// Reports a step of the leave to the store. True if the store has applied it, or the session has ended.
    async fn report_to_store<'a, F>(&'a self, until: BootTime, request: F) -> bool
    where
        F: Fn() -> millet_core::BoxFuture<'a, Result<(), MetaError>>,
    {
        match self.retry_until(until, request).await {
            Some(Ok(()) | Err(MetaError::SessionNotAlive(_))) => true,
            Some(Err(MetaError::Refused(why))) => {
                tracing::warn!(why, "the metadata store refused a step of the leave");
                false
            }
            Some(Err(MetaError::Unavailable(_))) | None => false,
        }
    }

    /// Retries a request until it is answered. `None` if `until` comes first.
    async fn retry_until<'a, F>(&'a self, until: BootTime, request: F) -> Option<Result<(), MetaError>>
    where
        F: Fn() -> millet_core::BoxFuture<'a, Result<(), MetaError>>,
    {
        let mut backoff = BACKOFF;
        loop {
            let left = until.since(self.deps.clock.boottime());
            if left.is_zero() {
                return None;
            }
            match tokio::time::timeout(left, request()).await {
                Ok(Err(MetaError::Unavailable(_))) => {
                    tokio::time::sleep(self.jittered(backoff.pause())).await
                }
                Ok(answer) => return Some(answer),
                Err(_) => return None,
            }
        }
    }

    /// Waits until the leader has revoked every shard. Closes a shard without a revoke if no other node can take it, or
    /// the deadline is near. Returns how many remain. `is_noted`: the store knows of the drain.
    async fn hand_over(&self, session: &SessionLease, is_noted: bool, until: BootTime) -> usize {
        let mut changes = self.changes();
        loop {
            changes.mark_unchanged();
            let now = self.deps.clock.boottime();
            let view = self.view();
            let late = now.after(FORCE_CLOSE_MARGIN) >= until;
            let held: Vec<(ShardKey, Stage)> =
                self.shards.read().all().map(|(key, stage, _)| (key.clone(), stage)).collect();
            // Until the watch shows the drain, it may still bring shards that were assigned before it.
            let may_get_more = is_noted
                && !late
                && view.session(session.id()).is_some_and(|own| own.state != SessionState::Draining);
            if (held.is_empty() && !may_get_more) || now >= until || session.is_dead() || !self.is_leaving() {
                return if session.is_dead() { 0 } else { held.len() };
            }
            // A closing shard serves no call, so it stays open while spawned work has time (W3).
            let is_working = self.leaving().work_deadline().is_some_and(|until| now < until)
                && self.residents().is_some_and(|residents| residents.has_work());
            for (key, stage) in held {
                let alone = !view.eligible(&key.0).any(|s| s.id != session.id());
                if (late || (alone && !is_working)) && stage != Stage::Closing {
                    let effects = self.shards.write().close_now(&key);
                    self.perform_shards(effects);
                }
            }
            tokio::select! {
                _ = changes.changed() => {}
                () = tokio::time::sleep(POLL_INTERVAL.min(until.since(now))) => {}
            }
        }
    }

    /// Starts what the shard book asked for, each as a task of its own: a slow shard delays no other.
    pub(crate) fn perform_shards(&self, effects: Vec<ShardEffect>) {
        let changed = !effects.is_empty();
        for effect in effects {
            let Some(me) = self.me.upgrade() else { return };
            match effect {
                ShardEffect::Open { key, grant, session } => {
                    self.spawn("directory-open-shard", me.open_shard(key, grant, session));
                }
                ShardEffect::Close { key, grant } => {
                    self.spawn("directory-close-shard", me.close_shard(key, grant));
                }
                ShardEffect::Ack(ack) => self.spawn("directory-ack-shard", me.ack_shard(ack)),
            }
        }
        if changed {
            self.notify_changed();
        }
    }

    async fn open_shard(self: Arc<Self>, key: ShardKey, grant: Grant, session: SessionId) {
        let mut backoff = BACKOFF;
        while self.shards.read().stage(&key) == Some((Stage::Opening, grant)) {
            let opened = self.deps.shard_store.open_shard(&key.0, key.1, grant, session).await;
            let ok = match opened {
                Ok(()) => true,
                Err(StoreError::Unavailable(_) | StoreError::Unknown(_)) => {
                    tokio::time::sleep(self.jittered(backoff.pause())).await;
                    continue; // raising a floor twice is raising it once
                }
                Err(error) => {
                    tracing::warn!(ty = %key.0, shard = %key.1, %grant, %error, "shard not opened");
                    false
                }
            };
            let (listener, shard) =
                (self.shard_hooks.listener(&key.0), self.held_shard(&key, grant, session));
            if ok && listener.is_some() && shard.is_none() {
                tokio::time::sleep(self.jittered(backoff.pause())).await;
                continue;
            }
            let hooks = {
                // Under the book's lock, so that whatever closes the shard finds its hook.
                let mut book = self.shards.write();
                let opens = ok && book.stage(&key) == Some((Stage::Opening, grant));
                book.opened(&key, grant, ok);
                let hooked = listener.zip(shard).filter(|_| opens);
                hooked.map(|(listener, shard)| self.shard_hooks.acquire(listener, shard, self.stopped()))
            };
            self.notify_changed();
            if let Some(hooks) = hooks {
                self.deps.spawner.spawn("shard-hooks", hooks);
            }
        }
    }

    /// `None` for the moment in which the book has another session or generation than the one that is published.
    fn held_shard(&self, key: &ShardKey, grant: Grant, session: SessionId) -> Option<Shard> {
        let view = self.view();
        let is_current = view.type_row(&key.0)?.generation == grant.generation;
        Some(Shard {
            ty: key.0.clone(),
            id: key.1,
            count: view.shard_count(&key.0).filter(|_| is_current)?,
            grant,
            session: self.session().filter(|own| own.id() == session)?,
            clock: self.deps.clock.clone(),
            is_given_up: Arc::default(),
        })
    }

    /// Tells the shard's hook if the shard's row no longer has this grant.
    fn report_if_taken(&self, key: &ShardKey, grant: Grant) {
        if self.view().shard_holder(&key.0, key.1).is_none_or(|(_, held)| held != grant) {
            self.shard_hooks.lose(key, grant);
        }
    }

    async fn close_shard(self: Arc<Self>, key: ShardKey, grant: Grant) {
        let until = self.take_close_deadline(&key, grant);
        self.report_if_taken(&key, grant);
        let ended = match self.residents() {
            Some(residents) => residents.close_shard(&key.0, key.1, grant, until).await,
            None => true,
        };
        self.report_if_taken(&key, grant);
        if ended {
            self.shard_hooks.hand_over(&key, grant).await;
        }
        let effects = {
            let mut book = self.shards.write();
            let row = self.view().shard(&key.0, key.1); // under the book's lock, as in `feed_shards`
            book.closed(&key, grant, ended, row)
        };
        self.perform_shards(effects);
        self.notify_changed();
    }

    async fn ack_shard(self: Arc<Self>, ack: ShardAck) {
        let mut backoff = BACKOFF;
        while self.session().is_some_and(|s| s.id() == ack.session) {
            reached(Point::BeforeAck);
            match self.deps.meta.ack_shard(ack.clone()).await {
                Ok(()) | Err(MetaError::SessionNotAlive(_)) => return,
                Err(MetaError::Refused(why)) => return tracing::warn!(?ack, why, "shard ack refused"),
                Err(MetaError::Unavailable(_)) => {
                    tokio::time::sleep(self.jittered(backoff.pause())).await;
                }
            }
        }
    }
}
