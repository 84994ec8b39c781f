//! The canned answers about reminders; see `fake`.

use millet_proto::admin::{reminder_service_server::ReminderService, *};
use tonic::{Request, async_trait};

use super::fake::{Answer, Fake, ok, write};

#[async_trait]
impl ReminderService for Fake {
    /// One grain in each answer, so that the list has to go on.
    async fn list_reminders(&self, ask: Request<ListRemindersRequest>) -> Answer<ListRemindersResponse> {
        let (key, due_in_ms, failures, next_token) =
            if ask.into_inner().token.is_empty() { ("7", -95_000, 4, "1f") } else { ("3", 3_600_000, 0, "") };
        let [r#type, key, name, method, schedule, next_token] =
            ["inn", key, "rent", "charge", "0 6 * * * (UTC)", next_token].map(str::to_owned);
        let rent = ReminderState {
            r#type,
            key,
            name,
            method,
            due_in_ms,
            schedule,
            failures,
            parked: false,
            version: 2,
        };
        let parked = (failures > 0).then(|| ReminderState {
            name: "tax".into(),
            failures: 0,
            parked: true,
            ..rent.clone()
        });
        let reminders = parked.into_iter().chain([rent]).collect();
        ok(ListRemindersResponse { reminders, next_token })
    }

    async fn retry_reminders(&self, ask: Request<RetryRemindersRequest>) -> Answer<RetryRemindersResponse> {
        let RetryRemindersRequest { filter, options, any_version } = ask.into_inner();
        let ReminderFilter { r#type, key, name } = filter.unwrap_or_default();
        ok(RetryRemindersResponse {
            result: write(&format!("{type} {key:?} {name:?} {any_version}"), options)?,
        })
    }

    async fn cancel_reminders(
        &self,
        ask: Request<CancelRemindersRequest>,
    ) -> Answer<CancelRemindersResponse> {
        let CancelRemindersRequest { filter, options } = ask.into_inner();
        let ReminderFilter { r#type, key, name } = filter.unwrap_or_default();
        ok(CancelRemindersResponse { result: write(&format!("{type} {key:?} {name:?}"), options)? })
    }
}
