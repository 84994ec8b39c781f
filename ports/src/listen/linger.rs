//! Lingering close: keeps a socket open until the client has read our last bytes.
//!
//! A closed socket answers further data with a reset. A client that is still writing calls begun before our first
//! GOAWAY would then never read the last GOAWAY, which says that these calls did not run and may be retried.

use std::{
    future::Future as _,
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::Sleep,
};

/// How long a client has to read the buffered data and close its end. A slower client may get a reset.
const LINGER: Duration = Duration::from_secs(2);

/// A connection whose graceful shutdown discards incoming data until the client closes.
pub(super) struct Lingering<IO> {
    io: IO,
    graceful: Arc<AtomicBool>,
    /// Runs once our end is shut.
    limit: Option<Pin<Box<Sleep>>>,
}

impl<IO> Lingering<IO> {
    /// Lingers only if `graceful` is set at shutdown. A rejected connection closes at once.
    pub(super) fn new(io: IO, graceful: Arc<AtomicBool>) -> Self {
        Self { io, graceful, limit: None }
    }
}

impl<IO: AsyncRead + Unpin> AsyncRead for Lingering<IO> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_read(cx, buf)
    }
}

impl<IO: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Lingering<IO> {
    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { io, graceful, limit } = &mut *self;
        if limit.is_none() {
            ready!(Pin::new(&mut *io).poll_shutdown(cx))?;
            if !graceful.load(Ordering::Relaxed) {
                return Poll::Ready(Ok(()));
            }
        }
        let limit = limit.get_or_insert_with(|| Box::pin(tokio::time::sleep(LINGER)));
        let mut buffer = [0; 4096];
        while limit.as_mut().poll(cx).is_pending() {
            let mut dropped = ReadBuf::new(&mut buffer);
            if ready!(Pin::new(&mut *io).poll_read(cx, &mut dropped)).is_err() || dropped.filled().is_empty()
            {
                break;
            }
        }
        Poll::Ready(Ok(()))
    }
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write_vectored(cx, bytes)
    }
    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }
}
