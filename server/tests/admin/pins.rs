//! Pinned shards and evening out by hand, on whole nodes.

use millet::Node;
use millet_proto::admin::{
    PinShardRequest, RebalanceShardsRequest, ShardInfo, UnpinShardRequest, WriteOptions, WriteResult,
    placement_service_client::PlacementServiceClient,
};
use millet_testkit::until_async;
use tonic::{Code, Status, transport::Channel};

use crate::admin::{
    dry, once,
    placement::{placement, settled, shards},
};
use crate::cluster::{BoardService, Cluster, LIMIT};

type Client = PlacementServiceClient<Channel>;

async fn pin(
    client: &mut Client,
    shard: u32,
    to: &str,
    options: Option<WriteOptions>,
) -> Result<WriteResult, Status> {
    let ask = PinShardRequest { r#type: "test.Board".into(), shard, to: to.into(), options };
    Ok(client.pin_shard(ask).await?.into_inner().result.expect("a result"))
}

async fn unpin(
    client: &mut Client,
    shard: u32,
    options: Option<WriteOptions>,
) -> Result<WriteResult, Status> {
    let ask = UnpinShardRequest { r#type: "test.Board".into(), shard, options };
    Ok(client.unpin_shard(ask).await?.into_inner().result.expect("a result"))
}

async fn rebalance(client: &mut Client, max_moves: u32, options: Option<WriteOptions>) -> Vec<String> {
    let ask = RebalanceShardsRequest { max_moves, options };
    client.rebalance_shards(ask).await.expect("answered").into_inner().result.expect("a result").steps
}

fn is_with(rows: &[ShardInfo], shard: u32, node: &Node) -> bool {
    rows.iter().any(|row| row.shard == shard && row.state == "assigned" && row.node == node.id().0)
}

/// A shard is pinned to a node that then stops and starts again: meanwhile others have it, and its calls are
/// answered; then it is back, without a word from anybody. Unpinned it stays.
#[tokio::test(flavor = "multi_thread")]
async fn a_pinned_shard_comes_back_with_its_node() {
    let mut cluster = Cluster::start().await;
    cluster.levelled().await;
    cluster.join().await;
    let mut client = placement(&cluster.nodes[1]).await;
    let before = settled(&mut client, 4).await;
    let home = cluster.nodes.pop().expect("four");
    let (name, id) = (home.id().to_string(), home.id().0);
    let shard = before.iter().find(|(_, node)| **node != id).map(|(shard, _)| *shard).expect("others'");

    let plan = pin(&mut client, shard, &name, dry()).await.expect("a plan");
    assert!(!plan.done && plan.steps[0].contains("is pinned to"), "{plan:?}");
    assert!(shards(&mut client).await.iter().all(|row| row.pinned_to.is_empty()), "only a plan");
    let done = pin(&mut client, shard, &name, once("pin-1")).await.expect("pinned");
    assert!(done.done, "{done:?}");
    let rows = shards(&mut client).await;
    assert!(is_with(&rows, shard, &home) && rows[shard as usize].pinned_to == name, "{rows:?}");
    let late = WriteOptions { if_revision: 1, ..WriteOptions::default() };
    let late = pin(&mut client, shard, &cluster.nodes[0].id().to_string(), Some(late)).await;
    assert_eq!(late.expect_err("changed since").code(), Code::Aborted);

    home.shutdown().await;
    let gone = async || {
        let rows = shards(&mut client.clone()).await;
        rows.iter().all(|row| row.state == "assigned" && row.node != id)
    };
    until_async("others have its shards", gone, LIMIT).await;
    for n in 0..16 {
        let key = millet::Key::text(&format!("b{n}")).expect("a key");
        cluster.nodes[0].get::<BoardService>(key).post().await.expect("answered");
    }
    let home = cluster.worker(cluster.dirs[3].path()).await;
    assert_eq!(home.id().0, id);
    let back = async || is_with(&shards(&mut client.clone()).await, shard, &home);
    until_async("the shard is back", back, LIMIT).await;

    let done = unpin(&mut client, shard, once("unpin-1")).await.expect("unpinned");
    assert!(done.done && done.steps[0].contains("no longer pinned"), "{done:?}");
    let rows = shards(&mut client).await;
    assert!(is_with(&rows, shard, &home) && rows[shard as usize].pinned_to.is_empty(), "{rows:?}");
    drop(home);
    cluster.end().await;
}

/// Shards that were pinned to one node lie unevenly once they are unpinned: a plan says which would go, and
/// carried out it leaves nothing uneven, where the leader alone would take its time.
#[tokio::test(flavor = "multi_thread")]
async fn shards_are_evened_out_by_hand() {
    let cluster = Cluster::start().await;
    cluster.levelled().await;
    let mut client = placement(&cluster.nodes[1]).await;
    let before = settled(&mut client, 3).await;
    let full = cluster.nodes[0].id();
    // Each of the others keeps one: who has none gets its share at once.
    let kept = |node: &Node| before.iter().find(|(_, of)| **of == node.id().0).map(|(shard, _)| *shard);
    let kept = [kept(&cluster.nodes[1]), kept(&cluster.nodes[2])];
    let pinned: Vec<_> = before.keys().copied().filter(|shard| !kept.contains(&Some(*shard))).collect();
    for shard in &pinned {
        let done = pin(&mut client, *shard, &full.to_string(), once(&format!("p-{shard}"))).await;
        assert!(done.expect("pinned").done);
    }
    let all = async || shards(&mut client.clone()).await.iter().filter(|row| row.node == full.0).count() == 6;
    until_async("one node has six", all, LIMIT).await;
    let even = rebalance(&mut client, 0, dry()).await;
    assert!(even.len() == 1 && even[0].contains("nothing is to be moved"), "{even:?}");
    for shard in &pinned {
        unpin(&mut client, *shard, once(&format!("u-{shard}"))).await.expect("unpinned");
    }
    let plan = rebalance(&mut client, 0, dry()).await;
    assert!(plan.iter().all(|step| step.starts_with("test.Board/")), "{plan:?}");
    let moved = rebalance(&mut client, 1, once("r-1")).await;
    assert!(moved.len() == 1 && moved[0].contains(&format!("from {full} to")), "{moved:?}");
    rebalance(&mut client, 0, once("r-2")).await;
    let even = rebalance(&mut client, 0, dry()).await;
    assert!(even[0].contains("nothing is to be moved"), "{even:?}");
    cluster.end().await;
}
