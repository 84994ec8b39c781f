//! Indexes through deploys, rollbacks and operators' writes (K3).

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use millet::{
    GrainType,
    core::store::{
        StateStore,
        index::{IndexStore, Phase},
    },
    rt::runtime::{StateWrite, commit::indexes::operate},
    testing::{repairs::Moment, *},
};

use super::shop::*;

const STORE_DELAY: Duration = Duration::from_millis(500);

/// A cluster without an index, whose orders have their keys as totals.
async fn with_orders(count: u64) -> Cluster {
    let cluster = Cluster::start(1, plain::grains).await.unwrap();
    for keys in Vec::from_iter(0..count).chunks(200) {
        join_all(keys.iter().map(|key| set(&cluster, *key, *key as i64))).await;
    }
    cluster
}

async fn phases(store: Arc<dyn StateStore>) -> Vec<Phase> {
    let all = IndexStore(&*store).list(&GrainType::new("test.Order").unwrap()).await.unwrap();
    all.iter().map(|index| index.phase).collect()
}

/// Shows G16.
#[tokio::test(start_paused = true)]
async fn g16_a_query_is_refused_while_its_index_is_filled_and_the_fill_outlives_its_node() {
    let mut cluster = with_orders(1500).await;
    cluster.use_build(indexed::grains);
    cluster.slow_store(STORE_DELAY);
    let filler = cluster.add().await.unwrap();
    let error = BY_TOTAL.query(cluster.node(0)).page(1).await.unwrap_err().to_string();
    assert!(
        error.contains("by_total of test.Order is still being filled") || error.contains("is unknown"),
        "{error}"
    );
    let (node, ty) = (cluster.node(0).runtime().detached(), GrainType::new("test.Order").unwrap());
    let read = async || Some(operate::list(node.commits(), &ty).await.ok()?.pop()?.read_count);
    let before = eventually(async || read().await.filter(|count| *count > 0)).await;
    assert!(before < 1500, "{before}");
    cluster.crash(filler);
    cluster.slow_store(Duration::ZERO);
    cluster.add().await.unwrap();
    assert_eq!(by_total(&cluster).await, Vec::from_iter(0..1500));
    assert_eq!(read().await, Some(1500), "the fill has gone on where it was");
}

#[tokio::test(start_paused = true)]
async fn k3_a_grain_that_changes_under_the_fill_gets_the_entries_of_its_last_value() {
    let mut cluster = with_orders(20).await;
    cluster.slow_store(STORE_DELAY);
    cluster.use_build(indexed::grains);
    cluster.add().await.unwrap();
    // Each order changes once, at its own time. So one does between the fill's read and its write.
    let change = async |key: u64| {
        pass(STORE_DELAY / 2 * key as u32).await;
        set(&cluster, key, -(key as i64)).await;
    };
    join_all((0..20).map(change)).await;
    assert_eq!(by_total(&cluster).await, Vec::from_iter((0..20).rev()));
}

/// Shows G16.
#[tokio::test(start_paused = true)]
async fn k3_a_rollback_leaves_no_hole() {
    let mut cluster = Cluster::start(2, indexed::grains).await.unwrap();
    for key in 1..=3 {
        set(&cluster, key, key as i64).await;
    }
    assert_eq!(by_total(&cluster).await, [1, 2, 3]);
    cluster.roll_out(plain::grains, async |_| ()).await.unwrap();
    set(&cluster, 1, 9).await;
    set(&cluster, 4, 0).await;
    cluster.get::<OrderService>(2).add(vec![(1, "axe".into())]).await.unwrap();
    let error = BY_TOTAL.query(node(&cluster)).page(9).await.unwrap_err().to_string();
    assert!(error.contains("lacks the entries of test.Order/1"), "{error}");

    cluster.roll_out(indexed::grains, async |_| ()).await.unwrap();
    assert_eq!(by_total(&cluster).await, [4, 2, 3, 1]);
    assert_eq!(grains(Order::BY_ITEM.query(node(&cluster)), 9).await.unwrap(), [2]);
}

#[tokio::test(start_paused = true)]
async fn k3_a_new_version_is_filled_and_the_old_one_goes_after_a_day() {
    let mut cluster = Cluster::start(1, indexed::grains).await.unwrap();
    set(&cluster, 1, 21).await;
    cluster.roll_out(doubled::grains, async |_| ()).await.unwrap();
    let page = doubled::Order::BY_TOTAL.query(node(&cluster)).page(9).await.unwrap();
    assert_eq!((page.entries[0].key, phases(cluster.store()).await.len()), (42, 4));
    cluster.skip(Duration::from_hours(22)).await;
    pass(Duration::from_mins(61)).await;
    assert_eq!(phases(cluster.store()).await.len(), 4, "a rollback may still need them");
    cluster.skip(Duration::from_hours(2)).await;
    pass(Duration::from_secs(9)).await;
    assert_eq!(phases(cluster.store()).await, [Phase::Ready]);

    cluster.roll_out(plain::grains, async |_| ()).await.unwrap();
    cluster.skip(Duration::from_hours(24)).await;
    pass(Duration::from_mins(61)).await;
    assert_eq!(phases(cluster.store()).await, [], "a type that has no index any more");
}

#[tokio::test(start_paused = true)]
async fn k3_an_operators_write_and_a_restore_bring_their_entries() {
    let cluster = Cluster::start(1, indexed::grains).await.unwrap();
    for (key, total) in [(1, 1), (2, 2), (1, 3)] {
        set(&cluster, key, total).await;
    }
    assert_eq!(by_total(&cluster).await, [2, 1]);
    let (node, id) = (cluster.node(0), grain_id::<OrderService>(2));
    let marked = async || {
        operate::list(node.runtime().detached().commits(), &id.ty).await.unwrap().pop().unwrap().marked
    };
    let write = async |json: String, unread| {
        let write =
            StateWrite { state: "details".into(), value: Some(json.into()), if_version: None, unread };
        node.runtime().write_state(&id, write, Duration::from_secs(9)).await
    };
    let json = |details| serde_json::to_string(&details).unwrap();
    cluster.history::<OrderService>(1).restore(Moment::Before(2)).await.unwrap();
    assert_eq!((marked().await, by_total(&cluster).await), (vec![], vec![1, 2]));
    write(json(details(0, &[])), false).await.unwrap();
    assert_eq!((marked().await, by_total(&cluster).await), (vec![], vec![2, 1]));
    let refused = write(json(details(7, &[&"x".repeat(600)])), false).await.unwrap_err().to_string();
    assert!(refused.contains("may have 512 bytes"), "{refused}");

    write("[]".into(), true).await.unwrap();
    let error = BY_TOTAL.query(node).page(9).await.unwrap_err().to_string();
    assert!(error.contains("test.Order/2"), "a value that nobody can read is no silent hole: {error}");
    write(json(details(7, &[])), false).await.unwrap();
    assert_eq!(by_total(&cluster).await, [1, 2]);
}
