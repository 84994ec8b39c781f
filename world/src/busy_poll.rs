//! An idle thread polls briefly for the answer to a lone call that it has just sent, before it sleeps.
//!
//! When a peer answers within some tens of microseconds, sleeping and being woken is much of a lone call's time. Only a
//! thread that has no other work polls, for at most `WINDOW` after its write. Each miss doubles the number of times
//! that the connection is not polled, so a distant or slow peer costs next to nothing. Polling reads no bytes: the
//! connection behaves as a plain one. Connections with TLS are not polled.

use std::{
    cell::Cell,
    io,
    pin::Pin,
    sync::{Arc, Weak},
    task::{Context, Poll},
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::{io::AsyncWrite, net::tcp::OwnedWriteHalf};

/// The longest poll, which is also how long it can delay the pool's other sockets.
const WINDOW: Duration = Duration::from_micros(50);
/// A connection that always misses is polled once in so many times.
const MOST_SKIPS: u32 = 1024;

thread_local! {
    /// The connection that this thread flushed last, and when.
    static FLUSHED: Cell<Option<(Weak<Mutex<Connection>>, Instant)>> = const { Cell::new(None) };
}

/// The sending half of a connection on which writes are answered.
pub(super) struct Polled(Arc<Mutex<Connection>>);

struct Connection {
    half: OwnedWriteHalf,
    backoff: PollSkips,
}

impl Polled {
    pub(super) fn new(half: OwnedWriteHalf) -> Self {
        Self(Arc::new(Mutex::new(Connection { half, backoff: PollSkips::default() })))
    }
}

impl AsyncWrite for Polled {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0.lock().half).poll_write(cx, bytes)
    }
    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        FLUSHED.set(Some((Arc::downgrade(&self.0), Instant::now())));
        Pin::new(&mut self.0.lock().half).poll_flush(cx)
    }
    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.lock().half).poll_shutdown(cx)
    }
}

/// Skips polling after this thread's last flush, which was not a lone call.
pub fn skip() {
    FLUSHED.take();
}

/// Called by a thread that has run out of work.
pub(super) fn on_idle() {
    let Some((connection, flushed)) = FLUSHED.take() else { return };
    let Some(connection) = connection.upgrade().filter(|c| c.lock().backoff.may_poll()) else { return };
    while flushed.elapsed() < WINDOW {
        // The reader will find an error too.
        if crate::sys::has_input(connection.lock().half.as_ref()) {
            return connection.lock().backoff.hit();
        }
        // The peer may be waiting for this very core.
        std::thread::yield_now();
    }
    connection.lock().backoff.missed();
}

/// Counts the polls to skip after misses. Pure.
#[derive(Default)]
struct PollSkips {
    /// The value of `skips` after the next miss.
    penalty: u32,
    skips: u32,
}

impl PollSkips {
    fn may_poll(&mut self) -> bool {
        let may = self.skips == 0;
        self.skips = self.skips.saturating_sub(1);
        may
    }
    fn hit(&mut self) {
        self.penalty /= 2;
    }
    fn missed(&mut self) {
        self.skips = self.penalty;
        self.penalty = (2 * self.penalty).clamp(1, MOST_SKIPS);
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::{TcpListener, TcpStream},
    };

    use super::*;

    #[test]
    fn a_slow_peer_is_seldom_polled_for_and_always_once_it_is_fast() {
        let mut backoff = PollSkips::default();
        let mut polls = |outcome: fn(&mut PollSkips)| {
            (0..100 * MOST_SKIPS)
                .filter(|_| backoff.may_poll().then(|| outcome(&mut backoff)).is_some())
                .count()
        };
        assert!((100..120).contains(&polls(PollSkips::missed)));
        assert!(polls(PollSkips::hit) >= 99 * MOST_SKIPS as usize);
    }

    #[tokio::test]
    async fn polling_ends_without_an_answer_takes_no_bytes_and_keeps_no_connection_open() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (mut from, to) = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap().into_split();
        let (mut to, (mut peer, _)) = (Polled::new(to), listener.accept().await.unwrap());
        to.write_u8(1).await.unwrap();
        to.flush().await.unwrap();
        on_idle();
        assert_eq!(to.0.lock().backoff.penalty, 1);

        peer.write_u8(2).await.unwrap();
        from.readable().await.unwrap();
        to.flush().await.unwrap();
        on_idle();
        assert_eq!(from.read_u8().await.unwrap(), 2);

        to.flush().await.unwrap();
        drop(to);
        assert_eq!(peer.read_to_end(&mut Vec::new()).await.unwrap(), 1);
    }
}
