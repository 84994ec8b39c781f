//! A frame of a lane between nodes as the transport holds it: its calls and answers stay bytes, so that each is
//! written once and read once (`call`). On the wire it is a `PeerFrame`, and may come from who writes it otherwise.

use prost::{
    Message as _,
    bytes::{Buf as _, BufMut, Bytes, BytesMut},
    encoding::{DecodeContext, decode_key, decode_varint, skip_field},
};
use tonic::{
    Status,
    codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder},
};

use crate::{
    call::{CALLS, REPLIES},
    codec, wire,
};

/// Client and server of the service `Peer`, with frames of this kind.
#[allow(missing_docs, clippy::all, clippy::pedantic)]
mod generated {
    include!("../generated/millet.v1.Peer.rs");
}
pub use generated::{peer_client, peer_server};

/// One frame between nodes, with its calls and replies still encoded.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Frame {
    /// Everything but calls and replies: it has none.
    pub head: wire::PeerFrame,
    /// As [`crate::call::put_call`] writes them, one after the other.
    pub calls: Messages,
    /// As [`crate::call::put_reply`] writes them.
    pub replies: Messages,
}

/// Encoded messages of one kind, one after the other.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Messages {
    bytes: Bytes,
    count: usize,
}

impl Messages {
    /// So many messages, as they were written by `call`.
    pub fn new(bytes: Bytes, count: usize) -> Self {
        Self { bytes, count }
    }
    /// How many messages there are.
    pub fn len(&self) -> usize {
        self.count
    }
    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Adds a run of them.
    fn add(&mut self, bytes: Bytes, count: usize) {
        self.count += count;
        if self.bytes.is_empty() {
            self.bytes = bytes;
            return;
        }
        // The first run is a piece of the frame and copied once; what grows is ours alone.
        let all = std::mem::take(&mut self.bytes).try_into_mut();
        let mut all = all.unwrap_or_else(|first| BytesMut::from(&first[..]));
        all.extend_from_slice(&bytes);
        self.bytes = all.freeze();
    }
}

/// Each without its tag and length.
impl Iterator for Messages {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        self.count = self.count.checked_sub(1)?;
        self.bytes.advance(1);
        let len = usize::try_from(decode_varint(&mut self.bytes).ok()?).ok()?;
        (len <= self.bytes.len()).then(|| self.bytes.split_to(len))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.count, Some(self.count))
    }
}

impl Frame {
    /// Reads a frame.
    ///
    /// # Errors
    /// As [`codec::decode`].
    pub fn read(bytes: Bytes) -> Result<Self, Status> {
        codec::check::<wire::PeerFrame>(&bytes)?;
        let mut frame = Self::default();
        frame.fill(&bytes).map_err(|e| codec::malformed::<wire::PeerFrame>(&e))?;
        Ok(frame)
    }

    /// Bytes that it takes on the wire.
    pub fn encoded_len(&self) -> usize {
        self.head.encoded_len() + self.calls.bytes.len() + self.replies.bytes.len()
    }

    /// Writes its [`Frame::encoded_len`] bytes.
    pub fn write(&self, to: &mut impl BufMut) {
        self.head.encode_raw(to);
        to.put_slice(&self.calls.bytes);
        to.put_slice(&self.replies.bytes);
    }

    fn fill(&mut self, bytes: &Bytes) -> Result<(), prost::DecodeError> {
        let mut rest: &[u8] = bytes;
        while let Some(&tag) = rest.first() {
            let from = bytes.len() - rest.len();
            let mut count = 0;
            while matches!(tag, CALLS | REPLIES) && rest.first() == Some(&tag) {
                let (number, wire) = decode_key(&mut rest)?;
                skip_field(wire, number, &mut rest, DecodeContext::default())?;
                count += 1;
            }
            let run = |rest: &[u8]| bytes.slice(from..bytes.len() - rest.len());
            match tag {
                CALLS => self.calls.add(run(rest), count),
                REPLIES => self.replies.add(run(rest), count),
                _ => {
                    let (number, wire) = decode_key(&mut rest)?;
                    skip_field(wire, number, &mut rest, DecodeContext::default())?;
                    self.head.merge(run(rest))?;
                }
            }
        }
        // Their tags can be written in more than one byte.
        for call in self.head.calls.drain(..) {
            let one = wire::PeerFrame { calls: vec![call], ..Default::default() };
            self.calls.add(one.encode_to_vec().into(), 1);
        }
        for reply in self.head.replies.drain(..) {
            let one = wire::PeerFrame { replies: vec![reply], ..Default::default() };
            self.replies.add(one.encode_to_vec().into(), 1);
        }
        Ok(())
    }
}

/// Frames to bytes and back.
#[derive(Clone, Copy, Debug, Default)]
pub struct Frames;

impl Codec for Frames {
    type Encode = Frame;
    type Decode = Frame;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }
    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Frames {
    type Item = Frame;
    type Error = Status;

    fn encode(&mut self, frame: Frame, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        to.reserve(frame.encoded_len());
        frame.write(to);
        Ok(())
    }
}

impl Decoder for Frames {
    type Item = Frame;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Frame>, Status> {
        Frame::read(from.copy_to_bytes(from.remaining())).map(Some)
    }
}
