//! One call to many grains.

use millet::{
    core::limits,
    placement::{Replies, To},
    prelude::*,
    testing::Cluster,
};
use millet_directory::{NodeCall, Owners as _};
use tokio::time::Instant;

use crate::places::{
    SECOND, cluster,
    grains::{local, per_node, pool},
    said, session,
};

async fn three() -> Cluster {
    let describe = |node: millet::NodeBuilder| {
        node.grain::<local::Spot>().grain::<per_node::Spot>().grain::<pool::Spot>()
    };
    cluster(&["role=chat", "role=chat,zone=b", "role=map"], describe).await
}

fn keys<T, E>(replies: &Replies<Result<T, E>>) -> Vec<Key> {
    replies.each.iter().filter(|(_, result)| result.is_ok()).map(|(key, _)| key.clone()).collect()
}

#[tokio::test(start_paused = true)]
async fn a_role_and_labels_choose_nodes() {
    let cluster = three().await;
    for (to, nodes) in [
        (To::all(), &[0, 1, 2][..]),
        (To::role("chat"), &[0, 1]),
        (To::labelled("role=chat,zone"), &[1]),
        (To::role("shop"), &[]),
    ] {
        let replies =
            cluster.node(2).many::<per_node::SpotService>(to).each(|grain| async move { grain.at(0).await });
        let mut wanted: Vec<_> = nodes.iter().map(|n| Key::Int(cluster.node(*n).id().0)).collect();
        wanted.sort();
        assert_eq!(keys(&replies.await.expect("sent")), wanted);
    }
}

#[tokio::test(start_paused = true)]
async fn all_are_the_active_ones_and_a_node_that_does_not_answer_is_named() {
    let mut cluster = three().await;
    for from in 0..3 {
        local::spread::<3>(&cluster, from, from as u64..from as u64 + 1).await;
    }
    let all = async |cluster: &Cluster| {
        let all = cluster.node(0).many::<local::SpotService>(To::all()).with_deadline(2 * SECOND);
        all.each(|grain| async move { grain.at(0).await }).await.expect("sent")
    };
    assert_eq!(keys(&all(&cluster).await), [0, 1, 2].map(Key::Int));
    let lost = cluster.node(1).id();
    cluster.crash(1);
    let replies = all(&cluster).await;
    assert_eq!(keys(&replies), [0, 2].map(Key::Int));
    assert_eq!(Vec::from_iter(replies.unasked.iter().map(|(node, _)| *node)), [lost]);
}

#[tokio::test(start_paused = true)]
async fn g6_a_list_is_called_in_parts_under_one_deadline_with_a_result_for_each() {
    let (cluster, start) = (three().await, Instant::now());
    let list = cluster.node(0).many::<local::SpotService>(To::keys((0..1_000u64).rev()));
    let replies = list.with_deadline(5 * SECOND / 2).each(|grain| async move { grain.at(1_000).await });
    let replies = replies.await.expect("sent");
    assert!(replies.each.iter().map(|(key, _)| key.clone()).eq((0..1_000).rev().map(Key::Int)));
    assert_eq!(keys(&replies).len(), 2 * limits::TARGETS_AT_ONCE);
    assert!(start.elapsed() < 3 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn what_cannot_be_called_is_refused_before_anything_is() {
    let cluster = three().await;
    let node = cluster.node(0);
    let never = |_| async { panic!("called") };
    assert!(
        said(node.many::<local::SpotService>(To::keys(0..u64::MAX)).each(never).await).contains("too large")
    );
    assert!(
        said(node.many::<local::SpotService>(To::role("a b")).each(never).await)
            .contains("no value of a label")
    );
}

#[tokio::test(start_paused = true)]
async fn a_call_to_all_workers_runs_once_in_each_and_none_stands_in_for_another() {
    let mut cluster = three().await;
    for (to, count, calls) in [(To::all(), 9, 1), (To::role("chat"), 6, 2)] {
        let workers = cluster.node(2).many::<pool::SpotService>(to);
        let replies = workers.each(|worker| async move { worker.at(0).await }).await.expect("sent");
        assert_eq!(replies.each.len(), count);
        for (key, reply) in replies.each {
            assert_eq!(reply.map(|(_, key, calls)| (key, calls)), Ok((key, calls)));
        }
    }
    let kept = cluster.node(0).many::<pool::SpotService>(To::role("map")).each(std::future::ready).await;
    let (_, worker) = kept.expect("listed").each.remove(0);
    assert!(cluster.leave(2).await.closed);
    assert!(said(worker.at(0).await).contains("has left"));
}

/// Its calls would go to any worker, so some would run twice and others not at all.
#[tokio::test(start_paused = true)]
async fn a_node_of_0_1_1_gets_no_list_of_workers() {
    let cluster = three().await;
    let sent = NodeCall::encode(&serde_json::json!({ "Keys": { "ty": "test.Pool", "selector": "" } }));
    let call = NodeCall::decode(&sent).expect("it is read");
    let listed = cluster.node(0).directory().ask_node(session(cluster.node(1)), call, SECOND).await;
    assert!(said(listed).contains("upgrade Millet on the calling node"));
}
