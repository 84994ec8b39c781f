//! The methods of `DataService` that replace a whole grain, and that rename a type.

use futures::future::try_join_all;
use millet_core::{
    Epoch, GrainId, Grant, hash,
    model::{Ownership, SessionInfo},
    store::Token,
};
use millet_proto::admin::{
    Difference, GrainName, RenameTypeRequest, RenameTypeResponse, ReplaceGrainRequest, ReplaceGrainResponse,
};
use millet_system_grains::data::{GrainLines, ImportOptions};
use tonic::{Response, Status};

use super::{require_host, status, work::refuse_old_nodes};
use crate::service::{Admin, Answer, ask_members::type_of, inspect::name_of};

/// The grains that one request of a rename removes.
const REMOVALS: usize = 64;

pub(super) async fn replace(admin: &Admin, request: ReplaceGrainRequest) -> Answer<ReplaceGrainResponse> {
    refuse_old_nodes(admin)?;
    let ReplaceGrainRequest { name, lines, first_line, rewind, unread, dry_run, .. } = request;
    let (grain, node) = (admin.grain_named(name.clone())?, admin.runtime()?.detached());
    require_host(admin, &grain.ty)?;
    let options = ImportOptions { rewind, unread, dry_run, ..ImportOptions::default() };
    let done =
        millet_system_grains::data::replace(&node, grain, GrainLines { text: lines, first_line }, options)
            .await
            .map_err(status)?;
    Ok(Response::new(ReplaceGrainResponse {
        name,
        differences: done.differences.items.into_iter().map(difference).collect(),
        omitted: done.differences.omitted_count,
        not_rewound: done.kept,
    }))
}

pub(in crate::service) fn difference(found: millet_system_grains::data::Difference) -> Difference {
    let millet_system_grains::data::Difference { state, row, path, old, new, is_secret } = found;
    Difference { state, row, path, old, new, secret: is_secret }
}

pub(super) async fn rename(admin: &Admin, request: RenameTypeRequest) -> Answer<RenameTypeResponse> {
    refuse_old_nodes(admin)?;
    if request.remove.len() > REMOVALS {
        return Err(Status::invalid_argument(format!("remove at most {REMOVALS} grains at a time")));
    }
    let (ownership, token) = fence(admin, &request)?;
    let (new, node) = (type_of(&admin.directory()?.view(), &request.new)?, admin.runtime()?.detached());
    let old = type_of(&admin.directory()?.view(), &request.old)?;
    let has_history = request.remove.is_empty()
        && millet_system_grains::data::has_history(&node, &old).await.map_err(status)?;
    let named = |key| admin.grain_named(Some(GrainName { r#type: request.old.clone(), key }));
    let grains = request.remove.into_iter().map(named).collect::<Result<Vec<_>, _>>()?;
    let shard = |grain: &GrainId| match ownership {
        Ownership::Leased => None,
        Ownership::Sharded { shards } => Some(hash::shard_of(hash::grain_hash(grain), shards)),
    };
    let removals = Vec::from_iter(
        grains
            .iter()
            .map(|old| millet_system_grains::data::remove_renamed(&node, old, &new, (shard(old), token))),
    );
    try_join_all(removals).await.map_err(status)?;
    let reminder_roots = millet_system_grains::reminders::roots().map(|root| name_of(&root)).collect();
    Ok(Response::new(RenameTypeResponse { reminder_roots, revision: token.epoch.grant.index, has_history }))
}

/// Checks a rename, and returns the token to write the old type's grains with (D4).
///
/// No session hosts that type at the revision of the check. A grant is an index of the same log, so that revision is
/// above every grant that the type has had, and below every one that a later host gets.
fn fence(
    admin: &Admin,
    RenameTypeRequest { old, new, remove, revision, .. }: &RenameTypeRequest,
) -> Result<(Ownership, Token), Status> {
    let view = admin.directory()?.view();
    let (old_row, new_row) = (view.type_row(&type_of(&view, old)?), view.type_row(&type_of(&view, new)?));
    let (Some(old_row), Some(new_row), Some(own)) = (old_row, new_row, view.session_of(admin.node)) else {
        return Err(Status::unavailable("this node has no session; ask again"));
    };
    let hosts = |session: &SessionInfo, ty: &str| session.node.types.iter().any(|it| it.ty.as_str() == ty);
    let why = if old.starts_with("millet.") || new.starts_with("millet.") {
        "Millet's own types cannot be renamed".into()
    } else if let Some(host) = view.sessions().find(|session| hosts(session, old)) {
        format!("{} still hosts {old}; finish the rollout of the build with the new name", host.node.name)
    } else if old_row.keys != new_row.keys {
        format!("{old} and {new} have different kinds of key; export the data, change it, and import it")
    } else if !hosts(own, new) {
        format!("this node does not host {new}, so it may lack its stores; name one that does with --admin")
    } else {
        let index = if remove.is_empty() { view.revision().0 } else { view.revision().0.min(*revision) };
        let grant = Grant { generation: old_row.generation, index };
        return Ok((
            old_row.ownership,
            Token { epoch: Epoch { grant, activation: u32::MAX }, session: own.id },
        ));
    };
    Err(Status::failed_precondition(why))
}
