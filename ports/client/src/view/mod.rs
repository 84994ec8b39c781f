//! Replication of views from a grain's node to clients (C7). Pure.
//!
//! A view is a value that a grain computes and clients watch. Only its latest state matters, so it needs no replay buffer of
//! messages. It travels as a snapshot and then as patches (delta encoding). A client that is too far behind gets a new
//! snapshot. A gateway passes both on without parsing them. `system-grains/src/views` is the grain's side.
//!
//! The gateway is a cache with invalidation. It sends a [`Read`], and the grain's node answers with the current version.
//! When the value changes, that node sends one [`Changed`], which carries no data, and the gateway reads again. A lost
//! notification delays the view until the next periodic read ([`REFRESH`]).
//!
//! Invariants:
//!
//! - A gateway has one read in flight for each view. Only answers carry values, and each passes the exit check. So a value
//!   of an older activation never follows one of a newer activation.
//! - A new watch gets its first snapshot from a read that began after the watch. So a client that comes from another gateway
//!   never sees an older value than before.
//! - A client has a cursor in the gateway's copy, and no queue (E16).
//!
//! ```plain
//! Read { has: None }   ->   Update { head: 4, snapshot }
//!                      <-   Changed
//! Read { has: 4 }      ->   Update { head: 6, two patches }
//! ```
//!
//! - `history`: the newest patches, at both ends. `replica`: a gateway's copy. `packet`: what a client gets.
//! - A view with parts shows each user a different subset. `draft` collects the parts from the method, `by_user` extends the
//!   read and its answer, and `copies` keeps a replica for each user.

#[doc(hidden)]
pub mod by_user;
pub(crate) mod copies;
#[doc(hidden)]
pub mod draft;
mod history;
pub(crate) mod packet;
pub(crate) mod replica;

use std::time::Duration;

use bytes::Bytes;
use millet_core::{GrainId, MethodId, SessionId};
use serde::{Deserialize, Serialize};
use serde_json::json;

pub use self::history::{History, Version};
use crate::protocol::{Request, encode};

/// A view as JSON: `view_too_large`.
pub const VIEW_BYTES: usize = 1024 * 1024;
/// A gateway reads a view at least this often, in case a [`Changed`] was lost.
pub const REFRESH: Duration = Duration::from_secs(30);

/// Makes method and arguments of the call that brings an encoded [`Read`] to a grain's node.
pub type Carrier = fn(Bytes) -> (MethodId, Bytes);

/// One view of one grain.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct ViewName {
    /// The grain.
    pub grain: GrainId,
    /// The id of the method that computes it.
    pub method: u32,
}

/// A gateway asks for a view, and for one [`Changed`].
#[derive(Debug, Serialize, Deserialize)]
pub struct Read {
    /// The id of the method that computes it.
    pub method: u32,
    /// The node session of the gateway.
    pub gateway: SessionId,
    /// Where its copy ends.
    pub has: Option<Version>,
    /// A client waits for the whole value.
    pub wants_snapshot: bool,
}

impl Request for Read {
    const METHOD: MethodId = MethodId::of("read view");
    type Reply = Answer;
}

/// The answer to a [`Read`].
#[derive(Debug, Serialize, Deserialize)]
pub struct Answer {
    /// The node session of the grain. When it ends, no [`Changed`] comes.
    pub host: SessionId,
    /// The error is a [`failure`].
    pub update: Result<Update, Bytes>,
}

impl Answer {
    /// As it travels.
    pub fn encode(&self) -> Bytes {
        encode(self)
    }
}

/// Brings a gateway's copy to a version.
#[derive(Debug, Serialize, Deserialize)]
pub struct Update {
    /// The newest version.
    pub head: Version,
    /// From [`Read::has`] to `head`, if they are kept.
    pub patches: Option<Vec<Bytes>>,
    /// The value at `head`, if it was wanted or there are no `patches`.
    pub snapshot: Option<Bytes>,
}

/// Tells a gateway to read a view again. It may come late or twice.
#[derive(Debug, Serialize, Deserialize)]
pub struct Changed(pub ViewName);

impl Request for Changed {
    const METHOD: MethodId = MethodId::of("view changed");
    type Reply = ();
}

/// Why a view has no value, as clients are told.
pub fn failure(error: &str, message: &str) -> Bytes {
    json!({ "code": 500, "error": error, "message": message }).to_string().into()
}
