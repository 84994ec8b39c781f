//! Makes quinn's endpoint. Its default buffers would let one client hold over 200 MB, so each is set here (C5).

use std::{
    fmt, io,
    net::UdpSocket,
    pin::Pin,
    sync::Arc,
    time::{Duration, Instant},
};

use millet_core::{BoxFuture, world::Spawner};
use quinn::{
    AsyncTimer, AsyncUdpSocket, Endpoint, EndpointConfig, Runtime, ServerConfig, TokioRuntime,
    TransportConfig, crypto::rustls::QuicServerConfig,
};
use rustls::{crypto::aws_lc_rs, version::TLS13};

use crate::webtransport::{certificate::Certificate, congestion, handshakes};

/// Bytes of a client's streams that the gateway has not read. Then the client waits.
const RECEIVE_BYTES: u32 = 64 * 1024;
/// Bytes that a client has not acknowledged. Then messages wait in the gateway's copies (E16).
const SEND_BYTES: u64 = 128 * 1024;
/// Datagrams that wait, in each direction. Then the oldest is dropped.
const DATAGRAM_BYTES: usize = 16 * 1024;
/// Streams of each kind that a client may open. HTTP/3 needs three one-way streams, and a session two others.
const STREAMS: u32 = 6;
/// What a connection may send before it is accepted. More is dropped, and sent again.
const UNACCEPTED_BYTES: u64 = 8 * 1024;
/// Routers and browsers forget a silent UDP flow sooner than a long heartbeat comes.
const KEEPALIVE: Duration = Duration::from_secs(10);

/// Starts quinn's tasks through the world.
struct WorldRuntime(Arc<dyn Spawner>);

pub(crate) fn open(
    spawner: &Arc<dyn Spawner>,
    socket: UdpSocket,
    certificate: Arc<Certificate>,
    heartbeat: Duration,
) -> io::Result<Endpoint> {
    // Early data, which can be replayed, is off by default.
    let mut tls = rustls::ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_protocol_versions(&[&TLS13])
        .map_err(io::Error::other)?
        .with_no_client_auth()
        .with_cert_resolver(certificate);
    tls.alpn_protocols = vec![b"h3".to_vec()];
    let mut transport = TransportConfig::default();
    transport
        .max_concurrent_bidi_streams(STREAMS.into())
        .max_concurrent_uni_streams(STREAMS.into())
        .receive_window(RECEIVE_BYTES.into())
        .stream_receive_window(RECEIVE_BYTES.into())
        .send_window(SEND_BYTES)
        .datagram_receive_buffer_size(Some(DATAGRAM_BYTES))
        .datagram_send_buffer_size(DATAGRAM_BYTES)
        .keep_alive_interval(Some(KEEPALIVE))
        .max_idle_timeout((2 * (heartbeat + KEEPALIVE)).try_into().ok())
        .congestion_controller_factory(Arc::new(congestion::Factory));
    let mut server =
        ServerConfig::with_crypto(Arc::new(QuicServerConfig::try_from(tls).map_err(io::Error::other)?));
    server
        .transport_config(Arc::new(transport))
        .max_incoming(handshakes::MOST)
        .incoming_buffer_size(UNACCEPTED_BYTES);
    Endpoint::new(EndpointConfig::default(), Some(server), socket, Arc::new(WorldRuntime(spawner.clone())))
}

impl Runtime for WorldRuntime {
    fn spawn(&self, task: BoxFuture<'static, ()>) {
        self.0.spawn("quic", task);
    }

    fn wrap_udp_socket(&self, socket: UdpSocket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        let (mut socket, mut wrapped) = (Some(socket), None);
        self.0.within(&mut || wrapped = socket.take().map(|socket| TokioRuntime.wrap_udp_socket(socket)));
        wrapped.expect("a spawner runs the work once")
    }

    fn new_timer(&self, at: Instant) -> Pin<Box<dyn AsyncTimer>> {
        TokioRuntime.new_timer(at)
    }

    fn now(&self) -> Instant {
        TokioRuntime.now()
    }
}

impl fmt::Debug for WorldRuntime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WorldRuntime")
    }
}
