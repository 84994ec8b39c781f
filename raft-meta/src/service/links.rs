//! The `LinkTable` service: what the nodes have told the leader about their links.

use std::sync::Arc;

use millet_proto::wire::{self, link_table_client::LinkTableClient, link_table_server::LinkTable};
use tonic::{Request, Response, Status};

use super::forward::at_leader;
use crate::member::{Running, Shared};

/// Serves `LinkTable` for this member.
pub(super) struct Service(pub(super) Arc<Shared>);

async fn table(running: &Running, _: wire::LinkTableRequest) -> Result<wire::LinkTableResponse, Status> {
    let fresh = {
        let machine = running.machine.read();
        let fresh = machine.sessions().filter(|s| s.has_authority() && s.is_fresh(machine.time_ms()));
        Vec::from_iter(fresh.map(|session| (session.id, Arc::clone(&session.node))))
    };
    let links = running.links.lock();
    let sessions = fresh.into_iter().map(|(id, node)| wire::SessionLinks {
        session: id.0,
        name: node.name.clone(),
        addr: node.peer_addr.clone(),
        report: links.report(id).cloned().map(Into::into),
    });
    Ok(wire::LinkTableResponse { sessions: sessions.collect() })
}

#[tonic::async_trait]
impl LinkTable for Service {
    async fn get(
        &self,
        request: Request<wire::LinkTableRequest>,
    ) -> Result<Response<wire::LinkTableResponse>, Status> {
        let there = |leader, m| async move { LinkTableClient::new(leader).get(m).await };
        at_leader(&self.0, request, |m| (&m.cluster, &mut m.forwarded), table, there).await
    }
}
