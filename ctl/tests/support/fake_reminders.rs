//! The canned answers about reminders; see `fake`.

use millet_proto::admin::{reminder_service_server::ReminderService, *};
use tonic::{Request, async_trait};

use super::fake::{Answer, Fake, ok, write};

#[async_trait]
impl ReminderService for Fake {
    /// One reminder in each answer, so that the list has to go on.
    async fn list_reminders(&self, ask: Request<ListRemindersRequest>) -> Answer<ListRemindersResponse> {
        let (key, due_in_ms, failures, next_token) =
            if ask.into_inner().token.is_empty() { ("7", -95_000, 4, "1f") } else { ("3", 3_600_000, 0, "") };
        let [r#type, key, name, method, schedule, next_token] =
            ["inn", key, "rent", "charge", "0 6 * * * (UTC)", next_token].map(str::to_owned);
        let reminders = vec![ReminderState { r#type, key, name, method, due_in_ms, schedule, failures }];
        ok(ListRemindersResponse { reminders, next_token })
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
