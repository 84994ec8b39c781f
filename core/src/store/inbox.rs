//! Inboxes: messages that one grain's commit adds, and the receiver's commit removes.

use bytes::Bytes;

use crate::GrainId;

/// The state whose version counts the commits that take messages, or only send some. It never has a value.
pub const INBOX_SLOT: &str = "millet.inbox";

/// A message that a commit adds to an inbox.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Outgoing {
    /// The receiver.
    pub to: GrainId,
    /// When it is due, in milliseconds since 1970: 0 for at once, at most [`MessageId::NEVER_MS`].
    pub due_ms: u64,
    /// The content. Stores do not read it.
    pub body: Bytes,
}

/// A message's name and position within its inbox.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct MessageId {
    /// See [`Outgoing::due_ms`].
    pub due_ms: u64,
    /// Given by the store, and never twice in one inbox. It rises within a commit, and from a commit to every one that
    /// begins after it was answered. Concurrent commits may appear out of this order, so a receiver reads from the start.
    pub number: u64,
}

impl MessageId {
    /// The latest time that a message can have.
    pub const NEVER_MS: u64 = i64::MAX.unsigned_abs();
}

/// A message in an inbox.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Incoming {
    /// What a commit names to remove it.
    pub id: MessageId,
    /// The content.
    pub body: Bytes,
}
