//! Ordered delivery of messages from a user's or a room's grain to the gateways (C2). Pure.
//!
//! Calls between nodes can be lost, late or repeated, yet clients must get each message once and in order. The technique is
//! log replication, as from a Raft leader to its followers, but without a quorum and in memory. The grain's [`Owner`] gives
//! each message the next offset, and keeps the newest ones in a bounded replay buffer, the [`Tail`]. It sends each gateway
//! what follows that gateway's cumulative acknowledgement. A gateway's [`Replica`] starts with the owner's whole tail, so it
//! serves a resuming client from its own copy. A message travels once to each gateway, which fans it out to the members.
//!
//! Invariants:
//!
//! - One [`Append`] to a gateway is in flight at a time. The next one carries all that is unacknowledged (E8).
//! - An append carries its activation's epoch as a fencing token. A gateway refuses a lower epoch than it has seen (E9).
//! - A [`Position`] never names two different messages. An activation that lacks its predecessor's tail starts a new stream,
//!   whose id is its own epoch (E10). Clients of the old stream are told of a gap.
//! - An activation that ends in order stores its tail as an [`Image`]. The next one removes that from the store before it
//!   sends anything, so a stream is continued at most once from there (E11).
//!
//! For example, an acknowledgement is lost:
//!
//! ```plain
//! owner                                   gateway, at offset 7
//! Append { after: 7, [m8] }          ->   adds m8; its answer At(8) is lost
//! Append { after: 7, [m8, m9] }      ->   skips m8, adds m9
//! confirmed = 9                      <-   At(9)
//! ```
//!
//! `marks` has a message's recipients, key and binary body. `newest` finds the messages that a newer value replaces
//! (conflation). `blocks` caches compressed runs of messages. `excerpt` cuts datagrams.

mod blocks;
mod excerpt;
mod marks;
mod newest;
mod owner;
mod replica;
mod tail;

use std::sync::Arc;

use millet_core::{Epoch, ErrorKind, Grant};
use serde::{Deserialize, Serialize};

use self::marks::Marks;
pub(crate) use self::{
    blocks::{Blocks, put_event},
    excerpt::{Excerpt, put_position},
    marks::bytes_as_json,
};
pub use self::{
    marks::Recipients,
    owner::{Image, Owner},
    replica::Replica,
    tail::Tail,
};
use crate::{limits, wire};

/// A point in a stream: after `offset` messages. Later streams sort after earlier ones (E14).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, Deserialize)]
pub struct Position {
    /// The epoch of the activation that began the stream (E10).
    pub stream: Epoch,
    /// How many messages came before.
    pub offset: u64,
}

impl Position {
    /// As a client shows it: the stream's id as it was told, and the offset.
    pub fn parse(stream: &str, offset: u64) -> Option<Self> {
        let (generation, rest) = stream.split_once('.')?;
        let (index, activation) = rest.split_once('.')?;
        let grant = Grant { generation: generation.parse().ok()?, index: index.parse().ok()? };
        Some(Self { stream: Epoch { grant, activation: activation.parse().ok()? }, offset })
    }
}

/// An event as clients get it: its name and its JSON. Clones share the bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct Message(
    Arc<str>,
    Arc<str>,
    #[serde(default, skip_serializing_if = "Option::is_none")] Option<Arc<Marks>>,
);

impl Message {
    /// The event `name` with a body that the caller knows to be JSON. Integers beyond ±(2^53 − 1) become text, as in results.
    ///
    /// # Errors
    /// `BadArgument` for a name that is empty, over 255 bytes or begins with `millet.`; `TooLarge` for the body.
    pub fn new(name: &str, json: &str) -> Result<Self, ErrorKind> {
        Self::unquoted(name, &millet_codec::json::quote_long_integers(json))
    }

    /// As [`Message::new`], but long integers stay numbers. For an outbox, which quotes them when they are fetched.
    #[doc(hidden)]
    pub fn unquoted(name: &str, json: &str) -> Result<Self, ErrorKind> {
        if !(1..=wire::ROUTE_BYTES).contains(&name.len()) || name.starts_with(wire::OWN_ROUTES) {
            let why = "an event's name has 1 to 255 bytes and does not begin with \"millet.\"".into();
            return Err(ErrorKind::BadArgument { why });
        }
        let json = wire::escape(json);
        if json.len() > limits::EVENT_BYTES {
            let what = format!("the event {name} of {} bytes (an emoji takes 12)", json.len());
            return Err(ErrorKind::TooLarge { what, limit: limits::EVENT_BYTES });
        }
        Ok(Self(name.into(), json.into(), None))
    }

    /// As [`Message::new`], for any text.
    ///
    /// # Errors
    /// Also `BadArgument` if it is no JSON.
    pub fn checked(name: &str, json: &str) -> Result<Self, ErrorKind> {
        let read = serde_json::from_str::<serde::de::IgnoredAny>(json);
        read.map_err(|e| ErrorKind::BadArgument { why: format!("an event's body is no JSON: {e}") })?;
        Self::new(name, json)
    }

    /// The name that clients listen for.
    pub fn name(&self) -> &str {
        &self.0
    }

    /// The message's body, as JSON.
    pub fn json(&self) -> &str {
        &self.1
    }

    /// The memory that it takes in a tail.
    fn bytes(&self) -> usize {
        const OVERHEAD: usize = 96;
        self.0.len() + self.1.len() + OVERHEAD + self.2.as_deref().map_or(0, Marks::bytes)
    }
}

/// Messages for a gateway's copy. An empty one asks how far the copy is.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct Append {
    /// The sending activation (E9).
    pub epoch: Epoch,
    /// The position before the first message.
    pub after: Position,
    /// The owner has nothing older: a copy that does not reach `after` begins anew (E15).
    pub is_oldest: bool,
    /// How many messages are kept whatever their age.
    pub history: u32,
    /// The messages, in the order of the stream.
    pub messages: Vec<Message>,
}

/// A gateway's answer to an [`Append`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Appended {
    /// Where its copy ends, if it has one.
    At(Option<Position>),
    /// It has no members of this stream, or knows a newer owner.
    Unwanted,
}
