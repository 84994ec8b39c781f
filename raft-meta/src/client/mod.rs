//! The nodes' clients of the metadata members.
//!
//! Leaders change and answers get lost, and a commit costs much more than one operation in it. So the clients find the
//! leader by following hints (`channels`), retry, and pack the operations of many callers into one request (`batch`).
//! Batches for a member in the same process skip the network (`own`).
//!
//! Invariants:
//!
//! - Only idempotent requests are retried, and for a limited time.
//! - A write that any attempt may have applied is never reported as certainly not done.
//! - A watch never goes back in revision, also across reconnects (R8).
//! - Keepalives have connections of their own, so no batch delays them (R5).
//! - A member that does not answer is avoided while another forwards, and its connection is replaced (`detour`, N6).
//!
//! A save during a change of leader:
//!
//! ```plain
//! attempt 1   the leader commits the save, and dies before it answers: it may have been applied
//! attempt 2   a follower knows no leader yet: certainly not applied
//! attempt 3   the new leader recognises the repeat by token and version, and answers with success
//! ```
//!
//! [`MetaClient`] has leases and watches, [`StateClient`] grain state, [`KeeperClient`] sessions, and [`SteerClient`]
//! administrators' commands.

mod admin;
mod batch;
mod channels;
mod condition;
mod detour;
mod keeper;
mod leases;
mod own;
mod state;

use std::sync::Arc;

use millet_core::world::Spawner;

pub use admin::{Moving, SteerClient};
pub(crate) use channels::never_connected;
pub use condition::{condition_of, conditional, outdated};
pub use keeper::KeeperClient;
#[doc(hidden)]
pub use keeper::LinkExchange;
pub use leases::{MetaClient, Watch};
pub use millet_core::lease::{Acquired, MetaError};
pub use own::OwnMember;
pub use state::StateClient;
pub(crate) use state::link::state_client;

pub use crate::status::{ClusterStatus, GroupStatus, MemberRow};

use crate::Dial;

/// A client's settings.
#[derive(Clone)]
pub struct ClientOptions {
    /// The cluster's id; members of another one refuse.
    pub cluster: String,
    /// Addresses of the metadata members, `host:port`; at least one.
    pub members: Vec<String>,
    /// Opens the connections to members.
    pub dial: Dial,
    /// Runs the client's tasks; they end when the client is dropped.
    pub spawner: Arc<dyn Spawner>,
}
