//! Encodes and decodes protobuf, and notes the fields that this build does not know (G12).
//!
//! prost skips them silently. But the value then has another encoded length than its message. Some encoders also write
//! defaults or leave lists unpacked, so each field is then tested: only an unknown one is accepted with two wire types.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::{
    DecodeError, Message,
    encoding::{DecodeContext, WireType, decode_key, decode_varint, encode_key, encode_varint, skip_field},
};

use crate::json::named::skipped;

/// So many different fields of one message are tested. If it has more, it counts as having an unknown one.
const TESTED_FIELDS: usize = 256;

/// `bytes` is the message's `encoded_len`, which prost's own functions would compute again.
#[inline]
pub(super) fn encode(message: &impl Message, bytes: usize) -> Bytes {
    let mut encoded = Vec::with_capacity(bytes);
    message.encode_raw(&mut encoded);
    encoded.into()
}

#[inline]
pub(super) fn decode<T: Message + Default>(sent: Bytes) -> Result<T, DecodeError> {
    let value = T::decode(Cursor { all: &sent, rest: &sent })?;
    if value.encoded_len() != sent.len() {
        note_unknown(&sent, |probe| T::decode(Cursor { all: probe, rest: probe }).is_ok());
    }
    Ok(value)
}

/// Reads `Bytes` without using them up. Fields of that type still share their memory.
struct Cursor<'a> {
    all: &'a Bytes,
    rest: &'a [u8],
}

impl bytes::Buf for Cursor<'_> {
    #[inline]
    fn remaining(&self) -> usize {
        self.rest.len()
    }
    #[inline]
    fn chunk(&self) -> &[u8] {
        self.rest
    }
    #[inline]
    fn advance(&mut self, count: usize) {
        self.rest = &self.rest[count..];
    }
    #[inline]
    fn copy_to_bytes(&mut self, count: usize) -> Bytes {
        let taken = self.all.slice_ref(&self.rest[..count]);
        self.advance(count);
        taken
    }
}

#[cold]
fn note_unknown(sent: &[u8], decodes: fn(&Bytes) -> bool) {
    if (Search { decodes, path: Vec::new(), is_message: BTreeMap::new() }).visit(sent).is_none() {
        skipped::note("(any of the fields that were not tested)");
    }
}

struct Search {
    decodes: fn(&Bytes) -> bool,
    /// The number of the current field, after those of the messages around it.
    path: Vec<u32>,
    /// For each path that was tested.
    is_message: BTreeMap<Vec<u32>, bool>,
}

impl Search {
    /// `None` if it gives up. prost has decoded the message, which bounds its depth.
    fn visit(&mut self, mut message: &[u8]) -> Option<()> {
        while !message.is_empty() {
            let (number, wire) = decode_key(&mut message).ok()?;
            let mut value = message;
            skip_field(wire, number, &mut message, DecodeContext::default()).ok()?;
            self.path.push(number);
            if self.test()? && wire == WireType::LengthDelimited {
                decode_varint(&mut value).ok()?;
                self.visit(&value[..value.len() - message.len()])?;
            }
            self.path.pop();
        }
        Some(())
    }

    /// Notes the current field if it is unknown. Returns whether it may hold a message.
    fn test(&mut self) -> Option<bool> {
        if !self.is_message.contains_key(&self.path) && self.is_message.len() < TESTED_FIELDS {
            if self.accepts(WireType::ThirtyTwoBit, &[0; 4]) && self.accepts(WireType::Varint, &[0]) {
                skipped::note(&Vec::from_iter(self.path.iter().map(u32::to_string)).join("."));
            }
            // Eight zeros are a text, bytes or a packed list, but no message.
            let is_message = !self.accepts(WireType::LengthDelimited, &[8, 0, 0, 0, 0, 0, 0, 0, 0]);
            self.is_message.insert(self.path.clone(), is_message);
        }
        self.is_message.get(&self.path).copied()
    }

    /// Whether the type decodes a message that has only the current field, with this value.
    fn accepts(&self, wire: WireType, value: &[u8]) -> bool {
        let mut probe = value.to_vec();
        for (level, number) in self.path.iter().rev().enumerate() {
            let mut head = Vec::new();
            encode_key(*number, if level == 0 { wire } else { WireType::LengthDelimited }, &mut head);
            if level > 0 {
                encode_varint(probe.len() as u64, &mut head);
            }
            probe.splice(..0, head);
        }
        (self.decodes)(&probe.into())
    }
}
