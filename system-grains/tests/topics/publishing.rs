//! Programs that publish and read; retention; what is refused.

use std::{assert_matches, time::Duration};

use futures::{StreamExt as _, future::join_all};
use millet::{
    ErrorKind, Key,
    core::store::RowRange,
    testing::{Cluster, eventually, grain_id, pass},
    topics::{Topic, Topics, outside::PartitionService},
};

use crate::topics::trader::{
    CHANGES, PUBLISHES_CHANGES, RECENT, TRADES, Trade, Trader, TraderService, axes, node,
};

async fn row_count(cluster: &Cluster, partition: &str) -> usize {
    let grain = grain_id::<PartitionService>(Key::text(partition).unwrap());
    cluster.store().rows(RowRange::all(&grain, "messages")).await.unwrap().rows.items.len()
}

#[tokio::test(start_paused = true)]
async fn concurrent_publishes_share_rows_and_are_where_they_were_acknowledged_after_a_crash() {
    let mut cluster = Cluster::start(1, node).await.unwrap();
    let trades = &cluster.node(0).topic(&TRADES);
    let key = |price: u64| format!("\"item\"\n\0{}", price % 7);
    let publishes = (0..2500)
        .map(|price| async move { (trades.publish(key(price), &Trade { price }).await.unwrap(), price) });
    let mut acknowledged = join_all(publishes).await;
    acknowledged.sort();
    assert!((1..50).contains(&row_count(&cluster, "trades:0").await));
    let once = trades.publish_once("order 1", axes(0..2)).await.unwrap();
    trades.acknowledge(0, "audit", 5).await.unwrap();

    cluster.add().await.unwrap();
    cluster.crash(0);
    let trades = cluster.node(1).topic(&TRADES);
    for part in acknowledged.chunk_by(|a, b| a.0.partition == b.0.partition) {
        let batches = trades.follow(part[0].0.partition, 0).unwrap();
        let mut messages = batches.flat_map(|batch| futures::stream::iter(batch.unwrap().messages));
        for &(at, price) in part {
            let message = messages.next().await.unwrap();
            assert_eq!(TRADES.partition_of(&message.key), at.partition);
            assert_eq!((message.offset, message.key, message.value.price), (at.offset, key(price), price));
        }
    }
    assert_eq!(trades.publish_once("order 1", axes(0..2)).await.unwrap(), once);
    assert_eq!(trades.read(once[0].partition, once[0].offset).await.unwrap().messages.len(), 2);
    trades.acknowledge(0, "audit", 3).await.unwrap();
    assert_eq!(trades.status(0).await.unwrap().groups["audit"], 5);
    trades.forget_group(0, "audit").await.unwrap();
    assert!(trades.status(0).await.unwrap().groups.is_empty());
}

#[tokio::test(start_paused = true)]
async fn old_messages_leave_the_store_by_size_and_by_age_without_a_call() {
    let mut cluster = Cluster::start(1, node).await.unwrap();
    let recent = cluster.node(0).topic(&RECENT);
    recent.publish_all(axes(100..600)).await.unwrap();
    let status = eventually(async || recent.status(0).await.ok().filter(|status| status.first > 0)).await;
    assert!((5600..=6400).contains(&status.bytes), "{status:?}");
    let batch = recent.read(0, 7).await.unwrap();
    assert_eq!((batch.missed + 7, batch.messages[0].offset, batch.next), (status.first, status.first, 500));

    cluster.add().await.unwrap();
    cluster.crash(0);
    pass(Duration::from_secs(55)).await;
    assert_eq!(row_count(&cluster, "recent:0").await, 8);
    eventually(async || (row_count(&cluster, "recent:0").await == 0).then_some(())).await;
    let recent = cluster.node(1).topic(&RECENT);
    let batch = recent.follow(0, 0).unwrap().next().await.unwrap().unwrap();
    assert_eq!((batch.missed, batch.next, batch.messages.len()), (500, 500, 0));
    assert_eq!(recent.publish("axe", &Trade { price: 100 }).await.unwrap().offset, 500);
    assert_eq!(recent.status(0).await.unwrap().bytes, 64);
}

#[tokio::test(start_paused = true)]
async fn what_would_break_order_or_types_or_bounds_is_refused_and_stores_nothing() {
    const WIDER: Topic<Trade> = TRADES.partitions(8);
    let mut cluster = Cluster::start(1, node).await.unwrap();
    // Once the topic is stored, such a node no longer starts.
    cluster.add_with(|node| node.topics(&[&WIDER])).await.unwrap();
    let (trades, trade) = (cluster.node(0).topic(&TRADES), Trade { price: 1 });
    let at = trades.publish("axe", &trade).await.unwrap();
    for error in [
        trades.publish("k".repeat(1025), &trade).await.err(),
        trades.publish_all(axes(0..13_000)).await.err(),
    ] {
        assert_matches!(error.unwrap().kind(), ErrorKind::TooLarge { .. });
    }
    let far_key = (0..100).map(|key| key.to_string()).find(|key| WIDER.partition_of(key) >= 2).unwrap();
    for (error, words) in [
        (cluster.node(1).topic(&WIDER).publish(far_key, &trade).await.err(), "with 2 partitions, not 8"),
        (cluster.node(1).topic(&RECENT).status(0).await.err(), "has no topic \"recent\""),
        (cluster.node(0).topic(&Topic::new("trades")).publish("axe", &true).await.err(), "of this type"),
        (trades.read(2, 0).await.err(), "partitions 0 to 1"),
        (trades.read(at.partition, 2).await.err(), "ends at offset 1"),
        (trades.acknowledge(at.partition, "audit", 2).await.err(), "ends at offset 1"),
    ] {
        assert!(error.as_ref().is_some_and(|error| error.to_string().contains(words)), "{words}: {error:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_build_with_another_retention_goes_on_with_the_topic() {
    const BRIEF: Topic<Trade> = TRADES.keep_for(Duration::from_secs(60));
    let mut cluster = Cluster::start(1, node).await.unwrap();
    let once = cluster.node(0).topic(&TRADES).publish_once("order 1", axes(0..2)).await.unwrap();
    cluster.add_with(|node| node.topics(&[&BRIEF])).await.unwrap();
    cluster.crash(0);
    let (brief, partition) = (cluster.node(1).topic(&BRIEF), once[0].partition);
    eventually(async || brief.status(partition).await.ok()).await;
    assert_eq!(brief.publish_once("order 1", axes(0..2)).await.unwrap(), once);

    brief.publish_all(axes(2..3)).await.unwrap();
    pass(Duration::from_secs(120)).await;
    assert_eq!(brief.status(partition).await.unwrap().first, 3);
}

#[tokio::test(start_paused = true)]
async fn a_topic_that_keeps_little_takes_more_messages_than_a_commit_has_rows() {
    const TINY: Topic<Trade> = Topic::new("tiny").keep_bytes(400);
    let cluster = Cluster::start(1, |node| node.topics(&[&TINY])).await.unwrap();
    let stored = cluster.node(0).topic(&TINY).publish_all(axes(0..10_001)).await.unwrap();
    assert_eq!(stored[10_000].offset, 10_000);
}

#[tokio::test(start_paused = true)]
async fn a_type_publishes_each_stored_change_once_and_needs_its_topic() {
    PUBLISHES_CHANGES.set(true);
    let refusal = Cluster::start(1, node).await.map(drop).unwrap_err().to_string();
    assert!(refusal.contains("no topic \"changes\""), "{refusal}");
    let mut cluster =
        Cluster::start(1, |node| node.grain::<Trader>().topics(&[&TRADES, &CHANGES])).await.unwrap();
    let trader = cluster.get::<TraderService>(1);
    trader.sell("axe".into(), 1).await.unwrap();
    trader.sell_if_even(3).await.unwrap_err();
    trader.sell_if_even(4).await.unwrap();
    cluster.crash(0);
    let heir = cluster.add().await.unwrap();
    pass(Duration::from_secs(20)).await;
    let batch = cluster.node(heir).topic(&CHANGES).read(0, 0).await.unwrap();
    let [first, second] = &Vec::from_iter(batch.messages.into_iter().map(|message| message.value))[..] else {
        panic!("two changes were stored")
    };
    assert_eq!(
        (&*second.grain, second.number, &*second.causes[0].method),
        ("topics.Trader/1", 2, "sell_if_even")
    );
    assert_eq!((&first.values[0].old, &first.values[0].new), (&None, &second.values[0].old));
    assert!(second.values[0].new.as_ref().unwrap().contains(r#""sold":[1,4]"#));
}
