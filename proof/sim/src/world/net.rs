//! A machine's sockets, over turmoil's: they stand still while the machine does, can be reset or filtered from
//! outside, and write every byte that leaves into the trace.

use std::{
    collections::BTreeMap,
    future::Future,
    io,
    net::{IpAddr, SocketAddr},
    pin::Pin,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    task::{Context, Poll, Waker, ready},
    time::Duration,
};

use millet::world::{Listener, Net, Stream};
use millet_core::BoxFuture;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use turmoil::net::{TcpListener, TcpStream};

use super::Machine;

/// The longest write that [`Filter::Large`] lets through.
const PACKET: usize = 1_400;

/// What a lasting fault does to the traffic from one machine to another.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Filter {
    /// The connections that this machine has dialled are silent, and new dials hang.
    Dials,
    /// Nothing arrives that this machine sends, and new dials hang.
    Bytes,
    /// New dials hang. Open connections work.
    Hangs,
    /// New dials are refused. Open connections work.
    Refuses,
    /// A write that is longer than a packet is lost, and so is all that follows it on its connection.
    Large,
    /// The open connections are silent. New ones work.
    Forgets,
}

/// The open connections of a machine.
#[derive(Default)]
pub struct Conns {
    open: Mutex<Vec<Weak<Conn>>>,
    /// Writes so far, by peer.
    written: Mutex<BTreeMap<IpAddr, u64>>,
    filters: Mutex<BTreeMap<IpAddr, Filter>>,
    /// Writes and dials that filters have stopped.
    stopped: AtomicU64,
}

/// One end of a connection.
struct Conn {
    peer: IpAddr,
    is_dialled: bool,
    broken: AtomicBool,
    /// What it writes is lost.
    is_mute: AtomicBool,
    /// Nothing arrives.
    is_deaf: AtomicBool,
    waiting: Mutex<Vec<Waker>>,
}

impl Conn {
    fn reset(&self) {
        self.broken.store(true, Ordering::Relaxed);
        self.waiting.lock().drain(..).for_each(Waker::wake);
    }
}

impl Conns {
    fn open(&self, peer: IpAddr, is_dialled: bool) -> Arc<Conn> {
        let [broken, is_mute, is_deaf] = [false; 3].map(AtomicBool::new);
        let conn = Arc::new(Conn { peer, is_dialled, broken, is_mute, is_deaf, waiting: Mutex::default() });
        let mut all = self.open.lock();
        all.retain(|c| c.strong_count() > 0);
        all.push(Arc::downgrade(&conn));
        conn
    }

    /// Writes to a machine so far.
    pub fn written_to(&self, peer: IpAddr) -> u64 {
        self.written.lock().get(&peer).copied().unwrap_or(0)
    }

    /// Resets every connection with a machine; how many there were.
    pub fn reset(&self, peer: IpAddr) -> usize {
        self.with(peer).iter().inspect(|conn| conn.reset()).count()
    }

    /// Filters what goes to a machine, until [`Conns::lift`].
    pub fn filter(&self, peer: IpAddr, filter: Filter) {
        self.filters.lock().insert(peer, filter);
        for conn in self.with(peer) {
            let is_silent = filter == Filter::Forgets || (filter == Filter::Dials && conn.is_dialled);
            conn.is_deaf.fetch_or(is_silent, Ordering::Relaxed);
            conn.is_mute.fetch_or(is_silent || filter == Filter::Bytes, Ordering::Relaxed);
        }
    }

    /// Ends a filter. What it has lost is never sent again here, so those connections are reset.
    pub fn lift(&self, peer: IpAddr) {
        self.filters.lock().remove(&peer);
        self.with(peer)
            .iter()
            .filter(|conn| conn.is_mute.load(Ordering::Relaxed))
            .for_each(|conn| conn.reset());
    }

    /// The writes and dials that filters have stopped so far.
    pub fn stopped_count(&self) -> u64 {
        self.stopped.load(Ordering::Relaxed)
    }

    fn with(&self, peer: IpAddr) -> Vec<Arc<Conn>> {
        self.open.lock().iter().filter_map(Weak::upgrade).filter(|conn| conn.peer == peer).collect()
    }

    fn filter_of(&self, peer: IpAddr) -> Option<Filter> {
        self.filters.lock().get(&peer).copied()
    }

    /// Whether a write of this length is lost.
    fn swallows(&self, conn: &Conn, length: usize) -> bool {
        let is_hit = match self.filter_of(conn.peer) {
            Some(Filter::Large) => length > PACKET,
            filter => filter == Some(Filter::Bytes),
        };
        let is_lost = conn.is_mute.fetch_or(is_hit, Ordering::Relaxed) || is_hit;
        self.stopped.fetch_add(is_lost.into(), Ordering::Relaxed);
        is_lost
    }

    /// Waits until a dial gets through. A lost SYN is repeated every second.
    async fn let_dial(&self, host: &str) -> io::Result<()> {
        while !self.filters.lock().is_empty() {
            match self.filter_of(turmoil::lookup(host)) {
                None | Some(Filter::Large | Filter::Forgets) => break,
                Some(filter) => {
                    self.stopped.fetch_add(1, Ordering::Relaxed);
                    if filter == Filter::Refuses {
                        return Err(io::ErrorKind::ConnectionRefused.into());
                    }
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            }
        }
        Ok(())
    }
}

/// The World's network on one machine.
pub struct SimNet(pub Arc<Machine>);

impl Net for SimNet {
    fn bind<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let listener = Arc::new(TcpListener::bind(addr).await?);
            let listener = SimListener { machine: self.0.clone(), listener, next: None };
            Ok(Box::new(listener) as Box<dyn Listener>)
        })
    }

    fn connect<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let host = addr.rsplit_once(':').map_or(addr, |(host, _)| host);
            self.0.conns.let_dial(host).await?;
            // The machine answers where no process does; turmoil's would be silent.
            if super::stall::is_down(host) {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            let stream = TcpStream::connect(addr).await?;
            Ok(Box::new(Socket::new(&self.0, stream, true)?) as Box<dyn Stream>)
        })
    }
}

type Accepting = BoxFuture<'static, io::Result<(TcpStream, SocketAddr)>>;

struct SimListener {
    machine: Arc<Machine>,
    listener: Arc<TcpListener>,
    next: Option<Accepting>,
}

impl Listener for SimListener {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<(Box<dyn Stream>, SocketAddr)>> {
        ready!(self.machine.poll_running(cx));
        let listener = self.listener.clone();
        let next = self.next.get_or_insert_with(|| Box::pin(async move { listener.accept().await }));
        let accepted = ready!(Future::poll(next.as_mut(), cx));
        self.next = None;
        let (stream, from) = accepted?;
        Poll::Ready(Ok((Box::new(Socket::new(&self.machine, stream, false)?), from)))
    }
}

/// One end of a connection on a machine.
struct Socket {
    machine: Arc<Machine>,
    conn: Arc<Conn>,
    stream: TcpStream,
}

impl Socket {
    fn new(machine: &Arc<Machine>, stream: TcpStream, is_dialled: bool) -> io::Result<Self> {
        let conn = machine.conns.open(stream.peer_addr()?.ip(), is_dialled);
        Ok(Self { machine: machine.clone(), conn, stream })
    }

    fn poll_usable(&self, cx: &Context<'_>) -> Poll<io::Result<()>> {
        super::stall::runs(self.machine.number);
        ready!(self.machine.poll_running(cx));
        if self.conn.broken.load(Ordering::Relaxed) {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        Poll::Ready(Ok(()))
    }

    /// Remembers who waits, so that a reset is heard.
    fn waits(&self, cx: &Context<'_>) {
        let mut waiting = self.conn.waiting.lock();
        if !waiting.iter().any(|w| w.will_wake(cx.waker())) {
            waiting.push(cx.waker().clone());
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.poll_usable(cx))?;
        let is_deaf = self.conn.is_deaf.load(Ordering::Relaxed);
        let polled = if is_deaf { Poll::Pending } else { Pin::new(&mut self.stream).poll_read(cx, buf) };
        if polled.is_pending() {
            self.waits(cx);
        }
        polled
    }
}

impl AsyncWrite for Socket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_usable(cx))?;
        if self.machine.conns.swallows(&self.conn, buf.len()) {
            return Poll::Ready(Ok(buf.len()));
        }
        let polled = Pin::new(&mut self.stream).poll_write(cx, buf);
        match &polled {
            Poll::Ready(Ok(n)) => {
                self.machine.note(&buf[..*n]);
                *self.machine.conns.written.lock().entry(self.conn.peer).or_default() += 1;
            }
            Poll::Ready(Err(_)) => {}
            Poll::Pending => self.waits(cx),
        }
        polled
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_usable(cx))?;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_usable(cx))?;
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
