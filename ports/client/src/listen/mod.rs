//! The gateway: the I/O driver for client connections. It also serves calls to its address, `millet.Gateway/{node session}`.
//!
//! A gateway holds many mostly idle connections, and one message in a room may have to reach all of them. Each connection
//! has one task, which drives the pure `Link` and polls its socket, calls, orders and timer together. Messages are not
//! queued for each connection. The gateway keeps one copy of each stream, and a connection reads from its own position
//! when its socket has taken the last write (E16). So a slow client only falls behind, and waiting messages share one
//! write.
//!
//! Invariants:
//!
//! - Connections and copies belong to a `Hub`, which lives as long as one node session. Each write of results or messages
//!   first checks that session's lease against the clock. When the session ends, all its connections are closed (E6).
//! - A connection stays listed while one of its calls may start. So an unknown connection is reported as ended (E2).
//! - A connection's task never waits for its socket alone, so a client that does not read delays no order (C5).
//! - When the buffers are full, the connections that have held their bytes longest are closed (C5).
//!
//! For example, a room's grain sends an append. `address` decodes it, and `feeds` adds it to the room's copy. `fanout` then
//! writes it to the idle members in one loop, without waking their tasks. A busy member's task is woken and reads the copy.
//!
//! - `hub`: everything that lives under one node session. `address`: calls from grains and operators (E26).
//! - `connection`: one connection's task. `port`: its socket. `inbox`: how other tasks reach it.
//! - `feeds`: the copies of streams. `members`: the subscribers of each. `fanout`: batched writes to them.
//! - `views`: the copies of views. `watching`: keeps them current, and reads them for a connection.
//! - `logins`: the queues of logins and resumes. `holders`: load shedding. `bans`: polls the banned addresses.
//! - `survey`: finds the least loaded gateways. `channels`: several users on one game server's connection.

mod address;
mod bans;
mod channels;
mod connection;
mod fanout;
mod feeds;
mod holders;
mod hub;
mod inbox;
mod logins;
mod members;
mod port;
mod survey;
mod views;
mod watching;

use std::{
    net::SocketAddr,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use millet_core::{
    Clock,
    world::{Entropy, Spawner},
};
use millet_directory::{Directory, Residents};
use parking_lot::RwLock;
use tokio::{sync::Semaphore, time::sleep};

#[doc(hidden)]
pub use self::port::Datagrams;
use self::{connection::Connection, hub::Hub, inbox::Input, port::Port};
pub use crate::link::{Figures, Settings};
use crate::{
    Reason, Socket,
    budget::Budget,
    link::{Link, Policy, Tokens},
    proxy::Proxies,
    routes::Routes,
    rules::Rules,
    wire::Upgrade,
};

/// The most refused connections that are kept open to be told the reason. Further ones are closed at once.
const REFUSALS_AT_ONCE: usize = 256;
/// A leaving gateway asks a batch of clients to move this often (E25).
const MOVE_EVERY: Duration = Duration::from_millis(20);
/// The fewest clients in such a batch.
const MIN_MOVE_BATCH: usize = 4;
/// Clients that have stayed are asked again after this time.
const ASK_AGAIN: Duration = Duration::from_secs(1);

/// What a gateway works with.
#[derive(Clone)]
pub struct Deps {
    /// Finds grains, and knows the node's session.
    pub directory: Arc<Directory>,
    /// The node's clocks.
    pub clock: Arc<dyn Clock>,
    /// Secrets and request ids.
    pub entropy: Arc<dyn Entropy>,
    /// Where connections run: not on the threads that carry votes and keepalives.
    pub spawner: Arc<dyn Spawner>,
    /// Checks clients' tokens; without it none counts.
    pub tokens: Option<Arc<dyn Tokens>>,
    /// For what waits in connections.
    pub buffers: Arc<Budget>,
    /// For the copies of streams.
    pub streams: Arc<Budget>,
}

/// A node's gateway.
pub struct Gateway {
    this: Weak<Self>,
    deps: Deps,
    policy: Arc<Policy>,
    /// Of the last node session that had a connection.
    hub: RwLock<Option<Arc<Hub>>>,
    /// It only counts the connections, because their limit can change.
    connection_permits: Arc<Semaphore>,
    refusal_permits: Arc<Semaphore>,
    is_stopped: AtomicBool,
}

impl Gateway {
    /// A gateway without connections.
    pub fn new(deps: Deps, settings: Settings, routes: Routes) -> Arc<Self> {
        Self::behind(Proxies::default(), deps, settings, routes)
    }

    /// The same behind proxies, whose `X-Forwarded-For` names the client.
    pub fn behind(proxies: Proxies, deps: Deps, settings: Settings, routes: Routes) -> Arc<Self> {
        Arc::new_cyclic(|this| Self {
            this: this.clone(),
            connection_permits: Arc::new(Semaphore::new(Semaphore::MAX_PERMITS)),
            refusal_permits: Arc::new(Semaphore::new(REFUSALS_AT_ONCE)),
            policy: Arc::new(Policy::new(settings, proxies, routes, deps.tokens.clone())),
            deps,
            hub: RwLock::default(),
            is_stopped: AtomicBool::new(false),
        })
    }

    /// Serves a connection on a task of its own. Without a node session it is closed.
    pub fn accept(&self, socket: Box<dyn Socket>, from: SocketAddr) {
        self.serve(Port::new(socket), from, None);
    }

    /// As [`Gateway::accept`], for a WebTransport session. `origin` and `host` are those of its request.
    #[doc(hidden)]
    pub fn accept_webtransport(
        &self,
        socket: Box<dyn Socket>,
        datagrams: Box<dyn Datagrams>,
        from: SocketAddr,
        origin: Option<&str>,
        host: &str,
    ) {
        let request = Upgrade::of(origin, host, &self.policy.settings.origins);
        self.serve(Port::with_datagrams(socket, datagrams), from, Some(request));
    }

    /// Adds the field `webtransport` to the answers to `GET /gateways`. Only the first counts.
    #[doc(hidden)]
    pub fn advertise_webtransport(&self, describe: Box<dyn Fn() -> serde_json::Value + Send + Sync>) {
        self.policy.webtransport.get_or_init(|| describe);
    }

    /// Counts a connection that its transport has refused.
    #[doc(hidden)]
    pub fn count_refusal(&self, reason: Reason) {
        self.policy.count(reason);
    }

    fn serve(&self, port: Port, from: SocketAddr, webtransport: Option<Upgrade>) {
        let Some(hub) = self.current_hub() else { return self.policy.count(Reason::Busy) };
        let permit = self.connection_permits.clone().try_acquire_owned().ok();
        let count = Semaphore::MAX_PERMITS - self.connection_permits.available_permits();
        let permit = permit.filter(|_| count <= self.policy.limits.connections());
        let (secret, now) = (self.deps.entropy.next_u128(), self.deps.clock.boottime());
        let early_refusal = permit.is_none().then_some(Reason::Full);
        let mut link = Link::new(self.policy.clone(), hub.next_id(), from.ip(), secret, early_refusal, now);
        match permit
            .filter(|_| link.is_accepted())
            .or_else(|| self.refusal_permits.clone().try_acquire_owned().ok())
        {
            Some(permit) => {
                if webtransport.is_some() {
                    link.allow_datagrams();
                    link.opened(webtransport, hub.now());
                }
                let connection = Box::new(Connection::new(hub, link, port, from, permit));
                self.deps.spawner.spawn("client connection", Box::pin(connection.run()));
            }
            None => self.policy.count(early_refusal.unwrap_or(Reason::AddressLimit)),
        }
    }

    /// Replaces its rules. They hold for the next handshake, login or call of every connection.
    pub fn set_rules(&self, rules: Rules) {
        // No error: during a deploy, two builds read one file.
        for route in rules.rates.keys().filter(|route| !self.policy.routes.has(route)) {
            tracing::warn!(route, "a rate names no route of this gateway; write Interface.method");
        }
        self.policy.set_rules(rules);
    }

    /// Takes the limit of connections and the three rates from `settings`. Connections that are open stay.
    #[doc(hidden)]
    pub fn set_limits(&self, settings: &Settings) {
        self.policy.limits.set(settings);
    }

    /// Names the address at which clients reach it, and begins to tell them where to connect. Only the first counts.
    pub fn advertise(self: &Arc<Self>, url: String) {
        if self.policy.url.set(url).is_ok() {
            self.deps.spawner.spawn("survey of gateways", Box::pin(survey::run(Arc::downgrade(self))));
        }
    }

    /// `residents`, with calls to this gateway's address taken out.
    pub fn in_front_of(self: &Arc<Self>, residents: Arc<dyn Residents>) -> Arc<dyn Residents> {
        Arc::new(address::WithGateway { gateway: self.clone(), residents })
    }

    /// Fails load balancers' health checks from now on. Clients are still served.
    pub fn fail_health_checks(&self) {
        self.policy.is_leaving.store(true, Ordering::SeqCst);
    }

    /// Moves the clients to other gateways, and closes those that are left after three quarters of the time. The
    /// listener is closed before; the node session stays until this returns (E25).
    ///
    /// Cancel safety: may be dropped at any time.
    pub async fn leave(&self, within: Duration) {
        self.fail_health_checks();
        let Some(hub) = self.hub.read().clone() else { return };
        if self.deps.directory.view().sessions().nth(1).is_some() {
            let _late = tokio::time::timeout(within * 3 / 4, move_clients(&hub, within / 2)).await;
        }
        hub.inboxes().iter().for_each(|inbox| inbox.tell(Input::Close(Reason::Leaving)));
        let _late = tokio::time::timeout(within / 4, until_empty(&hub)).await;
    }

    /// Closes every connection without a word.
    pub fn stop(&self) {
        self.is_stopped.store(true, Ordering::SeqCst);
        let hub = self.hub.write().clone();
        hub.iter().for_each(|hub| hub.stop());
    }

    /// Its counters.
    pub fn figures(&self) -> Figures {
        self.policy.figures()
    }

    fn current_hub(&self) -> Option<Arc<Hub>> {
        let mut hub = self.hub.write();
        let lease = self.deps.directory.session().filter(|_| !self.is_stopped.load(Ordering::SeqCst))?;
        hub.take_if(|hub| hub.session() != lease.id());
        let start = || {
            let hub = Hub::start(self.this.clone(), self.deps.clone(), self.policy.clone(), lease);
            if self.policy.routes.has_address_bans {
                self.deps.spawner.spawn("banned addresses", Box::pin(bans::follow(hub.clone())));
            }
            hub
        };
        Some(hub.get_or_insert_with(start).clone())
    }
}

/// Asks every client to move within `spread`, until none is left.
async fn move_clients(hub: &Hub, spread: Duration) {
    let steps = usize::try_from(spread.as_millis() / MOVE_EVERY.as_millis()).unwrap_or(usize::MAX).max(1);
    while !hub.is_empty() {
        let inboxes = hub.inboxes();
        for batch in inboxes.chunks(inboxes.len().div_ceil(steps).max(MIN_MOVE_BATCH)) {
            batch.iter().for_each(|inbox| inbox.tell(Input::Move { is_leaving: true }));
            sleep(MOVE_EVERY).await;
        }
        let _stayed = tokio::time::timeout(ASK_AGAIN, until_empty(hub)).await;
    }
}

async fn until_empty(hub: &Hub) {
    while !hub.is_empty() {
        sleep(MOVE_EVERY).await;
    }
}
