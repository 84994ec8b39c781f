//! The canned answers about inboxes; see `fake`.

use millet_proto::admin::{inbox_service_server::InboxService, *};
use tonic::{Request, async_trait};

use super::fake::{Answer, Fake, ok, write};

fn inn(key: &str) -> Option<GrainName> {
    Some(GrainName { r#type: "inn".into(), key: key.into() })
}

fn subject(filter: Option<MessageFilter>) -> String {
    let MessageFilter { r#type, key, id } = filter.unwrap_or_default();
    format!("{type} {key:?} {id:?}")
}

#[async_trait]
impl InboxService for Fake {
    /// One inbox in each answer, so that the list has to go on.
    async fn list_inboxes(&self, ask: Request<ListInboxesRequest>) -> Answer<ListInboxesResponse> {
        let (inbox, next_token) = match ask.into_inner().token.is_empty() {
            true => (InboxState { name: inn("7"), due: 1, late_ms: 95_000, timed: 0, parked: 1 }, "inn/7"),
            false => (InboxState { name: inn("3"), timed: 2, ..Default::default() }, ""),
        };
        ok(ListInboxesResponse { inboxes: vec![inbox], next_token: next_token.into() })
    }

    async fn show_inbox(&self, _: Request<ShowInboxRequest>) -> Answer<ShowInboxResponse> {
        let sent = InboxMessage {
            sender: inn("3"),
            method: "charge".into(),
            sent_ms: 1_790_000_000_000,
            ..Default::default()
        };
        let due = InboxMessage {
            id: "now-4".into(),
            state: "due".into(),
            arguments: vec![8, 5].into(),
            ..sent.clone()
        };
        let parked = InboxMessage {
            id: "parked-2".into(),
            state: "parked".into(),
            arguments_json: format!(r#"{{"coins":5,"note":"{}"}}"#, "é".repeat(70)),
            parked_ms: 1_790_000_030_000,
            reason: "refused: closed\u{1b}[2J".into(),
            ..sent
        };
        ok(ShowInboxResponse { messages: vec![due, parked], next_token: "parked-3".into() })
    }

    async fn retry_messages(&self, ask: Request<RetryMessagesRequest>) -> Answer<RetryMessagesResponse> {
        let RetryMessagesRequest { filter, options, any_version } = ask.into_inner();
        ok(RetryMessagesResponse {
            result: write(&(subject(filter) + if any_version { " on any version" } else { "" }), options)?,
        })
    }

    async fn skip_topic_message(
        &self,
        ask: Request<SkipTopicMessageRequest>,
    ) -> Answer<SkipTopicMessageResponse> {
        let SkipTopicMessageRequest { filter, options, offset } = ask.into_inner();
        ok(SkipTopicMessageResponse { result: write(&format!("{} {offset}", subject(filter)), options)? })
    }

    async fn drop_messages(&self, ask: Request<DropMessagesRequest>) -> Answer<DropMessagesResponse> {
        let DropMessagesRequest { filter, options } = ask.into_inner();
        ok(DropMessagesResponse { result: write(&subject(filter), options)? })
    }
}
