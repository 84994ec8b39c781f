//! The dependencies and the settings of a directory.

use std::sync::Arc;

use millet_core::{
    Clock, NodeId,
    model::TypeDecl,
    store::StateStore,
    world::{Entropy, Spawner},
};

use crate::{metadata::Meta, peer::Peers, placement::Placement};

/// The directory's dependencies.
#[derive(Clone)]
pub struct Deps {
    /// The metadata store.
    pub meta: Arc<dyn Meta>,
    /// The transport to other nodes.
    pub peers: Arc<dyn Peers>,
    /// Where shard floors are raised before a shard opens (R2).
    pub shard_store: Arc<dyn StateStore>,
    /// The node's clocks.
    pub clock: Arc<dyn Clock>,
    /// Where tasks start.
    pub spawner: Arc<dyn Spawner>,
    /// Random numbers for jitter.
    pub entropy: Arc<dyn Entropy>,
}

/// A grain type that this node's build knows.
#[derive(Clone, Debug)]
pub struct TypeConfig {
    /// As declared to the cluster.
    pub decl: TypeDecl,
    /// Where its leased grains go; unused for sharded types.
    pub placement: Placement,
}

/// A directory's settings.
#[derive(Clone, Debug)]
pub struct DirectoryConfig {
    /// The id of this node.
    pub node: NodeId,
    /// The types it hosts.
    pub types: Vec<TypeConfig>,
}
