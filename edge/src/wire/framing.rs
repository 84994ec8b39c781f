//! Packets on a socket: as they are over TCP, or in WebSocket frames (RFC 6455). The first byte tells which.
//!
//! tungstenite reads and writes the handshake and the frames' headers. The buffers are ours: an idle connection has
//! none, and no byte waits where the check before each write (E6) does not see it.

use std::io::Cursor;

use bytes::{Buf as _, BytesMut};
use tokio_tungstenite::tungstenite::{
    handshake::{
        machine::TryParse as _,
        server::{Request, create_response, write_response},
    },
    protocol::frame::{
        FrameHeader,
        coding::{Control, Data, OpCode},
    },
};

use super::{HEAD_BYTES, Kind, body_length, take_packet};
use crate::{Reason, limits};

/// The payload of a control frame (RFC 6455, section 5.5).
const CONTROL_BYTES: usize = 125;
/// The close code for a normal end; the farewell before it has the reason.
const NORMAL: [u8; 2] = 1000_u16.to_be_bytes();

/// One connection's framing. WebSocket messages are read as one stream of bytes, however the client has cut it.
#[derive(Default, Debug)]
pub struct Framing {
    mode: Mode,
    /// The part of a request or of a frame's header that has come.
    raw: BytesMut,
    packets: BytesMut,
    /// What the transport itself has to say: the answer to the request, or to the last ping.
    reply: Vec<u8>,
    /// Why no more packets follow.
    end: Option<Reason>,
}

#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
enum Mode {
    #[default]
    Unknown,
    Tcp,
    /// An HTTP request is coming, or was refused.
    Http,
    /// So many bytes of a frame's payload follow; the next one has the mask's first byte.
    WebSocket {
        left: usize,
        mask: [u8; 4],
    },
}

impl Framing {
    /// Takes what was read from the socket; no bytes are its end. `origins` may open a WebSocket from a page.
    pub fn receive(&mut self, bytes: &[u8], origins: &[String]) {
        if self.end.is_none() {
            self.end = self.take(bytes, origins).err();
        }
        if self.raw.is_empty() {
            self.raw = BytesMut::new();
        }
    }

    /// The next whole packet.
    ///
    /// # Errors
    /// Why there will be none: [`Reason::Closed`] if the client has closed the connection.
    pub fn packet(&mut self) -> Result<Option<(Kind, BytesMut)>, Reason> {
        let packet = take_packet(&mut self.packets, limits::PACKET_BYTES)?;
        if self.packets.is_empty() {
            self.packets = BytesMut::new();
        }
        self.end.filter(|_| packet.is_none()).map_or(Ok(packet), Err)
    }

    /// The bytes to write for whole `packets`. Each gets a frame, unless the client reads them `merged` into one.
    pub fn wrap(&mut self, packets: Vec<u8>, merged: bool) -> Vec<u8> {
        let (mut out, mut rest) = (std::mem::take(&mut self.reply), &packets[..]);
        match self.mode {
            Mode::Unknown | Mode::Tcp => return packets,
            Mode::Http => {}
            Mode::WebSocket { .. } => {
                while let Some(length) = body_length(rest) {
                    let (frame, after) = rest.split_at(if merged { rest.len() } else { HEAD_BYTES + length });
                    put_frame(&mut out, OpCode::Data(Data::Binary), frame);
                    rest = after;
                }
            }
        }
        out
    }

    /// Adds what ends the connection in good order.
    pub fn close(&self, out: &mut Vec<u8>) {
        if let Mode::WebSocket { .. } = self.mode {
            put_frame(out, OpCode::Control(Control::Close), &NORMAL);
        }
    }

    /// The memory that its buffers take.
    pub fn bytes(&self) -> usize {
        self.raw.capacity() + self.packets.capacity()
    }

    fn take(&mut self, bytes: &[u8], origins: &[String]) -> Result<(), Reason> {
        let first = bytes.first().ok_or(Reason::Closed)?;
        if self.mode == Mode::Unknown {
            self.mode = if first.is_ascii_uppercase() { Mode::Http } else { Mode::Tcp };
        }
        let buffer = if self.mode == Mode::Tcp { &mut self.packets } else { &mut self.raw };
        buffer.extend_from_slice(bytes);
        if self.mode == Mode::Http {
            let is_allowed = self.upgrade(origins).inspect_err(|reason| self.reply = refusal(*reason))?;
            if !is_allowed {
                // It gets its WebSocket, since a page cannot read an HTTP refusal. Nothing is read from it.
                return Err(Reason::Origin);
            }
        }
        self.frames()
    }

    /// Answers the HTTP request once it is whole. False if it comes from a page that is not listed.
    fn upgrade(&mut self, origins: &[String]) -> Result<bool, Reason> {
        let (length, request) = match Request::try_parse(&self.raw) {
            Ok(Some(whole)) => whole,
            Ok(None) if self.raw.len() <= limits::UPGRADE_BYTES => return Ok(true),
            Ok(None) | Err(_) => return Err(Reason::BadHandshake),
        };
        let response = create_response(&request).map_err(|_| Reason::BadHandshake)?;
        write_response(&mut self.reply, &response).map_err(|_| Reason::BadHandshake)?;
        self.raw.advance(length);
        self.mode = Mode::WebSocket { left: 0, mask: [0; 4] };
        Ok(is_allowed(&request, origins))
    }

    fn frames(&mut self) -> Result<(), Reason> {
        while let Mode::WebSocket { left, mask } = &mut self.mode {
            let payload = self.raw.split_to(self.raw.len().min(*left));
            self.packets.extend(unmasked(&payload, *mask));
            mask.rotate_left(payload.len() % 4);
            *left -= payload.len();
            if self.raw.is_empty() || !self.frame()? {
                break;
            }
        }
        Ok(())
    }

    /// Takes a data frame's header, or a whole control frame. False if more bytes are needed.
    fn frame(&mut self) -> Result<bool, Reason> {
        let mut cursor = Cursor::new(&self.raw[..]);
        let Some((header, length)) = FrameHeader::parse(&mut cursor).map_err(|_| Reason::BadPacket)? else {
            return Ok(false);
        };
        let length = usize::try_from(length).unwrap_or(usize::MAX);
        let mut taken = self.raw.len() - cursor.remaining();
        let mask = header.mask.filter(|_| !header.rsv2 && !header.rsv3).ok_or(Reason::BadPacket)?;
        match header.opcode {
            _ if header.rsv1 => return Err(Reason::Compressed),
            OpCode::Data(_) => self.mode = Mode::WebSocket { left: length, mask },
            OpCode::Control(_) if length > CONTROL_BYTES || !header.is_final => {
                return Err(Reason::BadPacket);
            }
            OpCode::Control(Control::Close) => return Err(Reason::Closed),
            OpCode::Control(control) => {
                let Some(payload) = self.raw.get(taken..taken + length) else { return Ok(false) };
                // Pings of a client that takes no pongs stay unanswered.
                if control == Control::Ping && self.reply.len() < 8 * CONTROL_BYTES {
                    let payload: Vec<u8> = unmasked(payload, mask).collect();
                    put_frame(&mut self.reply, OpCode::Control(Control::Pong), &payload);
                }
                taken += length;
            }
        }
        self.raw.advance(taken);
        Ok(true)
    }
}

fn unmasked(payload: &[u8], mask: [u8; 4]) -> impl Iterator<Item = u8> {
    payload.iter().enumerate().map(move |(at, byte)| byte ^ mask[at % 4])
}

fn put_frame(out: &mut Vec<u8>, opcode: OpCode, payload: &[u8]) {
    let (header, length) = (FrameHeader { opcode, ..FrameHeader::default() }, payload.len() as u64);
    out.reserve(header.len(length) + payload.len());
    header.format(length, out).expect("writing to memory does not fail");
    out.extend_from_slice(payload);
}

/// Programs send no origin, or the address that they have dialled. Other pages must be listed.
fn is_allowed(request: &Request, origins: &[String]) -> bool {
    let header = |name| request.headers().get(name).map(|value| String::from_utf8_lossy(value.as_bytes()));
    let Some(origin) = header("origin") else { return true };
    let authority = origin.split_once("://").map_or(&*origin, |(_, authority)| authority);
    header("host").is_some_and(|host| host.eq_ignore_ascii_case(authority))
        || origins.iter().any(|listed| listed == "*" || listed.eq_ignore_ascii_case(&origin))
}

fn refusal(reason: Reason) -> Vec<u8> {
    let body = reason.json().to_string();
    let head =
        format!("connection: close\r\ncontent-type: application/json\r\ncontent-length: {}", body.len());
    format!("HTTP/1.1 400 Bad Request\r\n{head}\r\n\r\n{body}").into_bytes()
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};
    use tokio_tungstenite::tungstenite::protocol::frame::Frame;

    use super::*;
    use crate::wire::put_packet;

    const REQUEST: &[u8] = b"GET / HTTP/1.1\r\nHost: game\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
        Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";

    proptest! {
        #[test]
        fn packets_come_out_however_frames_and_reads_cut_them(
            bodies in vec(vec(any::<u8>(), 0..300), 1..5), frame in 1..400_usize, read in 1..200_usize, mask: [u8; 4],
        ) {
            let (mut packets, mut sent) = (Vec::new(), REQUEST.to_vec());
            bodies.iter().for_each(|body| put_packet(&mut packets, Kind::Data, &[body]));
            let data = |part: &[u8]| Frame::message(part.to_vec(), OpCode::Data(Data::Binary), true);
            for mut frame in packets.chunks(frame).flat_map(|part| [data(part), Frame::ping(vec![7])]) {
                frame.header_mut().mask = Some(mask);
                frame.format(&mut sent).unwrap();
            }
            let (mut framing, mut found) = (Framing::default(), Vec::new());
            for part in sent.chunks(read) {
                framing.receive(part, &[]);
                found.extend(std::iter::from_fn(|| framing.packet().unwrap()).map(|(_, body)| body.to_vec()));
            }
            prop_assert_eq!(found, bodies);
            prop_assert_eq!(framing.bytes(), 0);
            prop_assert!(framing.wrap(Vec::new(), false).ends_with(&[0x8a, 1, 7]));
        }

        #[test]
        fn any_bytes_end_with_a_reason(is_upgraded: bool, reads in vec(vec(any::<u8>(), 1..40), 0..8)) {
            let mut framing = Framing::default();
            let first = is_upgraded.then(|| REQUEST.to_vec());
            first.iter().chain(&reads).chain([&Vec::new()]).for_each(|bytes| framing.receive(bytes, &[]));
            prop_assert!((0..400).any(|_| framing.packet().is_err()));
        }
    }
}
