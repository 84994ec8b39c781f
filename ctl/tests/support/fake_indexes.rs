//! The canned answers about indexes; see `fake`.

use millet_proto::admin::{index_service_server::IndexService, *};
use tonic::{Request, Status, async_trait};

use super::fake::{Answer, Fake, ok};

fn index(name: &str, version: u32, phase: IndexPhase) -> IndexStatus {
    IndexStatus {
        index: Some(IndexName { r#type: "inn".into(), name: name.into(), version: Some(version) }),
        state: "guests".into(),
        phase: phase.into(),
        read_count: 4096,
        used_ms: 1_700_000_000_000,
        ..Default::default()
    }
}

/// Its projection tries to clear a terminal.
fn entry(key: &str, grain: &str) -> IndexEntry {
    IndexEntry {
        key_json: key.into(),
        grain_key: grain.into(),
        row_json: Some("[1]".into()),
        shown_json: "\"\u{9b}2J\"".into(),
    }
}

#[async_trait]
impl IndexService for Fake {
    async fn list_indexes(&self, _: Request<ListIndexesRequest>) -> Answer<ListIndexesResponse> {
        let indexes = vec![
            IndexStatus { is_unique: true, ..index("by_name", 1, IndexPhase::Ready) },
            IndexStatus {
                marked_keys: vec!["7".into(), "8".into()],
                ..index("by_room", 1, IndexPhase::Repairing)
            },
            IndexStatus { reached_key: Some("\u{1b}[2J".into()), ..index("by_room", 2, IndexPhase::Filling) },
        ];
        ok(ListIndexesResponse { indexes })
    }

    /// Each page has one entry. Grain 7 is on two of them.
    async fn query_index(&self, ask: Request<QueryIndexRequest>) -> Answer<QueryIndexResponse> {
        let (entry, next) = match &*ask.get_ref().cursor {
            "" => (entry(r#"["ada"]"#, "7"), "-second"),
            "-second" => (entry(r#"["bob"]"#, "8"), "third"),
            "third" => (entry(r#"["cy"]"#, "7"), ""),
            _ => return Err(Status::invalid_argument("the cursor is of another query")),
        };
        ok(QueryIndexResponse { entries: vec![entry], next_cursor: next.into() })
    }

    async fn count_index(&self, ask: Request<QueryIndexRequest>) -> Answer<CountIndexResponse> {
        let is_cut = ask.get_ref().from.is_none();
        ok(CountIndexResponse { count: if is_cut { 1_000_000 } else { 3 }, is_cut })
    }

    async fn refill_index(&self, _: Request<ChangeIndexRequest>) -> Answer<ChangeIndexResponse> {
        ok(ChangeIndexResponse { is_done: true })
    }

    async fn drop_index(&self, _: Request<ChangeIndexRequest>) -> Answer<ChangeIndexResponse> {
        ok(ChangeIndexResponse { is_done: true })
    }
}
