//! Accepts QUIC connections, and hands their sessions to the gateway.

use std::{
    fmt::Display,
    io,
    net::{SocketAddr, UdpSocket},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use millet_core::world::Spawner;
use millet_edge::{Reason, limits, listen::Gateway};
use millet_world::{Accepted, World};
use quinn::{Connecting, Endpoint, Incoming};
use tokio::{sync::Semaphore, time::timeout};
use tokio_util::sync::CancellationToken;

use crate::{
    listen::Port,
    webtransport::{
        certificate::{Certificate, CurrentTls, Weekly},
        endpoint,
        handshakes::{Handshakes, Permit},
        session::{self, Opened},
    },
};

/// How often a closing port looks whether its connections have ended.
const CLOSING_POLL: Duration = Duration::from_millis(100);

/// What the port serves, and how.
pub struct Options {
    /// Serves the sessions.
    pub gateway: Arc<Gateway>,
    /// Counts the open connections.
    pub port: Port,
    /// `None`: the port makes its own certificates.
    pub tls: Option<CurrentTls>,
    /// Where clients reach the port; empty if that is the bound port at their WebSocket's host.
    pub url: String,
    /// The gateway's heartbeat.
    pub heartbeat: Duration,
    /// From then on new connections are refused. The socket closes after the last one.
    pub closing: CancellationToken,
}

struct Listener {
    gateway: Arc<Gateway>,
    port: Port,
    closing: CancellationToken,
    spawner: Arc<dyn Spawner>,
    handshakes: Handshakes,
    lingering: Semaphore,
    refusals: AtomicU64,
}

/// Serves `socket` on the world's tasks, and names it in the gateway's answers to `GET /gateways`.
///
/// # Errors
/// The system refuses a socket option that QUIC needs.
pub fn serve(world: &World, socket: UdpSocket, options: Options) -> io::Result<()> {
    let Options { gateway, port, tls, url, heartbeat, closing } = options;
    let self_made = || Certificate::SelfMade(world.clock.clone(), Weekly::default());
    let (certificate, address) =
        (Arc::new(tls.map_or_else(self_made, Certificate::Files)), socket.local_addr()?);
    let endpoint = endpoint::open(&world.spawner, socket, certificate.clone(), heartbeat)?;
    gateway.advertise_webtransport(Box::new(move || {
        let mut offer = serde_json::json!({ "port": address.port() });
        if !url.is_empty() {
            offer["url"] = url.as_str().into();
        }
        if let Some(hashes) = certificate.hashes() {
            offer["hashes"] = hashes.into();
        }
        offer
    }));
    let listener = Listener {
        gateway,
        port,
        closing,
        spawner: world.spawner.clone(),
        handshakes: Handshakes::default(),
        lingering: Semaphore::new(session::MOST_LINGERING),
        refusals: AtomicU64::new(0),
    };
    // Accepting a connection signs its handshake, if the client's whole hello has come.
    world.caller_handshakes.spawn("webtransport listener", Box::pin(Arc::new(listener).run(endpoint)));
    tracing::info!(%address, "serving WebTransport");
    Ok(())
}

impl Listener {
    async fn run(self: Arc<Self>, endpoint: Endpoint) {
        while let Some(Some(incoming)) = self.closing.run_until_cancelled(endpoint.accept()).await {
            self.admit(incoming);
            tokio::task::yield_now().await;
        }
        // Without a refusal, a client would wait for its timeout before it tries elsewhere.
        while endpoint.open_connections() > 0 {
            match timeout(CLOSING_POLL, endpoint.accept()).await {
                Ok(Some(incoming)) => self.admit(incoming),
                Ok(None) => return,
                Err(_) => {}
            }
            tokio::task::yield_now().await;
        }
    }

    /// Dropping `incoming` refuses it.
    fn admit(self: &Arc<Self>, incoming: Incoming) {
        // Checked for each one: a task that wakes late gets a waiting connection before it sees the cancellation.
        if self.closing.is_cancelled() {
            self.gateway.count_refusal(Reason::Leaving);
            return incoming.refuse();
        }
        let from = incoming.remote_address();
        if self.handshakes.need_proof() && !incoming.remote_address_validated() {
            let _refused = incoming.retry();
            return;
        }
        match self.handshakes.begin(from.ip()).map(|permit| (incoming.accept(), permit)) {
            Ok((Ok(connecting), permit)) => {
                self.spawner
                    .spawn("webtransport session", Box::pin(self.clone().session(connecting, from, permit)));
            }
            Ok((Err(e), _)) => self.refused(from, Reason::BadHandshake, &e),
            Err(reason) => self.refused(from, reason, &"too many handshakes are under way"),
        }
    }

    /// `from` is the address that the handshake proves. It stays the client's when the connection migrates.
    async fn session(self: Arc<Self>, connecting: Connecting, from: SocketAddr, permit: Permit) {
        let opening = Box::pin(timeout(limits::HANDSHAKE, session::open(connecting)));
        let Opened { session, stream, datagrams, origin, host } =
            match self.closing.run_until_cancelled(opening).await {
                Some(Ok(Ok(opened))) => opened,
                Some(Ok(Err(e))) => return self.refused(from, Reason::BadHandshake, &e),
                Some(Err(_)) => return self.refused(from, Reason::Timeout, &"it opened no stream in time"),
                None => return self.gateway.count_refusal(Reason::Leaving),
            };
        let socket = Box::new(self.port.count(Accepted::new(Box::new(stream), from)));
        self.gateway.accept_webtransport(socket, Box::new(datagrams), from, origin.as_deref(), &host);
        drop((permit, origin, host));
        session.run(&self.lingering).await;
    }

    /// Logs only when the count doubles, so that strangers cannot fill the log.
    fn refused(&self, from: SocketAddr, reason: Reason, why: &dyn Display) {
        self.gateway.count_refusal(reason);
        let count = self.refusals.fetch_add(1, Ordering::Relaxed) + 1;
        if count.is_power_of_two() {
            tracing::warn!(%from, count, why = why.to_string(), "a WebTransport handshake has failed");
        }
    }
}
