//! `node.weight` reaches the leader's plans, callers' choices and rebalancing.

use millet::testing::{Cluster, pass};

use crate::places::{
    SECOND, active,
    grains::{local, random, rotating, sharded},
    said, session, with,
};

async fn add(cluster: &mut Cluster, weight: u64, rebalance: &str) {
    let set = with(|node| {
        (node.weight, node.rebalance, node.labels) = (weight, rebalance.into(), vec!["zone=a".into()])
    });
    cluster.add_with(set).await.expect("starts");
    pass(5 * SECOND).await;
}

fn shards(cluster: &Cluster, node: usize) -> usize {
    let held = cluster.node(node).directory().view().shards_of(session(cluster.node(node)));
    held.iter().filter(|(ty, _)| ty.as_str() == "test.Sharded").count()
}

#[tokio::test(start_paused = true)]
async fn shards_and_new_grains_follow_the_weights() {
    let cluster = Cluster::start(0, |node| {
        node.grain::<sharded::Spot>().grain::<random::Spot>().grain::<rotating::Spot>()
    });
    let mut cluster = cluster.await.expect("starts");
    add(&mut cluster, 100, "off").await;
    add(&mut cluster, 300, "off").await;
    assert_eq!([0, 1].map(|n| shards(&cluster, n)), [2, 6]);
    let [light, _] = random::spread::<2>(&cluster, 0, 0..400).await;
    assert!((50..150).contains(&light), "{light} of 400");
    assert_eq!(rotating::spread::<2>(&cluster, 0, 0..40).await, [10, 30]);

    add(&mut cluster, 400, "off").await;
    assert_eq!([0, 1, 2].map(|n| shards(&cluster, n)), [1, 3, 4]);
    cluster.crash(2);
    pass(6 * SECOND).await;
    assert_eq!([0, 1].map(|n| shards(&cluster, n)), [2, 6]);
}

#[tokio::test(start_paused = true)]
async fn rebalancing_follows_the_weights_and_then_stops() {
    let mut cluster = Cluster::start(0, |node| node.grain::<local::Spot>()).await.expect("starts");
    add(&mut cluster, 100, "on").await;
    local::spread::<1>(&cluster, 0, 0..400).await;
    add(&mut cluster, 300, "on").await;
    pass(40 * SECOND).await;
    let heavy = active(cluster.node(1));
    assert!((280..=300).contains(&heavy), "{heavy} of 400");
    assert_eq!([0, 1].map(|n| cluster.node(n).runtime().stats().rebalance_planned), [heavy, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_weight_out_of_range_stops_the_start() {
    let mut cluster = Cluster::start(0, |node| node).await.expect("starts");
    for weight in [0, 1001, u64::MAX] {
        let why = said(cluster.add_with(with(|node| node.weight = weight)).await);
        assert!(why.contains("node.weight") && why.contains("1 to 1000"), "{why}");
    }
}
