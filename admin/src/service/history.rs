//! `HistoryService`: lists, finds, shows, compares and restores. `system-grains/src/data` does the work, on a host of the type.

use std::{mem::take, sync::Arc};

use millet_core::GrainId;
use millet_proto::admin::{self, GrainName, history_point, history_service_server::HistoryService};
use millet_system_grains::data::{
    HistoryOf,
    history::{Cause, Filter, ListedChange, PastValue, Point, RestoreOptions},
};
use tonic::{Request, Response, Status};

use super::{
    Admin, Answer,
    data::{named, refuse_revision, repair::difference, require_host, status},
    inspect::name_of,
    write::WriteRequest,
};

/// The changes that a list looks at, unless the request says otherwise.
const PAGE_CHANGES: usize = 50;

/// Serves `HistoryService` of the admin API.
pub(super) struct Service(pub(super) Arc<Admin>);

#[tonic::async_trait]
impl HistoryService for Service {
    async fn list_changes(
        &self,
        request: Request<admin::ListChangesRequest>,
    ) -> Answer<admin::ListChangesResponse> {
        let admin::ListChangesRequest { name, filter, page } = request.into_inner();
        let admin::Page { size, token } = page.unwrap_or_default();
        let limit = if size == 0 { PAGE_CHANGES } else { millet_core::limits::PAGE_ITEMS.min(size as usize) };
        let listed = self.history(name)?.list(filter_of(filter), token, limit).await.map_err(status)?;
        let changes = listed.changes.into_iter().map(entry).collect();
        Ok(Response::new(admin::ListChangesResponse {
            changes,
            next_token: listed.token,
            retention_ms: listed.keep_ms,
        }))
    }

    async fn find_changed(
        &self,
        request: Request<admin::FindChangedRequest>,
    ) -> Answer<admin::FindChangedResponse> {
        let admin::FindChangedRequest { r#type, filter, token } = request.into_inner();
        // A key that every type has.
        let any = self.history(Some(GrainName { r#type, key: "0".into() }))?;
        let (found, ty) = (any.find(filter_of(filter), token).await.map_err(status)?, &any.1.ty);
        let grains = found.grains.into_iter().map(|grain| admin::ChangedGrain {
            r#type: ty.to_string(),
            key: grain.key.to_string(),
            changes: grain.change_count,
            first_change: grain.first.number,
            first_ms: grain.first.at_ms,
            last_ms: grain.last.at_ms,
        });
        Ok(Response::new(admin::FindChangedResponse {
            grains: grains.collect(),
            next_token: found.token,
            incomplete: found
                .incomplete
                .into_iter()
                .map(|key| name_of(&GrainId::new(ty.clone(), key)))
                .collect(),
            methods: Vec::from_iter(found.methods),
            builds: Vec::from_iter(found.builds),
        }))
    }

    async fn show_past(&self, request: Request<admin::ShowPastRequest>) -> Answer<admin::ShowPastResponse> {
        let (request, token, asking) = WriteRequest::private(
            "ShowPast",
            request,
            |r| named(&mut r.operation_id),
            |r| take(&mut r.token),
        );
        let (history, at) = (self.history(request.name)?, point(request.at)?);
        let act = async { history.show(at, request.state, token).await.map_err(status) };
        let shown = self.0.step(asking, Box::pin(act)).await?;
        let values = shown.values.into_iter().map(|PastValue { state, row, json }| admin::PastValue {
            state,
            row,
            json,
        });
        Ok(Response::new(admin::ShowPastResponse { values: values.collect(), next_token: shown.token }))
    }

    async fn diff_past(&self, request: Request<admin::DiffPastRequest>) -> Answer<admin::DiffPastResponse> {
        let (request, asking) = WriteRequest::new("DiffPast", request, |_| None);
        let (history, from) = (self.history(request.name)?, point(request.from)?);
        let to = request.to.map(|to| point(Some(to))).transpose()?;
        let act = async { history.diff(from, to, request.state).await.map_err(status) };
        let found = self.0.step(asking, Box::pin(act)).await?;
        let differences = found.items.into_iter().map(difference).collect();
        Ok(Response::new(admin::DiffPastResponse { differences, omitted: found.omitted_count }))
    }

    async fn restore_grain(
        &self,
        request: Request<admin::RestoreGrainRequest>,
    ) -> Answer<admin::RestoreGrainResponse> {
        let (request, (), asking) =
            WriteRequest::private("RestoreGrain", request, |r| r.options.take(), |_| ());
        refuse_revision(&asking)?;
        let admin::RestoreGrainRequest { name, at, one_sided, if_change, .. } = request;
        let (history, at, dry_run) = (self.history(name)?, point(at)?, asking.options.dry_run);
        let ends = format!("the activation of {} ends in good order, if there is one", history.1);
        let restored = async move {
            history.restore(at, RestoreOptions { dry_run, one_sided, if_change }).await.map_err(status)
        };
        if !dry_run {
            let act = async move {
                let restored = restored.await?;
                let done = match restored.differences.items.is_empty() {
                    true => "it has these values already".to_owned(),
                    false => format!("it is restored; --before {} undoes that", restored.last_change + 1),
                };
                Ok(vec![ends, done])
            };
            let result = Some(self.0.write(asking, act).await?);
            return Ok(Response::new(admin::RestoreGrainResponse { result, ..Default::default() }));
        }
        let planned = restored.await?;
        Ok(Response::new(admin::RestoreGrainResponse {
            result: Some(
                self.0.planned(&asking, vec![ends, "the difference is stored in one commit".into()])?,
            ),
            differences: planned.differences.items.into_iter().map(difference).collect(),
            omitted: planned.differences.omitted_count,
            kept: planned.kept,
            others: planned.others,
            last_change: planned.last_change,
            with_receipts: planned.with_receipts,
        }))
    }
}

impl Service {
    fn history(&self, name: Option<GrainName>) -> Result<HistoryOf, Status> {
        let grain = self.0.grain_named(name)?;
        require_host(&self.0, &grain.ty)?;
        Ok(HistoryOf(self.0.runtime()?.detached(), grain))
    }
}

fn point(given: Option<admin::HistoryPoint>) -> Result<Point, Status> {
    match given.and_then(|given| given.point) {
        Some(history_point::Point::TimeMs(at_ms)) => Ok(Point::Time(at_ms)),
        Some(history_point::Point::Before(number)) => Ok(Point::Before(number)),
        None => Err(Status::invalid_argument("give a time, or the number of a change")),
    }
}

fn filter_of(given: Option<admin::ChangeFilter>) -> Filter {
    let admin::ChangeFilter { method, build, state, from_ms, to_ms } = given.unwrap_or_default();
    Filter { method, build, state, from_ms, to_ms }
}

fn entry(ListedChange { position, states, entry }: ListedChange) -> admin::HistoryEntry {
    let cause = |cause: Cause| admin::ChangeCause {
        method: cause.method,
        caller: cause.caller.unwrap_or_default(),
        sender: cause.sender.unwrap_or_default(),
        user: cause.user.unwrap_or_default(),
        since_ms: cause.since_ms.unwrap_or(0),
    };
    admin::HistoryEntry {
        number: position.number,
        time_ms: position.at_ms,
        causes: entry.causes.into_iter().map(cause).collect(),
        build: entry.build,
        transaction: entry.transaction.unwrap_or_default(),
        states,
        gaps: entry.gaps,
        partners: entry.partners,
        receivers: entry.receivers,
    }
}
