//! The connections and copies that live under one node session, and end with it (E6).

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use millet_core::{
    BoxFuture, Chain, Envelope, GrainId, Outcome, PlatformError, RequestId, Sender, SessionId, SessionLease,
    wait::Backoff,
};
use millet_directory::Owners as _;
use parking_lot::RwLock;
use tokio::time::{sleep, timeout};

use super::{
    Deps, Gateway,
    feeds::Feeds,
    holders::LoadShedder,
    inbox::{Inbox, Input},
    logins::Logins,
    views::Views,
};
use crate::{
    bans::Refusal,
    connection_id::ConnectionId,
    limits,
    link::{Now, Outgoing, Policy},
    login::Login,
    protocol::{Closed, DeviceLogin, PlainLogin, Request},
};

/// A login that is not admitted within this time releases its permit. It is also the longest pause between retries.
const REPEAT: Duration = Duration::from_secs(1);
/// The first pause after a failed call.
const RETRY: Duration = Duration::from_millis(100);
/// Tries to report a connection's end. If all fail, the user's reminder finds the closed connection.
const REPORTS: u32 = 8;
/// The shortest and the longest time between two looks at the view and the copies.
const MIN_SWEEP_PAUSE: Duration = Duration::from_millis(20);
const MAX_SWEEP_PAUSE: Duration = Duration::from_secs(1);

pub(super) struct Hub {
    /// Accepts channels.
    pub(super) gateway: Weak<Gateway>,
    /// Nothing is read from clients until the first question for the banned addresses has ended.
    pub(super) awaits_bans: AtomicBool,
    pub(super) deps: Deps,
    pub(super) policy: Arc<Policy>,
    pub(super) feeds: Feeds,
    pub(super) views: Views,
    pub(super) shedder: LoadShedder<Arc<Inbox>>,
    pub(super) vitals: Arc<millet_directory::Vitals>,
    lease: Arc<SessionLease>,
    is_stopped: AtomicBool,
    numbers: AtomicU64,
    /// A connection is listed for as long as one of its calls may start (E2).
    connections: RwLock<BTreeMap<u64, Arc<Inbox>>>,
    logins: Logins,
}

impl Hub {
    pub(super) fn start(
        gateway: Weak<Gateway>,
        deps: Deps,
        policy: Arc<Policy>,
        lease: Arc<SessionLease>,
    ) -> Arc<Self> {
        let hub = Arc::new(Self {
            gateway,
            awaits_bans: AtomicBool::new(policy.routes.has_address_bans),
            views: Views::new(deps.streams.limit()),
            shedder: LoadShedder::new(deps.buffers.limit()),
            vitals: deps.directory.vitals(),
            deps,
            policy,
            feeds: Feeds::default(),
            lease,
            is_stopped: AtomicBool::new(false),
            numbers: AtomicU64::new(1),
            connections: RwLock::default(),
            logins: Logins::new(),
        });
        hub.deps.spawner.spawn("gateway", Box::pin(hub.clone().watch()));
        hub
    }

    pub(super) fn session(&self) -> SessionId {
        self.lease.id()
    }

    pub(super) fn now(&self) -> Now {
        let boot = self.deps.clock.boottime();
        Now { boot, wall_ms: self.deps.clock.wall_ms(), is_valid: self.lease.valid_at(boot) }
    }

    /// By a fresh look at the clock (R12).
    pub(super) fn is_valid(&self) -> bool {
        self.lease.valid_at(self.deps.clock.boottime())
    }

    pub(super) fn is_over(&self) -> bool {
        self.lease.is_dead() || self.is_stopped.load(Ordering::SeqCst)
    }

    pub(super) fn stop(&self) {
        self.is_stopped.store(true, Ordering::SeqCst);
        self.wake_all();
    }

    pub(super) fn next_id(&self) -> ConnectionId {
        ConnectionId { gateway: self.session(), number: self.numbers.fetch_add(1, Ordering::Relaxed) }
    }

    pub(super) fn list(&self, id: ConnectionId, inbox: Arc<Inbox>) {
        self.connections.write().insert(id.number, inbox);
    }

    pub(super) fn unlist(&self, id: ConnectionId) {
        self.connections.write().remove(&id.number);
    }

    pub(super) fn inbox(&self, number: u64) -> Option<Arc<Inbox>> {
        self.connections.read().get(&number).cloned()
    }

    pub(super) fn inboxes(&self) -> Vec<Arc<Inbox>> {
        self.connections.read().values().cloned().collect()
    }

    pub(super) fn len(&self) -> usize {
        self.connections.read().len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.connections.read().is_empty()
    }

    /// Sends a call with the node session as its sender: it does not leave under a later one (E6).
    pub(super) fn call(&self, call: Outgoing) -> BoxFuture<'static, Outcome> {
        self.deps.directory.call(Envelope {
            target: call.target,
            method: call.method,
            args: call.args,
            request: call.request.unwrap_or_else(|| RequestId(self.deps.entropy.next_u128())),
            deadline: call.deadline,
            chain: Chain(None),
            sender: Some(Sender { session: self.session(), epoch: None }),
            grant: None,
            one_way: false,
            context: Arc::new(call.context),
        })
    }

    pub(super) async fn ask<R: Request>(
        &self,
        target: GrainId,
        request: &R,
    ) -> Result<R::Reply, PlatformError> {
        let deadline = self.deps.clock.boottime().after(limits::CALL_DEADLINE);
        let call = Outgoing {
            number: 0,
            target,
            method: R::METHOD,
            args: request.encode(),
            request: None,
            deadline,
            context: Vec::new(),
        };
        R::reply(self.call(call).await)
    }

    /// Retries a login until it is refused. The connection drops this when it is admitted.
    pub(super) async fn log_in(
        self: Arc<Self>,
        user: GrainId,
        login: Login,
        device: Option<Arc<str>>,
    ) -> Refusal {
        let permit =
            self.logins.enter(&self.policy.storm, &*self.deps.clock, !login.resumes.is_empty()).await;
        let mut asking = std::pin::pin!(async {
            let mut backoff = Backoff::new(RETRY, REPEAT);
            loop {
                let (user, login) = (user.clone(), login.clone());
                let answer = match device.clone() {
                    Some(device) => self.ask(user, &DeviceLogin { login, device }).await,
                    None => self.ask(user, &PlainLogin(login)).await,
                };
                match answer {
                    Ok(Some(farewell)) => return farewell,
                    Ok(None) => {}
                    Err(error) if error.kind().is_retryable() => tracing::debug!(%error, "a login waits"),
                    Err(error) => tracing::warn!(%error, "a login waits"),
                }
                sleep(backoff.pause()).await;
            }
        });
        let early = timeout(REPEAT, &mut asking).await;
        drop(permit);
        match early {
            Ok(farewell) => farewell,
            Err(_) => asking.await,
        }
    }

    /// Tells a user's grain of its connection's newer token.
    pub(super) async fn renew(self: Arc<Self>, user: GrainId, login: Login) {
        if let Err(error) = self.ask(user.clone(), &login).await {
            tracing::warn!(%user, %error, "a token from the future was not reported, and may outlive a kick; check the issuer's clock");
        }
    }

    /// Tells a user's grain that its connection has ended. False if it has not answered.
    pub(super) async fn report(self: Arc<Self>, user: GrainId, closed: Closed) -> bool {
        let mut backoff = Backoff::new(RETRY, Duration::MAX);
        for _ in 0..REPORTS {
            if self.ask(user.clone(), &closed).await.is_ok() {
                return true;
            }
            sleep(backoff.pause()).await;
        }
        tracing::warn!(%user, "the end of a connection was not reported; the user's reminder will find it");
        false
    }

    /// Follows the node session and the view until the session ends.
    async fn watch(self: Arc<Self>) {
        let mut changes = self.deps.directory.changes();
        let (mut freezes, mut asked) = (self.deps.directory.session_figures().freezes, self.now().boot);
        while !self.is_over() {
            let now = self.now();
            if now.is_valid {
                let before = std::mem::replace(&mut freezes, self.deps.directory.session_figures().freezes);
                if before != freezes {
                    self.wake_all();
                }
                Feeds::sweep(&self, now.boot);
            } else if now.boot.since(asked.max(self.lease.valid_until())) >= self.lease.ttl() / 2 {
                // The node may be partitioned and never learn that its session has ended. So it asks clients to move.
                // They stay if no other gateway takes them.
                asked = now.boot;
                self.inboxes().iter().for_each(|inbox| inbox.tell(Input::Move { is_leaving: false }));
            }
            // A sweep over many copies takes a tenth of one thread at most.
            sleep((self.now().boot.since(now.boot) * 10).clamp(MIN_SWEEP_PAUSE, MAX_SWEEP_PAUSE)).await;
            let _quiet = timeout(MAX_SWEEP_PAUSE, changes.changed()).await;
        }
        self.wake_all();
    }

    pub(super) fn wake_all(&self) {
        self.inboxes().iter().for_each(|inbox| inbox.waker.wake());
    }
}
