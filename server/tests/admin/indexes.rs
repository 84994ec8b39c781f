//! `IndexService`: who may ask what, and what bad requests get. The tests of `milletctl` have pages, fills and drops.

use millet::all::*;
use millet_proto::admin::{
    ChangeIndexRequest, GetStateRequest, IndexBound, IndexName, ListIndexesRequest, QueryIndexRequest,
    grain_service_client::GrainServiceClient, index_service_client::IndexServiceClient,
};
use millet_testkit::until_ok;
use tonic::{Code, Status, transport::Channel};

use crate::{
    admin::admin,
    cluster::{LIMIT, settings},
};

#[derive(Grain)]
struct Runner {
    #[state("laps")]
    #[index(BY_LAPS: u64 = |laps| [*laps], show: String = |laps| format!("{laps} laps"))]
    laps: Persistent<u64>,
}

#[millet::grain(name = "test.Runner", key = text)]
impl Runner {
    async fn finish(&mut self, _: &Ctx<Self>, laps: u64) {
        *self.laps = laps;
    }
}

#[derive(Grain)]
struct LaterRunner {
    #[state("laps")]
    #[index(BY_LAPS: u64 = |laps| [*laps / 2], version = 2)]
    laps: Persistent<u64>,
}

#[millet::grain(name = "test.Runner", key = text)]
impl LaterRunner {
    async fn finish(&mut self, _: &Ctx<Self>, laps: u64) {
        *self.laps = laps;
    }
}

async fn start(
    dir: &tempfile::TempDir,
    permission: &str,
    hosts: fn(NodeBuilder) -> NodeBuilder,
) -> (Node, IndexServiceClient<Channel>) {
    let mut config = settings(dir.path(), "127.0.0.1:0", &[]);
    (config.node.admin_listen, config.node.admin_permission) = ("127.0.0.1:0".into(), permission.into());
    let node = hosts(Node::builder()).config(config).start().await.expect("it starts");
    let indexes = IndexServiceClient::new(admin(&node).await);
    (node, indexes)
}

fn by_laps(version: Option<u32>) -> Option<IndexName> {
    Some(IndexName { r#type: "test.Runner".into(), name: "by_laps".into(), version })
}

fn from(key_json: &str) -> QueryIndexRequest {
    let from = Some(IndexBound { key_json: key_json.into(), is_excluded: false });
    QueryIndexRequest { index: by_laps(None), from, ..Default::default() }
}

fn is_denied<T>(answer: Result<T, Status>) -> bool {
    answer.is_err_and(|status| status.code() == Code::PermissionDenied)
}

#[tokio::test(flavor = "multi_thread")]
async fn whoever_may_read_a_state_may_query_and_no_other() {
    for (permission, may_read, may_refill) in
        [("metrics", false, false), ("view", true, false), ("operate", true, true)]
    {
        let dir = tempfile::tempdir().unwrap();
        let (node, mut indexes) = start(&dir, permission, NodeBuilder::grain::<Runner>).await;
        let state = GrainServiceClient::new(admin(&node).await).get_state(GetStateRequest::default()).await;
        let reads = [
            is_denied(state),
            is_denied(indexes.list_indexes(ListIndexesRequest::default()).await),
            is_denied(indexes.query_index(from("[1]")).await),
            is_denied(indexes.count_index(from("[1]")).await),
        ];
        assert_eq!(reads, [!may_read; 4], "{permission}");
        let change = ChangeIndexRequest { index: by_laps(None) };
        assert_eq!(is_denied(indexes.refill_index(change.clone()).await), !may_refill, "{permission}");
        assert!(is_denied(indexes.drop_index(change).await), "{permission}");
        node.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_request_is_refused_with_its_reason_and_a_drop_takes_only_the_named_version() {
    let dir = tempfile::tempdir().unwrap();
    let (node, indexes) = start(&dir, "destroy", NodeBuilder::grain::<Runner>).await;
    for (name, laps) in [("ann", 4), ("bob", u64::MAX)] {
        let runner = node.get::<RunnerService>(millet::Key::text(name).unwrap());
        until_ok("it is stored", async || runner.finish(laps).await, LIMIT).await;
    }
    let query = async |ask| indexes.clone().query_index(ask).await.map(tonic::Response::into_inner);
    let count = async |ask| indexes.clone().count_index(ask).await.map(tonic::Response::into_inner);
    let highest = format!("[{}]", u64::MAX);
    let found = until_ok("it is filled", async || query(from(&highest)).await, LIMIT).await.entries;
    let found =
        found.iter().map(|entry| (&*entry.key_json, &*entry.grain_key, &entry.row_json, &*entry.shown_json));
    assert_eq!(Vec::from_iter(found), [(&*highest, "bob", &None, r#""18446744073709551615 laps""#)]);
    let cut = count(QueryIndexRequest { limit: 1, ..from("[-1]") }).await.unwrap();
    assert_eq!((cut.count, cut.is_cut), (1, true));

    let named =
        |ty: &str, name: &str| Some(IndexName { r#type: ty.into(), name: name.into(), version: None });
    for (ask, code, says) in [
        (from("1"), Code::InvalidArgument, "is no key"),
        (from("[]"), Code::InvalidArgument, "is no key"),
        (from("[null]"), Code::InvalidArgument, "is no key"),
        (from("[18446744073709551616]"), Code::InvalidArgument, "is no key"),
        (from(&"[".repeat(100_000)), Code::InvalidArgument, "is no key"),
        (from(r#"["4"]"#), Code::InvalidArgument, "have the form of"),
        (from("[4,4]"), Code::InvalidArgument, "have the form of"),
        (QueryIndexRequest { limit: 1025, ..from("[1]") }, Code::InvalidArgument, "1 to 1024"),
        (QueryIndexRequest { cursor: "x".into(), ..from("[1]") }, Code::InvalidArgument, "another query"),
        (QueryIndexRequest::default(), Code::InvalidArgument, "the name of the index"),
        (QueryIndexRequest { index: by_laps(Some(2)), ..from("[1]") }, Code::NotFound, "by_laps (version 1)"),
        (
            QueryIndexRequest { index: named("test.Walker", "by_laps"), ..from("[1]") },
            Code::NotFound,
            "test.Runner",
        ),
        (
            QueryIndexRequest { index: named("test.Runner", &"x".repeat(100_000)), ..from("[1]") },
            Code::NotFound,
            "long",
        ),
    ] {
        let refusal = query(ask).await.unwrap_err();
        assert!(refusal.code() == code && refusal.message().contains(says), "{says}: {refusal}");
    }
    for ask in [
        QueryIndexRequest { limit: 1_000_001, ..from("[1]") },
        QueryIndexRequest { cursor: "x".into(), ..from("[1]") },
    ] {
        assert_eq!(count(ask).await.unwrap_err().code(), Code::InvalidArgument);
    }
    node.shutdown().await;

    let (node, mut indexes) = start(&dir, "destroy", NodeBuilder::grain::<LaterRunner>).await;
    let second = QueryIndexRequest { index: by_laps(Some(2)), ..from("[0]") };
    until_ok("it is filled", async || indexes.clone().query_index(second.clone()).await, LIMIT).await;
    assert_eq!(indexes.query_index(from("[0]")).await.unwrap().get_ref().entries[0].key_json, "[2]");
    let refusal = indexes.drop_index(ChangeIndexRequest { index: by_laps(None) }).await.unwrap_err();
    assert!(refusal.message().contains("several versions"), "{refusal}");
    while !indexes.drop_index(ChangeIndexRequest { index: by_laps(Some(1)) }).await.unwrap().get_ref().is_done
    {
    }
    let left = indexes.list_indexes(ListIndexesRequest::default()).await.unwrap().into_inner().indexes;
    assert_eq!(Vec::from_iter(left.into_iter().map(|status| status.index)), [by_laps(Some(2))]);
    node.shutdown().await;
}
