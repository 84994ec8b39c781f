//! `Inspect`: this node's reports and local actions, for the admin service of any node.

mod act;
mod grains;
mod leases;
mod node;
mod pause;
mod state;

use std::sync::Arc;

use millet_proto::{admin, wire, wire::inspect_server::Inspect};
use millet_raft_meta::client::condition_of;
use tonic::{Request, Status};

use super::{Admin, Answer};
pub(super) use grains::{grains, name_of};
pub(super) use leases::NAMES;
pub(super) use node::ownership;

/// Serves `Inspect`, which the admin services of other nodes call.
pub(super) struct Service(pub(super) Arc<Admin>);

impl Service {
    /// Refuses a request from another cluster.
    pub(super) fn check(&self, cluster: &str) -> Result<(), Status> {
        let own = self.0.cluster()?;
        if cluster == own {
            return Ok(());
        }
        Err(Status::failed_precondition(format!("this node belongs to cluster {own}, not {cluster:.64}")))
    }
}

#[tonic::async_trait]
impl Inspect for Service {
    async fn node(&self, request: Request<wire::InspectNodeRequest>) -> Answer<wire::InspectNodeResponse> {
        let request = request.into_inner();
        self.check(&request.cluster)?;
        node::node(&self.0, &request).await.map(tonic::Response::new)
    }

    async fn grains(
        &self,
        request: Request<wire::InspectGrainsRequest>,
    ) -> Answer<wire::InspectGrainsResponse> {
        let request = request.into_inner();
        self.check(&request.cluster)?;
        grains(&self.0, request, "").await.map(tonic::Response::new)
    }

    async fn grain(&self, request: Request<wire::InspectGrainRequest>) -> Answer<wire::InspectGrainResponse> {
        let request = request.into_inner();
        self.check(&request.cluster)?;
        grains::grain(&self.0, request).await.map(tonic::Response::new)
    }

    async fn act(&self, request: Request<wire::InspectActRequest>) -> Answer<wire::InspectActResponse> {
        let (since, request) = (condition_of(&request), request.into_inner());
        self.check(&request.cluster)?;
        act::act(&self.0, request, since).await.map(tonic::Response::new)
    }

    async fn state(&self, request: Request<wire::InspectStateRequest>) -> Answer<wire::InspectStateResponse> {
        let (since, request) = (condition_of(&request), request.into_inner());
        self.check(&request.cluster)?;
        state::state(&self.0, request, since).await.map(tonic::Response::new)
    }

    async fn leases(
        &self,
        request: Request<wire::InspectLeasesRequest>,
    ) -> Answer<wire::InspectLeasesResponse> {
        self.check(&request.get_ref().cluster)?;
        leases::leases(&self.0, request.get_ref()).map(tonic::Response::new)
    }

    async fn history(
        &self,
        request: Request<wire::InspectHistoryRequest>,
    ) -> Answer<admin::GetLeaseHistoryResponse> {
        self.check(&request.get_ref().cluster)?;
        leases::history(&self.0, request.get_ref()).map(tonic::Response::new)
    }

    async fn pins(&self, request: Request<wire::InspectPinsRequest>) -> Answer<wire::InspectPinsResponse> {
        self.check(&request.get_ref().cluster)?;
        leases::pins(&self.0).map(tonic::Response::new)
    }
}

/// Whole milliseconds, rounded down.
fn millis(d: std::time::Duration) -> u64 {
    u64::try_from(d.as_millis()).unwrap_or(u64::MAX)
}
