//! Wraps a network in TLS. The layers above see plaintext: the preface and flood checks, and tonic.
//!
//! Each handshake is a task, limited in number and duration, so a slow one does not delay the next connection. The
//! tasks run on dedicated threads, so their CPU cost delays no vote or keepalive. Callers' handshakes do not share a
//! thread with those of nodes and probes.

use std::{
    future::poll_fn,
    io,
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use millet_core::{BoxFuture, world::Spawner};
use millet_world::{Listener, Net, Stream, config::ports::PortId, os, writes_to_stream};
use rustls::pki_types::ServerName;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf},
    sync::mpsc,
};
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};

use super::{
    host,
    idle_handshakes::{Handshake, IdleHandshakes, Tracked},
    port_certificate::PortCertificate,
    reasons::{Refusals, dialled},
};
use crate::grpc::FIRST_BYTES;

/// Per listener. At the limit, a new connection evicts the longest idle handshake or waits in the accept queue. Each
/// costs a socket, a task and up to about 20 KiB. The limit is high so that a few clients cannot block a port.
const MAX_HANDSHAKES: usize = 4096;
/// Divides the open file limit. The handshakes of both public ports then fit into the eighth that connections leave
/// free, with room for a member's files.
const FILES_PER_HANDSHAKE: usize = 32;
/// The handshake limit divided by this gives the extra slots for evicted handshakes that are still closing.
const LEAVING_DIVISOR: usize = 4;
/// A handshake may take as long as the preface that follows it.
const HANDSHAKE_TIMEOUT: Duration = FIRST_BYTES;
/// The first byte that a TLS client sends.
const TLS_RECORD: u8 = 0x16;
/// The size of rustls' read buffer while it holds no part of a record.
const READ_BUFFER_BYTES: usize = 4096;

/// A dialler waits this long for a ticket or data. It then assumes that the listener never sends first.
const ACCEPTANCE_TIMEOUT: Duration = Duration::from_millis(250);
/// A plaintext HTTP/2 client gets SETTINGS, then GOAWAY with INADEQUATE_SECURITY and this text.
const SPEAKS_TLS: &[u8] = b"this port speaks TLS; connect with it";
/// The response to a plaintext HTTP/1.1 client.
const SPEAKS_HTTPS: &[u8] =
    b"HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-length: 31\r\n\r\nthis port speaks TLS; use https";
/// How long to wait for a plaintext client's first request before refusing it.
const FIRST_REQUEST: Duration = Duration::from_millis(500);

/// A TLS network. Each new connection uses the current certificate.
pub struct TlsNet {
    inner: Arc<dyn Net>,
    shown: PortCertificate,
    id: PortId,
    spawner: Arc<dyn Spawner>,
    refusals: Arc<Refusals>,
}

impl TlsNet {
    /// Wraps `inner`. Incoming handshakes run on `spawner`, and `refusals` counts the failed ones.
    pub fn new(
        inner: Arc<dyn Net>,
        shown: PortCertificate,
        id: PortId,
        spawner: Arc<dyn Spawner>,
        refusals: Arc<Refusals>,
    ) -> Self {
        Self { inner, shown, id, spawner, refusals }
    }

    /// Wraps `inner`, with at most `most` concurrent handshakes.
    fn listener(&self, inner: Box<dyn Listener>, most: usize) -> TlsListener {
        let (ended, done) = mpsc::channel(most + leaving(most));
        let shared = Shared {
            shown: self.shown.clone(),
            id: self.id,
            refusals: self.refusals.clone(),
            silent: Arc::default(),
        };
        let (shared, spawner) = (Arc::new(shared), self.spawner.clone());
        TlsListener { inner, shared, spawner, under_way: 0, most, waits: None, ended, done }
    }

    /// Runs the client handshake. The certificate must cover the host in `addr`, regardless of the IP address dialled.
    async fn begin(&self, addr: &str, stream: Box<dyn Stream>) -> io::Result<Box<dyn Stream>> {
        let name = ServerName::try_from(host(addr).to_owned()).map_err(|e| {
            io::Error::new(io::ErrorKind::InvalidInput, format!("{addr:?} names no host: {e}"))
        })?;
        let PortCertificate::Node(identity) = &self.shown else {
            return Err(io::Error::other("the client port's certificate is not for dialling nodes"));
        };
        let connector = TlsConnector::from(identity.get().client.clone());
        let stream = connector.connect(name, stream).await.map_err(|e| dialled(addr, e))?;
        let stream = await_acceptance(stream).await.map_err(|e| dialled(addr, e))?;
        Ok(Box::new(Dialled { stream, addr: addr.into() }))
    }
}

fn leaving(most: usize) -> usize {
    most / LEAVING_DIVISOR + 1
}

impl Net for TlsNet {
    fn bind<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let most = MAX_HANDSHAKES.min(os::file_limit() / FILES_PER_HANDSHAKE).max(1);
            Ok(Box::new(self.listener(self.inner.bind(addr).await?, most)) as Box<dyn Listener>)
        })
    }

    fn connect<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        Box::pin(async move { self.begin(addr, self.inner.connect(addr).await?).await })
    }

    fn connect_to<'a>(
        &'a self,
        addr: &'a str,
        place: SocketAddr,
    ) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        Box::pin(async move { self.begin(addr, self.inner.connect_to(addr, place).await?).await })
    }

    fn resolve<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Option<Vec<SocketAddr>>>> {
        self.inner.resolve(addr)
    }
}

/// Waits until the server accepts this node's certificate. In TLS 1.3 the client's handshake ends before that check.
/// Nodes send a ticket on acceptance, so a refusal becomes a connect error instead of a connection lost later.
async fn await_acceptance<S: AsyncRead + AsyncWrite + Unpin>(
    mut stream: client::TlsStream<S>,
) -> io::Result<Prefixed<client::TlsStream<S>>> {
    let mut first = [0; 256];
    let word = poll_fn(|cx| {
        let mut read = ReadBuf::new(&mut first);
        match Pin::new(&mut stream).poll_read(cx, &mut read) {
            Poll::Ready(Ok(())) if read.filled().is_empty() => {
                Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()))
            }
            Poll::Ready(read_on) => Poll::Ready(read_on.map(|()| read.filled().len())),
            Poll::Pending if stream.get_ref().1.tls13_tickets_received() > 0 => Poll::Ready(Ok(0)),
            Poll::Pending => Poll::Pending,
        }
    });
    let said = tokio::time::timeout(ACCEPTANCE_TIMEOUT, word).await.unwrap_or(Ok(0))?;
    Ok(Prefixed { first: Bytes::copy_from_slice(&first[..said]), stream })
}

/// A connection whose handshake is done, and where it came from.
type Accepted = (Box<dyn Stream>, SocketAddr);

struct Shared {
    shown: PortCertificate,
    id: PortId,
    refusals: Arc<Refusals>,
    silent: Arc<IdleHandshakes>,
}

struct TlsListener {
    inner: Box<dyn Listener>,
    shared: Arc<Shared>,
    spawner: Arc<dyn Spawner>,
    under_way: usize,
    most: usize,
    /// A connection accepted at the limit while no handshake was idle.
    waits: Option<Accepted>,
    ended: mpsc::Sender<Option<Accepted>>,
    done: mpsc::Receiver<Option<Accepted>>,
}

impl Listener for TlsListener {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.inner.local_addr()
    }

    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Accepted>> {
        loop {
            if let Poll::Ready(Some(ended)) = self.done.poll_recv(cx) {
                self.under_way -= 1;
                match ended {
                    Some(accepted) => return Poll::Ready(Ok(accepted)),
                    None => continue,
                }
            }
            let is_full = self.under_way >= self.most;
            let has_room = self.under_way < self.most + leaving(self.most);
            if is_full && !has_room {
                self.shared.silent.ensure_eviction(cx.waker());
                return Poll::Pending;
            }
            let (stream, from) = match self.waits.take() {
                Some(accepted) => accepted,
                None => ready!(self.inner.poll_accept(cx))?,
            };
            if is_full && !self.shared.silent.evict_idlest(cx.waker()) {
                self.waits = Some((stream, from));
                return Poll::Pending;
            }
            self.under_way += 1;
            let (stream, handshake) = Tracked::new(stream, self.shared.silent.clone());
            let (shared, end) = (self.shared.clone(), End { to: self.ended.clone(), accepted: None });
            let task = async move {
                let stream = shared.handshake(stream, from, &handshake).await;
                end.with(stream.map(|stream| (stream, from)));
            };
            self.spawner.spawn("tls handshake", Box::pin(task));
        }
    }
}

/// Reports the end of a handshake to the listener, even if its task panics or is dropped.
struct End {
    to: mpsc::Sender<Option<Accepted>>,
    accepted: Option<Accepted>,
}

impl End {
    fn with(mut self, accepted: Option<Accepted>) {
        self.accepted = accepted;
    }
}

impl Drop for End {
    fn drop(&mut self) {
        // The channel has capacity for every handshake, so this fails only if the listener is gone.
        let _closed = self.to.try_send(self.accepted.take());
    }
}

impl Shared {
    async fn handshake(
        &self,
        stream: Tracked<Box<dyn Stream>>,
        from: SocketAddr,
        handshake: &Handshake,
    ) -> Option<Box<dyn Stream>> {
        let accepted = async {
            tokio::select! {
                // Read first, so that a client that has just sent bytes is not evicted.
                biased;
                accepted = self.accept(stream, from) => accepted,
                () = self.silent.evicted(handshake) => {
                    self.refusals.silent(from);
                    Ok(None)
                }
            }
        };
        match tokio::time::timeout(HANDSHAKE_TIMEOUT, accepted).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(e)) => {
                self.refusals.failed(from, &e);
                None
            }
            Err(_) => {
                self.refusals.slow(from, HANDSHAKE_TIMEOUT);
                None
            }
        }
    }

    async fn accept(
        &self,
        mut stream: Tracked<Box<dyn Stream>>,
        from: SocketAddr,
    ) -> io::Result<Option<Box<dyn Stream>>> {
        let first = stream.read_u8().await?;
        if first != TLS_RECORD {
            self.refusals.plaintext(from);
            refuse_plaintext(stream, first).await?;
            return Ok(None);
        }
        let acceptor = TlsAcceptor::from(self.shown.config(self.id));
        let first = first_record(&mut stream).await?;
        let mut stream: server::TlsStream<_> = acceptor.accept(Prefixed { first, stream }).await?;
        stream.get_mut().0.stream.stop_tracking();
        Ok(Some(Box::new(stream)))
    }
}

/// Reads the rest of the record that began with [`TLS_RECORD`]. Of a long or invalid one it reads only the header.
///
/// rustls doubles its read buffer when a record arrives in parts. mimalloc does not shrink a block by half, so the
/// connection would keep those 4 KiB for as long as it lives.
async fn first_record(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Bytes> {
    const MAJOR_VERSION: u8 = 3;
    let mut header = [TLS_RECORD; 5];
    stream.read_exact(&mut header[1..]).await?;
    let [_, major, _, high, low] = header;
    let (mut record, bytes) = (header.to_vec(), header.len() + usize::from(u16::from_be_bytes([high, low])));
    if major == MAJOR_VERSION && bytes <= READ_BUFFER_BYTES {
        record.resize(bytes, 0);
        stream.read_exact(&mut record[header.len()..]).await?;
    }
    Ok(record.into())
}

/// Tells a plaintext client to use TLS, in the client's own HTTP version.
async fn refuse_plaintext(mut stream: Tracked<Box<dyn Stream>>, first: u8) -> io::Result<()> {
    const SETTINGS: &[u8] = &[0, 0, 0, 4, 0, 0, 0, 0, 0];
    const LAST_STREAM_AND_REASON: &[u8] = &[0, 0, 0, 0, 0, 0, 0, 0xc];
    let length = LAST_STREAM_AND_REASON.len() + SPEAKS_TLS.len();
    let goaway = [0, 0, u8::try_from(length).unwrap_or(u8::MAX), 7, 0, 0, 0, 0, 0];
    let http2 = [SETTINGS, &goaway, LAST_STREAM_AND_REASON, SPEAKS_TLS].concat();
    // `PRI` begins HTTP/2's preface.
    let is_http2 = first == b'P' && stream.read_u8().await? == b'R';
    if is_http2 {
        // A client that has asked nothing yet would see a lost connection and no reason.
        let _asked_nothing = tokio::time::timeout(FIRST_REQUEST, first_request(&mut stream)).await;
    }
    stream.write_all(if is_http2 { &http2 } else { SPEAKS_HTTPS }).await?;
    stream.shutdown().await?;
    // Closing with unread data resets the connection, which would discard the response.
    const MOST: u64 = 64 * 1024;
    tokio::io::copy(&mut stream.take(MOST), &mut tokio::io::sink()).await?;
    Ok(())
}

/// Skips the rest of an HTTP/2 client's preface, then its frames up to the first HEADERS.
async fn first_request(stream: &mut Tracked<Box<dyn Stream>>) -> io::Result<()> {
    const HEADERS: u8 = 1;
    let mut skip = 22;
    loop {
        tokio::io::copy(&mut (&mut *stream).take(skip), &mut tokio::io::sink()).await?;
        let mut head = [0; 9];
        stream.read_exact(&mut head).await?;
        let [a, b, c, kind, ..] = head;
        if kind == HEADERS {
            return Ok(());
        }
        skip = u64::from(u32::from_be_bytes([0, a, b, c]));
    }
}

/// A stream that first replays bytes that were already read.
struct Prefixed<S> {
    first: Bytes,
    stream: S,
}

impl<S: AsyncRead + Unpin> AsyncRead for Prefixed<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.first.is_empty() {
            return Pin::new(&mut self.stream).poll_read(cx, buf);
        }
        let n = self.first.len().min(buf.remaining());
        buf.put_slice(&self.first.split_to(n));
        Poll::Ready(Ok(()))
    }
}

/// A connection to a node. Translates TLS read errors into messages for operators.
struct Dialled {
    stream: Prefixed<client::TlsStream<Box<dyn Stream>>>,
    addr: Box<str>,
}

impl AsyncRead for Dialled {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = ready!(Pin::new(&mut self.stream).poll_read(cx, buf));
        Poll::Ready(read.map_err(|e| dialled(&self.addr, e)))
    }
}

writes_to_stream!([<S: AsyncWrite + Unpin>] Prefixed<S>, [<S: AsyncWrite + Unpin>] Tracked<S>, [] Dialled);

#[cfg(test)]
mod tests {
    use millet_world::World;

    use super::*;
    use crate::security::{Current, dev_ca, identity::Identity};

    #[tokio::test]
    async fn the_first_record_is_joined_unless_it_is_long_or_invalid() {
        let mut parts = [3_u8, 1, 0].as_slice().chain(&[2, 7][..]).chain(&[8, 9][..]);
        assert_eq!(first_record(&mut parts).await.unwrap()[..], [TLS_RECORD, 3, 1, 0, 2, 7, 8]);
        for header in [[TLS_RECORD, 3, 1, 16, 0], [TLS_RECORD, 9, 9, 0, 2]] {
            assert_eq!(first_record(&mut &header[1..]).await.unwrap()[..], header);
        }
    }

    /// With both slots taken by idle handshakes, a new client is accepted at once.
    #[tokio::test]
    async fn silent_connections_give_way_to_newcomers() {
        let (dir, world) = (tempfile::tempdir().expect("a folder"), World::here());
        let here = ["127.0.0.1".to_owned()];
        let papers = dev_ca::issue(dir.path(), &*world.entropy, &here).expect("issued");
        let identity = Identity::new(&papers, Some(&here[0]), "", world.clock.clone()).expect("good");
        let refusals = Arc::new(Refusals::new("test"));
        let identity = PortCertificate::Node(Current::new(identity));
        let net = TlsNet::new(world.net.clone(), identity, PortId::Admin, world.io.clone(), refusals.clone());
        let inner = world.net.bind("127.0.0.1:0").await.expect("bound");
        let addr = inner.local_addr().expect("bound").to_string();
        let mut listener = net.listener(inner, 2);
        let mut silent = Vec::new();
        for begin in [&[][..], &[TLS_RECORD], &[TLS_RECORD, 3], &[], &[TLS_RECORD]] {
            let mut stream = world.net.connect(&addr).await.expect("connected");
            stream.write_all(begin).await.expect("sent");
            silent.push(stream);
        }
        let accepts = poll_fn(|cx| listener.poll_accept(cx));
        let (accepted, connected) = tokio::join!(accepts, net.connect(&addr));
        assert!(accepted.is_ok() && connected.is_ok());
        let slow = refusals.counts().find(|(why, _)| *why == "slow_handshake");
        assert_eq!(slow, Some(("slow_handshake", 4)), "as many gave way as had to");
        assert!(listener.under_way <= 2, "{}", listener.under_way);
    }
}
