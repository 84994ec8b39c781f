//! The PROXY protocol on the client port: a listener that reads a trusted proxy's header, and hands the connection on
//! as the client's. It lies below TLS, since the header comes before the handshake.

use std::{
    io,
    net::SocketAddr,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use futures::{StreamExt as _, stream::FuturesUnordered};
use millet_core::BoxFuture;
use millet_edge::proxy::{Header, Proxies, read_header};
use millet_world::{
    Listener, Net, Stream, World,
    config::{NodeSettings, ports::PortId},
};
use tokio::io::AsyncReadExt as _;

/// Headers that are awaited at a time. Further connections wait with the system.
const HEADERS: usize = 1024;
/// A proxy sends its header at once.
const WITHIN: Duration = Duration::from_secs(5);

type Accepted = (Box<dyn Stream>, SocketAddr);

/// The proxies that the settings trust.
pub(super) fn proxies(node: &NodeSettings) -> Proxies {
    Proxies::parse(&node.client_proxies).expect("the settings were checked")
}

/// The world in which this port is bound.
pub(super) fn world_of(id: PortId, world: &World, node: &NodeSettings) -> World {
    if id != PortId::Client || !node.client_proxy_protocol {
        return world.clone();
    }
    World { net: Arc::new(ProxiedNet { inner: world.net.clone(), proxies: proxies(node) }), ..world.clone() }
}

struct ProxiedNet {
    inner: Arc<dyn Net>,
    proxies: Proxies,
}

impl Net for ProxiedNet {
    fn bind<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let (inner, proxies) = (self.inner.bind(addr).await?, self.proxies.clone());
            let listener = ProxiedListener { inner, proxies, reading: FuturesUnordered::new(), refused: 0 };
            Ok(Box::new(listener) as Box<dyn Listener>)
        })
    }

    fn connect<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        self.inner.connect(addr)
    }
}

struct ProxiedListener {
    inner: Box<dyn Listener>,
    proxies: Proxies,
    reading: FuturesUnordered<BoxFuture<'static, Read>>,
    refused: u64,
}

/// How a proxy's connection has begun.
enum Read {
    Client(Accepted),
    /// It was closed, as a check of the port is.
    Closed,
    NoHeader(SocketAddr),
}

impl Listener for ProxiedListener {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.inner.local_addr()
    }

    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Accepted>> {
        loop {
            match self.reading.poll_next_unpin(cx) {
                Poll::Ready(Some(Read::Client(accepted))) => return Poll::Ready(Ok(accepted)),
                Poll::Ready(Some(Read::Closed)) => {}
                Poll::Ready(Some(Read::NoHeader(proxy))) => self.note(proxy),
                Poll::Pending if self.reading.len() >= HEADERS => return Poll::Pending,
                Poll::Pending | Poll::Ready(None) => match ready!(self.inner.poll_accept(cx))? {
                    (stream, from) if self.proxies.trusts(from.ip()) => {
                        self.reading.push(Box::pin(read(stream, from)))
                    }
                    direct => return Poll::Ready(Ok(direct)),
                },
            }
        }
    }
}

impl ProxiedListener {
    fn note(&mut self, proxy: SocketAddr) {
        self.refused += 1;
        if self.refused.is_power_of_two() {
            tracing::warn!(
                %proxy,
                so_far = self.refused,
                "a trusted proxy has sent no PROXY header, and its connection is closed; turn the protocol on there, or node.client_proxy_protocol off"
            );
        }
    }
}

/// Takes the header and no byte more, so that the socket goes on as it is.
async fn read(mut stream: Box<dyn Stream>, proxy: SocketAddr) -> Read {
    let reading = async move {
        let mut bytes = Vec::new();
        loop {
            match read_header(&bytes) {
                Header::From(client) => return Read::Client((stream, client.unwrap_or(proxy))),
                Header::Wrong => return Read::NoHeader(proxy),
                Header::Needs(more) => {
                    let before = bytes.len();
                    bytes.resize(before + more, 0);
                    let Ok(read @ 1..) = stream.read(&mut bytes[before..]).await else { return Read::Closed };
                    bytes.truncate(before + read);
                }
            }
        }
    };
    tokio::time::timeout(WITHIN, reading).await.unwrap_or(Read::NoHeader(proxy))
}
