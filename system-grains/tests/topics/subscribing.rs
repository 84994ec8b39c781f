//! Grains that subscribe: through crashes, in crowds, and when they fail.

use std::time::Duration;

use millet::{
    Key,
    core::{
        GrainId, GrainType,
        store::{Change, Commit, MessageId, Outgoing, Part, Token, Version, Write},
    },
    testing::{Cluster, Crashes, StoreFault, Writes, grain_id, pass},
    topics::{Topic, Topics},
};
use millet_runtime::commit::inbox::{Order, Verb};

use crate::topics::trader::{RECENT, TRADES, Trade, TraderService, axes, node, seen};

#[tokio::test(start_paused = true)]
async fn crashes_around_commits_lose_double_and_reorder_nothing() {
    Crashes::new(3, node)
        .sample(30)
        .run(async |trial| {
            let (seller, watcher) = (trial.get::<TraderService>(1), trial.get::<TraderService>(2));
            watcher.watch().await.unwrap();
            let sales = async {
                for price in [1, 2] {
                    drop(seller.sell("axe".into(), price).await);
                }
                pass(Duration::from_secs(1)).await;
            };
            trial.with_crash(sales).await;
            let mut sold = seen(&seller, 0).await.sold;
            assert_eq!(seen(&watcher, sold.len() as u64).await.prices, sold);
            seller.sell("axe".into(), 3).await.unwrap();
            sold.push(3);
            assert_eq!(seen(&watcher, sold.len() as u64).await.prices, sold);
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn each_of_many_subscribers_gets_what_is_committed_while_it_subscribes() {
    let cluster = Cluster::start(2, node).await.unwrap();
    let trader = |key: u64| cluster.get::<TraderService>(key);
    let refusal = trader(0).watch_wrongly().await.unwrap_err().to_string();
    assert!(refusal.contains("on_words cannot subscribe"), "{refusal}");
    cluster.node(0).topic(&TRADES).publish_all(axes(0..1)).await.unwrap();
    for key in 0..150 {
        trader(key).watch().await.unwrap();
    }
    trader(0).unwatch().await.unwrap();
    pass(Duration::from_secs(1)).await;

    trader(0).sell_if_even(1).await.unwrap_err();
    trader(0).sell_if_even(2).await.unwrap();
    for key in 1..150 {
        assert_eq!(seen(&trader(key), 1).await.prices, [2]);
    }
    trader(0).watch().await.unwrap();
    trader(0).sell_if_even(4).await.unwrap();
    assert_eq!(seen(&trader(0), 1).await.prices, [4]);
}

#[tokio::test(start_paused = true)]
async fn a_failing_subscriber_holds_up_only_itself_and_is_told_of_its_gap() {
    let cluster = Cluster::start(2, node).await.unwrap();
    let (failing, sound) = (cluster.get::<TraderService>(1), cluster.get::<TraderService>(2));
    // Its parked batch will lie beyond the first page of its inbox.
    failing.plan_sales(1100).await.unwrap();
    failing.watch_recent(Some(115)).await.unwrap();
    sound.watch_recent(None).await.unwrap();
    let recent = cluster.node(1).topic(&RECENT);
    for first in (100..400).step_by(50) {
        recent.publish_all(axes(first..first + 50)).await.unwrap();
        pass(Duration::from_secs(2)).await;
        assert_eq!(sound.book().await.unwrap().prices, Vec::from_iter(100..first + 50));
    }
    assert_eq!(failing.book().await.unwrap().prices, Vec::from_iter(100..110));
    let grain = grain_id::<TraderService>(1);
    let parked = MessageId { due_ms: MessageId::NEVER_MS, number: 0 };
    let inbox = cluster.store().inbox(&grain, parked, 10).await.unwrap().items;
    assert_eq!(inbox.len(), 1);

    failing.watch_recent(None).await.unwrap();
    let retry = Order { verb: Verb::Retry, first: inbox[0].id, last: inbox[0].id };
    cluster.node(0).runtime().commits().order(&grain, retry).await.unwrap();
    let book = seen(&failing, 300).await;
    assert_eq!((book.missed, book.prices), (180, Vec::from_iter((100..120).chain(300..400))));
}

#[tokio::test(start_paused = true)]
async fn a_subscriber_that_falls_behind_the_memory_catches_up_with_the_largest_batches() {
    let cluster = Cluster::start(2, node).await.unwrap();
    let (watcher, trades) = (cluster.get::<TraderService>(1), cluster.node(0).topic(&TRADES));
    watcher.watch().await.unwrap();
    let stall = cluster.inject(Writes::of::<TraderService>(1), StoreFault::Hold);
    for first in (0..3600).step_by(720) {
        trades
            .publish_all((first..first + 720).map(|price| ("k".repeat(1024), Trade { price })))
            .await
            .unwrap();
        pass(Duration::from_millis(500)).await;
    }
    assert_eq!(stall.release().await, [Ok(())]);
    assert_eq!(seen(&watcher, 3600).await.prices, Vec::from_iter(0..3600));
}

#[tokio::test(start_paused = true)]
async fn a_later_build_cannot_add_partitions_that_a_subscriber_would_miss() {
    const WIDER: Topic<Trade> = TRADES.partitions(8);
    let mut cluster = Cluster::start(1, node).await.unwrap();
    cluster.get::<TraderService>(1).watch().await.unwrap();
    pass(Duration::from_secs(1)).await;
    let refusal = cluster.add_with(|node| node.topics(&[&WIDER])).await.unwrap_err().to_string();
    assert!(refusal.contains("with 2 partitions, not 8"), "{refusal}");
}

#[tokio::test(start_paused = true)]
async fn a_subscriber_with_a_full_inbox_does_not_fill_that_of_its_feed() {
    let cluster = Cluster::start(1, node).await.unwrap();
    let (watcher, trades) = (cluster.get::<TraderService>(1), cluster.node(0).topic(&TRADES));
    watcher.watch().await.unwrap();
    // Parked messages fill it.
    for key in 10..14 {
        let (grain, to) = (&grain_id::<TraderService>(key), grain_id::<TraderService>(1));
        let sent = vec![Outgoing { to, due_ms: MessageId::NEVER_MS, body: "?".into() }; 2500];
        let write = Write { grain, slot: "book", shard: None, token: Token::ABOVE_ALL, version: Version(0) };
        let commit = Commit::new(vec![Part::new(write, Change::Clear).with_sent(sent)]).unwrap();
        cluster.store().commit(commit).await.unwrap();
    }
    for price in 0..30 {
        trades.publish("axe", &Trade { price }).await.unwrap();
        pass(Duration::from_secs(10)).await;
    }
    let name = format!("{}/1", grain_id::<TraderService>(1).ty.as_str());
    let key = format!(
        "trades:{}:{:032x}",
        TRADES.partition_of("axe"),
        xxhash_rust::xxh3::xxh3_128(name.as_bytes())
    );
    let feed = GrainId::new(GrainType::of_service("millet.TopicFeed").unwrap(), Key::text(&key).unwrap());
    let inbox = cluster.store().inbox(&feed, MessageId::default(), 100).await.unwrap().items;
    assert!((1..8).contains(&inbox.len()), "{} messages", inbox.len());
}
