//! Named counters and sequences of ids.

use std::collections::BTreeSet;

use futures::future::join_all;
use millet::{
    counters::{CounterCtx, Overflow},
    prelude::*,
    testing::{Cluster, eventually},
};

#[tokio::test(start_paused = true)]
async fn no_id_is_given_twice_while_nodes_crash() {
    let mut cluster = Cluster::start(2, |node| node.counters()).await.unwrap();
    let mut seen = BTreeSet::new();
    for oldest in 0..3 {
        let nodes = [oldest, oldest + 1].map(|node| cluster.node(node).id_sequence("orders"));
        let takers = nodes.iter().cycle().take(2200).map(|ids| eventually(async || ids.next().await.ok()));
        for id in join_all(takers).await {
            assert!(seen.insert(id), "{id} was given twice");
        }
        assert!(oldest > 0 || seen.last() <= Some(&4000), "callers share their node's blocks");
        cluster.crash(oldest);
        cluster.add().await.unwrap();
    }
    assert_eq!(seen.first(), Some(&1));
}

#[tokio::test(start_paused = true)]
async fn a_counter_outlives_its_node_and_refuses_an_overflow() {
    let mut cluster = Cluster::start(2, |node| node.counters()).await.unwrap();
    let name = "\0".repeat(256);
    assert_eq!(cluster.node(0).named_counter(&name).add(-2).await, Ok(-2));
    cluster.crash(0);
    let counter = cluster.node(1).named_counter(&name);
    assert_eq!(eventually(async || counter.get().await.ok()).await, -2);
    assert_eq!(counter.add(i64::MIN).await, Err(CallError::App(Overflow { value: -2 })));
    assert_eq!((counter.add(2).await, counter.get().await), (Ok(0), Ok(0)));
    let too_long = cluster.node(1).named_counter(&(name + "x")).get().await;
    assert_eq!(too_long.unwrap_err().kind().name(), "TooLarge");

    let without = Cluster::start(1, |node| node).await.unwrap();
    let said = without.node(0).id_sequence("orders").next().await.unwrap_err().to_string();
    assert!(said.contains("build it with `.counters()`"), "{said}");
}
