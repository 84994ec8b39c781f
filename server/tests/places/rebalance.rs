//! Leased grains even out after a node has joined.

use millet::testing::{Cluster, pass};

use crate::places::{SECOND, active, grains::local, with};

/// One node with 600 grains, and one that has just joined.
async fn uneven(mode: &'static str, bound_of_second: u64) -> Cluster {
    let mut cluster = Cluster::start(0, |node| node.grain::<local::Spot>()).await.expect("starts");
    for bound in [0, bound_of_second] {
        let set = with(|node| {
            (node.rebalance, node.rebalance_moves_per_second, node.max_activations) =
                (mode.into(), 20, bound);
        });
        if cluster.add_with(set).await.expect("starts") == 0 {
            local::spread::<1>(&cluster, 0, 0..600).await;
        }
    }
    cluster
}

fn loads(cluster: &Cluster) -> [u64; 2] {
    [0, 1].map(|n| active(cluster.node(n)))
}

#[tokio::test(start_paused = true)]
async fn grains_even_out_at_a_bounded_rate_and_then_stay() {
    let cluster = uneven("on", 0).await;
    pass(6 * SECOND).await;
    assert!((20..=120).contains(&loads(&cluster)[1]), "{:?}", loads(&cluster));
    pass(60 * SECOND).await;
    let even = loads(&cluster);
    assert!(even[0].abs_diff(even[1]) <= 60 && even[0] + even[1] == 600, "{even:?}");
    pass(60 * SECOND).await;
    assert_eq!(local::spread::<2>(&cluster, 0, 0..600).await, even);
    assert_eq!(cluster.node(0).runtime().stats().rebalance_planned, even[1]);
}

#[tokio::test(start_paused = true)]
async fn nothing_moves_when_it_is_off_or_a_dry_run() {
    for (mode, plans) in [("off", false), ("dry-run", true)] {
        let cluster = uneven(mode, 0).await;
        pass(30 * SECOND).await;
        assert_eq!(
            (loads(&cluster), cluster.node(0).runtime().stats().rebalance_planned > 0),
            ([600, 0], plans)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_gets_no_more_than_it_has_room_for() {
    let cluster = uneven("on", 50).await;
    pass(60 * SECOND).await;
    assert_eq!(loads(&cluster), [555, 45]);
}
