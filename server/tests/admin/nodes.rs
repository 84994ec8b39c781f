//! Status, nodes, drains, and who may ask.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU64, Ordering},
};

use futures::TryStreamExt;
use millet_proto::{
    admin::{
        DrainNodeRequest, DrainNodeResponse, EvictNodeRequest, GetNodeRequest, GetStatusRequest, Health,
        ListNodesRequest, ListOperationsRequest, UndrainNodeRequest,
        cluster_service_client::ClusterServiceClient, node_service_client::NodeServiceClient,
    },
    wire::{MembersRequest, members_client::MembersClient, meta_client::MetaClient},
};
use millet_testkit::{until_async, until_some};
use tonic::{Code, Request, transport::Channel};

use crate::admin::{admin, dry, once};
use crate::cluster::{BoardService, BumperService, Cluster, CounterService, LIMIT, builder, settings};

async fn drained(
    client: &mut NodeServiceClient<Channel>,
    request: DrainNodeRequest,
) -> Result<DrainNodeResponse, tonic::Status> {
    let lines: Vec<_> = client.drain_node(request).await?.into_inner().try_collect().await?;
    Ok(lines.last().expect("a last line").clone())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_of_a_whole_cluster_names_everyone_and_a_lost_node_degrades_it() {
    let mut cluster = Cluster::start().await;
    for key in 0..20 {
        cluster.nodes[0].get::<BumperService>(key).bump().await.expect("answered");
    }
    let mut client = ClusterServiceClient::new(admin(&cluster.nodes[1]).await);
    let status = client.get_status(GetStatusRequest {}).await.expect("answered").into_inner();
    assert_eq!((status.health(), status.warnings.clone()), (Health::Ok, vec![]));
    assert_eq!((status.nodes.len(), status.members.len(), status.groups.len()), (3, 3, 2));
    assert!(status.nodes.iter().all(|n| n.answers && n.ready && n.member > 0 && n.memory_bytes > 1 << 20));
    let bumpers = status.types.iter().find(|t| t.r#type == "test.Bumper").expect("hosted");
    assert_eq!((bumpers.active, bumpers.ownership.as_str()), (20, "leased"));
    let leases =
        async || client.clone().get_status(GetStatusRequest {}).await.expect("answered").into_inner().leases;
    until_async("this member has applied every lease", async || leases().await == Some(20), LIMIT).await;

    drop(cluster.nodes.pop());
    let lost = async || {
        let status = client.clone().get_status(GetStatusRequest {}).await.expect("answered").into_inner();
        let named = |what: &str| status.warnings.iter().any(|w| w.contains(what));
        status.health() == Health::Degraded && named("does not answer; 0 more may be lost")
    };
    until_async("the lost member is named", lost, LIMIT).await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn status_and_metrics_name_the_build_and_a_refused_data_file() {
    /// Of `[1]`.
    const SHA256: &str = "080a9ed428559ef602668b4c00f114f1a11c3f6b02a435f0bdc154578e4d7f22";
    let dir = tempfile::tempdir().expect("a folder");
    let prices = dir.path().join("prices.json");
    std::fs::write(&prices, "[1]").expect("written");
    let mut config = settings(&dir.path().join("node"), "127.0.0.1:0", &[]);
    config.node.admin_listen = "127.0.0.1:0".into();
    let named = |name| builder(config.clone()).build_name(name).data_file::<Vec<u32>>(&prices);
    let refused = named("two words").start().await.err().expect("refused").to_string();
    assert!(refused.contains("without spaces"), "{refused}");
    let node = named("1.4.2").start().await.expect("starts");
    let client = ClusterServiceClient::new(admin(&node).await);

    std::fs::write(&prices, "[dear]").expect("written");
    let warned = async || {
        let status = client.clone().get_status(GetStatusRequest {}).await.ok()?.into_inner();
        status.warnings.iter().any(|it| it.contains("prices.json, and cannot restart")).then_some(status)
    };
    let status = until_some("the file is named", warned, LIMIT).await;
    let told = &status.nodes[0];
    assert_eq!((status.health(), &*told.build, &*told.files[0].sha256), (Health::Degraded, "1.4.2", SHA256));
    let metrics = crate::observe::scrape(&node).await;
    assert_eq!(metrics.get(r#"millet_build_info{build="1.4.2"}"#), Some(&1.0));
    assert_eq!(
        metrics.get(&format!(r#"millet_data_file_refused{{path="{}"}}"#, prices.display())),
        Some(&1.0)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drained_node_holds_nothing_no_call_fails_and_undrained_it_takes_part_again() {
    let cluster = Cluster::start().await;
    cluster.levelled().await;
    let node = |n: usize| &cluster.nodes[n];
    for key in 0..60 {
        node(0).get::<CounterService>(key).add(1).await.expect("answered");
    }
    let calls = Arc::new((AtomicBool::new(false), AtomicU64::new(0), AtomicU64::new(0)));
    let callers: Vec<_> = (0..8)
        .map(|n| {
            let (counter, calls) = (node(1).get::<CounterService>(n), calls.clone());
            let board = node(1).get::<BoardService>(millet::Key::text(&format!("b{n}")).expect("a key"));
            tokio::spawn(async move {
                while !calls.0.load(Ordering::Relaxed) {
                    counter.add(1).await.expect("no call fails in a drain");
                    board.post().await.expect("nor to a shard");
                    calls.1.fetch_add(1, Ordering::Relaxed);
                }
            })
        })
        .collect();
    let mut client = NodeServiceClient::new(admin(node(1)).await);
    let name = node(0).id().to_string();
    let plan =
        drained(&mut client, DrainNodeRequest { node: name.clone(), options: dry() }).await.expect("a plan");
    let steps = plan.result.expect("a result").steps;
    assert!(steps.iter().any(|s| s.starts_with("test.Board: ")), "{steps:?}");

    let request = DrainNodeRequest { node: name.clone(), options: once("drain-1") };
    let last = drained(&mut client, request.clone()).await.expect("drained");
    assert!(last.result.as_ref().is_some_and(|r| r.done), "{last:?}");
    assert_eq!((last.activations, last.shards), (0, 0), "{last:?}");
    // The same write again is answered and does nothing.
    assert_eq!(drained(&mut client, request).await.expect("known").result, last.result);
    let before = calls.1.load(Ordering::Relaxed);
    until_async("calls go on", async || calls.1.load(Ordering::Relaxed) > before + 100, LIMIT).await;
    let empty = async || millet_directory::Residents::activations(&**node(0).runtime()) == 0;
    until_async("nothing is left but calls that pass through", empty, LIMIT).await;

    let back = UndrainNodeRequest { node: name.clone(), options: once("undrain-1") };
    assert!(client.undrain_node(back).await.expect("taken back").into_inner().result.expect("a result").done);
    let shown = async || {
        let ask = GetNodeRequest { node: name.clone() };
        let shown = client.clone().get_node(ask).await.expect("answered").into_inner();
        !shown.shards.is_empty() && shown.node.is_some_and(|n| n.state == "alive")
    };
    until_async("it gets its share of shards again", shown, LIMIT).await;
    // Held by nobody before: a call through this node prefers it.
    node(0).get::<BumperService>(1_000).bump().await.expect("answered");
    assert!(node(0).runtime().stats().activations > 0);
    calls.0.store(true, Ordering::Relaxed);
    for caller in callers {
        caller.await.expect("no caller failed");
    }
    let mut audit = ClusterServiceClient::new(admin(node(1)).await);
    let record = audit.list_operations(ListOperationsRequest {}).await.expect("answered").into_inner();
    let written: Vec<_> =
        record.operations.iter().map(|o| (o.operation_id.as_str(), o.outcome.as_str())).collect();
    assert_eq!(written, [("drain-1", "ok"), ("undrain-1", "ok")]);
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_node_of_a_type_is_not_drained_and_unknown_names_list_the_known() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = builder(settings(dir.path(), "127.0.0.1:0", &[])).start().await.expect("starts");
    node.ready().await;
    let mut client = NodeServiceClient::new(admin(&node).await);
    let ask = |name: &str| DrainNodeRequest { node: name.into(), options: dry() };
    let refused = drained(&mut client, ask(&node.id().to_string())).await.expect_err("the last one");
    assert_eq!(refused.code(), Code::FailedPrecondition);
    assert!(
        refused.message().contains("test.Board") && refused.message().contains("start another"),
        "{refused}"
    );
    let unknown = drained(&mut client, ask("nobody")).await.expect_err("unknown");
    assert_eq!(unknown.code(), Code::NotFound);
    assert!(unknown.message().contains(&node.id().to_string()), "{unknown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_listener_that_only_shows_changes_nothing_and_serves_no_inner_service() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut config = settings(dir.path(), "127.0.0.1:0", &[]);
    config.node.admin_permission = "view".into();
    let node = builder(config).start().await.expect("starts");
    node.ready().await;
    let channel = admin(&node).await;
    let mut nodes = NodeServiceClient::new(channel.clone());
    assert_eq!(nodes.list_nodes(ListNodesRequest {}).await.expect("a read").into_inner().nodes.len(), 1);
    let name = node.id().to_string();
    let drain = DrainNodeRequest { node: name.clone(), options: dry() };
    let evict = EvictNodeRequest { node: name, options: dry() };
    for refused in [
        nodes.drain_node(drain).await.map(drop).expect_err("an operation"),
        nodes.evict_node(evict).await.map(drop).expect_err("a destruction"),
    ] {
        assert_eq!(refused.code(), Code::PermissionDenied);
        assert!(refused.message().contains("node.admin_permission"), "{refused}");
    }
    MembersClient::new(channel.clone()).status(MembersRequest::default()).await.expect("a read");
    let inner =
        MetaClient::new(channel).status(Request::new(Default::default())).await.expect_err("not here");
    assert_eq!(inner.code(), Code::Unimplemented);
}
