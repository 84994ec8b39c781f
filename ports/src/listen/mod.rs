//! Binds a node's ports and serves HTTP on them.
//!
//! - `protocol`: every limit of HTTP/2 and HTTP/1.1.
//! - `connections`: admission and lifetime of connections. `linger`: their graceful close.
//! - `signs`: readiness and liveness, for probes.
//! - `routers`: serves a tonic `Router` behind the same guards.

mod connections;
mod linger;
mod protocol;
mod routers;
mod signs;

use std::{
    io,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

pub use connections::{serve_accepted, serve_service};
pub use millet_world::config::ports::Speaks;
use millet_world::{
    Accepted, Listener, Net,
    config::ports::{Connections, PortId},
};
pub use protocol::ADMIN_STREAMS;
pub use routers::{Inner, inner_server, serve, serve_as, serve_connections, server};
pub use signs::{Signs, pulse};
use tonic::service::Routes;
use tower::Layer as _;

use crate::grpc::{Reject, Rejects, Repair, Repaired, Seats};

/// A call without a default deadline: its duration grows with the snapshot, and its sender has a limit.
#[doc(hidden)]
pub const SNAPSHOT: &str = "/millet.v1.Raft/Snapshot";
/// The other such calls. They copy the store or wait for a change of members, under their own limits.
const UNHURRIED: &[&str] = &[
    "/millet.v1.Raft/Fetch",
    "/millet.v1.Members/Add",
    "/millet.v1.Members/Replace",
    "/millet.v1.Members/Remove",
    "/millet.v1.Members/Cancel",
    "/millet.v1.Members/Backup",
];

/// Where a node listens; for clients, see `Node::client_address`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Addresses {
    /// For other nodes.
    pub peer: Option<SocketAddr>,
    /// For callers outside the cluster.
    pub api: Option<SocketAddr>,
    /// For health, metrics and administration.
    pub admin: Option<SocketAddr>,
}

/// A port could not be bound.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {addr} ({key}): {source}; free the port or change {key}")]
pub struct BindError {
    /// The setting that named it.
    pub key: &'static str,
    /// The address asked for.
    pub addr: String,
    /// The operating system's error.
    pub source: io::Error,
}

/// Binds `addr`, the value of the setting `key`.
///
/// Cancel safety: dropping the future leaves the port unbound.
pub async fn bind(
    net: &dyn Net,
    key: &'static str,
    addr: &str,
) -> Result<(Box<dyn Listener>, SocketAddr), BindError> {
    let error = |source| BindError { key, addr: addr.to_owned(), source };
    let listener = net.bind(addr).await.map_err(error)?;
    let local = listener.local_addr().map_err(error)?;
    Ok((listener, local))
}

/// Puts the routes for calls between nodes behind a [`Repair`]. The API's routes have their own.
pub fn inner(routes: Routes) -> Repaired<Routes> {
    inner_repair().layer(routes.prepare())
}

/// The [`Repair`] of the peer and admin ports.
#[doc(hidden)]
pub fn inner_repair() -> Repair {
    Repair::inner(SNAPSHOT).also_unhurried(UNHURRIED)
}

/// The connection limit that the table of ports gives for this protocol.
fn seats(speaks: Option<Speaks>) -> Arc<Seats> {
    let row = PortId::ALL.into_iter().map(PortId::row).find(|row| row.speaks == speaks);
    match row.map_or(Connections::Any, |row| row.connections) {
        Connections::ClosingIdlest(most) => Seats::giving_way(most),
        limit @ (Connections::Any | Connections::QuarterOfFiles | Connections::OtherFiles) => {
            Seats::new(limit.most())
        }
    }
}

/// A served port: its name, protocols, connection lifetime and counters. Clones share the counters.
#[derive(Clone, Debug)]
pub struct Port {
    name: &'static str,
    /// `None` for the client port, which only counts connections here.
    speaks: Option<Speaks>,
    /// The longest lifetime of a connection; zero is unlimited.
    age: Duration,
    rejects: Arc<Rejects>,
    open: Arc<AtomicU64>,
}

impl Port {
    /// A port whose connections have no age limit.
    pub fn new(name: &'static str, speaks: Speaks) -> Self {
        Self::speaking(name, Some(speaks))
    }

    /// The port `id`, as the table of ports describes it.
    #[doc(hidden)]
    pub fn of(id: PortId) -> Self {
        Self::speaking(id.name(), id.row().speaks)
    }

    fn speaking(name: &'static str, speaks: Option<Speaks>) -> Self {
        Self {
            name,
            speaks,
            age: Duration::ZERO,
            rejects: Arc::new(Rejects::new(name)),
            open: Arc::default(),
        }
    }

    /// Ends each connection after half to all of `age`, so that clients spread over the nodes again. Zero: never.
    #[must_use]
    pub fn with_age(self, age: Duration) -> Self {
        Self { age, ..self }
    }

    /// Its name in the log.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Counts a connection for as long as it lasts.
    pub fn count(&self, accepted: Accepted) -> Accepted {
        accepted.counted(&self.open)
    }

    /// Connections that are open now.
    pub fn open(&self) -> u64 {
        self.open.load(Ordering::Relaxed)
    }

    /// Counts of rejected connections, by the reason's label in metrics.
    pub fn rejected(&self) -> impl Iterator<Item = (&'static str, u64)> {
        // The gateway counts its own refusals.
        Reject::ALL.iter().filter(|_| self.speaks.is_some()).map(|why| (why.name(), self.rejects.count(*why)))
    }
}
