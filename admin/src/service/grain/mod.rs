//! `GrainService`: inspects and changes grains.
//!
//! - here: kinds, and everything about one grain.
//! - `list`: lists and counts over nodes.
//! - `writes`: deactivation, migration and release from quarantine.
//! - `state`: stored states.

mod list;
mod state;
mod writes;

pub(super) use list::list;
pub(super) use state::MESSAGE_BYTES;

use std::sync::Arc;

use millet_core::{GrainId, GrainType, KeyKind, model::SessionInfo};
use millet_directory::Owner;
use millet_proto::{
    admin::{self, GrainName, Kind, grain_service_server::GrainService},
    wire::{InspectGrainRequest, InspectGrainResponse},
};
use tonic::{Request, Response, Status};

use super::{
    Admin, Answer,
    ask_members::grain_of,
    inspect::{name_of, ownership},
};

/// The most failures reported for one grain, across all nodes.
const FAILURES: usize = 64;

/// Serves `GrainService` of the admin API.
pub(super) struct Service(pub(super) Arc<Admin>);

#[tonic::async_trait]
impl GrainService for Service {
    async fn list_kinds(&self, _: Request<admin::ListKindsRequest>) -> Answer<admin::ListKindsResponse> {
        let kinds = kinds(&self.0).await?;
        Ok(Response::new(admin::ListKindsResponse { kinds }))
    }

    async fn list_grains(
        &self,
        request: Request<admin::ListGrainsRequest>,
    ) -> Answer<admin::ListGrainsResponse> {
        list(&self.0, request.into_inner(), "").await.map(Response::new)
    }

    async fn count_grains(
        &self,
        request: Request<admin::CountGrainsRequest>,
    ) -> Answer<admin::CountGrainsResponse> {
        list::count(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn get_grain(&self, request: Request<admin::GetGrainRequest>) -> Answer<admin::GetGrainResponse> {
        one(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn deactivate_grain(
        &self,
        request: Request<admin::DeactivateGrainRequest>,
    ) -> Answer<admin::DeactivateGrainResponse> {
        let result = Some(writes::deactivate(&self.0, request).await?);
        Ok(Response::new(admin::DeactivateGrainResponse { result }))
    }

    async fn migrate_grain(
        &self,
        request: Request<admin::MigrateGrainRequest>,
    ) -> Answer<admin::MigrateGrainResponse> {
        let result = Some(writes::migrate(&self.0, request).await?);
        Ok(Response::new(admin::MigrateGrainResponse { result }))
    }

    async fn release_grain(
        &self,
        request: Request<admin::ReleaseGrainRequest>,
    ) -> Answer<admin::ReleaseGrainResponse> {
        let result = Some(writes::release(&self.0, request).await?);
        Ok(Response::new(admin::ReleaseGrainResponse { result }))
    }

    async fn get_state(&self, request: Request<admin::GetStateRequest>) -> Answer<admin::GetStateResponse> {
        state::get(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn set_state(&self, request: Request<admin::SetStateRequest>) -> Answer<admin::SetStateResponse> {
        let result = Some(state::set(&self.0, request).await?);
        Ok(Response::new(admin::SetStateResponse { result }))
    }

    async fn clear_state(
        &self,
        request: Request<admin::ClearStateRequest>,
    ) -> Answer<admin::ClearStateResponse> {
        let result = Some(state::clear(&self.0, request).await?);
        Ok(Response::new(admin::ClearStateResponse { result }))
    }
}

impl Admin {
    /// Parses a grain's name, using the key kind of its type.
    pub(super) fn grain_named(&self, name: Option<GrainName>) -> Result<GrainId, Status> {
        grain_of(&self.directory()?.view(), name.as_ref())
    }

    /// A grain's owner, and the owner's session if the view has it.
    async fn owner(&self, grain: &GrainId) -> Result<Option<(Owner, Option<SessionInfo>)>, Status> {
        let directory = self.directory()?;
        let held = directory.owner(grain).await;
        let held = held.map_err(|e| Status::unavailable(format!("who holds {grain} is not known: {e}")))?;
        self.catch_up(held.map_or(0, |owner| owner.grant.index)).await?;
        let view = directory.view();
        Ok(held.map(|owner| (owner, view.sessions().find(|s| s.id == owner.session).cloned())))
    }
}

async fn kinds(admin: &Admin) -> Result<Vec<Kind>, Status> {
    let (_, counts, _) = admin.node_states().await?;
    let (view, runtime) = (admin.directory()?.view(), admin.runtime()?);
    let nodes = admin.nodes()?;
    let kind = |name: &str| {
        let row = view.type_row(&GrainType::new(name).ok()?)?;
        let (ownership, shards) = ownership(row.ownership);
        let hosts = |s: &&SessionInfo| s.node.types.iter().any(|d| d.ty == row.ty);
        let service = runtime.services().iter().find(|s| s.name == name);
        Some(Kind {
            r#type: name.into(),
            ownership: ownership.into(),
            shards,
            generation: row.generation,
            keys: match row.keys {
                KeyKind::Int => "int".into(),
                KeyKind::Text => "text".into(),
            },
            // Nodes tell each other names of types, not of methods.
            methods: service.iter().flat_map(|s| s.methods).map(|m| m.name.to_owned()).collect(),
            nodes: nodes.iter().filter(hosts).map(|s| s.node.name.clone()).collect(),
            active: counts.iter().find(|c| c.r#type == name).map_or(0, |c| c.active),
        })
    };
    Ok(view.type_names().into_iter().filter_map(kind).collect())
}

async fn one(admin: &Admin, request: admin::GetGrainRequest) -> Result<admin::GetGrainResponse, Status> {
    let grain = admin.grain_named(request.name)?;
    let mut told = admin::GetGrainResponse::default();
    let owner = admin.owner(&grain).await.unwrap_or_else(|status| {
        told.notes.push(status.message().into());
        None
    });
    let ask = InspectGrainRequest {
        cluster: admin.cluster()?.into(),
        name: Some(name_of(&grain)),
        state: request.state,
    };
    let ask = &ask;
    if let Some((owner, node)) = owner {
        told.owner = Some(admin::Owner {
            node: node.as_ref().map_or(0, |s| s.node.id.0),
            node_name: node.as_ref().map_or_else(String::new, |s| s.node.name.clone()),
            session: owner.session.0,
            grant: owner.grant.index,
            generation: owner.grant.generation,
            shard: owner.shard.map(|s| s.0),
        });
        match node {
            Some(node) => {
                let said = admin.ask(&node, |mut c| async move { c.grain(ask.clone()).await }).await;
                add(&mut told, &node, said);
            }
            None => told.notes.push(format!("the node of {} is not known here yet", owner.session)),
        }
    }
    if told.grain.is_none() {
        // No owner reports the grain. Any node may have it in quarantine or know of its failures.
        told = admin::GetGrainResponse { owner: told.owner, notes: told.notes, ..Default::default() };
        for (node, said) in admin.ask_all(|mut c| async move { c.grain(ask.clone()).await }).await? {
            add(&mut told, &node, said);
        }
    }
    told.failures.sort_by_key(|f| f.ago_ms);
    told.failures.truncate(FAILURES);
    told.notes.dedup();
    Ok(told)
}

/// Merges one node's report of a grain into the response.
fn add(told: &mut admin::GetGrainResponse, node: &SessionInfo, said: Result<InspectGrainResponse, Status>) {
    let said = match said {
        Ok(said) => said,
        Err(status) => return told.notes.push(status.message().into()),
    };
    told.failures.extend(said.failures);
    if let Some(mut grain) = said.grain
        && told.grain.is_none()
    {
        (grain.node, grain.node_name) = (node.node.id.0, node.node.name.clone());
        told.grain = Some(grain);
        told.states = said.states;
        told.notes.extend(said.notes);
    }
}
