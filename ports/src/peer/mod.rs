//! The transport of calls between nodes (contributing/node.md, listeners).
//!
//! Calls are small and many, so they are pipelined and batched. A *link* to a peer has a few *lanes*: connections that
//! carry length-prefixed frames, each with many calls or answers. A gRPC stream beside them keeps the link alive. Flow
//! control is by credit: the receiver says how many more calls it takes, and each answer returns one credit.
//!
//! Invariants:
//!
//! - A link belongs to one session of ours and one of the peer's. A new session uses new connections (R12).
//! - Calls and answers are written only while our session is valid, by a clock read just before (R12).
//! - When a link ends, an unwritten call fails as not sent. A written one is `Unknown`, and is never resent here (R13).
//! - The clocks of two machines are never compared. Pings bound the peer's clock, which converts its deadlines (R15).
//! - Pending calls and queued bytes are limited for each peer. Further calls are `Overloaded`.
//!
//! Three grains call the same peer at once:
//!
//! ```plain
//! callers   queue calls 1, 2 and 3 on a lane
//! writer    yields once, checks the session, and sends one frame [1, 2, 3]
//! peer      delivers them to its runtime in that order
//! peer      answers on the same lane as the turns end, for example [2], then [1, 3]
//! ```
//!
//! - `lane`, `queue`, `under_way`, `bound`, `hello`: the rules; pure.
//! - `writer`: a lane's sending side. `framed`: a call lane's wire format. `traffic`: counters.
//! - `port`: tells lanes from gRPC connections. `handshake`: accepts or refuses a lane.
//! - `link`: the lanes that carry our calls to one peer session. `links`: the table of links.
//! - `inbound`: the lanes that carry a peer's calls to our runtime.
//! - `probes`: which links fail; pure. `probing`: sends and answers the probes.
//! - `worker_wakeup`: keeps a long turn from blocking the sockets.

mod bound;
mod framed;
mod handshake;
mod hello;
mod inbound;
mod lane;
mod link;
mod links;
mod port;
mod probes;
mod probing;
mod queue;
mod traffic;
mod under_way;
mod worker_wakeup;
mod writer;

use std::{
    collections::HashMap,
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use handshake::Service;
pub use hello::Refusal;
use inbound::Inbound;
use link::Link;
use links::Links;
use millet_core::{BootTime, BoxFuture, Envelope, ErrorKind, NodeId, PlatformError, SessionId, SessionLease};
use millet_directory::{PeerId, Peers, Residents, Sent};
use millet_proto::{addresses::PeerTraffic, frame::peer_server::PeerServer};
use millet_world::World;
use parking_lot::Mutex;
pub use port::Others;
#[doc(hidden)]
pub use probes::LinkFigures;
#[doc(hidden)]
pub use probing::{ProbeSettings, Prober};
pub use traffic::{Counters, Traffic};
use worker_wakeup::WorkerWakeup;

/// The directory's view of sessions: this node's current one, and which others are alive.
pub trait Identity: Send + Sync + 'static {
    /// The newest session of this node, once it has one.
    fn session(&self) -> Option<Arc<SessionLease>>;
    /// Whether a session is known to have ended: nothing from it is accepted (G1c).
    fn has_ended(&self, session: SessionId) -> bool;
    /// Under which session this node may send to that of a peer. `None` if either has ended.
    fn sends_to(&self, peer: SessionId) -> Option<SessionId> {
        let mine = self.session().filter(|lease| !lease.is_dead() && !self.has_ended(peer))?;
        Some(mine.id())
    }
    /// Whether a session that says hello is alive; may wait a moment for news of a new one (R17).
    fn accepts_from(&self, session: SessionId) -> BoxFuture<'static, bool>;
}

/// The transport's settings.
#[derive(Clone, Debug)]
pub struct TransportConfig {
    /// The id of this node.
    pub node: NodeId,
    /// Call lanes to each peer: `min(4, cores)`.
    pub lanes: u32,
    /// Calls under way to one peer, an equal part of them on each lane; more are `Overloaded`.
    pub pending_per_peer: usize,
    /// Bytes of calls that wait to be written to one peer, likewise; more are `Overloaded`.
    pub queued_bytes_per_peer: usize,
    /// A call lane that answers no ping for this long is lost, and its link with it. The time is long, so that no calls
    /// are lost when turns block all of a peer's grain threads for a few seconds.
    pub patience: Duration,
}

impl TransportConfig {
    /// The defaults for a machine with `cores` cores.
    pub fn new(node: NodeId, cores: usize) -> Self {
        Self {
            node,
            lanes: u32::try_from(cores.clamp(1, 4)).unwrap_or(4),
            pending_per_peer: millet_core::limits::PENDING_CALLS_PER_PEER,
            queued_bytes_per_peer: QUEUED_BYTES,
            patience: PATIENCE,
        }
    }
}

/// Sixteen maximal messages: enough to keep a fast link busy, little enough for a node with many peers.
const QUEUED_BYTES: usize = 64 * 1024 * 1024;
/// The default for how long a lane may leave a ping unanswered.
const PATIENCE: Duration = Duration::from_secs(15);
/// After a link failed before it was ready, calls to that peer are refused for this long instead of
/// dialling again: a dead peer costs twenty connects a second, whatever its callers do.
const REDIAL: Duration = Duration::from_millis(50);
/// Refusals are logged once per peer and reason in this time, for at most [`REFUSALS`] peers.
const REFUSAL_LOG: Duration = Duration::from_secs(60);
/// The most peers whose logged refusals are remembered.
const REFUSALS: usize = 1024;

/// The arguments of [`Transport::attach`].
struct Attachment {
    /// The cluster's id; checked in every hello.
    cluster: String,
    identity: Arc<dyn Identity>,
    residents: Weak<dyn Residents>,
}

/// The transport of one node: sends calls to peers and takes theirs.
pub struct Transport {
    me: Weak<Transport>,
    config: TransportConfig,
    world: World,
    attachment: OnceLock<Attachment>,
    links: Links,
    inbound: Mutex<HashMap<SessionId, Arc<Inbound>>>,
    refusals: Mutex<HashMap<String, BootTime>>,
    /// No more lanes are taken.
    leaving: AtomicBool,
    wakeup: Arc<WorkerWakeup>,
    counters: Arc<Counters>,
    prober: Arc<Prober>,
}

impl Transport {
    /// A transport that sends and accepts calls after [`Transport::attach`].
    pub fn new(world: World, config: TransportConfig) -> Arc<Self> {
        Arc::new_cyclic(|me| Self {
            me: me.clone(),
            config,
            wakeup: WorkerWakeup::new(world.spawner.clone(), world.io.clone()),
            prober: Prober::new(world.clone()),
            world,
            attachment: OnceLock::new(),
            links: Links::default(),
            inbound: Mutex::default(),
            refusals: Mutex::default(),
            leaving: AtomicBool::new(false),
            counters: Arc::default(),
        })
    }

    /// Sets the cluster id, the view of sessions, and the receiver of peers' calls. Only the first call has effect.
    pub fn attach(&self, cluster: String, identity: Arc<dyn Identity>, residents: Weak<dyn Residents>) {
        if self.attachment.set(Attachment { cluster, identity, residents }).is_err() {
            tracing::error!("the transport was attached twice; the first time counts");
        }
    }

    fn identity(&self) -> Option<&Arc<dyn Identity>> {
        self.attachment.get().map(|s| &s.identity)
    }

    fn residents(&self) -> Option<Arc<dyn Residents>> {
        self.attachment.get()?.residents.upgrade()
    }

    /// The cluster's id; empty before [`Transport::attach`], and then no hello is taken.
    fn cluster(&self) -> &str {
        self.attachment.get().map_or("", |s| &s.cluster)
    }

    /// The gRPC service of the peer listener.
    pub fn service(self: &Arc<Self>) -> PeerServer<Service> {
        PeerServer::new(Service::new(self.clone()))
            .max_decoding_message_size(lane::FRAME_LIMIT)
            .max_encoding_message_size(lane::FRAME_LIMIT)
    }

    /// The counters for metrics and tests.
    pub fn counters(&self) -> &Counters {
        &self.counters
    }

    /// Probes this node's links, and answers the probes of others.
    #[doc(hidden)]
    pub fn prober(&self) -> &Arc<Prober> {
        &self.prober
    }

    /// What the connections that this node has dialled to a peer have carried.
    #[doc(hidden)]
    pub fn traffic(&self, addr: &str) -> Arc<PeerTraffic> {
        self.world.net.book().traffic(addr)
    }

    /// Drains inbound lanes before a session ends gracefully: asks peers to stop calling, and waits until each has all
    /// its answers or is gone. The caller must set a timeout, because a peer may be frozen.
    ///
    /// Cancel safety: peers that were asked stay asked; calling again waits for those that are missing.
    pub async fn farewell(&self) {
        self.leaving.store(true, Ordering::Release);
        let peers: Vec<_> = self.inbound.lock().values().cloned().collect();
        futures::future::join_all(peers.iter().map(|peer| peer.farewell())).await;
    }

    /// Whether a peer's call to a grain has no answer yet.
    #[doc(hidden)]
    pub fn owes_answers(&self) -> bool {
        let peers: Vec<_> = self.inbound.lock().values().cloned().collect();
        peers.iter().any(|peer| peer.awaits_answers())
    }

    /// Closes everything: on shutdown, after the session has ended.
    pub fn close(&self) {
        let links = self.links.remove(|_, _| true);
        let inbound: Vec<_> = self.inbound.lock().drain().map(|(_, i)| i).collect();
        links.iter().for_each(|l| l.close("this node is shutting down"));
        inbound.iter().for_each(|i| i.close());
    }

    fn strong(&self) -> Option<Arc<Self>> {
        self.me.upgrade()
    }

    /// The link from our newest session to that peer, dialled if there is none.
    fn link(&self, to: &PeerId, envelope: &Envelope) -> Result<Arc<Link>, ErrorKind> {
        let unavailable = |what: String| ErrorKind::Unavailable { what };
        let identity = self.identity().ok_or_else(|| unavailable("this node is starting".into()))?;
        let lease = identity.session().ok_or_else(|| unavailable("this node has no session yet".into()))?;
        if lease.is_dead() || envelope.sender.is_some_and(|s| s.session != lease.id()) {
            return Err(unavailable("the session that sends has ended".into()));
        }
        let is_there = || match identity.has_ended(to.session) {
            true => Err(unavailable(format!("session {} of {} has ended", to.session, to.node))),
            false => Ok(()),
        };
        is_there()?;
        let me = self.strong().ok_or_else(|| unavailable("this node is shutting down".into()))?;
        let may_be_replaced = |link: &Link| match link.failed() {
            None => Ok(false),
            Some((at, why)) if self.world.clock.boottime().since(*at) < REDIAL => {
                Err(unavailable(why.clone()))
            }
            Some(_) => Ok(true),
        };
        self.links.find_or(lease.id(), to.session, may_be_replaced, || {
            // Check again under the lock: the session may have ended, and its links been removed, meanwhile.
            is_there()?;
            self.counters.links_opened.fetch_add(1, Ordering::Relaxed);
            Ok(Link::dial(&me, to.clone(), lease.clone()))
        })
    }

    /// The fast path: sends a call on an existing link.
    #[inline]
    fn send(&self, to: SessionId, envelope: &Envelope) -> Option<Sent> {
        let ours = self.identity()?.sends_to(to)?;
        if envelope.sender.is_some_and(|sender| sender.session != ours) {
            return None;
        }
        self.links.with(ours, to, |link| link.failed().is_none().then(|| link.call(envelope)))
    }

    /// Logs a warning at most once a minute for each peer and reason.
    fn log_refusal(&self, peer: &str, why: &str) {
        let now = self.world.clock.boottime();
        let mut seen = self.refusals.lock();
        seen.retain(|_, at| now.since(*at) < REFUSAL_LOG);
        let key = format!("{peer}: {why}");
        if seen.len() < REFUSALS && !seen.contains_key(&key) {
            tracing::warn!(peer, why, "a peer connection was refused");
            seen.insert(key, now);
        }
    }
}

impl Peers for Transport {
    fn call(&self, to: &PeerId, envelope: &Envelope) -> Sent {
        if let Some(sent) = self.send(to.session, envelope) {
            return sent;
        }
        match self.link(to, envelope) {
            Ok(link) => link.call(envelope),
            Err(kind) => Sent::refused(PlatformError::new(kind)),
        }
    }

    fn is_failing(&self, addr: &str) -> bool {
        self.prober.is_failing(addr)
    }

    fn session_ended(&self, session: SessionId) {
        let links = self.links.remove(|ours, theirs| ours == session || theirs == session);
        links.iter().for_each(|l| l.close(&format!("session {session} has ended")));
        let inbound: Vec<_> = {
            let mut inbound = self.inbound.lock();
            let ended: Vec<_> = inbound
                .iter()
                .filter(|(theirs, i)| **theirs == session || i.ours() == session)
                .map(|(k, _)| *k)
                .collect();
            ended.iter().filter_map(|k| inbound.remove(k)).collect()
        };
        inbound.iter().for_each(|i| i.close());
    }
}
