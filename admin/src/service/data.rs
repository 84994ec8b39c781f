//! `DataService`: lists, exports, imports and erases stored grains. `system-grains/src/data` does the work.

pub(super) mod repair;
pub(super) mod work;

use std::{mem::take, sync::Arc};

use millet_core::{GrainId, GrainType, limits, model::SessionInfo};
use millet_proto::{
    admin::{self, WriteOptions, data_service_server::DataService},
    wire::{InspectExportRequest, InspectListRequest, inspect_data_client::InspectDataClient},
};
use millet_system_grains::data::{DataError, ErasedGrain, ImportOptions};
use tonic::{Code, Request, Response, Status, transport::Channel};

use super::{Admin, Answer, ask_members::type_of, inspect::name_of, write::WriteRequest};

/// A batch of lines, the last of which has the largest value in base64.
pub(super) const IMPORT_BYTES: usize = 2 * limits::STATE_BYTES;
/// A step of an export, with a page of rows whose keys are all escapes.
pub(super) const EXPORT_BYTES: usize = 8 * limits::STATE_BYTES;
/// The grains of a list's page, unless the request says otherwise.
const PAGE_GRAINS: usize = 100;

/// What an erasure does not reach. docs/operate/data.md has the details.
const REMAINS: [&str; 3] = [
    "in the built-in store its bytes stay in logs and snapshots for up to 24 h, and in the engine's free space until that is reused",
    "in PostgreSQL they stay until VACUUM frees their space and it is reused, and as long as their WAL is kept",
    "backups, exports and the built-in store's copy from before `store move` keep them until you delete those",
];

/// Serves `DataService` of the admin API.
pub(super) struct Service(pub(super) Arc<Admin>);

#[tonic::async_trait]
impl DataService for Service {
    async fn list_stored(
        &self,
        request: Request<admin::ListStoredRequest>,
    ) -> Answer<admin::ListStoredResponse> {
        let (admin, request) = (&self.0, request.into_inner());
        let Some(host) = other_host(admin, &request.r#type)? else { return list(admin, request).await };
        let ask = InspectListRequest { cluster: admin.cluster()?.into(), request: Some(request) };
        admin.data_of(&host).list(ask).await.map_err(|status| at(&host, &status))
    }

    async fn export_data(
        &self,
        request: Request<admin::ExportDataRequest>,
    ) -> Answer<admin::ExportDataResponse> {
        let (request, token, asking) = WriteRequest::private(
            "ExportData",
            request,
            |r| named(&mut r.operation_id),
            |r| take(&mut r.token),
        );
        let (admin, request) = (&self.0, admin::ExportDataRequest { token, ..request });
        let act = async {
            let Some(host) = other_host(admin, &request.r#type)? else { return export(admin, request).await };
            let ask = InspectExportRequest { cluster: admin.cluster()?.into(), request: Some(request) };
            admin.data_of(&host).export(ask).await.map_err(|status| at(&host, &status))
        };
        admin.step(asking, Box::pin(act)).await
    }

    async fn import_data(
        &self,
        request: Request<admin::ImportDataRequest>,
    ) -> Answer<admin::ImportDataResponse> {
        let data = |r: &mut admin::ImportDataRequest| (take(&mut r.lines), take(&mut r.token));
        let (request, (lines, token), asking) =
            WriteRequest::private("ImportData", request, |r| named(&mut r.operation_id), data);
        let dry_run = request.dry_run;
        let act = Box::pin(import(&self.0, admin::ImportDataRequest { lines, token, ..request }));
        if dry_run { act.await } else { self.0.step(asking, act).await }
    }

    async fn replace_grain(
        &self,
        request: Request<admin::ReplaceGrainRequest>,
    ) -> Answer<admin::ReplaceGrainResponse> {
        let (request, lines, asking) = WriteRequest::private(
            "ReplaceGrain",
            request,
            |r| named(&mut r.operation_id),
            |r| take(&mut r.lines),
        );
        let dry_run = request.dry_run;
        let act = Box::pin(repair::replace(&self.0, admin::ReplaceGrainRequest { lines, ..request }));
        if dry_run { act.await } else { self.0.step(asking, act).await }
    }

    async fn rename_type(
        &self,
        request: Request<admin::RenameTypeRequest>,
    ) -> Answer<admin::RenameTypeResponse> {
        let (request, asking) = WriteRequest::new("RenameType", request, |r| named(&mut r.operation_id));
        let only_checks = request.remove.is_empty();
        let act = Box::pin(repair::rename(&self.0, request));
        if only_checks { act.await } else { self.0.step(asking, act).await }
    }

    async fn export_work(
        &self,
        request: Request<admin::ExportWorkRequest>,
    ) -> Answer<admin::ExportWorkResponse> {
        let (request, token, asking) = WriteRequest::private(
            "ExportWork",
            request,
            |r| named(&mut r.operation_id),
            |r| take(&mut r.token),
        );
        self.0
            .step(
                asking,
                Box::pin(work::export_at_host(&self.0, admin::ExportWorkRequest { token, ..request })),
            )
            .await
    }

    async fn import_work(
        &self,
        request: Request<admin::ImportWorkRequest>,
    ) -> Answer<admin::ImportWorkResponse> {
        let data = |r: &mut admin::ImportWorkRequest| (take(&mut r.lines), take(&mut r.token));
        let (request, (lines, token), asking) =
            WriteRequest::private("ImportWork", request, |r| named(&mut r.operation_id), data);
        let only_checks = request.pass() == admin::ImportPass::Check;
        let act = Box::pin(work::import(&self.0, admin::ImportWorkRequest { lines, token, ..request }));
        if only_checks { act.await } else { self.0.step(asking, act).await }
    }

    async fn erase_grain(
        &self,
        request: Request<admin::EraseGrainRequest>,
    ) -> Answer<admin::EraseGrainResponse> {
        let (message, asking) = WriteRequest::new("EraseGrain", request, |r| r.options.take());
        refuse_revision(&asking)?;
        let (grain, node) = (self.0.grain_named(message.name)?, self.0.runtime()?.detached());
        require_host(&self.0, &grain.ty)?;
        let dry_run = asking.options.dry_run;
        let act = async move {
            let ends = format!("the activation of {grain} ends in good order, if there is one");
            let removed = match dry_run {
                true => "its states, rows, messages and reminders are removed".to_owned(),
                false => removed(millet_system_grains::data::erase(&node, grain).await.map_err(status)?),
            };
            Ok([ends, removed].into_iter().chain(REMAINS.map(String::from)).collect())
        };
        Ok(Response::new(admin::EraseGrainResponse {
            result: Some(self.0.write_or_plan(asking, act).await?),
        }))
    }
}

impl Admin {
    pub(super) fn data_of(&self, node: &SessionInfo) -> InspectDataClient<Channel> {
        InspectDataClient::new(self.dial.channel(&node.node.peer_addr))
            .max_decoding_message_size(EXPORT_BYTES)
    }
}

/// Lists from this node's stores.
pub(super) async fn list(
    admin: &Admin,
    request: admin::ListStoredRequest,
) -> Answer<admin::ListStoredResponse> {
    let ty = type_of(&admin.directory()?.view(), &request.r#type)?;
    let (stores, page) =
        (millet_system_grains::data::stores(&admin.runtime()?.detached()), request.page.unwrap_or_default());
    let limit = if page.size == 0 { PAGE_GRAINS } else { limits::PAGE_ITEMS.min(page.size as usize) };
    let found = millet_system_grains::data::list(&stores, &ty, &page.token, limit).await.map_err(status)?;
    let shown =
        |(key, states)| admin::StoredGrain { name: Some(name_of(&GrainId { ty: ty.clone(), key })), states };
    let grains = found.grains.into_iter().map(shown).collect();
    Ok(Response::new(admin::ListStoredResponse {
        grains,
        next_token: found.token,
        skipped_stores: stores.skipped(),
    }))
}

/// Exports from this node's stores.
pub(super) async fn export(
    admin: &Admin,
    request: admin::ExportDataRequest,
) -> Answer<admin::ExportDataResponse> {
    let (ty, only) = admin.stored_subject(request.r#type, request.key, &request.token).await?;
    let stores = millet_system_grains::data::stores(&admin.runtime()?.detached());
    let part = millet_system_grains::data::export(&stores, &ty, only.as_ref(), &request.token)
        .await
        .map_err(status)?;
    Ok(Response::new(admin::ExportDataResponse {
        lines: part.lines,
        next_token: part.token,
        states: part.state_count,
        rows: part.row_count,
        changed_tables: part.changed_tables,
        skipped_stores: stores.skipped(),
    }))
}

async fn import(admin: &Admin, request: admin::ImportDataRequest) -> Answer<admin::ImportDataResponse> {
    let admin::ImportDataRequest { lines, token, last, overwrite, unread, dry_run, rewind, .. } = request;
    let (node, view) = (admin.runtime()?.detached(), admin.directory()?.view());
    let kinds = |ty: &GrainType| view.type_row(ty).map(|row| row.keys);
    let options = ImportOptions { overwrite, unread, dry_run, rewind };
    let done = millet_system_grains::data::import(&node, (&lines, last), &token, &kinds, options)
        .await
        .map_err(status)?;
    Ok(Response::new(admin::ImportDataResponse {
        taken_bytes: done.taken_bytes as u64,
        next_token: done.token,
        written: done.written_count,
        unchanged: done.unchanged_count,
        kept: done.kept.iter().map(name_of).collect(),
        counters_kept: done.has_kept_counters,
        rewound: Vec::from_iter(done.rewound),
    }))
}

/// A node that hosts the type, if this one does not. Only its hosts are sure to have all of its stores.
pub(super) fn other_host(admin: &Admin, ty: &str) -> Result<Option<SessionInfo>, Status> {
    let mut hosts = admin.nodes()?;
    hosts.retain(|host| host.node.types.iter().any(|declared| declared.ty.as_str() == ty));
    Ok(hosts.iter().all(|host| host.node.id != admin.node).then(|| hosts.pop()).flatten())
}

pub(super) fn is_hosted(admin: &Admin, ty: &str) -> Result<bool, Status> {
    Ok(admin.nodes()?.iter().flat_map(|host| &host.node.types).any(|declared| declared.ty.as_str() == ty))
}

/// A call to a type without a host would wait for one until its deadline.
pub(super) fn require_host(admin: &Admin, ty: &GrainType) -> Result<(), Status> {
    match is_hosted(admin, ty.as_str())? {
        true => Ok(()),
        false => Err(Status::failed_precondition(format!(
            "no node hosts {ty} now; start one that does, or move its data with `milletctl data rename`"
        ))),
    }
}

fn removed(ErasedGrain { state_count, row_count, message_count, reminder_count, .. }: ErasedGrain) -> String {
    format!(
        "removed: states {state_count}, rows {row_count}, messages {message_count}, reminders {reminder_count}"
    )
}

/// The options of a request that has only an operation id.
pub(super) fn named(operation_id: &mut String) -> Option<WriteOptions> {
    Some(WriteOptions { operation_id: take(operation_id), ..WriteOptions::default() })
}

pub(super) fn refuse_revision(asking: &WriteRequest) -> Result<(), Status> {
    match asking.options.if_revision {
        0 => Ok(()),
        _ => Err(Status::invalid_argument("stored data has no metadata revision: leave if_revision out")),
    }
}

/// Names the node that has answered so.
pub(super) fn at(node: &SessionInfo, status: &Status) -> Status {
    let name = &node.node.name;
    match status.code() {
        Code::Unimplemented => {
            Status::failed_precondition(format!("{name} runs an older build: upgrade it first"))
        }
        _ => millet_proto::status::cause::passed_on(status, format!("{name}: {}", status.message())),
    }
}

pub(super) fn status(error: impl Into<DataError>) -> Status {
    match error.into() {
        DataError::Invalid(why) => Status::invalid_argument(why),
        DataError::Refused(why) => Status::failed_precondition(why),
        error => Status::unavailable(error.to_string()),
    }
}
