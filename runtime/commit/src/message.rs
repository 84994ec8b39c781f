//! A message as an inbox stores it: a byte for its format, and its fields as a MessagePack array.

use std::sync::Arc;

use bytes::Bytes;
use millet_core::{BootTime, Envelope, GrainId, MethodId, RequestId};
use serde::{Deserialize, Serialize};

use crate::wire;

const FORMAT: u8 = 1;

/// A stored call.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Message {
    /// The sender.
    pub from: GrainId,
    /// The name of the receiver's method.
    pub method: String,
    /// Its arguments, encoded as its interface says.
    pub args: Bytes,
    /// When it was sent, in milliseconds since 1970.
    pub sent_ms: u64,
    /// The request id of every try.
    pub request: u128,
    /// The request context of the turn that has sent it.
    pub context: Vec<(String, String)>,
    /// Why it no longer runs. Such a message is due at `MessageId::NEVER_MS`.
    pub parked: Option<Parked>,
}

/// When and why a message was parked.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Parked {
    /// In milliseconds since 1970.
    pub at_ms: u64,
    /// The error of its last try.
    pub why: String,
}

impl Message {
    /// A message without request id and context.
    pub fn new(from: GrainId, method: &str, args: Bytes, sent_ms: u64) -> Self {
        Self { from, method: method.to_owned(), args, sent_ms, request: 0, context: Vec::new(), parked: None }
    }

    /// The stored bytes.
    pub fn encode(&self) -> Bytes {
        let mut body = Vec::with_capacity(96 + self.args.len());
        body.push(FORMAT);
        rmp_serde::encode::write(&mut body, self).expect("plain data always encodes");
        body.into()
    }

    /// `None` for a later format, or damaged bytes.
    pub fn decode(body: &[u8]) -> Option<Self> {
        wire::decode(body.strip_prefix(&[FORMAT])?).ok()
    }

    pub(crate) fn to_call(&self, receiver: &GrainId, deadline: BootTime) -> Envelope {
        let mut call = wire::envelope(receiver, MethodId::of(&self.method), self.args.clone(), deadline);
        call.request = RequestId(self.request);
        if !self.context.is_empty() {
            call.context = Arc::new(self.context.clone());
        }
        call
    }
}

#[cfg(test)]
mod tests {
    use millet_core::GrainType;

    use super::*;

    #[test]
    fn golden_message() {
        let from = GrainId::new(GrainType::new("a.B").unwrap(), 7);
        let (context, parked) = (vec![("k".into(), "v".into())], Some(Parked { at_ms: 6, why: "no".into() }));
        let message = Message {
            request: u128::from_be_bytes(*b"0123456789abcdef"),
            context,
            parked,
            ..Message::new(from, "pay", "x".into(), 5)
        };
        let stored = b"\x01\x97\x92\xa3a.B\x81\xa3Int\x07\xa3pay\xc4\x01x\x05\xc4\x100123456789abcdef\x91\x92\xa1k\xa1v\x92\x06\xa2no";
        assert_eq!(message.encode(), &stored[..]);
        assert_eq!(Message::decode(stored), Some(message));
    }
}
