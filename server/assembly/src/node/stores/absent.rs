//! What stands in for Raft in a build without the feature `cluster`. Only nodes in memory start in such a build.

use std::sync::Arc;

use millet_world::{World, config::Config};
use tonic::service::Routes;

use super::{Joining, Labeller, Stores};
use crate::node::{StartError, database::Checked};

/// This build has no metadata members.
pub enum Member {}

impl Member {
    pub(crate) fn waits_for(&self) -> Option<String> {
        match *self {}
    }

    pub(crate) fn leases(&self) -> Option<(u64, bool)> {
        match *self {}
    }

    pub(crate) fn set_state_quota(&self, _: u64) {}

    pub(crate) async fn step_down(&self) {}
}

pub(crate) enum Replicated {}

impl Replicated {
    pub(crate) async fn open(
        _: &World,
        _: &Config,
        _: &str,
        _: Option<Checked>,
    ) -> Result<Stores, StartError> {
        Err(StartError::NoCluster)
    }

    pub(crate) fn serve(&self, _: Routes) -> Routes {
        match *self {}
    }

    pub(crate) async fn form(&self) -> Result<(), StartError> {
        match *self {}
    }

    pub(crate) fn knows_its_cluster(&self, _: &Config) -> bool {
        match *self {}
    }

    pub(crate) fn join(&self, _: &World, _: &Config) -> Joining {
        match *self {}
    }

    pub(crate) fn labeller(&self, _: &World) -> Labeller {
        match *self {}
    }

    pub(crate) fn members(&self) -> &[String] {
        match *self {}
    }

    pub(crate) fn member(&self) -> Option<&Arc<Member>> {
        match *self {}
    }

    pub(crate) async fn leave(&self) {}

    pub(crate) fn abandon(&self, _: &World) {}
}
