//! What stands in for PostgreSQL in a build without the feature `postgres`. Such a build refuses `node.state_store`.

use std::sync::Arc;

use millet_core::{
    BoxFuture,
    store::{Database, MoveSource, StateStore},
};
use millet_directory::Directory;
use millet_runtime::Runtime;
use millet_world::{World, config::Config};

use super::DatabaseFigures;
use crate::node::StartError;

pub(crate) enum Checked {}

impl Checked {
    pub(crate) async fn new(_: &World, config: &Config) -> Result<Option<Self>, StartError> {
        let why = "this program has no PostgreSQL store; build it with millet's feature `postgres`";
        if config.node.state_store.is_empty() { Ok(None) } else { Err(StartError::Database(why.into())) }
    }

    pub(crate) fn open(self, _: Arc<dyn MoveSource>, _: bool) -> Result<Postgres, StartError> {
        match self {}
    }
}

#[derive(Clone)]
pub(crate) enum Postgres {}

impl Postgres {
    pub(crate) fn store(&self) -> Arc<dyn StateStore> {
        match *self {}
    }

    pub(crate) fn database(&self) -> Arc<dyn Database> {
        match *self {}
    }

    pub(crate) fn waits_for(&self) -> Option<String> {
        match *self {}
    }

    pub(crate) fn joined(&self, _: &str) {}

    pub(crate) fn follow(
        &self,
        _: &Arc<Directory>,
        _: &Arc<Runtime>,
        _: Arc<dyn StateStore>,
    ) -> BoxFuture<'static, ()> {
        match *self {}
    }

    pub(crate) fn figures(&self) -> DatabaseFigures {
        match *self {}
    }

    #[cfg(feature = "cluster")]
    pub(crate) fn answered_polls(&self) -> u64 {
        match *self {}
    }

    #[cfg(feature = "cluster")]
    pub(crate) fn show(&self, _: &mut millet_admin::metrics::Exposition) {}
}
