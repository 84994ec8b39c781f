//! The methods of `DataService` for reminders and messages.

use millet_core::{GrainType, Service as _, offer::Offer};
use millet_proto::{
    admin::{ExportWorkRequest, ExportWorkResponse, ImportPass, ImportWorkRequest, ImportWorkResponse},
    wire::InspectExportWorkRequest,
};
use millet_system_grains::{
    data::{Pass, WorkCounts, WorkOptions},
    reminders::PageService,
};
use tonic::{Response, Status};

use super::{at, other_host, status};
use crate::service::{Admin, Answer};

/// A node that hosts grains answers, if there is one: a member may have another store.
pub(super) async fn export_at_host(admin: &Admin, request: ExportWorkRequest) -> Answer<ExportWorkResponse> {
    refuse_old_nodes(admin)?;
    let nodes = admin.nodes()?;
    let hosted =
        nodes.iter().flat_map(|host| &host.node.types).filter(|declared| !Offer::is_named(&declared.ty));
    let ty = hosted
        .map(|declared| declared.ty.as_str())
        .max_by_key(|ty| (*ty == request.r#type, *ty == PageService::NAME));
    let Some(host) = other_host(admin, ty.unwrap_or_default())? else { return export(admin, request).await };
    let ask = InspectExportWorkRequest { cluster: admin.cluster()?.into(), request: Some(request) };
    admin.data_of(&host).export_work(ask).await.map_err(|status| at(&host, &status))
}

/// Exports from this node's store.
pub(in crate::service) async fn export(
    admin: &Admin,
    request: ExportWorkRequest,
) -> Answer<ExportWorkResponse> {
    let ExportWorkRequest { r#type, key, token, .. } = request;
    let of = match key {
        None if r#type.is_empty() => None,
        key => Some(admin.stored_subject(r#type, key, &token).await?),
    };
    let stores = millet_system_grains::data::stores(&admin.runtime()?.detached());
    let part = millet_system_grains::data::export_work(&stores, of, admin.cluster()?, &token)
        .await
        .map_err(status)?;
    Ok(Response::new(ExportWorkResponse {
        lines: part.lines,
        next_token: part.token,
        reminders: part.reminder_count,
        messages: part.message_count,
    }))
}

pub(super) async fn import(admin: &Admin, request: ImportWorkRequest) -> Answer<ImportWorkResponse> {
    refuse_old_nodes(admin)?;
    let pass = match request.pass() {
        ImportPass::Unspecified => return Err(Status::invalid_argument("name the pass")),
        ImportPass::Check => Pass::Check,
        ImportPass::Store => Pass::Store,
        ImportPass::Start => Pass::Start,
    };
    let ImportWorkRequest { lines, token, overwrite, rerun, .. } = request;
    let (node, view) = (admin.runtime()?.detached(), admin.directory()?.view());
    let kinds = |ty: &GrainType| view.type_row(ty).map(|row| row.keys);
    let options = WorkOptions { pass, overwrite, rerun };
    let done =
        millet_system_grains::data::import_work(&node, (&lines, &token), admin.cluster()?, &kinds, options)
            .await
            .map_err(status)?;
    let (taken_bytes, WorkCounts { written, unchanged, finished, skipped }) =
        (done.taken_bytes as u64, done.counts);
    Ok(Response::new(ImportWorkResponse {
        taken_bytes,
        next_token: done.token,
        written,
        unchanged,
        finished,
        skipped,
    }))
}

/// With the code that such a node would answer itself.
pub(super) fn refuse_old_nodes(admin: &Admin) -> Result<(), Status> {
    match admin.runtime()?.detached().has_old_nodes() {
        true => Err(Status::unimplemented("a node runs a build before 0.1.2: upgrade all nodes first")),
        false => Ok(()),
    }
}
