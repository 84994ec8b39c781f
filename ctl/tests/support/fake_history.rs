//! The canned answers about history; see `fake`.

use millet_proto::admin::{history_service_server::HistoryService, *};
use tonic::{Request, async_trait};

use super::fake::{Answer, Fake, ok, write};

const THEN_MS: u64 = 1_790_000_000_000;

fn differences() -> Vec<Difference> {
    let (old, new) = (Some("20".into()), Some("10".into()));
    vec![Difference { state: "till".into(), path: ".coins".into(), old, new, ..Default::default() }]
}

#[async_trait]
impl HistoryService for Fake {
    async fn list_changes(&self, _: Request<ListChangesRequest>) -> Answer<ListChangesResponse> {
        let entry = |number| HistoryEntry {
            number,
            time_ms: THEN_MS,
            states: vec!["till".into()],
            ..Default::default()
        };
        let cause = ChangeCause {
            method: "charge".into(),
            caller: "inn/3".into(),
            user: "ann\u{1b}[2J".into(),
            ..Default::default()
        };
        let change = HistoryEntry {
            causes: vec![cause],
            build: "1.4.2".into(),
            partners: vec!["inn/3".into()],
            ..entry(2)
        };
        let changes = vec![change, HistoryEntry { gaps: vec!["till".into()], ..entry(1) }];
        ok(ListChangesResponse { changes, next_token: String::new(), retention_ms: 86_400_000 })
    }

    /// One grain in each answer, so that the search has to go on.
    async fn find_changed(&self, ask: Request<FindChangedRequest>) -> Answer<FindChangedResponse> {
        let FindChangedRequest { r#type, token, .. } = ask.into_inner();
        let (key, next_token) = if token.is_empty() { ("7", "more") } else { ("a/b\n", "") };
        let incomplete =
            Vec::from_iter((r#type == "old").then(|| GrainName { r#type: r#type.clone(), key: key.into() }));
        let grain = ChangedGrain {
            r#type,
            key: key.into(),
            changes: 3,
            first_change: 2,
            first_ms: THEN_MS,
            last_ms: THEN_MS + 5000,
        };
        ok(FindChangedResponse {
            grains: vec![grain],
            next_token: next_token.into(),
            incomplete,
            ..Default::default()
        })
    }

    async fn show_past(&self, _: Request<ShowPastRequest>) -> Answer<ShowPastResponse> {
        let value = |[state, row, json]: [&str; 3]| PastValue {
            state: state.into(),
            row: row.into(),
            json: json.into(),
        };
        let values = [["guests", "[4]", r#""ann""#], ["till", "", r#"{"coins":10}"#]].map(value);
        ok(ShowPastResponse { values: values.into(), next_token: String::new() })
    }

    async fn diff_past(&self, _: Request<DiffPastRequest>) -> Answer<DiffPastResponse> {
        ok(DiffPastResponse { differences: differences(), omitted: 2 })
    }

    async fn restore_grain(&self, ask: Request<RestoreGrainRequest>) -> Answer<RestoreGrainResponse> {
        let RestoreGrainRequest { at, options, .. } = ask.into_inner();
        ok(RestoreGrainResponse {
            result: write(&format!("{:?}", at.unwrap_or_default().point), options)?,
            differences: differences(),
            omitted: 0,
            kept: vec!["receipts".into()],
            others: vec!["inn/3".into()],
            last_change: 2,
            with_receipts: vec![2],
        })
    }
}
