//! `PlacementService`: the owners and history of leases and shards, and shard moves.

use std::sync::Arc;

use millet_core::{
    Grant, ShardId,
    hash::{grain_hash, shard_of},
    model::{Ownership, ShardState},
};
use millet_directory::{Liveness, View};
use millet_proto::admin::{self, Owner, ShardInfo, placement_service_server::PlacementService};
use tonic::{Request, Response, Status};

use super::{
    Admin, Answer,
    ask_members::{grain_of, refused_by, type_of},
    moves::{ShardMove, handed_over},
    write::WriteRequest,
};

/// Serves `PlacementService` of the admin API.
pub(super) struct Service(pub(super) Arc<Admin>);

#[tonic::async_trait]
impl PlacementService for Service {
    async fn get_owner(&self, request: Request<admin::GetOwnerRequest>) -> Answer<admin::GetOwnerResponse> {
        let view = self.0.directory()?.view();
        let grain = grain_of(&view, request.into_inner().name.as_ref())?;
        let row = view.type_row(&grain.ty).ok_or_else(|| Status::not_found("its type has just gone"))?;
        let (ownership, _) = super::inspect::ownership(row.ownership);
        let owner = match row.ownership {
            Ownership::Sharded { shards } => {
                let shard = shard_of(grain_hash(&grain), shards);
                view.shard_holder(&grain.ty, shard).map(|(held, grant)| Owner {
                    node: held.node.id.0,
                    node_name: held.node.name.clone(),
                    session: held.id.0,
                    grant: grant.index,
                    generation: grant.generation,
                    shard: Some(shard.0),
                })
            }
            Ownership::Leased => self.0.holder(&grain).await?.map(|held| {
                let Grant { generation, index } = held.grant;
                let (node, node_name) = self.0.name_of(held.session).unwrap_or((held.node, String::new()));
                Owner {
                    node: node.0,
                    node_name,
                    session: held.session.0,
                    grant: index,
                    generation,
                    shard: None,
                }
            }),
        };
        // A lease is read from the members, and may be newer than the view.
        let revision = view.revision().0.max(owner.as_ref().map_or(0, |owner| owner.grant));
        Ok(Response::new(admin::GetOwnerResponse { owner, ownership: ownership.into(), revision }))
    }

    async fn list_leases(&self, _: Request<admin::ListLeasesRequest>) -> Answer<admin::ListLeasesResponse> {
        let told = self.0.leases(&[]).await?;
        Ok(Response::new(admin::ListLeasesResponse {
            counts: told.counts,
            revision: told.revision,
            dead_rows: told.dead_rows,
        }))
    }

    async fn get_lease_history(
        &self,
        request: Request<admin::GetLeaseHistoryRequest>,
    ) -> Answer<admin::GetLeaseHistoryResponse> {
        let view = self.0.directory()?.view();
        let name = request.into_inner().name;
        let grain = grain_of(&view, name.as_ref())?;
        if let Some(row) = view.type_row(&grain.ty)
            && let Ownership::Sharded { shards } = row.ownership
        {
            let text = format!(
                "{} is sharded: {grain} is in shard {} and has no lease of its own (milletctl stub list {})",
                grain.ty,
                shard_of(grain_hash(&grain), shards).0,
                grain.ty
            );
            return Err(Status::failed_precondition(text));
        }
        self.0.lease_history(&name.unwrap_or_default()).await.map(Response::new)
    }

    async fn check_leases(
        &self,
        _: Request<admin::CheckLeasesRequest>,
    ) -> Answer<admin::CheckLeasesResponse> {
        super::check::check(&self.0).await.map(Response::new)
    }

    async fn list_shards(
        &self,
        request: Request<admin::ListShardsRequest>,
    ) -> Answer<admin::ListShardsResponse> {
        // Read the pins first, so that the view is as new as they are.
        let pins = self.0.pins().await;
        let (view, only) = (self.0.directory()?.view(), request.into_inner().r#type);
        if !only.is_empty() {
            type_of(&view, &only)?;
        }
        let named = view.type_names().into_iter().filter(|name| only.is_empty() || *name == only);
        let mut shards: Vec<_> = named.flat_map(|name| shards_of(&view, name)).collect();
        let mut notes = Vec::new();
        let former_counts = pins.as_ref().map(|pins| pins.former_counts(&only)).unwrap_or_default();
        match pins {
            Ok(pins) => pins.note(&mut shards),
            Err(status) => notes.push(format!("pins are not shown: {}", status.message())),
        }
        Ok(Response::new(admin::ListShardsResponse {
            shards,
            revision: view.revision().0,
            notes,
            former_counts,
        }))
    }

    async fn plan_ring(&self, request: Request<admin::PlanRingRequest>) -> Answer<admin::PlanRingResponse> {
        super::ring::plan(&self.0, &request.into_inner()).await.map(Response::new)
    }

    async fn move_shard(
        &self,
        request: Request<admin::MoveShardRequest>,
    ) -> Answer<admin::MoveShardResponse> {
        let (message, asking) = WriteRequest::new("MoveShard", request, |r| r.options.take());
        let admin = &self.0;
        let result = if asking.options.dry_run {
            let wish = ShardMove::of_move(admin, &message, asking.options.if_revision)?;
            let steer = admin.steer()?.if_revision(asking.options.if_revision);
            steer.move_shard(&wish.ty, wish.shard, wish.to, true).await.map_err(|e| refused_by(&steer, e))?;
            admin.planned(&asking, wish.steps)?
        } else {
            let (acting, if_revision) = (admin.clone(), asking.options.if_revision);
            // Plan inside the write: by the time of a repeated request, the shard has moved.
            let act = async move {
                let wish = ShardMove::of_move(&acting, &message, if_revision)?;
                let steer = acting.steer()?.if_revision(if_revision);
                steer
                    .move_shard(&wish.ty, wish.shard, wish.to, false)
                    .await
                    .map_err(|e| refused_by(&steer, e))?;
                handed_over(&acting, &wish).await?;
                Ok(wish.steps)
            };
            admin.write(asking, act).await?
        };
        Ok(Response::new(admin::MoveShardResponse { result: Some(result) }))
    }

    async fn pin_shard(&self, request: Request<admin::PinShardRequest>) -> Answer<admin::PinShardResponse> {
        let result = super::pins::pin(&self.0, request).await?;
        Ok(Response::new(admin::PinShardResponse { result: Some(result) }))
    }

    async fn unpin_shard(
        &self,
        request: Request<admin::UnpinShardRequest>,
    ) -> Answer<admin::UnpinShardResponse> {
        let result = super::pins::unpin(&self.0, request).await?;
        Ok(Response::new(admin::UnpinShardResponse { result: Some(result) }))
    }

    async fn rebalance_shards(
        &self,
        request: Request<admin::RebalanceShardsRequest>,
    ) -> Answer<admin::RebalanceShardsResponse> {
        let result = super::rebalance::rebalance(&self.0, request).await?;
        Ok(Response::new(admin::RebalanceShardsResponse { result: Some(result) }))
    }

    async fn reshard(&self, request: Request<admin::ReshardRequest>) -> Answer<admin::ReshardResponse> {
        let result = super::reshard::reshard(&self.0, request).await?;
        Ok(Response::new(admin::ReshardResponse { result: Some(result) }))
    }
}

/// The rows of one type; none for leased ones.
fn shards_of(view: &View, name: &str) -> Vec<ShardInfo> {
    let Ok(ty) = type_of(view, name) else { return Vec::new() };
    let Some(row) = view.type_row(&ty) else { return Vec::new() };
    let Ownership::Sharded { shards } = row.ownership else { return Vec::new() };
    let named = |session| match view.session_state(session) {
        Liveness::Alive(info) => Some((info.node.id.0, info.node.name.clone())),
        Liveness::Ended | Liveness::Newer => None,
    };
    let info = |n| {
        let state = view.shard(&ty, ShardId(n));
        let of = state.holder().and_then(|(session, grant)| Some((named(session)?, grant)));
        let (text, to) = match (state, &of) {
            // A holder whose session has ended holds nothing.
            (_, None) => ("free", None),
            (ShardState::Assigned { .. } | ShardState::Free, _) => ("assigned", None),
            (ShardState::Revoking { session, to, .. }, _) => {
                ("revoking", named(to).filter(|_| to != session))
            }
        };
        let (grant, (node, node_name)) = of.map_or_else(Default::default, |(of, grant)| (grant.index, of));
        ShardInfo {
            r#type: name.into(),
            shard: n,
            state: text.into(),
            node,
            node_name,
            grant,
            to_name: to.map(|(_, name)| name).unwrap_or_default(),
            generation: row.generation,
            pinned_to: String::new(),
        }
    };
    (0..shards).map(info).collect()
}
