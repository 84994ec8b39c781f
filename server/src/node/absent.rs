//! What stands in for Raft and for the ports `api` and `admin` in a build without the feature `cluster`. Only nodes in
//! memory start in such a build, and they have neither.

use std::sync::Arc;

use tonic::service::Routes;

use super::{
    StartError,
    assemble::Assembly,
    health::Reporter,
    listeners::Listeners,
    plane::{Joining, Plane},
};
use crate::{config::Config, world::World};

/// This build has no metadata members.
pub enum Member {}

impl Member {
    pub(crate) fn waits_for(&self) -> Option<String> {
        match *self {}
    }

    pub(crate) fn leases(&self) -> Option<(u64, bool)> {
        match *self {}
    }

    pub(crate) async fn step_down(&self) {}
}

pub(super) enum Replicated {}

impl Replicated {
    pub(super) async fn open(_: &World, _: &Config, _: &str) -> Result<Plane, StartError> {
        Err(StartError::NoCluster)
    }

    pub(super) fn serve(&self, _: Routes) -> Routes {
        match *self {}
    }

    pub(super) async fn form(&self) -> Result<(), StartError> {
        match *self {}
    }

    pub(super) fn knows_its_cluster(&self, _: &Config) -> bool {
        match *self {}
    }

    pub(super) fn join(&self, _: &World, _: &Config) -> Joining {
        match *self {}
    }

    pub(super) fn members(&self) -> &[String] {
        match *self {}
    }

    pub(super) fn member(&self) -> Option<&Arc<Member>> {
        match *self {}
    }

    pub(super) async fn leave(&self) {}

    pub(super) fn abandon(&self, _: &World) {}
}

pub(super) struct Outside;

impl Outside {
    pub(super) fn new(_: &Assembly<'_>) -> Self {
        Self
    }

    pub(super) fn for_peers(&self, routes: Routes) -> Routes {
        routes
    }

    pub(super) fn serve(&self, node: &Assembly<'_>, _: &mut Listeners) -> Result<Vec<Reporter>, StartError> {
        node.api.closed.cancel();
        Ok(Vec::new())
    }

    pub(super) fn joined(&self, _: String) {}
}
