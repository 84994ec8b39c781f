//! The wire format of clients: pomelo's packets and messages (docs/clients/protocol.md). Pure.
//!
//! Existing pomelo and nano clients must work unchanged, so the format is theirs. It has two layers. A packet is a
//! length-prefixed frame: one byte for its [`Kind`], three for the body's length (big-endian), then the body. The body of
//! a data packet is a message ([`Data`]): a flag, a request id as a varint, a route, and the payload. The flag says which
//! of id and route are present. For example, request 1 to the route `a.b` with the payload `{}`:
//!
//! ```plain
//! 04     00 00 08   00        01   03 61 2e 62   7b 7d
//! data   length     request   id   route         payload
//! ```
//!
//! Invariants:
//!
//! - A packet's head is enough to refuse it, so an oversized body is never collected.
//! - A gateway never decompresses a client's input (E32).
//! - A request id goes back byte for byte, because clients differ in how they encode it.
//! - Millet's additions (positions, binary bodies, LZ4 blocks, views) go only to clients whose handshake has offered its
//!   extension.
//!
//! [`Framing`] finds packets in a socket's bytes, over plain TCP or WebSocket. `upgrade` reads the opening HTTP request.
//! `dictionary` has pomelo's two-byte routes, `block` the compressed packets, and `text` the JSON that old clients can read.

pub(crate) mod block;
mod dictionary;
mod framing;
mod text;
mod upgrade;

use bytes::{Buf as _, BytesMut};
pub(crate) use millet_core::gateway::Dictionary;

pub(crate) use self::{
    dictionary::{put_coded_push, read_coded},
    upgrade::Upgrade,
};
pub use self::{
    framing::Framing,
    text::{as_object, escape, read_text},
};
use crate::Reason;

/// A packet's type and its length.
const HEAD_BYTES: usize = 4;
/// A route has one byte for its length.
pub const ROUTE_BYTES: usize = millet_core::gateway::ROUTE_BYTES;
/// Routes that begin so are the gateway's own.
pub const OWN_ROUTES: &str = "millet.";
/// The body of a heartbeat that wants an answer at once, between a gateway and our own clients.
pub const PING: &[u8] = &[1];

/// The type of a packet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// The client's first packet, and the answer to it.
    Handshake = 1,
    /// The client has that answer.
    Ack = 2,
    /// A sign of life.
    Heartbeat = 3,
    /// Holds one message.
    Data = 4,
    /// Tells the client why its connection ends.
    Kick = 5,
    /// To our own clients only: the position that the next pushes follow.
    Position = 6,
}

/// Adds a packet whose body is `parts`, less than 16 MiB in all.
pub fn put_packet(out: &mut Vec<u8>, kind: Kind, parts: &[&[u8]]) {
    let length: usize = parts.iter().map(|part| part.len()).sum();
    let [.., high, middle, low] = length.to_be_bytes();
    out.reserve(HEAD_BYTES + length);
    out.extend([kind as u8, high, middle, low]);
    parts.iter().for_each(|part| out.extend_from_slice(part));
}

/// Takes the first packet, if it is whole.
///
/// # Errors
/// Its type is unknown or that of a compressed block, or its body has more than `limit` bytes. The head is enough to tell.
pub fn take_packet(bytes: &mut BytesMut, limit: usize) -> Result<Option<(Kind, BytesMut)>, Reason> {
    const KINDS: [Kind; 6] =
        [Kind::Handshake, Kind::Ack, Kind::Heartbeat, Kind::Data, Kind::Kick, Kind::Position];
    let Some(&first) = bytes.first() else { return Ok(None) };
    if first == block::TYPE {
        return Err(Reason::Compressed);
    }
    let kind = KINDS.into_iter().find(|kind| *kind as u8 == first).ok_or(Reason::BadPacket)?;
    match body_length(bytes) {
        Some(length) if length > limit => Err(Reason::PacketTooLarge),
        Some(length) if bytes.len() >= HEAD_BYTES + length => {
            bytes.advance(HEAD_BYTES);
            Ok(Some((kind, bytes.split_to(length))))
        }
        Some(_) | None => Ok(None),
    }
}

fn body_length(packet: &[u8]) -> Option<usize> {
    let &[_, high, middle, low] = packet.first_chunk()?;
    Some(u32::from_be_bytes([0, high, middle, low]) as usize)
}

/// A request's id as the client wrote it. Clients differ in the order of its groups of seven bits, so it goes back
/// byte for byte.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Id {
    bytes: [u8; 5],
    length: u8,
}

impl From<u32> for Id {
    /// The lowest group first.
    fn from(number: u32) -> Self {
        let (mut id, mut left) = (Self { bytes: [0; 5], length: 0 }, Some(number));
        while let Some(number) = left {
            left = Some(number >> 7).filter(|more| *more > 0);
            id.bytes[usize::from(id.length)] = number.to_le_bytes()[0] & 0x7f | u8::from(left.is_some()) << 7;
            id.length += 1;
        }
        id
    }
}

/// What stands before the body of a data packet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Data<'a> {
    /// A call with an id, to a route.
    Request(Id, &'a [u8]),
    /// A call that wants no answer.
    Notify(&'a [u8]),
    /// The answer to the request with this id.
    Response(Id),
    /// The same with pitaya's mark for errors.
    Failure(Id),
    /// An event with this name.
    Push(&'a [u8]),
}

/// The bit for a route that is a code of the dictionary.
const CODED: u8 = 0x01;
/// The bits for a compressed route and a compressed body.
const COMPRESSED: u8 = 0x10 | CODED;
/// The bit for a body that is bytes, not JSON.
const BINARY: u8 = 0x80;
/// The flag of a request id. The id follows in the form of a route, and then the call's own flag.
const REQUEST_ID: u8 = 0x40;

impl<'a> Data<'a> {
    /// Splits a data packet into this and the body.
    ///
    /// # Errors
    /// It is cut short, of an unknown type, or compressed (E32).
    pub fn read(packet: &'a [u8]) -> Result<(Self, &'a [u8]), Reason> {
        let (&flag, rest) = packet.split_first().ok_or(Reason::BadPacket)?;
        Self::read_after(flag, rest)
    }

    /// As [`Data::read`], for a packet with a binary body. `None` for others.
    pub(crate) fn read_binary(packet: &'a [u8]) -> Option<Result<(Self, &'a [u8]), Reason>> {
        let (&flag, rest) = packet.split_first()?;
        (flag & BINARY != 0).then(|| Self::read_after(flag & !BINARY, rest))
    }

    fn read_after(flag: u8, mut rest: &'a [u8]) -> Result<(Self, &'a [u8]), Reason> {
        let data = match flag {
            _ if flag & COMPRESSED != 0 => return Err(Reason::Compressed),
            0x00 => take_id(&mut rest).and_then(|id| Some(Self::Request(id, take_route(&mut rest)?))),
            0x02 => take_route(&mut rest).map(Self::Notify),
            0x04 => take_id(&mut rest).map(Self::Response),
            0x24 => take_id(&mut rest).map(Self::Failure),
            0x06 => take_route(&mut rest).map(Self::Push),
            _ => None,
        };
        Ok((data.ok_or(Reason::BadPacket)?, rest))
    }

    /// Adds a data packet. A route has at most [`ROUTE_BYTES`].
    pub fn put(self, out: &mut Vec<u8>, body: &str) {
        self.put_with(0, out, body.as_bytes());
    }

    /// As [`Data::put`], with a binary body.
    pub(crate) fn put_binary(self, out: &mut Vec<u8>, body: &[u8]) {
        self.put_with(BINARY, out, body);
    }

    fn put_with(self, bits: u8, out: &mut Vec<u8>, body: &[u8]) {
        let (flag, id, route) = match self {
            Self::Request(id, route) => (0x00, Some(id), Some(route)),
            Self::Notify(route) => (0x02, None, Some(route)),
            Self::Response(id) => (0x04, Some(id), None),
            Self::Failure(id) => (0x24, Some(id), None),
            Self::Push(route) => (0x06, None, Some(route)),
        };
        let id = id.as_ref().map_or(&[][..], |id| &id.bytes[..id.length.into()]);
        let length = route.map(|route| u8::try_from(route.len()).unwrap_or(u8::MAX));
        put_packet(
            out,
            Kind::Data,
            &[&[flag | bits], id, length.as_slice(), route.unwrap_or_default(), body],
        );
    }
}

/// Splits a data packet into its request id, if it has one, and what [`Data::read`] takes.
pub(crate) fn take_request_id(packet: &[u8]) -> Result<(Option<&[u8]>, &[u8]), Reason> {
    let Some(mut rest) = packet.strip_prefix(&[REQUEST_ID]) else { return Ok((None, packet)) };
    Ok((Some(take_route(&mut rest).ok_or(Reason::BadPacket)?), rest))
}

/// Adds a data packet with a request id, which has at most [`ROUTE_BYTES`].
pub(crate) fn put_with_request_id(out: &mut Vec<u8>, request: &str, data: Data<'_>, body: &str) {
    let (mut plain, length) = (Vec::new(), u8::try_from(request.len()).unwrap_or(u8::MAX));
    data.put(&mut plain, body);
    put_packet(out, Kind::Data, &[&[REQUEST_ID, length], request.as_bytes(), &plain[HEAD_BYTES..]]);
}

fn take_id(from: &mut &[u8]) -> Option<Id> {
    let mut bytes = [0; 5];
    let length = from.iter().take(bytes.len()).position(|byte| byte & 0x80 == 0)? + 1;
    bytes[..length].copy_from_slice(from.split_off(..length)?);
    Some(Id { bytes, length: length.try_into().ok()? })
}

fn take_route<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::from(*bytes.split_off_first()?);
    bytes.split_off(..length)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn responses_are_the_bytes_that_pomelo_writes() {
        for (id, head) in [
            (1, &[4, 0, 0, 4, 4, 1][..]),
            (300, &[4, 0, 0, 5, 4, 0xac, 2]),
            (16_384, &[4, 0, 0, 6, 4, 0x80, 0x80, 1]),
        ] {
            let mut out = Vec::new();
            Data::Response(id.into()).put(&mut out, "{}");
            assert_eq!(out, [head, b"{}"].concat());
        }
    }

    proptest! {
        #[test]
        fn what_is_written_is_read(id: u32, route in "\\PC{0,60}", body: String) {
            let (id, route) = (Id::from(id), route.as_bytes());
            for data in [Data::Request(id, route), Data::Notify(route), Data::Response(id), Data::Failure(id), Data::Push(route)] {
                let mut out = Vec::new();
                data.put(&mut out, &body);
                let (_, packet) = take_packet(&mut out[..].into(), 1024).unwrap().unwrap();
                prop_assert_eq!(Data::read(&packet), Ok((data, body.as_bytes())));
                let head = packet.len() - body.len();
                prop_assert_eq!(Data::read(&packet[..head - 1]), Err(Reason::BadPacket));
            }
        }
    }
}
