//! The traits of the network seam: binding, connecting and byte streams. `net` implements them with TCP.

use std::{
    any::Any,
    io,
    net::SocketAddr,
    task::{Context, Poll},
};

use millet_core::BoxFuture;
use millet_proto::addresses::AddressBook;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};

/// The byte stream of one connection, in both directions.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin + Any {}

/// The read half of a connection.
pub type Reading = Box<dyn AsyncRead + Send + Unpin>;

/// The write half of a connection.
pub type Writing = Box<dyn AsyncWrite + Send + Unpin>;

/// Splits a stream for two tasks. The halves of a plain TCP stream share no lock.
pub(super) fn halves(stream: Box<dyn Stream>) -> (Reading, Writing) {
    match plain(stream) {
        Ok(socket) => {
            let (reading, writing) = socket.into_split();
            (Box::new(reading), Box::new(writing))
        }
        Err(stream) => {
            let (reading, writing) = tokio::io::split(stream);
            (Box::new(reading), Box::new(writing))
        }
    }
}

/// Downcasts to a plain TCP stream. Any other stream, such as TLS, is handed back.
pub(crate) fn plain(stream: Box<dyn Stream>) -> Result<TcpStream, Box<dyn Stream>> {
    let any: &dyn Any = &*stream;
    if !any.is::<TcpStream>() {
        return Err(stream);
    }
    let any: Box<dyn Any> = stream;
    Ok(*any.downcast().expect("looked at just before"))
}

/// Bind and connect.
pub trait Net: Send + Sync + 'static {
    /// Listens on `addr`, `host:port`; port 0 takes a free one.
    fn bind<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>>;
    /// Binds a UDP socket, for WebTransport. It is the system's own, since QUIC needs its options and control messages.
    /// The default fails with [`io::ErrorKind::Unsupported`].
    fn bind_udp<'a>(&'a self, _addr: &'a str) -> BoxFuture<'a, io::Result<std::net::UdpSocket>> {
        Box::pin(async { Err(io::Error::new(io::ErrorKind::Unsupported, "this world's network has no UDP")) })
    }
    /// Connects to `addr`, `host:port`.
    ///
    /// Cancel safety: dropping the future gives the attempt up.
    fn connect<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>>;
    /// Connects to the peer named `addr` at `place`. A network that verifies peers checks the name `addr`.
    ///
    /// Cancel safety: as [`Net::connect`].
    fn connect_to<'a>(
        &'a self,
        _addr: &'a str,
        place: SocketAddr,
    ) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        Box::pin(async move { self.connect(&place.to_string()).await })
    }
    /// Resolves `addr`. `None`: this network does not resolve names, so pass `addr` to [`Net::connect`].
    fn resolve<'a>(&'a self, _addr: &'a str) -> BoxFuture<'a, io::Result<Option<Vec<SocketAddr>>>> {
        Box::pin(async { Ok(None) })
    }
    /// The known socket addresses of peers.
    fn book(&self) -> AddressBook {
        AddressBook::default()
    }
}

/// A bound port.
pub trait Listener: Send + 'static {
    /// Where it listens.
    fn local_addr(&self) -> io::Result<SocketAddr>;
    /// The next connection.
    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<(Box<dyn Stream>, SocketAddr)>>;
}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + Any> Stream for T {}
