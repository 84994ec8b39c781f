//! `ManifestService`: the manifests of the builds that run, for the check of a new one.

use std::{collections::BTreeSet, sync::Arc};

use futures::{StreamExt as _, stream};
use millet_core::model::SessionInfo;
use millet_proto::{
    admin::{
        ListManifestsRequest, ListManifestsResponse,
        manifest_service_server::{ManifestService, ManifestServiceServer},
    },
    wire::{
        InspectNodeRequest,
        inspect_manifest_client::InspectManifestClient,
        inspect_manifest_server::{InspectManifest, InspectManifestServer},
    },
};
use millet_runtime::declared::ManifestJson;
use tonic::{Request, Response, Status};

use super::{
    Admin, Answer,
    data::{EXPORT_BYTES, at},
    inspect::Service,
    peers::{AT_ONCE, NODE_TIMEOUT},
};

impl Admin {
    pub(super) fn manifest_service(self: &Arc<Self>) -> ManifestServiceServer<Service> {
        ManifestServiceServer::new(Service(self.clone()))
    }

    pub(super) fn inspect_manifest(self: &Arc<Self>) -> InspectManifestServer<Service> {
        InspectManifestServer::new(Service(self.clone()))
    }

    /// The manifests of all other nodes.
    #[doc(hidden)]
    pub async fn other_manifests(&self) -> Result<ListManifestsResponse, Status> {
        let (_turn, mut nodes) = (self.fan_out()?, self.nodes()?);
        nodes.retain(|session| session.node.id != self.node);
        let ask = |node| async move { self.manifest_of(&node).await.map_err(|status| at(&node, &status)) };
        let mut answers = stream::iter(nodes).map(ask).buffered(AT_ONCE);
        let (mut manifests, mut missing) = (BTreeSet::new(), Vec::new());
        while let Some(answer) = answers.next().await {
            match answer {
                Ok(answer) => manifests.extend(answer.into_inner().manifests),
                Err(status) => missing.push(status.message().into()),
            }
        }
        Ok(ListManifestsResponse { manifests: Vec::from_iter(manifests), missing })
    }

    async fn manifest_of(&self, node: &SessionInfo) -> Answer<ListManifestsResponse> {
        let client = InspectManifestClient::new(self.dial.channel(&node.node.peer_addr));
        let request = InspectNodeRequest { cluster: self.cluster()?.into(), ..Default::default() };
        let answer = tokio::time::timeout(
            NODE_TIMEOUT,
            client.max_decoding_message_size(EXPORT_BYTES).manifest(request),
        )
        .await;
        answer.map_err(|_| Status::deadline_exceeded(format!("no answer within {NODE_TIMEOUT:?}")))?
    }

    /// The first request runs users' code, which must not delay the network's threads.
    async fn own_manifest(&self) -> Result<String, Status> {
        let none = || Status::unavailable("this node has made no manifest");
        let make = self.runtime()?.resource::<ManifestJson>().ok_or_else(none)?;
        let (made, json) = tokio::sync::oneshot::channel();
        self.world.spawner.spawn("manifest", Box::pin(async move { drop(made.send(make.0())) }));
        json.await.map_err(|_| none())
    }
}

#[tonic::async_trait]
impl ManifestService for Service {
    async fn list_manifests(&self, _: Request<ListManifestsRequest>) -> Answer<ListManifestsResponse> {
        // Without its cluster's view, this node would report that there is nothing to compare.
        if let Some(why) = self.0.directory()?.waits_for() {
            return Err(Status::unavailable(format!("this node is not ready: {why}")));
        }
        let (mut all, own) = (self.0.other_manifests().await?, self.0.own_manifest().await?);
        if !all.manifests.contains(&own) {
            all.manifests.push(own);
        }
        Ok(Response::new(all))
    }
}

#[tonic::async_trait]
impl InspectManifest for Service {
    async fn manifest(&self, request: Request<InspectNodeRequest>) -> Answer<ListManifestsResponse> {
        self.check(&request.get_ref().cluster)?;
        Ok(Response::new(ListManifestsResponse {
            manifests: vec![self.0.own_manifest().await?],
            missing: Vec::new(),
        }))
    }
}
