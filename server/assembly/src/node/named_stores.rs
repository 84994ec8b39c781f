//! The state stores as grains and the directory see them. All but the built-in one are wrapped in `LazyFloors`, so that
//! a store that is down stops only its own grains.

use std::sync::Arc;

use millet_core::store::StateStore;
use millet_runtime::RuntimeBuilder;

use super::{StartError, stores::Stores};
use crate::adapters::{lazy_floors::LazyFloors, shard_stores::ShardStores};

/// The name of the store that `c.state(…)` and the system grains use.
pub(super) const DEFAULT: &str = "default";

/// A node's stores.
pub(super) struct NamedStores {
    pub(super) default: Arc<dyn StateStore>,
    /// The directory opens shards in this one.
    pub(super) all: Arc<dyn StateStore>,
    pub(super) lazy: Vec<Arc<LazyFloors>>,
}

impl NamedStores {
    /// Replaces the builder's stores. Two names of one store get one wrapper, so that their states commit together (G8).
    pub(super) fn wrap(
        mut builder: RuntimeBuilder,
        own: &Stores,
    ) -> Result<(RuntimeBuilder, Self), StartError> {
        let (mut default, mut lazy) = (own.store.clone(), Vec::<Arc<LazyFloors>>::new());
        let mut named = builder.stores();
        named.sort_by(|a, b| a.0.cmp(&b.0));
        for (name, store) in named {
            match (Arc::ptr_eq(&store, &own.store), own.database.is_some()) {
                (true, false) => continue,
                (false, true) if name == DEFAULT => {
                    let why = "the program has a store called \"default\" too; rename it, or leave this setting empty";
                    return Err(StartError::Database(why.into()));
                }
                _ => {}
            }
            let at = lazy.iter().position(|known| known.wraps(&store)).unwrap_or(lazy.len());
            if at == lazy.len() {
                lazy.push(LazyFloors::new(store));
            }
            if name == DEFAULT {
                default = lazy[at].clone();
            }
            builder = builder.store(&name, lazy[at].clone());
        }
        let others = lazy.iter().map(|store| store.clone() as Arc<dyn StateStore>);
        let all = Arc::new(ShardStores::new(default.clone(), others));
        Ok((builder, Self { default, all, lazy }))
    }
}
