//! Pools of workers, and grains of which each node has one.

use std::collections::BTreeSet;

use futures::future::join_all;
use millet::{prelude::*, testing::pass};
use tokio::time::Instant;

use crate::places::{
    SECOND, active, cluster,
    grains::{hash_pool, per_node, pool},
    said,
};

#[tokio::test(start_paused = true)]
async fn a_pool_grows_with_its_load_up_to_its_size_and_stays_on_the_callers_node() {
    let cluster = cluster(&["", ""], |node| node.grain::<pool::Spot>()).await;
    assert_eq!(pool::spread::<2>(&cluster, 1, 0..10).await, [0, 10]);
    assert_eq!(active(cluster.node(1)), 1, "one call after the other needs one worker");
    let (workers, start) = (cluster.node(1).get::<pool::SpotService>(0), Instant::now());
    let answers = join_all((0..9).map(|_| workers.at(1_000))).await;
    let used: BTreeSet<_> = answers.into_iter().map(|answer| answer.expect("answers").1).collect();
    assert_eq!((used.len(), start.elapsed().as_secs()), (3, 3));
    for key in used {
        let worker = GrainId { key, ..crate::places::id::<pool::SpotService>(0) };
        assert_eq!(cluster.node(1).directory().owner(&worker).await, Ok(None), "it has no lease");
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_goes_to_the_idle_worker_and_never_to_one_that_waits_for_it() {
    let cluster = cluster(&[""], |node| node.grain::<pool::Spot>()).await;
    let workers = cluster.get::<pool::SpotService>(0);
    assert_eq!(workers.nest(2).await, Ok(()));
    assert!(said(workers.nest(3).await).contains("every worker of test.Pool waits"));
    for _ in 0..2 {
        workers.tell::<pool::spot::At>(pool::spot::AtArgs { ms: 5_000 }).expect("taken");
    }
    let start = Instant::now();
    pool::spread::<1>(&cluster, 0, 0..20).await;
    assert!(start.elapsed() < SECOND);
}

#[tokio::test(start_paused = true)]
async fn a_node_without_a_pool_uses_those_of_others_and_loses_no_call_when_one_leaves() {
    let hosts = |node: millet::NodeBuilder| node.module("work", |node| node.grain::<pool::Spot>());
    let mut cluster = cluster(&["", "work=1", "work=1"], hosts).await;
    let workers = cluster.get::<pool::SpotService>(0);
    let calls = tokio::spawn(async move { join_all((0..60).map(|_| workers.at(200))).await });
    pass(SECOND / 10).await;
    assert_eq!([1, 2].map(|n| active(cluster.node(n))), [3, 3]);
    assert!(cluster.leave(2).await.closed);
    let failed: Vec<_> = calls.await.expect("no panic").into_iter().filter(Result::is_err).collect();
    assert_eq!(failed, []);
}

#[tokio::test(start_paused = true)]
async fn n7_a_caller_prefers_the_workers_of_a_pool_in_its_own_zone() {
    let hosts = |node: millet::NodeBuilder| node.module("work", |node| node.grain::<pool::Spot>());
    let mut cluster = cluster(&["zone=a", "zone=c", "work=1,zone=b", "work=1,zone=a"], hosts).await;
    assert_eq!(pool::spread::<4>(&cluster, 0, 0..40).await, [0, 0, 0, 40]);
    let [_, _, in_b, in_a] = pool::spread::<4>(&cluster, 1, 0..40).await;
    assert!(in_a > 0 && in_b > 0, "a zone without workers uses all");
    assert!(cluster.leave(3).await.closed);
    assert_eq!(pool::spread::<3>(&cluster, 0, 0..40).await, [0, 0, 40]);
}

#[tokio::test(start_paused = true)]
async fn every_node_has_its_own_grain_without_a_call_and_no_other_node_runs_it() {
    let mut cluster = cluster(&["", ""], |node| node.grain::<per_node::Spot>()).await;
    assert_eq!([0, 1].map(|n| active(cluster.node(n))), [1, 1]);
    let other = cluster.node(1).id();
    let its_grain = cluster.get::<per_node::SpotService>(other.0);
    pass(3_600 * SECOND).await;
    assert_eq!(its_grain.at(0).await, Ok((other, Key::Int(other.0), 1)));
    assert!(cluster.leave(1).await.closed);
    assert!(said(its_grain.at(0).await).contains("is not running"));
    assert_eq!(active(cluster.node(0)), 1);
}

#[tokio::test(start_paused = true)]
async fn a_key_of_a_pool_by_hash_reaches_one_worker_from_every_node() {
    let mut cluster = cluster(&["", ""], |node| node.grain::<hash_pool::Spot>()).await;
    cluster.add_caller().await.expect("starts");
    pass(SECOND).await;
    let mut workers = BTreeSet::new();
    for key in 0..100_u64 {
        let callers = [0, 1, 2].map(|from| cluster.node(from).get::<hash_pool::SpotService>(key));
        let answers = join_all(callers.iter().map(|pool| pool.at(1))).await;
        let used: BTreeSet<_> = answers.into_iter().map(|answer| answer.expect("answers").1).collect();
        assert_eq!(used.len(), 1, "key {key}");
        workers.extend(used);
    }
    assert_eq!(workers.len(), 6);
    assert!(said(cluster.get::<hash_pool::SpotService>(0).nest(1).await).contains("wait for itself"));
    assert!(cluster.leave(1).await.closed);
    assert_eq!(hash_pool::spread::<1>(&cluster, 2, 0..20).await, [20]);
}
