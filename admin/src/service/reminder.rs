//! `ReminderService`: lists, retries and cancels reminders, also of grains that cannot run.

use std::{sync::Arc, time::SystemTime};

use millet_core::{GrainType, Key, KeyKind, PlatformError};
use millet_proto::admin::{self, ReminderFilter, ReminderState, reminder_service_server::ReminderService};
use millet_system_grains::reminders::{Found, Search, Wanted};
use tonic::{Request, Response, Status};

use super::{Admin, Answer, write::WriteRequest};

/// Serves `ReminderService` of the admin API.
pub(super) struct Service(pub(super) Arc<Admin>);

#[tonic::async_trait]
impl ReminderService for Service {
    async fn list_reminders(
        &self,
        request: Request<admin::ListRemindersRequest>,
    ) -> Answer<admin::ListRemindersResponse> {
        let admin::ListRemindersRequest { filter, token } = request.into_inner();
        let mut search = self.search(filter.unwrap_or_default(), &token)?;
        let found = search.step().await.map_err(unavailable)?;
        let now_ms = self.0.runtime()?.detached().clock().wall_ms();
        let reminders = found.into_iter().map(|found| shown(found, now_ms)).collect();
        Ok(Response::new(admin::ListRemindersResponse { reminders, next_token: search.token() }))
    }

    async fn cancel_reminders(
        &self,
        request: Request<admin::CancelRemindersRequest>,
    ) -> Answer<admin::CancelRemindersResponse> {
        let (message, asking) = WriteRequest::new("CancelReminders", request, |r| r.options.take());
        let act = cancel(self.search_to_write(message.filter, &asking)?, asking.options.dry_run);
        let result = Some(self.0.write_or_plan(asking, act).await?);
        Ok(Response::new(admin::CancelRemindersResponse { result }))
    }

    async fn retry_reminders(
        &self,
        request: Request<admin::RetryRemindersRequest>,
    ) -> Answer<admin::RetryRemindersResponse> {
        let (message, asking) = WriteRequest::new("RetryReminders", request, |r| r.options.take());
        let search = self.search_to_write(message.filter, &asking)?;
        let act = retry(search, message.any_version, asking.options.dry_run);
        let result = Some(self.0.write_or_plan(asking, act).await?);
        Ok(Response::new(admin::RetryRemindersResponse { result }))
    }
}

impl Service {
    fn search_to_write(
        &self,
        filter: Option<ReminderFilter>,
        asking: &WriteRequest,
    ) -> Result<Search, Status> {
        let Some(filter) = filter.filter(|filter| !filter.r#type.is_empty()) else {
            return Err(Status::invalid_argument("name the grain type of the reminders"));
        };
        if asking.options.if_revision != 0 {
            return Err(Status::invalid_argument(
                "reminders have no metadata revision: leave if_revision out",
            ));
        }
        self.search(filter, "")
    }

    fn search(&self, filter: ReminderFilter, token: &str) -> Result<Search, Status> {
        let invalid = |why: String| Status::invalid_argument(why);
        let ty = (!filter.r#type.is_empty()).then(|| GrainType::new(&filter.r#type));
        let ty = ty.transpose().map_err(|e| invalid(e.to_string()))?;
        // The type may no longer exist, so its key kind is unknown. Try both kinds.
        let keys = match &filter.key {
            None => Vec::new(),
            Some(_) if ty.is_none() => return Err(invalid("a key needs its grain type".into())),
            Some(key) => {
                let text = Key::text(key).map_err(|e| invalid(e.to_string()))?;
                Key::parse(KeyKind::Int, key).into_iter().chain([text]).collect()
            }
        };
        Search::new(self.0.runtime()?.detached(), Wanted { ty, keys, name: filter.name }, token)
            .ok_or_else(|| invalid("this token is not from a list of reminders; begin without one".into()))
    }
}

async fn cancel(mut search: Search, is_dry_run: bool) -> Result<Vec<String>, Status> {
    let mut cancelled = 0_u64;
    while !search.token().is_empty() {
        for found in search.step().await.map_err(unavailable)? {
            cancelled += u64::from(is_dry_run || search.cancel(&found).await.map_err(unavailable)?);
        }
    }
    Ok(vec![format!("reminders that are cancelled: {cancelled}")])
}

async fn retry(mut search: Search, any_version: bool, is_dry_run: bool) -> Result<Vec<String>, Status> {
    let mut retried = 0_u64;
    while !search.token().is_empty() {
        for found in search.step().await.map_err(unavailable)? {
            if found.is_parked || found.failures > 0 || (any_version && found.version != Some(1)) {
                retried +=
                    u64::from(is_dry_run || search.retry(&found, any_version).await.map_err(unavailable)?);
            }
        }
    }
    let how = if any_version { "on any version" } else { "again" };
    Ok(vec![format!("reminders that run {how}: {retried}")])
}

fn shown(Found { grain, info, failures, is_parked, version, .. }: Found, now_ms: u64) -> ReminderState {
    let due_ms = info.due.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_millis();
    let schedule = match (info.every, info.cron) {
        (Some(period), _) => format!("every {period:?}"),
        (None, Some((text, zone))) => format!("{text} ({zone})"),
        (None, None) => "once".into(),
    };
    ReminderState {
        r#type: grain.ty.to_string(),
        key: grain.key.to_string(),
        name: info.name,
        method: info.method,
        due_in_ms: i64::try_from(due_ms).unwrap_or(i64::MAX) - now_ms.cast_signed(),
        schedule,
        failures,
        parked: is_parked,
        version: version.unwrap_or_default(),
    }
}

fn unavailable(error: PlatformError) -> Status {
    Status::unavailable(error.to_string())
}
