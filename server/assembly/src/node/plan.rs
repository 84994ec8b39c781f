//! The input of `assemble`, which the builder collects.

use std::sync::Arc;

use millet_core::world::Spawner;

use super::{hosting::Hosting, stores::Memory};
use crate::adapters::launcher::Launcher;

/// What a node hosts: grains, resources, stores.
#[derive(Default)]
pub struct Plan {
    pub(super) hosting: Hosting,
    /// Metadata and state in memory, where they are.
    pub(super) memory: Option<Memory>,
    pub(super) in_memory: bool,
    /// Who is told of this node's sessions.
    pub(super) launcher: Option<Arc<Launcher>>,
    /// `None` in a world of the caller's, where all listeners run on `io`.
    pub(super) pools: Option<PortPools>,
}

/// Where the ports for callers and operators are served. A flood there must not delay votes and keepalives on `io`.
pub(super) struct PortPools {
    pub(super) api: Arc<dyn Spawner>,
    pub(super) admin: Arc<dyn Spawner>,
}
