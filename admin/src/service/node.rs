//! `NodeService`: lists, labels, drains and evicts nodes.

use std::{sync::Arc, time::Duration};

use futures::{
    FutureExt, StreamExt,
    future::{BoxFuture, Either},
    stream::{self, BoxStream},
};
use millet_core::{
    GrainType,
    model::{Ownership, SessionInfo},
};
use millet_proto::{
    admin::{self, WriteResult, node_service_server::NodeService},
    wire::{InspectActRequest, InspectNodeRequest, inspect_act_request as act},
};
use tonic::{Request, Response, Status};

use super::{Admin, Answer, write::WriteRequest};

/// How long a node drains per request. It is then asked again.
const DRAIN_STEP: Duration = Duration::from_secs(10);
/// Longer than [`DRAIN_STEP`], so that the target node times out first.
const ACT_TIMEOUT: Duration = Duration::from_secs(15);
/// After this time the operation fails, but the node keeps draining.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(600);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);
/// Undraining takes one log entry.
const UNDRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Serves `NodeService` of the admin API.
pub(super) struct Service(pub(super) Arc<Admin>);

#[tonic::async_trait]
impl NodeService for Service {
    async fn list_nodes(&self, _: Request<admin::ListNodesRequest>) -> Answer<admin::ListNodesResponse> {
        let (states, pins) = futures::join!(self.0.node_states(), self.0.pins());
        let (mut nodes, _, _) = states?;
        let notes = super::labels::note(&mut nodes, pins);
        Ok(Response::new(admin::ListNodesResponse { nodes, notes }))
    }

    async fn get_node(&self, request: Request<admin::GetNodeRequest>) -> Answer<admin::GetNodeResponse> {
        let admin = &self.0;
        let node = admin.node_named(&request.into_inner().node)?;
        let cluster = admin.cluster()?.to_owned();
        let ask = InspectNodeRequest { cluster, figures: true };
        let said = admin.ask(&node, |mut c| async move { c.node(ask).await });
        let (said, pins) = futures::join!(said, admin.pins());
        let said = said?;
        let view = admin.directory()?.view();
        let shards = view.shards_of(node.id).into_iter().map(|(ty, shard)| format!("{ty}/{}", shard.0));
        let mut state = admin.state_of(&node, said.node, view.revision().0, said.revision);
        let notes = super::labels::note(std::slice::from_mut(&mut state), pins);
        Ok(Response::new(admin::GetNodeResponse {
            node: Some(state),
            types: said.types,
            figures: said.figures,
            shards: shards.collect(),
            notes,
        }))
    }

    type DrainNodeStream = BoxStream<'static, Result<admin::DrainNodeResponse, Status>>;

    async fn drain_node(&self, request: Request<admin::DrainNodeRequest>) -> Answer<Self::DrainNodeStream> {
        let (message, asking) = WriteRequest::new("DrainNode", request, |r| r.options.take());
        let admin = self.0.clone();
        if let Some(result) = admin.known(&asking) {
            let again = admin::DrainNodeResponse { result: Some(result), ..Default::default() };
            return Ok(Response::new(stream::iter([Ok(again)]).boxed()));
        }
        let node = admin.node_named(&message.node)?;
        Admin::unless_changed(&asking, node.id.0)?;
        let plan = admin.drain_plan(&node)?;
        if asking.options.dry_run {
            let result = admin.planned(&asking, plan)?;
            let only = admin::DrainNodeResponse { result: Some(result), ..Default::default() };
            return Ok(Response::new(stream::iter([Ok(only)]).boxed()));
        }
        let drain = drain(admin.clone(), node.clone());
        let write = async move { admin.write(asking, drain).await }.boxed();
        let progress = DrainProgress { admin: self.0.clone(), node, write: Some(write) };
        let told = stream::unfold(progress, |mut progress| async move {
            let item = progress.next().await?;
            Some((item, progress))
        });
        Ok(Response::new(told.boxed()))
    }

    async fn undrain_node(
        &self,
        request: Request<admin::UndrainNodeRequest>,
    ) -> Answer<admin::UndrainNodeResponse> {
        let (message, asking) = WriteRequest::new("UndrainNode", request, |r| r.options.take());
        let admin = self.0.clone();
        if let Some(result) = admin.known(&asking) {
            return Ok(Response::new(admin::UndrainNodeResponse { result: Some(result) }));
        }
        let node = admin.node_named(&message.node)?;
        Admin::unless_changed(&asking, node.id.0)?;
        let step = format!("{} is chosen for grains and shards again", node.node.name);
        let result = if asking.options.dry_run {
            admin.planned(&asking, vec![step])?
        } else {
            let act = act::Act::Undrain(act::Undrain {});
            let ask = admin.act(&node, UNDRAIN_TIMEOUT, act)?;
            let undrain = {
                let admin = admin.clone();
                async move {
                    admin.ask_within(ACT_TIMEOUT, &node, |mut c| async move { c.act(ask).await }).await?;
                    Ok(vec![step])
                }
            };
            admin.write(asking, undrain).await?
        };
        Ok(Response::new(admin::UndrainNodeResponse { result: Some(result) }))
    }

    async fn label_node(
        &self,
        request: Request<admin::LabelNodeRequest>,
    ) -> Answer<admin::LabelNodeResponse> {
        let result = super::labels::label(&self.0, request).await?;
        Ok(Response::new(admin::LabelNodeResponse { result: Some(result) }))
    }

    async fn evict_node(
        &self,
        request: Request<admin::EvictNodeRequest>,
    ) -> Answer<admin::EvictNodeResponse> {
        let result = super::evict::evict(&self.0, request).await?;
        Ok(Response::new(admin::EvictNodeResponse { result: Some(result) }))
    }
}

struct DrainProgress {
    admin: Arc<Admin>,
    node: SessionInfo,
    write: Option<BoxFuture<'static, Result<WriteResult, Status>>>,
}

impl DrainProgress {
    /// The next progress report. The last one has the result.
    async fn next(&mut self) -> Option<Result<admin::DrainNodeResponse, Status>> {
        let write = self.write.take()?;
        let result =
            match futures::future::select(write, Box::pin(tokio::time::sleep(PROGRESS_INTERVAL))).await {
                Either::Left((Ok(result), _)) => Some(result),
                Either::Left((Err(status), _)) => return Some(Err(status)),
                Either::Right(((), write)) => {
                    self.write = Some(write);
                    None
                }
            };
        // Report zero without asking: the node would count calls that it only forwards from stale routes.
        if result.is_some() {
            return Some(Ok(admin::DrainNodeResponse { result, activations: 0, shards: 0 }));
        }
        let cluster = self.admin.cluster().ok()?.to_owned();
        let ask = InspectNodeRequest { cluster, figures: false };
        let said = self.admin.ask(&self.node, |mut c| async move { c.node(ask).await }).await;
        let activations = said.ok().and_then(|s| s.node).map_or(0, |n| n.activations);
        let shards = self.admin.directory().map_or(0, |d| d.view().shards_of(self.node.id).len() as u64);
        Some(Ok(admin::DrainNodeResponse { result, activations, shards }))
    }
}

/// Asks the node until nothing is left on it.
async fn drain(admin: Arc<Admin>, node: SessionInfo) -> Result<Vec<String>, Status> {
    let until = admin.world.clock.boottime().after(DRAIN_TIMEOUT);
    let mut resume = false;
    loop {
        let ask = admin.act(&node, DRAIN_STEP, act::Act::Drain(act::Drain { resume }))?;
        resume = true;
        let left = admin.ask_within(ACT_TIMEOUT, &node, |mut c| async move { c.act(ask).await }).await?;
        if left.done {
            return Ok(vec![format!(
                "{} holds no grain and no shard, and is chosen for none",
                node.node.name
            )]);
        }
        if admin.world.clock.boottime() >= until {
            let text = format!(
                "{} still has {} activations and {} shards after {DRAIN_TIMEOUT:?}; it goes on draining: see `milletctl grain list --node {}`",
                node.node.name, left.activations, left.shards, node.node.name
            );
            return Err(Status::deadline_exceeded(text));
        }
    }
}

impl Admin {
    fn act(&self, node: &SessionInfo, limit: Duration, act: act::Act) -> Result<InspectActRequest, Status> {
        let timeout_ms = u64::try_from(limit.as_millis()).unwrap_or(u64::MAX);
        Ok(InspectActRequest {
            cluster: self.cluster()?.into(),
            session: node.id.0,
            timeout_ms,
            act: Some(act),
        })
    }

    /// The moves that a drain would cause, one line per type.
    ///
    /// # Errors
    /// A type would be left without a node.
    fn drain_plan(&self, node: &SessionInfo) -> Result<Vec<String>, Status> {
        let view = self.directory()?.view();
        let others = |ty: &GrainType| view.eligible(ty).filter(|s| s.node.id != node.node.id).count();
        // Jobs wait for a host, so the only node of a build that has them may be drained and rolled back.
        let jobs = <millet_system_grains::jobs::JobService as millet_core::Service>::NAME;
        let types = || node.node.types.iter().filter(|d| d.ty.as_str() != jobs);
        let alone: Vec<_> = types().filter(|d| others(&d.ty) == 0).map(|d| d.ty.as_str()).collect();
        if !alone.is_empty() {
            let text = format!(
                "{} is the last node that hosts {}: nobody could answer their calls; start another node, then drain",
                node.node.name,
                alone.join(", ")
            );
            return Err(Status::failed_precondition(text));
        }
        let shards = view.shards_of(node.id);
        let line = |ty: &GrainType| {
            let what = match view.type_row(ty).map(|row| row.ownership) {
                Some(Ownership::Sharded { .. }) => {
                    format!("{} shards", shards.iter().filter(|(of, _)| of == ty).count())
                }
                Some(Ownership::Leased) | None => "all its leases".into(),
            };
            format!("{ty}: {what} move to {} other nodes", others(ty))
        };
        Ok(types().map(|d| line(&d.ty)).collect())
    }
}
