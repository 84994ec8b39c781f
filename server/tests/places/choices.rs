//! What a type chooses: a policy, a rule of its own, labels.

use millet::{
    NodeId,
    placement::Host,
    prelude::*,
    testing::{Cluster, pass},
};

use crate::places::{
    SECOND, cluster,
    grains::{least, local, random, rotating, ruled, sharded, wrong, zoned},
    labelled, said, session,
};

/// Even keys go to zone a and odd ones to b. It has no host for 98, and panics for 99.
pub fn by_parity(grain: &GrainId, hosts: &[Host]) -> Option<NodeId> {
    let zone = match grain.key {
        Key::Int(98) => "none",
        Key::Int(99) => panic!("this test panics on purpose"),
        Key::Int(n) if n % 2 == 0 => "a",
        _ => "b",
    };
    hosts.iter().find(|host| host.labels.get("zone").is_some_and(|own| own == zone)).map(|host| host.node)
}

#[tokio::test(start_paused = true)]
async fn random_gives_the_calling_node_no_more_than_the_others_and_grains_are_found_again() {
    let cluster = cluster(&["", "", ""], |node| node.grain::<random::Spot>()).await;
    let first = random::spread::<3>(&cluster, 0, 0..900).await;
    assert!(first.iter().all(|count| (220..380).contains(count)), "{first:?}");
    pass(SECOND).await;
    for from in 0..3 {
        assert_eq!(random::spread::<3>(&cluster, from, 0..900).await, first);
    }
}

#[tokio::test(start_paused = true)]
async fn least_loaded_avoids_a_loaded_node_also_for_a_caller_without_the_grains_code() {
    let mut cluster = cluster(&[], |node| node).await;
    for _ in 0..3 {
        cluster.add_with(|node| node.grain::<least::Spot>().grain::<local::Spot>()).await.expect("starts");
    }
    let caller = cluster.add().await.expect("starts");
    assert_eq!(local::spread::<3>(&cluster, 0, 0..2_000).await, [2_000, 0, 0]);
    pass(3 * SECOND).await;
    for (from, keys) in [(0, 0..450), (caller, 450..900)] {
        // It is chosen only if it is drawn twice: one time in nine.
        let [loaded, a, b] = least::spread(&cluster, from, keys).await;
        assert!(loaded < 95 && a > 60 && b > 60, "from {from}: {loaded}, {a}, {b}");
    }
}

#[tokio::test(start_paused = true)]
async fn round_robin_gives_each_host_its_turn_and_offers_only_what_older_builds_know() {
    let mut cluster = cluster(&[], |node| node).await;
    for _ in 0..3 {
        cluster.add_with(|node| node.grain::<rotating::Spot>()).await.expect("starts");
    }
    let caller = cluster.add().await.expect("starts");
    pass(5 * SECOND).await;
    for first in (0..30).step_by(3) {
        assert_eq!(rotating::spread::<3>(&cluster, 0, first..first + 3).await, [1, 1, 1]);
    }
    for from in [0, 1, 2, caller] {
        assert_eq!(rotating::spread::<3>(&cluster, from, 0..30).await, [10, 10, 10], "found again");
    }
    let view = cluster.node(caller).directory().view();
    let ty = millet::GrainType::new("test.Rotating").expect("a name");
    assert_eq!(view.offer(session(cluster.node(0)), &ty).spread, millet::core::offer::Spread::Random);

    cluster.leave(2).await;
    // The turns that were left of the last round carry over.
    let left = rotating::spread::<2>(&cluster, 1, 100..140).await;
    assert!(left.iter().all(|count| (19..=21).contains(count)), "{left:?}");
}

#[tokio::test(start_paused = true)]
async fn a_rule_sees_labels_and_its_failure_is_told() {
    let cluster = cluster(&["zone=c", "zone=a", "zone=b"], |node| node.grain::<ruled::Spot>()).await;
    assert_eq!(ruled::spread::<3>(&cluster, 0, 0..11).await, [0, 6, 5]);
    for key in [98, 99] {
        let grain = (*cluster.get::<ruled::SpotService>(key)).clone().with_deadline(SECOND / 10);
        let error = said(ruled::SpotRef::from(grain).at(0).await);
        assert!(error.contains("the placement rule of test.Ruled chose none"), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn labels_are_required_and_preferred_for_leased_and_sharded_types() {
    let labels = ["zone=b,ssd=1", "zone=a", "zone=a,ssd=1"];
    let mut cluster = cluster(&labels, |node| node.grain::<zoned::Spot>().grain::<sharded::Spot>()).await;
    for from in 0..3 {
        let keys = 40 * from as u64..40 * (from as u64 + 1);
        assert_eq!(zoned::spread::<3>(&cluster, from, keys.clone()).await, [0, 0, 40]);
        assert_eq!(sharded::spread::<3>(&cluster, from, keys).await, [0, 0, 40]);
    }
    assert_eq!(cluster.node(0).directory().view().type_names(), ["millet.Job", "test.Sharded", "test.Zoned"]);
    cluster.leave(2).await;
    assert_eq!(zoned::spread::<2>(&cluster, 0, 0..40).await, [0, 40]);
    assert_eq!(sharded::spread::<2>(&cluster, 0, 0..40).await, [0, 40]);
    cluster.leave(1).await;
    let error = said(cluster.get::<zoned::SpotService>(1).at(0).await);
    assert!(error.contains("no node that may be chosen hosts test.Zoned"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_module_runs_only_where_its_labels_are() {
    let module = |node: millet::NodeBuilder| {
        node.module("role=chat", |node| node.module("", |node| node.grain::<local::Spot>()))
    };
    let cluster = cluster(&["role=map", "role=chat"], module).await;
    assert_eq!(local::spread::<2>(&cluster, 0, 0..10).await, [0, 10]);
}

#[tokio::test(start_paused = true)]
async fn wrong_labels_and_selectors_are_refused_at_the_start() {
    let mut cluster = Cluster::start(0, |node| node).await.expect("starts");
    let errors = [
        said(cluster.add_with(labelled("zone")).await),
        said(cluster.add_with(|node| node.grain::<wrong::Spot>()).await),
        said(cluster.add_with(|node| node.module("a b", |node| node)).await),
    ];
    for (error, part) in
        errors.iter().zip(["node.labels", "\"test.Wrong\": in \"zone!=a\"", "the module for \"a b\""])
    {
        assert!(error.contains(part), "{error}");
    }
}
