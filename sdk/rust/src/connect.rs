//! Makes connections, and holds their calls until the node has accepted them.
//!
//! The operating system completes a TCP handshake before the node accepts the connection. If the node then closes its port,
//! the connection is reset, and nothing tells whether a call that was written to it has run. So a new connection sends only
//! the HTTP/2 preface, and waits for the node's first byte. A failure until then is a failure to connect (G3c).

use std::{
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use hyper_util::{client::legacy::connect::HttpConnector, rt::TokioIo};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf},
    time::timeout,
};
use tonic::transport::{Channel, Endpoint, Uri};
use tower::{BoxError, Service, ServiceExt as _};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// After this wait, calls are sent all the same. A leaving node serves a connection that has been in its queue so long.
/// A proxy may wait for more than the preface, and a port with TLS waits twice as long for a plaintext call to refuse.
const FIRST_BYTE: Duration = Duration::from_millis(250);

/// The connection ended before the node's first byte.
#[derive(Debug, thiserror::Error)]
#[error("the connection was closed before the node accepted it: {0}")]
pub(crate) struct NotAccepted(io::Error);

/// The connector that the endpoint would have made, without its time limit.
pub(crate) fn tcp(endpoint: &Endpoint) -> HttpConnector {
    let mut tcp = HttpConnector::new();
    tcp.set_nodelay(true);
    tcp.set_keepalive(endpoint.get_tcp_keepalive());
    tcp.set_keepalive_interval(endpoint.get_tcp_keepalive_interval());
    tcp.set_keepalive_retries(endpoint.get_tcp_keepalive_retries());
    tcp
}

/// A channel that connects on first use. The time limit must be the connector's: tonic does not report the endpoint's as a
/// failure to connect.
pub(crate) fn lazy<C, S>(endpoint: &Endpoint, connector: C) -> Channel
where
    C: Service<Uri, Response = TokioIo<S>> + Send + 'static,
    C::Error: std::error::Error + Send + Sync + 'static,
    C::Future: Send + 'static,
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    endpoint.connect_with_connector_lazy(connector.map_future(|connecting: C::Future| async move {
        let io = connecting.await?.into_inner();
        Ok::<_, BoxError>(TokioIo::new(Opened::of(io).await.map_err(NotAccepted)?))
    }))
}

/// A connection whose preface is sent. To hyper it looks like a new one.
struct Opened<S> {
    io: S,
    /// The node's first byte, until hyper has read it.
    first: Option<u8>,
    /// The bytes of the preface that hyper has yet to write. They are dropped.
    preface_bytes: usize,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Opened<S> {
    async fn of(mut io: S) -> io::Result<Self> {
        io.write_all(PREFACE).await?;
        io.flush().await?;
        let first = timeout(FIRST_BYTE, io.read_u8()).await.ok().transpose()?;
        Ok(Self { io, first, preface_bytes: PREFACE.len() })
    }

    fn skip_preface(&mut self, offered_bytes: usize) -> Poll<io::Result<usize>> {
        let skipped = self.preface_bytes.min(offered_bytes);
        self.preface_bytes -= skipped;
        Poll::Ready(Ok(skipped))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Opened<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Some(first) = self.first.take_if(|_| buf.remaining() > 0) else {
            return Pin::new(&mut self.io).poll_read(cx, buf);
        };
        buf.put_slice(&[first]);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Opened<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.preface_bytes {
            0 => Pin::new(&mut self.io).poll_write(cx, bytes),
            _ => self.skip_preface(bytes.len()),
        }
    }
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.preface_bytes {
            0 => Pin::new(&mut self.io).poll_write_vectored(cx, bytes),
            _ => self.skip_preface(bytes.iter().map(|slice| slice.len()).sum()),
        }
    }
    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }
    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
