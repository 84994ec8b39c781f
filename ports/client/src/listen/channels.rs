//! The channels of a game server's connection. Each is a socket in memory that the gateway accepts like any other.
//!
//! No channel holds up another (C5): they take turns at writing, and one whose input piles up is closed.

use std::{
    collections::{BTreeMap, VecDeque},
    io, mem,
    net::SocketAddr,
    pin::Pin,
    sync::{Arc, atomic::Ordering},
    task::{Context, Poll, Waker},
};

use bytes::BytesMut;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::{hub::Hub, inbox::Inbox};
use crate::{
    Farewell, Reason, limits,
    link::Link,
    wire::{self, Kind},
};

/// What a channel writes in one turn.
const PART_BYTES: usize = 8 * 1024;

/// The carrier's end. Dropping it breaks every channel.
#[derive(Default)]
pub(super) struct Channels(Arc<Mutex<Table>>);

#[derive(Default)]
struct Table {
    pipes: BTreeMap<u32, Pipe>,
    /// The highest number so far. Only a higher one opens a channel, so late bytes for a closed one do not.
    last: u32,
    /// For the carrier's next writes. A channel has one part here at most, and then its end, which is empty.
    output: VecDeque<(u32, Vec<u8>)>,
    /// Of all input and output that waits.
    bytes: usize,
    is_input_over: bool,
}

#[derive(Default)]
struct Pipe {
    input: BytesMut,
    is_input_over: bool,
    has_output: bool,
    /// One task reads and writes.
    waker: Option<Waker>,
}

/// A channel's own end.
struct Channel {
    number: u32,
    table: Arc<Mutex<Table>>,
    carrier: Arc<Inbox>,
}

impl Channels {
    /// Hands on what the carrier has read, and opens new channels while there are fewer than `limit`.
    pub(super) fn receive(&self, link: &mut Link, limit: usize, hub: &Hub, carrier: &Arc<Inbox>) {
        for (number, bytes) in link.take_parts() {
            let is_leaving = hub.policy.is_leaving.load(Ordering::SeqCst);
            let opened = self.0.lock().open(number, limit, is_leaving);
            if !self.0.lock().receive(number, &bytes) {
                hub.policy.count(Reason::Flood);
            }
            match opened {
                Ok(false) => {}
                Ok(true) => {
                    let channel = Channel { number, table: self.0.clone(), carrier: carrier.clone() };
                    if let Some(gateway) = hub.gateway.upgrade() {
                        gateway.accept(Box::new(channel), SocketAddr::new(link.address, carrier.from.port()));
                    }
                }
                Err(reason) => {
                    hub.policy.count(reason);
                    if is_leaving {
                        link.ask_to_move(false);
                    }
                    let (mut refusal, body) = (Vec::new(), Farewell::from(reason).json().to_string());
                    wire::put_packet(&mut refusal, Kind::Handshake, &[body.as_bytes()]);
                    link.put_part(number, &refusal);
                    link.put_part(number, &[]);
                }
            }
        }
    }

    /// Fills the carrier's next write.
    pub(super) fn send(&self, link: &mut Link) {
        let mut table = self.0.lock();
        while link.takes_parts()
            && let Some((number, bytes)) = table.output.pop_front()
        {
            link.put_part(number, &bytes);
            table.bytes -= bytes.len();
            if bytes.is_empty() {
                table.bytes -= table.pipes.remove(&number).map_or(0, |pipe| pipe.input.len());
            } else if let Some(pipe) = table.pipes.get_mut(&number) {
                pipe.has_output = false;
                pipe.wake();
            }
        }
    }

    /// Ends each channel's input after what it has been given. True while a channel is left.
    pub(super) fn drain(&self) -> bool {
        let mut table = self.0.lock();
        if !mem::replace(&mut table.is_input_over, true) {
            for pipe in table.pipes.values_mut() {
                pipe.is_input_over = true;
                pipe.wake();
            }
        }
        !table.pipes.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        self.0.lock().bytes
    }
}

impl Drop for Channels {
    fn drop(&mut self) {
        let mut table = mem::take(&mut *self.0.lock());
        table.pipes.values_mut().for_each(Pipe::wake);
    }
}

impl Table {
    /// True if the number is new.
    fn open(&mut self, number: u32, limit: usize, is_leaving: bool) -> Result<bool, Reason> {
        if number <= self.last {
            return Ok(false);
        }
        self.last = number;
        if is_leaving || self.pipes.len() >= limit {
            return Err(if is_leaving { Reason::Leaving } else { Reason::Full });
        }
        self.pipes.insert(number, Pipe::default());
        Ok(true)
    }

    /// False if too much is unread, which ends the channel's input at once.
    fn receive(&mut self, number: u32, bytes: &[u8]) -> bool {
        let Some(pipe) = self.pipes.get_mut(&number).filter(|pipe| !pipe.is_input_over) else { return true };
        let fits = pipe.input.len() + bytes.len() <= limits::CHANNEL_BYTES;
        if fits {
            pipe.input.extend_from_slice(bytes);
            self.bytes += bytes.len();
        } else {
            self.bytes -= mem::take(&mut pipe.input).len();
        }
        pipe.is_input_over = bytes.is_empty() || !fits;
        pipe.wake();
        fits
    }
}

impl Pipe {
    fn wake(&mut self) {
        self.waker.take().into_iter().for_each(Waker::wake);
    }
}

impl AsyncRead for Channel {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, to: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Table { pipes, bytes, .. } = &mut *self.table.lock();
        let Some(pipe) = pipes.get_mut(&self.number) else { return Poll::Ready(Ok(())) };
        if pipe.input.is_empty() && !pipe.is_input_over {
            // An idle channel keeps no buffer.
            (pipe.input, pipe.waker) = (BytesMut::new(), Some(cx.waker().clone()));
            return Poll::Pending;
        }
        let part = pipe.input.split_to(pipe.input.len().min(to.remaining()));
        to.put_slice(&part);
        *bytes -= part.len();
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Channel {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, from: &[u8]) -> Poll<io::Result<usize>> {
        let Table { pipes, output, bytes, .. } = &mut *self.table.lock();
        let (Some(pipe), Some(part)) = (pipes.get_mut(&self.number), from.chunks(PART_BYTES).next()) else {
            return Poll::Ready(Ok(0));
        };
        if mem::replace(&mut pipe.has_output, true) {
            pipe.waker = Some(cx.waker().clone());
            return Poll::Pending;
        }
        output.push_back((self.number, part.to_vec()));
        *bytes += part.len();
        self.carrier.waker.wake();
        Poll::Ready(Ok(part.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    /// Also ends the input: nothing can reset a channel, so it need not linger.
    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.table.lock().receive(self.number, &[]);
        Poll::Ready(Ok(()))
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.table.lock().output.push_back((self.number, Vec::new()));
        self.carrier.waker.wake();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn c5_unread_input_ends_its_own_channel_only() {
        let mut table = Table::default();
        assert_eq!(
            [1, 2, 3, 3].map(|n| table.open(n, 2, false)),
            [Ok(true), Ok(true), Err(Reason::Full), Ok(false)]
        );
        assert!(table.receive(1, &vec![0; limits::CHANNEL_BYTES]) && table.receive(2, b"ab"));
        assert!(!table.receive(1, b"c"));
        table.receive(1, b"late");
        assert_eq!(
            (table.bytes, table.pipes[&1].is_input_over, table.pipes[&2].is_input_over),
            (2, true, false)
        );
    }
}
