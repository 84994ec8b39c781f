//! Opens tonic channels and raw connections through a [`Net`].

use std::{
    io,
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use hyper_util::rt::TokioIo;
use millet_core::{BoxFuture, limits};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    sync::watch,
};
use tonic::transport::{Channel, Endpoint, Uri};

use super::{
    busy_poll::Polled,
    counted::Counted,
    sockets::{Net, Reading, Stream, Writing, halves, plain},
    writes_to_stream,
};

/// A peer that does not answer a connect within this is not there; the caller tries again.
const CONNECT_LIMIT: Duration = Duration::from_secs(2);
/// HTTP/2 windows: one maximal message fits a stream's, so that it never waits for a window update.
pub const STREAM_WINDOW: u32 = 4 * 1024 * 1024;
/// See [`STREAM_WINDOW`]; every lane of a peer shares the connection's.
pub const CONNECTION_WINDOW: u32 = 16 * 1024 * 1024;
/// Headers of one request or answer, each with 32 bytes for itself (RFC 9113, section 6.5.2).
pub const HEADERS: u32 = 16 * 1024;
/// A connection that is silent for this long is pinged; without an answer within the same time it is closed.
pub const HTTP2_KEEPALIVE: Duration = Duration::from_secs(5);

/// Opens tonic channels through a [`Net`].
#[derive(Clone)]
pub struct Dial(Arc<dyn Net>);

type Connecting = BoxFuture<'static, io::Result<TokioIo<Box<dyn Stream>>>>;

impl Dial {
    /// Dials through this network.
    pub fn new(net: Arc<dyn Net>) -> Self {
        Self(net)
    }

    /// A channel that connects when first used, and again after it is lost.
    pub fn lazy(&self, addr: &str) -> Result<Channel, io::Error> {
        Ok(endpoint(addr)?.connect_with_connector_lazy(self.connector(addr, None)))
    }

    /// As [`Dial::lazy`], without pings: other gRPC servers drop clients that ping more than once in five minutes.
    pub fn lazy_to_others(&self, addr: &str) -> Result<Channel, io::Error> {
        Ok(limited(addr)?.connect_with_connector_lazy(self.connector(addr, None)))
    }

    /// Connects a channel now. Fails if no server listens.
    ///
    /// Cancel safety: dropping the future gives the attempt up.
    pub async fn connect(&self, addr: &str) -> Result<Channel, io::Error> {
        let channel = endpoint(addr)?.connect_with_connector(self.connector(addr, None)).await;
        channel.map_err(|e| io::Error::new(io::ErrorKind::ConnectionRefused, reason(&e)))
    }

    /// Opens a connection without gRPC, and returns its read and write halves.
    ///
    /// Cancel safety: dropping the future gives the attempt up.
    pub async fn halves(&self, addr: &str) -> Result<(Reading, Writing), io::Error> {
        Ok(match plain(tokio::time::timeout(CONNECT_LIMIT, self.0.connect(addr)).await??) {
            Ok(socket) => {
                let (reading, writing) = socket.into_split();
                (Box::new(reading), Box::new(Polled::new(writing)))
            }
            Err(stream) => halves(stream),
        })
    }

    /// Converts to the dialer of `raft-meta`. An invalid address gives a channel whose calls fail.
    pub fn or_failing(self) -> millet_proto::addresses::Dial {
        let book = self.0.book();
        let connect = move |addr: &str, target: Option<SocketAddr>| {
            let channel = endpoint(addr)
                .map(|endpoint| endpoint.connect_with_connector_lazy(self.connector(addr, target)));
            channel.unwrap_or_else(|e| {
                let (kind, why) = (e.kind(), e.to_string());
                let fail = tower::service_fn(move |_: Uri| {
                    let error = io::Error::new(kind, why.clone());
                    Box::pin(std::future::ready(Err(error))) as Connecting
                });
                Endpoint::from_static("http://nowhere.invalid").connect_with_connector_lazy(fail)
            })
        };
        millet_proto::addresses::Dial::with_book(connect, book)
    }

    /// Connects only to `target`, if given. Otherwise resolves `addr`, and ends the connection when the peer moves.
    fn connector(
        &self,
        addr: &str,
        target: Option<SocketAddr>,
    ) -> impl tower::Service<Uri, Response = TokioIo<Box<dyn Stream>>, Error = io::Error, Future = Connecting>
    + Send
    + 'static {
        let (net, addr) = (self.0.clone(), addr.to_owned());
        tower::service_fn(move |_: Uri| {
            let (net, addr) = (net.clone(), addr.clone());
            Box::pin(async move {
                if let Some(target) = target {
                    return net.connect_to(&addr, target).await.map(TokioIo::new);
                }
                let (moves, traffic) = (net.book().moves(&addr), net.book().traffic(&addr));
                let stream = Box::new(Counted { stream: net.connect(&addr).await?, traffic });
                Ok(TokioIo::new(Box::new(UntilMoved::new(stream, addr, moves)) as Box<dyn Stream>))
            }) as Connecting
        })
    }
}

/// A connection that fails once its peer is known to have moved. The old address may stay silent for a long time.
struct UntilMoved {
    stream: Box<dyn Stream>,
    addr: String,
    moved: BoxFuture<'static, ()>,
    has_moved: bool,
}

impl UntilMoved {
    fn new(stream: Box<dyn Stream>, addr: String, mut moves: watch::Receiver<u64>) -> Self {
        let moved = Box::pin(async move {
            if moves.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        });
        Self { stream, addr, moved, has_moved: false }
    }
}

impl AsyncRead for UntilMoved {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.has_moved {
            self.has_moved = self.moved.as_mut().poll(cx).is_ready();
        }
        if self.has_moved {
            let why = format!("{} was started again elsewhere", self.addr);
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::ConnectionAborted, why)));
        }
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

writes_to_stream!([] UntilMoved);

/// An endpoint with keepalive pings, which nodes accept.
fn endpoint(addr: &str) -> Result<Endpoint, io::Error> {
    Ok(limited(addr)?
        .http2_keep_alive_interval(HTTP2_KEEPALIVE)
        .keep_alive_timeout(HTTP2_KEEPALIVE)
        .keep_alive_while_idle(true))
}

/// An endpoint with all the limits that hyper and h2 offer.
fn limited(addr: &str) -> Result<Endpoint, io::Error> {
    let bad = |e: &dyn std::fmt::Display| {
        io::Error::new(io::ErrorKind::InvalidInput, format!("{addr:?} is not host:port: {e}"))
    };
    let endpoint = Endpoint::from_shared(format!("http://{addr}")).map_err(|e| bad(&e))?;
    Ok(endpoint
        .connect_timeout(CONNECT_LIMIT)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .http2_adaptive_window(false)
        .http2_max_header_list_size(HEADERS)
        .http2_max_concurrent_reset_streams(limits::GIVEN_UP_CALLS)
        .http2_reset_stream_duration(limits::GIVEN_UP_FOR)
        .http2_max_local_error_reset_streams(limits::STRAY_FRAMES))
}

/// An error with its causes: tonic's own text is just "transport error".
pub fn reason(e: &dyn std::error::Error) -> String {
    let mut text = e.to_string();
    let mut source = e.source();
    while let Some(inner) = source {
        text = format!("{text}: {inner}");
        source = inner.source();
    }
    text
}
