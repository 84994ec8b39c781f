//! Closes connections that flood a port with HTTP/2 control frames. h2 answers every PING and SETTINGS without a limit,
//! so this module counts frames in the byte stream. h2 and its settings stop the other floods
//! (CONTINUATION, streams). HTTP/1.1 connections, which `preface` may admit, have no frames to count.
//!
//! The same scan feeds `goaway_filter` and `reset_limit`.

use std::{
    future::Future as _,
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::Sleep,
};
use tonic::transport::server::Connected;

use crate::grpc::{
    connection_limit::{Seat, Seats},
    goaway_filter::GoawayFilter,
    http2::{CONTINUATION, DATA, FLAG_1, HEADER, HEADERS, PING, RST_STREAM, SETTINGS},
    preface::PREFACE,
    rejects::{Reject, Rejects},
    reset_limit::OwnResets,
};

/// Control frames a connection may send at once: far more than any client needs to open a thousand
/// streams, cancel them all and probe its bandwidth; far less than what keeps a core busy.
pub const CONTROL_FRAMES: u32 = 10_000;
/// The rate at which the allowance of [`CONTROL_FRAMES`] refills.
pub const CONTROL_FRAMES_PER_SECOND: u32 = 500;
/// Sending this many bytes allows one more frame, because a client acknowledges, cancels and updates windows as it
/// receives. A PING's ACK is 17 bytes, so PINGs do not pay for themselves.
const BYTES_PER_FRAME: u64 = 64;
/// The size of a PING. A larger write counts as a response.
const ALIVE_BYTES: usize = 17;
/// The refill interval.
const SECOND: Duration = Duration::from_secs(1);

/// A token bucket for one connection's control frames. Pure: the caller reports reads, writes and refills.
#[derive(Debug)]
struct Allowance {
    /// Unread bytes of the client's preface.
    preface: usize,
    /// The connection did not begin with the HTTP/2 preface.
    plain: bool,
    header: [u8; HEADER],
    have: usize,
    /// Unread bytes of the current frame's payload.
    payload: usize,
    frames: u32,
    written: u64,
    /// A HEADERS frame or HTTP/1.1 bytes have arrived since this flag was cleared.
    asked: bool,
    goaway_filter: GoawayFilter,
    /// RST_STREAM frames that are not paid for yet.
    resets: usize,
    own_resets: OwnResets,
}

impl Allowance {
    fn new() -> Self {
        Self {
            preface: PREFACE.len(),
            plain: false,
            header: [0; HEADER],
            have: 0,
            payload: 0,
            frames: CONTROL_FRAMES,
            written: 0,
            asked: false,
            goaway_filter: GoawayFilter::default(),
            resets: 0,
            own_resets: OwnResets::default(),
        }
    }

    /// Counts the frames in these bytes; false if they are too many.
    fn read(&mut self, mut bytes: &[u8]) -> bool {
        let skip = self.preface.min(bytes.len());
        let at = PREFACE.len() - self.preface;
        self.plain |= bytes[..skip] != PREFACE[at..at + skip];
        self.preface -= skip;
        if self.plain {
            self.asked |= !bytes.is_empty();
            return true;
        }
        let all = bytes.len();
        bytes = &bytes[skip..];
        while !bytes.is_empty() {
            let skip = self.payload.min(bytes.len());
            if skip > 0 {
                self.goaway_filter.payload(bytes[0]);
            }
            self.payload -= skip;
            bytes = &bytes[skip..];
            let taken = (HEADER - self.have).min(bytes.len());
            self.header[self.have..self.have + taken].copy_from_slice(&bytes[..taken]);
            self.have += taken;
            bytes = &bytes[taken..];
            if self.have == HEADER {
                self.have = 0;
                if !self.frame() {
                    return false;
                }
                self.goaway_filter.frame(&self.header, all - bytes.len());
            }
        }
        true
    }

    fn frame(&mut self) -> bool {
        debug_assert_eq!(self.payload, 0, "a header follows the whole previous payload");
        let [a, b, c, kind, flags, ..] = self.header;
        self.payload = u32::from_be_bytes([0, a, b, c]) as usize;
        self.asked |= kind == HEADERS;
        let counted = match kind {
            DATA => self.payload == 0 && flags & FLAG_1 == 0,
            HEADERS | CONTINUATION => false,
            SETTINGS | PING => flags & FLAG_1 == 0,
            // PRIORITY, RST_STREAM, WINDOW_UPDATE, GOAWAY and all other types.
            _ => true,
        };
        if !counted {
            return true;
        }
        match kind {
            RST_STREAM => self.resets += 1,
            PING => self.own_resets.expect_ack(ALIVE_BYTES),
            SETTINGS => self.own_resets.expect_ack(HEADER),
            _ => {}
        }
        self.frames = self.frames.saturating_sub(1);
        self.frames > 0
    }

    fn wrote(&mut self, bytes: usize) {
        self.own_resets.wrote(bytes);
        self.written += bytes as u64;
        let earned = self.written / BYTES_PER_FRAME;
        self.written %= BYTES_PER_FRAME;
        self.earn(u32::try_from(earned).unwrap_or(u32::MAX));
    }

    fn earn(&mut self, frames: u32) {
        self.frames = self.frames.saturating_add(frames).min(CONTROL_FRAMES);
    }

    fn is_full(&self) -> bool {
        self.frames == CONTROL_FRAMES
    }
}

/// A connection whose control frames are counted; one that sends too many is closed.
pub struct Calm<IO> {
    io: IO,
    allowance: Allowance,
    /// Runs only while the allowance is not full: idle connections have no timer.
    second: Option<Pin<Box<Sleep>>>,
    rejects: Arc<Rejects>,
    closed: bool,
    seat: Option<Seat>,
}

impl<IO> Calm<IO> {
    /// Counts the frames read from `io`. Records a flood in `rejects`.
    pub fn new(io: IO, rejects: Arc<Rejects>) -> Self {
        Self { io, allowance: Allowance::new(), second: None, rejects, closed: false, seat: None }
    }

    /// Holds a seat until the connection ends or is evicted. Without a seat, closes the connection and returns `None`.
    #[must_use]
    pub fn seated(mut self, seats: &Arc<Seats>) -> Option<Self> {
        let taken = seats.take();
        if taken.as_ref().is_none_or(|(_, evicted)| *evicted) {
            self.rejects.note(Reject::Full);
        }
        self.seat = Some(taken?.0);
        Some(self)
    }

    fn wrote(&mut self, bytes: usize) {
        self.allowance.wrote(bytes);
        if bytes > ALIVE_BYTES {
            self.seat.iter().for_each(Seat::note_response);
        }
    }

    /// Fails once this connection has been evicted.
    fn check_seat(&self, cx: &Context<'_>) -> io::Result<()> {
        if self.seat.as_ref().is_some_and(|seat| seat.is_evicted(cx)) {
            return Err(io::Error::new(io::ErrorKind::ConnectionAborted, Reject::Full.to_string()));
        }
        Ok(())
    }

    fn refill(&mut self, cx: &mut Context<'_>) {
        while !self.allowance.is_full() {
            let second = self.second.get_or_insert_with(|| Box::pin(tokio::time::sleep(SECOND)));
            if second.as_mut().poll(cx).is_pending() {
                return;
            }
            self.allowance.earn(CONTROL_FRAMES_PER_SECOND);
            self.second = None;
        }
        self.second = None;
    }

    /// Pays for the resets that were just read; false if they are too many for the port.
    fn pay_for_resets(&mut self) -> bool {
        // A timer's deadline tells the time of the runtime's clock, which a simulation controls.
        let now = || tokio::time::sleep(Duration::ZERO).deadline();
        let resets = std::mem::take(&mut self.allowance.resets);
        resets == 0 || self.allowance.own_resets.spend(resets, &self.rejects.resets, now())
    }

    fn flooded() -> io::Error {
        io::Error::new(io::ErrorKind::ConnectionAborted, Reject::Flood.to_string())
    }
}

impl<IO: AsyncRead + Unpin> AsyncRead for Calm<IO> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.closed {
            return Poll::Ready(Err(Self::flooded()));
        }
        self.check_seat(cx)?;
        let before = buf.filled().len();
        ready!(Pin::new(&mut self.io).poll_read(cx, buf))?;
        self.refill(cx);
        if self.allowance.read(&buf.filled()[before..]) && self.pay_for_resets() {
            self.allowance.goaway_filter.hide(&mut buf.filled_mut()[before..]);
            if std::mem::take(&mut self.allowance.asked) {
                self.seat.iter().for_each(Seat::note_request);
            }
            return Poll::Ready(Ok(()));
        }
        self.closed = true;
        self.rejects.note(Reject::Flood);
        buf.set_filled(before);
        Poll::Ready(Err(Self::flooded()))
    }
}

impl<IO: AsyncWrite + Unpin> AsyncWrite for Calm<IO> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.check_seat(cx)?;
        let n = ready!(Pin::new(&mut self.io).poll_write(cx, bytes))?;
        self.wrote(n);
        Poll::Ready(Ok(n))
    }
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }
    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.check_seat(cx)?;
        let n = ready!(Pin::new(&mut self.io).poll_write_vectored(cx, bytes))?;
        self.wrote(n);
        Poll::Ready(Ok(n))
    }
    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }
}

impl<IO: Connected> Connected for Calm<IO> {
    type ConnectInfo = IO::ConnectInfo;
    fn connect_info(&self) -> Self::ConnectInfo {
        self.io.connect_info()
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    fn frame(kind: u8, flags: u8, payload: usize) -> Vec<u8> {
        let [_, a, b, c] = u32::try_from(payload).expect("small").to_be_bytes();
        [vec![a, b, c, kind, flags, 0, 0, 0, 1], vec![0xff; payload]].concat()
    }
    fn spent(kind: u8, flags: u8, payload: usize) -> u32 {
        let mut a = Allowance::new();
        assert!(a.read(PREFACE) && a.read(&frame(kind, flags, payload)));
        CONTROL_FRAMES - a.frames
    }

    #[test]
    fn work_is_free_and_control_frames_are_counted() {
        for (kind, flags, payload, wanted) in [
            (DATA, 0, 100, 0),
            (DATA, FLAG_1, 0, 0),
            (DATA, 0, 0, 1),
            (HEADERS, 4, 50, 0),
            (CONTINUATION, 4, 50, 0),
            (SETTINGS, 0, 12, 1),
            (SETTINGS, FLAG_1, 0, 0),
            (PING, 0, 8, 1),
            (PING, FLAG_1, 8, 0),
            (2, 0, 5, 1),
            (3, 0, 4, 1),
            (8, 0, 4, 1),
            (77, 0, 3, 1),
        ] {
            assert_eq!(spent(kind, flags, payload), wanted, "frame {kind} with flags {flags}");
        }
    }

    /// However the bytes are cut into reads, the same frames are seen.
    #[test]
    fn frames_are_found_across_the_borders_of_reads() {
        let bytes: Vec<u8> = [PREFACE.to_vec(), frame(SETTINGS, 0, 18)]
            .into_iter()
            .chain((0..40).map(|n| frame(if n % 2 == 0 { PING } else { DATA }, 0, 8)))
            .flatten()
            .collect();
        for size in [1, 2, 7, 9, 10, 17, 18, bytes.len()] {
            let mut a = Allowance::new();
            assert!(bytes.chunks(size).all(|piece| a.read(piece)));
            assert_eq!(CONTROL_FRAMES - a.frames, 21, "in pieces of {size}");
        }
    }

    #[test]
    fn a_flood_ends_although_every_ping_is_answered() {
        let mut a = Allowance::new();
        assert!(a.read(PREFACE));
        let ping = frame(PING, 0, 8);
        let answered = |_: &u32| {
            a.wrote(ping.len());
            a.read(&ping)
        };
        let sent = (0..200_000).take_while(answered).count();
        assert!((10_000..15_000).contains(&sent), "{sent}");
    }

    #[test]
    fn whoever_is_served_may_send_control_frames_for_ever() {
        let mut a = Allowance::new();
        assert!(a.read(PREFACE));
        for _ in 0..100_000 {
            a.wrote(120);
            assert!(a.read(&frame(8, 0, 4)), "a window update for every answer");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_ping_a_millisecond_for_a_minute_is_cut_off_and_two_a_second_are_not() {
        for (every, wanted) in [(Duration::from_millis(1), false), (Duration::from_millis(500), true)] {
            let (mut client, server) = tokio::io::duplex(1024);
            let rejects = Arc::new(Rejects::new("test"));
            let mut server = Calm::new(server, rejects.clone());
            let reading = async { tokio::io::copy(&mut server, &mut tokio::io::sink()).await.is_ok() };
            let writing = async move {
                client.write_all(PREFACE).await.expect("open");
                for _ in 0..60_000 {
                    if client.write_all(&frame(PING, 0, 8)).await.is_err() {
                        break;
                    }
                    // tidy: sleep: paused clock; the pace is what is tested
                    tokio::time::sleep(every).await;
                }
            };
            let kept = tokio::select! { kept = reading => kept, () = writing => true };
            assert_eq!((kept, rejects.count(Reject::Flood)), (wanted, u64::from(!wanted)), "every {every:?}");
        }
    }

    /// Nothing comes from it any more, and nothing wakes its task but the loss of its seat.
    #[tokio::test]
    async fn a_connection_that_loses_its_seat_is_closed_at_once() {
        let (seats, rejects) = (Seats::giving_way(1), Arc::new(Rejects::new("test")));
        let connect = || {
            let (client, server) = tokio::io::duplex(1024);
            (client, Calm::new(server, rejects.clone()).seated(&seats).expect("always"))
        };
        let (_silent, mut first) = connect();
        let newcomer = async {
            tokio::task::yield_now().await;
            connect()
        };
        let (read, (mut client, mut second)) = tokio::join!(first.read_u8(), newcomer);
        let lost = read.expect_err("closed");
        assert_eq!((lost.to_string(), rejects.count(Reject::Full)), (Reject::Full.to_string(), 1));
        client.write_all(PREFACE).await.expect("open");
        second.read_exact(&mut [0; PREFACE.len()]).await.expect("has a seat");
    }

    /// A probe speaks HTTP/1.1, and a backup is answered for minutes after its only request.
    #[tokio::test]
    async fn who_has_asked_in_any_way_or_is_being_answered_keeps_its_seat() {
        let (seats, rejects) = (Seats::giving_way(3), Arc::new(Rejects::new("test")));
        let connect = async |sent: &[u8]| {
            let (mut client, server) = tokio::io::duplex(1024);
            let mut server = Calm::new(server, rejects.clone()).seated(&seats).expect("always");
            client.write_all(sent).await.expect("room");
            server.read_exact(&mut vec![0; sent.len()]).await.expect("has a seat");
            (client, server)
        };
        let note_request = [PREFACE.to_vec(), frame(HEADERS, 4, 50)].concat();
        let (mut backup, mut probe) =
            (connect(&note_request).await, connect(b"GET /readyz HTTP/1.1\r\n\r\n").await);
        let mut silent = connect(PREFACE).await;
        silent.1.write_all(&[0; 100]).await.expect("has a seat"); // Our SETTINGS are no answer.
        let mut asked = connect(&note_request).await;
        silent.1.write_all(b"a").await.expect_err("the silent one gives way first");
        backup.1.write_all(&[0; 100]).await.expect("has a seat");
        probe.1.write_all(&[0; ALIVE_BYTES]).await.expect("has a seat");
        let _newcomer = connect(&note_request).await;
        probe.1.write_all(b"a").await.expect_err("the one that was silent for the longest time");
        backup.1.write_all(b"a").await.expect("is being answered");
        asked.1.write_all(b"a").await.expect("asked later");
    }

    #[tokio::test]
    async fn what_is_read_and_written_is_unchanged() {
        let (mut client, server) = tokio::io::duplex(1024);
        let mut server = Calm::new(server, Arc::new(Rejects::new("test")));
        let sent = [PREFACE.to_vec(), frame(DATA, 0, 30)].concat();
        client.write_all(&sent).await.expect("room");
        let mut got = vec![0; sent.len()];
        server.read_exact(&mut got).await.expect("all of it");
        assert_eq!(got, sent);
        server.write_all(b"answer").await.expect("room");
        let mut answer = [0; 6];
        client.read_exact(&mut answer).await.expect("all of it");
        assert_eq!(&answer, b"answer");
    }
}
