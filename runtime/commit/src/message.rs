//! A message as an inbox stores it: a byte for its format, and its fields as a MessagePack array. A second
//! array has the fields that came after 0.1.1, which does not read that far. A third says
//! which part of a parked message could not be read.

use std::sync::Arc;

use bytes::Bytes;
use millet_core::{BootTime, Envelope, GrainId, MethodId, RequestId, limits::RETRY_ENTRY};
use serde::{Deserialize, Serialize};

use crate::{
    Retry,
    wire::{self, Reader},
};

const FORMAT: u8 = 1;
/// The method of the messages by which a grain removes its expired answers, and its expired history.
pub(crate) const FORGET: &str = "(forget)";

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
    /// The version of the receiver's interface that it was written for (T15).
    #[serde(skip)]
    pub version: Option<u32>,
    /// Whether its calls get their ids by callee (T14). Not if a build up to 0.1.1 may have tried it, or may still.
    #[serde(skip)]
    pub has_ids_by_callee: bool,
    /// What the build that has parked it could not read. `None` if it has no [`Parts`], or a build up to 0.1.2 has parked it.
    #[doc(hidden)]
    #[serde(skip)]
    pub unread: Option<Unread>,
}

/// The parts of a message that its receiver could not read.
#[doc(hidden)]
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Unread {
    /// The number of the first, if there is any.
    pub first: Option<u64>,
}

/// Knows the messages that consist of numbered parts, as the batches of topics do. A node finds an `Arc<dyn Parts>` among
/// its resources.
#[doc(hidden)]
pub trait Parts: Send + Sync {
    /// What is left of a message after an operator has skipped the part with this number, or else dropped it. `None` if it
    /// has no such parts.
    fn rest(&self, sent: &Message, skipped: Option<u64>) -> Option<Message>;

    /// `None` for a message without parts. `can_read` says whether the receiver's method reads such arguments.
    fn unread(&self, sent: &Message, can_read: &dyn Fn(Bytes) -> bool) -> Option<Unread>;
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
        let (request, context, parked, version, has_ids_by_callee, unread) = Default::default();
        Self {
            from,
            method: method.to_owned(),
            args,
            sent_ms,
            request,
            context,
            parked,
            version,
            has_ids_by_callee,
            unread,
        }
    }

    /// The stored bytes.
    pub fn encode(&self) -> Bytes {
        let mut body = Vec::with_capacity(96 + self.args.len());
        body.push(FORMAT);
        rmp_serde::encode::write(&mut body, self).expect("plain data always encodes");
        let unread = self.unread.filter(|_| self.parked.is_some());
        if self.version.is_some() || self.has_ids_by_callee || unread.is_some() {
            rmp_serde::encode::write(&mut body, &(self.version, self.has_ids_by_callee)).expect("as above");
        }
        if let Some(unread) = unread {
            rmp_serde::encode::write(&mut body, &unread).expect("as above");
        }
        body.into()
    }

    /// `None` for a later format, or damaged bytes.
    pub fn decode(body: &[u8]) -> Option<Self> {
        let mut rest = body.strip_prefix(&[FORMAT])?;
        let mut reader = rmp_serde::Deserializer::new(&mut rest);
        reader.set_max_depth(32);
        let mut message = Self::deserialize(&mut reader).ok()?;
        if !rest.is_empty() {
            let mut reader = Reader::new(rest);
            (message.version, message.has_ids_by_callee) = reader.first().ok()?;
            message.unread = reader.following();
        }
        Some(message)
    }

    pub(crate) fn to_call(
        &self,
        receiver: &GrainId,
        has_failed_before: bool,
        deadline: BootTime,
    ) -> Envelope {
        let mut call = wire::envelope(receiver, MethodId::of(&self.method), self.args.clone(), deadline);
        call.request = RequestId(self.request);
        let (work, inbox, is_by_position) =
            (Some(call.request), Some(receiver.clone()), !self.has_ids_by_callee);
        let retry = Retry {
            work,
            inbox,
            is_by_position,
            has_failed_before,
            reruns_refusals: true,
            is_below_once: false,
        };
        // A sender of 0.1.1 stores the entry of its own turn.
        let context = self.context.iter().filter(|(name, _)| name != RETRY_ENTRY).cloned();
        call.context = Arc::new(context.chain([retry.entry()]).collect());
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
        assert_eq!(Message::decode(stored), Some(message.clone()));

        let later = Message { version: Some(2), has_ids_by_callee: true, ..message.clone() };
        assert_eq!(later.encode(), [stored, &b"\x92\x02\xc3"[..]].concat());
        assert_eq!(wire::decode(&later.encode()[1..]), Ok(message), "as 0.1.1 reads it");
        assert_eq!(Message::decode(&later.encode()), Some(later.clone()));

        let batch = Message { unread: Some(Unread { first: Some(17) }), ..later.clone() };
        assert_eq!(batch.encode(), [stored, &b"\x92\x02\xc3\x91\x11"[..]].concat());
        assert_eq!(wire::decode(&batch.encode()[stored.len()..]), Ok((Some(2), true)), "as 0.1.2 reads it");
        assert_eq!(Message::decode(&batch.encode()), Some(batch));
    }
}
