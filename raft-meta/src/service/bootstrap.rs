//! The `Bootstrap` service: the only one that a member without a cluster serves.

use std::sync::Arc;

use millet_core::NodeId;
use millet_proto::wire::{self, bootstrap_server::Bootstrap};
use tonic::{Request, Response, Status};

use super::running;
use crate::{
    identity::Membership,
    machine::{HIGHEST_LEVEL, Secret},
    member::{MemberError, Shared},
};

/// Serves `Bootstrap` for this member.
pub(super) struct Service(pub(super) Arc<Shared>);

fn failed(e: &MemberError) -> Status {
    Status::failed_precondition(e.to_string())
}

#[tonic::async_trait]
impl Bootstrap for Service {
    async fn inspect(
        &self,
        _: Request<wire::InspectRequest>,
    ) -> Result<Response<wire::InspectResponse>, Status> {
        let node = self.0.node().0;
        let Some(m) = self.0.membership() else {
            let fresh = wire::InspectResponse { node, level: HIGHEST_LEVEL, ..Default::default() };
            return Ok(Response::new(fresh));
        };
        let (initialized, start) = match self.0.running() {
            Some(running) => {
                let initialized = running.is_initialized().await;
                let initialized = initialized.map_err(|e| Status::unavailable(e.to_string()))?;
                (initialized, Some(running.admitted.own().into()))
            }
            None => (false, None),
        };
        let members = m.founders.into_iter().map(|(id, addr)| wire::MemberAddress { id, addr }).collect();
        Ok(Response::new(wire::InspectResponse {
            cluster: m.cluster,
            member: m.member,
            members,
            initialized,
            node,
            level: HIGHEST_LEVEL,
            start,
        }))
    }

    async fn greet(&self, request: Request<wire::Presence>) -> Result<Response<wire::Greeting>, Status> {
        let there = request.into_inner();
        let running = running(&self.0, &there.cluster)?;
        // Answering may probe for the caller's earlier start, which must not delay this member's stop.
        tokio::select! {
            answer = running.answer_greet(there) => Ok(Response::new(answer)),
            () = running.stopped() => Err(Status::unavailable("this member is stopping")),
        }
    }

    async fn adopt(
        &self,
        request: Request<wire::AdoptRequest>,
    ) -> Result<Response<wire::AdoptResponse>, Status> {
        let r = request.into_inner();
        let secret = <[u8; 16]>::try_from(&r.secret[..])
            .map_err(|_| Status::invalid_argument("secret: 16 bytes are needed"))?;
        if r.cluster.is_empty() || r.member == 0 {
            return Err(Status::invalid_argument("cluster and member may not be empty"));
        }
        let founders: Vec<_> = r.members.into_iter().map(|m| (m.id, m.addr)).collect();
        // Older builds send the address only in the list of founders.
        let listed = founders.iter().find(|(id, _)| *id == r.member).map(|(_, addr)| addr.clone());
        let addr = if r.addr.is_empty() { listed.unwrap_or_default() } else { r.addr };
        let membership =
            Membership { cluster: r.cluster, member: r.member, secret: Secret(secret), founders };
        self.0.adopt(membership, &addr, NodeId(r.node)).await.map_err(|e| failed(&e))?;
        Ok(Response::new(wire::AdoptResponse {}))
    }

    async fn init(
        &self,
        request: Request<wire::InitRequest>,
    ) -> Result<Response<wire::InitResponse>, Status> {
        let membership = self.0.init(&request.into_inner().members).await.map_err(|e| failed(&e))?;
        Ok(Response::new(wire::InitResponse { cluster: membership.cluster, member: membership.member }))
    }
}
