//! How nodes ask the metadata members: batches of operations, a watch, the keeper's own connections. It
//! finds the leader by itself and repeats what may be repeated; what it cannot know it says.

mod batch;
mod channels;
mod keeper;
mod leases;
mod state;
mod steer;

use std::sync::Arc;

use millet_core::world::Spawner;

pub(crate) use channels::never_connected;
pub use keeper::KeeperClient;
pub use leases::{MetaClient, Watch};
pub use millet_core::lease::{Acquired, MetaError};
pub use state::StateClient;
pub use steer::{Moving, SteerClient};

pub use crate::status::{ClusterStatus, GroupStatus, MemberRow};

use crate::Dial;

/// What a client needs.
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
