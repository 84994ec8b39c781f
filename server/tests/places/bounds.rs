//! A node's bound on activations.

use futures::future::join_all;
use millet::testing::{Cluster, pass};

use crate::places::{
    SECOND, active,
    grains::{local, sharded},
    said, with,
};

async fn bounded(bounds: &[u64]) -> Cluster {
    let cluster = Cluster::start(0, |node| node.grain::<local::Spot>().grain::<sharded::Spot>());
    let mut cluster = cluster.await.expect("starts");
    for bound in bounds {
        let set = with(|node| (node.max_activations, node.labels) = (*bound, vec!["zone=a".into()]));
        cluster.add_with(set).await.expect("starts");
    }
    pass(5 * SECOND).await;
    cluster
}

#[tokio::test(start_paused = true)]
async fn g6_grains_go_past_every_full_node_to_one_with_room() {
    let cluster = bounded(&[10, 10, 10, 0]).await;
    let grains: Vec<_> = (0..200).map(|key| cluster.get::<local::SpotService>(key)).collect();
    assert!(join_all(grains.iter().map(|grain| grain.at(0))).await.iter().all(Result::is_ok));
    assert_eq!(local::spread::<4>(&cluster, 1, 0..200).await, [10, 10, 10, 170]);
    assert!(cluster.node(0).runtime().stats().declined >= 190);
}

#[tokio::test(start_paused = true)]
async fn the_oldest_idle_grains_make_room_and_busy_ones_never_do() {
    let cluster = bounded(&[20]).await;
    let grain = |key| cluster.get::<local::SpotService>(key);
    grain(0).tell::<local::spot::At>(local::spot::AtArgs { ms: 15_000 }).expect("taken");
    for key in 1..20 {
        pass(SECOND / 50).await;
        grain(key).at(0).await.expect("there is room");
    }
    pass(10 * SECOND).await;
    assert_eq!((active(cluster.node(0)), cluster.node(0).runtime().stats().shed), (18, 2));
    for (key, calls) in [(19, 2), (3, 2), (2, 1), (1, 1)] {
        assert_eq!(grain(key).at(0).await.expect("answers").2, calls, "grain {key}");
    }
    assert_eq!(grain(0).at(0).await.expect("answers").2, 2, "the oldest was in a turn");
}

#[tokio::test(start_paused = true)]
async fn a_call_waits_for_room_and_is_told_if_none_comes() {
    let cluster = bounded(&[2]).await;
    let grain = |key| cluster.get::<local::SpotService>(key);
    let (one, two) = (grain(1), grain(2));
    let full = async {
        pass(SECOND).await;
        (said(grain(3).at(0).await), said(cluster.get::<sharded::SpotService>(1).at(0).await))
    };
    for busy in [one, two] {
        busy.tell::<local::spot::At>(local::spot::AtArgs { ms: 15_000 }).expect("taken");
    }
    let (leased, of_shard) = full.await;
    assert!(leased.contains("is full") || leased.contains("no node accepts"), "{leased}");
    assert!(of_shard.contains("overloaded: the node that has its shard is full"), "{of_shard}");
    assert!(grain(3).at(0).await.is_ok(), "the turns have ended meanwhile");
}

#[tokio::test(start_paused = true)]
async fn tells_get_past_full_nodes_too() {
    let cluster = bounded(&[5, 5, 0]).await;
    for key in 0..60 {
        let busy = local::spot::AtArgs { ms: 30_000 };
        cluster.get::<local::SpotService>(key).tell::<local::spot::At>(busy).expect("taken");
    }
    pass(5 * SECOND).await;
    assert_eq!([0, 1, 2].map(|n| active(cluster.node(n))), [5, 5, 50]);
}
