//! A client's socket: reads, writes that may take a while, and an orderly end.

use std::{
    hint::black_box,
    mem::MaybeUninit,
    pin::Pin,
    sync::atomic::Ordering,
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use millet_core::BootTime;
use tokio::io::{AsyncRead as _, AsyncWrite as _, ReadBuf};

use super::hub::Hub;
use crate::{
    Reason, Socket,
    link::{Link, Now},
    wire::Framing,
};

/// Bytes of one read.
const READ_BYTES: usize = 8 * 1024;
/// A socket that is closed with unread input resets, which may take the farewell with it. So input is read and dropped
/// until the client closes, for this long at most.
const LINGER: Duration = Duration::from_secs(2);
/// The most reads during [`LINGER`].
const LINGER_READS: u8 = 128;

/// The datagrams beside a client's socket.
pub trait Datagrams: Send {
    /// The next that has come. It stays pending after the connection's end.
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<Bytes>;

    /// Sends one, or drops it.
    fn send(&mut self, datagram: &[u8]);
}

/// A thin pointer to it keeps other connections small.
struct DatagramSocket(Box<dyn Datagrams>);

pub(super) struct Port {
    /// `None` once it is closed.
    socket: Option<Box<dyn Socket>>,
    datagrams: Option<Box<DatagramSocket>>,
    framing: Framing,
    /// The write under way, how far it is, and whether it needs a valid node session.
    unsent: Vec<u8>,
    sent: u32,
    needs_lease: bool,
    /// The reads that are left, once `unsent` is the last write.
    lingering: Option<u8>,
    /// When to close the socket: the timeout of a stalled write, or the end of [`LINGER`].
    pub(super) deadline: BootTime,
}

impl Port {
    pub(super) fn new(socket: Box<dyn Socket>) -> Self {
        let (socket, framing) = (Some(socket), Framing::default());
        Self {
            socket,
            datagrams: None,
            framing,
            unsent: Vec::new(),
            sent: 0,
            needs_lease: false,
            lingering: None,
            deadline: BootTime::NEVER,
        }
    }

    pub(super) fn with_datagrams(socket: Box<dyn Socket>, datagrams: Box<dyn Datagrams>) -> Self {
        Self {
            datagrams: Some(Box::new(DatagramSocket(datagrams))),
            framing: Framing::plain(),
            ..Self::new(socket)
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        self.socket.is_none()
    }

    pub(super) fn is_writing(&self) -> bool {
        !self.unsent.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        self.unsent.capacity() + self.framing.bytes()
    }

    pub(super) fn prefetch(&self) {
        // The only call that passes through a socket's wrappers and has no effect.
        let is_vectored = self.socket.as_ref().is_some_and(|socket| socket.is_write_vectored());
        black_box((is_vectored, self.bytes(), self.deadline));
    }

    /// Closes the socket at once.
    pub(super) fn close(&mut self) {
        (self.socket, self.unsent, self.deadline) = (None, Vec::new(), BootTime::NEVER);
        self.datagrams = None;
        self.framing.receive(&[], &[]);
    }

    /// Closes it, and drops the packets that were read and not taken.
    pub(super) fn discard(&mut self) {
        self.framing = Framing::default();
        self.close();
    }

    /// Gives the link the packets that it takes, with one read at most. True if there may be more.
    pub(super) fn read(&mut self, cx: &mut Context<'_>, link: &mut Link, hub: &Hub, now: Now) -> bool {
        let mut has_read = false;
        while link.takes_input(now) {
            match (self.framing.packet(), &mut self.socket) {
                (Ok(Some((kind, body))), _) => link.packet(kind, &body, now),
                (Err(reason), _) => link.input_ended(reason, now),
                (Ok(None), Some(socket)) if !has_read => {
                    let receive = |bytes: &[u8]| {
                        link.charge(bytes.len(), now);
                        self.framing.receive(bytes, &hub.policy.settings.origins);
                        self.framing
                            .answer_probe(|| now.is_valid && !hub.policy.is_leaving.load(Ordering::SeqCst));
                        self.framing.answer_gateways(|| hub.policy.where_to_connect());
                        if self.framing.is_open() {
                            link.opened(self.framing.take_upgrade(), now);
                        }
                    };
                    has_read = read(socket, cx, receive).is_ready();
                    if !has_read {
                        break;
                    }
                }
                (Ok(None), _) => {
                    if has_read && self.framing.has_part() {
                        link.note_partial_packet(now);
                    }
                    break;
                }
            }
        }
        if let Some(datagrams) = &mut self.datagrams
            && link.takes_input(now)
            && let Poll::Ready(datagram) = datagrams.0.poll_receive(cx)
        {
            link.datagram(&datagram, now);
            return true;
        }
        has_read
    }

    /// Makes the next write from what the link has to say, unless one is under way.
    pub(super) fn fill(&mut self, link: &mut Link, now: Now) {
        if self.unsent.is_empty() && self.lingering.is_none() {
            let (packets, needs_lease) = link.output(now);
            self.unsent = match link.takes_pieces {
                true => self.framing.wrap_in_pieces(packets),
                false => self.framing.wrap(packets, link.has_extension),
            };
            (self.sent, self.needs_lease) = (0, needs_lease);
            if link.is_output_complete() {
                self.framing.close(&mut self.unsent);
                self.lingering = Some(LINGER_READS);
            }
        }
    }

    /// Writes what the link has to say. True if something has gone.
    pub(super) fn write(&mut self, cx: &mut Context<'_>, link: &mut Link, hub: &Hub, now: Now) -> bool {
        if self.is_closed() {
            return !link.output(now).0.is_empty();
        }
        self.fill(link, now);
        self.send(cx, link, hub, now)
    }

    /// Goes on with the write that [`Port::fill`] has made. True if something has gone.
    pub(super) fn send(&mut self, cx: &mut Context<'_>, link: &mut Link, hub: &Hub, now: Now) -> bool {
        let Some(socket) = &mut self.socket else { return false };
        if self.unsent.is_empty() {
            return self.linger(cx, now);
        }
        if self.needs_lease && !hub.is_valid() {
            self.deadline = BootTime::NEVER;
            // If `now` is from before the freeze, ask for another round. That one sets the timer that polls the lease.
            return now.is_valid;
        }
        if let Some(datagrams) = &mut self.datagrams
            && self.needs_lease
        {
            link.take_datagrams().iter().for_each(|datagram| datagrams.0.send(datagram));
        }
        let written = match &self.unsent[self.sent as usize..] {
            [] => Poll::Ready(Ok(0)),
            rest => Pin::new(&mut *socket).poll_write(cx, rest),
        };
        if let Poll::Ready(Ok(bytes @ 1..)) = written {
            if self.deadline != BootTime::NEVER {
                link.note_write_progress(now);
            }
            (self.sent, self.deadline) = (self.sent + bytes as u32, BootTime::NEVER);
        }
        let is_whole = self.sent as usize == self.unsent.len();
        match if is_whole { Pin::new(socket).poll_flush(cx).map_ok(|()| 0) } else { written } {
            Poll::Ready(Ok(_)) if is_whole => (self.unsent, self.deadline) = (Vec::new(), BootTime::NEVER),
            Poll::Ready(Ok(1..)) => {}
            Poll::Ready(Ok(0) | Err(_)) => self.close(),
            Poll::Pending if now.boot >= self.deadline => {
                link.close(Reason::TooSlow.into());
                self.close();
            }
            Poll::Pending => {
                self.deadline = self.deadline.min(now.boot.after(2 * hub.policy.settings.heartbeat));
                return false;
            }
        }
        true
    }

    fn linger(&mut self, cx: &mut Context<'_>, now: Now) -> bool {
        let (Some(socket), Some(reads)) = (&mut self.socket, &mut self.lingering) else { return false };
        if self.deadline == BootTime::NEVER {
            self.deadline = now.boot.after(LINGER);
            // Closing does the same later.
            let _unfinished = Pin::new(&mut *socket).poll_shutdown(cx);
        }
        match read(socket, cx, <[u8]>::len) {
            Poll::Pending if now.boot < self.deadline => return false,
            Poll::Ready(1..) if *reads > 0 => *reads -= 1,
            Poll::Pending | Poll::Ready(_) => self.close(),
        }
        true
    }
}

/// Shows `take` the next bytes; none at the socket's end, or after an error.
fn read<T>(socket: &mut Box<dyn Socket>, cx: &mut Context<'_>, take: impl FnOnce(&[u8]) -> T) -> Poll<T> {
    let mut room = [MaybeUninit::uninit(); READ_BYTES];
    let mut bytes = ReadBuf::uninit(&mut room);
    Pin::new(socket)
        .poll_read(cx, &mut bytes)
        .map(|read| take(if read.is_ok() { bytes.filled() } else { &[] }))
}
