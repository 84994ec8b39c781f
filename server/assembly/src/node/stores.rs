//! Where a node's metadata and state live: in memory, or in the Raft members (`replicated`).
//! `absent` stands in for `replicated` in a build without the feature `cluster`.

#[cfg(not(feature = "cluster"))]
mod absent;
#[cfg(feature = "cluster")]
mod replicated;

use std::{sync::Arc, time::Duration};

#[cfg(not(feature = "cluster"))]
pub(super) use absent::{Member, Replicated};
use millet_core::{BoxFuture, MemoryStore, NodeId, store::StateStore};
use millet_directory::{KeeperLink, Meta};
use millet_raft_meta::machine::Labelling;
use millet_world::{World, config::Config};
#[cfg(feature = "cluster")]
pub use replicated::{ensure_cluster, init_cluster};
use tonic::service::Routes;
#[cfg(feature = "cluster")]
pub(super) use {millet_raft_meta::Member, replicated::Replicated};

use super::{StartError, database::Postgres};
use crate::adapters::local_meta::LocalMeta;

/// The cluster id of nodes in memory.
const MEMORY: &str = "memory";

/// An in-memory metadata store and state store that several nodes of one process may share.
#[derive(Clone)]
pub struct Memory {
    pub(crate) meta: Arc<LocalMeta>,
    pub(crate) store: Arc<dyn StateStore>,
}

impl Memory {
    /// Starts them on this world; they live as long as the last clone.
    pub fn start(world: &World, config: &Config) -> Self {
        let tick = Duration::from_millis(config.cluster.tick_ms);
        let (clock, entropy) = (world.clock.clone(), &*world.entropy);
        let meta = LocalMeta::start(MEMORY, tick, clock, entropy, &*world.io);
        Self { meta, store: Arc::new(MemoryStore::new()) }
    }

    /// For tests: this store takes the place of the nodes' own.
    #[doc(hidden)]
    #[must_use]
    pub fn storing_in(self, store: Arc<dyn StateStore>) -> Self {
        Self { store, ..self }
    }
}

/// What keeps the metadata and the state.
pub(crate) enum Backend {
    Memory(Memory),
    Replicated(Replicated),
}

/// The metadata store and state store as one node reaches them.
pub(crate) struct Stores {
    pub(super) node: NodeId,
    pub(super) meta: Arc<dyn Meta>,
    /// The database if there is one, else the built-in store.
    pub(super) store: Arc<dyn StateStore>,
    pub(super) database: Option<Postgres>,
    pub(super) backend: Backend,
}

/// Makes the keeper's link, on the keeper's own runtime.
pub(crate) type MakeLink = Box<dyn FnOnce() -> Arc<dyn KeeperLink> + Send>;

/// Changes labels in the metadata store. After an error the outcome is unknown, and repeating is safe.
pub(crate) type Labeller = Box<dyn Fn(Labelling) -> BoxFuture<'static, Result<(), String>> + Send + Sync>;

/// Ends with the cluster's id, once the node knows it.
pub(crate) type Joining = BoxFuture<'static, Result<(String, MakeLink), StartError>>;

impl Stores {
    /// In memory; shared with other nodes, where `shared` is given.
    pub(super) fn in_memory(world: &World, config: &Config, shared: Option<Memory>) -> Self {
        let memory = shared.unwrap_or_else(|| Memory::start(world, config));
        Self {
            node: NodeId(world.entropy.next_u64().max(1)),
            meta: memory.meta.clone(),
            store: memory.store.clone(),
            database: None,
            backend: Backend::Memory(memory),
        }
    }

    /// `None` in memory.
    pub(super) fn replicated(&self) -> Option<&Replicated> {
        match &self.backend {
            Backend::Memory(_) => None,
            Backend::Replicated(replicated) => Some(replicated),
        }
    }

    /// Adds what this node serves to other nodes.
    pub(super) fn serve(&self, routes: Routes) -> Routes {
        match self.replicated() {
            Some(replicated) => replicated.serve(routes),
            None => routes,
        }
    }

    /// Waits until the cluster is known.
    pub(super) fn join(&self, world: &World, config: &Config) -> Joining {
        match &self.backend {
            Backend::Memory(memory) => {
                let link = memory.meta.clone();
                let link: MakeLink = Box::new(move || link);
                Box::pin(async { Ok((MEMORY.to_owned(), link)) })
            }
            Backend::Replicated(replicated) => replicated.join(world, config),
        }
    }

    pub(super) fn labeller(&self, world: &World) -> Labeller {
        match &self.backend {
            Backend::Memory(memory) => {
                let meta = memory.meta.clone();
                Box::new(move |labelling| Box::pin(std::future::ready(meta.label(labelling))))
            }
            Backend::Replicated(replicated) => replicated.labeller(world),
        }
    }

    /// The metadata members' addresses; none in memory.
    pub(super) fn members(&self) -> &[String] {
        self.replicated().map_or(&[], Replicated::members)
    }

    /// This node's metadata member, if it is one.
    pub(super) fn member(&self) -> Option<&Arc<Member>> {
        self.replicated()?.member()
    }
}
