//! Gaps that do not come from retention: erased and imported partitions, and batches that fail.

use std::time::Duration;

use millet::{
    core::{GrainId, KeyKind, store::MessageId},
    prelude::*,
    testing::{Cluster, eventually, grain_id, pass},
    topics::{Batch, Start, Topic, TopicCtx, Topics, outside::PartitionService},
};
use millet_runtime::commit::inbox::{Message, Order, Unread, Verb};
use millet_system_grains::data::ImportOptions;
use serde::{Deserialize, Serialize};

use crate::topics::trader::{RECENT, TRADES, TraderService, axes, node, seen};

const SECOND: Duration = Duration::from_secs(1);

macro_rules! build {
    ($module:ident, $version:literal, $($variant:ident),*) => {
        mod $module {
            use super::*;

            #[derive(Clone, Serialize, Deserialize)]
            pub enum Event { $($variant(u64)),* }

            pub const EVENTS: Topic<Event> = Topic::new("events");

            pub fn node(node: millet::NodeBuilder) -> millet::NodeBuilder {
                node.grain::<Purse>().topics(&[&EVENTS])
            }

            pub struct Purse {
                /// Got, and missed.
                counts: Persistent<(u64, u64)>,
            }

            impl Grain for Purse {
                type Service = PurseService;
                fn options() -> GrainOptions {
                    GrainOptions::default().versions(1..=$version).message_tries(2)
                }
                fn create(c: &mut Create<'_, Self>) -> Self {
                    Self { counts: c.state("counts") }
                }
                millet::states!(counts);
            }

            #[millet::grain(name = "topics.Purse", key = int)]
            impl Purse {
                async fn watch(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
                    ctx.topic(&EVENTS).subscribe::<purse::OnEvents>(Start::First).await
                }

                /// Pays purse 2 for each event, and then refuses the batch if one has no coins.
                async fn on_events(&mut self, ctx: &Ctx<Self>, batch: Batch<Event>) -> Result<(), String> {
                    self.counts.0 += batch.messages.len() as u64;
                    self.counts.1 += batch.missed;
                    let mut answer = Ok(());
                    for message in batch.messages {
                        match message.value {
                            $(Event::$variant(0))|* => answer = Err("no coins".into()),
                            $(Event::$variant(coins))|* => {
                                ctx.get::<PurseService>(2).credit(coins).await.map_err(|e| e.to_string())?
                            }
                        }
                    }
                    answer
                }

                #[once]
                async fn credit(&mut self, _ctx: &Ctx<Self>, coins: u64) {
                    self.counts.0 += coins;
                }

                async fn counts(&self, _ctx: &Ctx<Self>) -> (u64, u64) {
                    *self.counts
                }

                async fn announce(&mut self, ctx: &Ctx<Self>, key: String) -> Result<(), PlatformError> {
                    self.counts.0 += 1;
                    ctx.topic(&EVENTS).publish(key, &Event::Won(1))
                }
            }
        }
    };
}
build!(old, 1, Won);
build!(new, 2, Won, Drawn);
build!(unversioned, 1, Won, Drawn);

/// Purse 1 subscribes on a node of the old build.
async fn watching() -> Cluster {
    let mut cluster = Cluster::start(0, |node| node).await.unwrap();
    cluster.add_with(old::node).await.unwrap();
    cluster.get::<old::PurseService>(1).watch().await.unwrap();
    pass(SECOND).await;
    cluster
}

async fn until_counts(cluster: &Cluster, key: u64, wanted: (u64, u64)) {
    eventually(async || (cluster.get::<old::PurseService>(key).counts().await == Ok(wanted)).then_some(()))
        .await;
}

async fn parked(cluster: &Cluster, grain: &GrainId) -> MessageId {
    let first = MessageId { due_ms: MessageId::NEVER_MS, number: 0 };
    eventually(async || Some(cluster.store().inbox(grain, first, 1).await.unwrap().items.first()?.id)).await
}

/// Gives an order for the parked batch of purse 1.
async fn order(cluster: &Cluster, verb: Verb) -> u64 {
    let grain = grain_id::<old::PurseService>(1);
    let id = parked(cluster, &grain).await;
    cluster.node(0).runtime().commits().order(&grain, Order { verb, first: id, last: id }).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn subscriptions_go_on_after_their_partition_is_erased() {
    let cluster = Cluster::start(2, node).await.unwrap();
    // More than one turn of the keeper wakes.
    let traders = Vec::from_iter((0..260).map(|key| cluster.get::<TraderService>(key)));
    for trader in &traders {
        trader.watch().await.unwrap();
    }
    let trades = cluster.node(0).topic(&TRADES);
    trades.publish_all(axes(0..10)).await.unwrap();
    pass(SECOND).await;
    let partition = Key::text(&format!("trades:{}", TRADES.partition_of("axe"))).unwrap();
    cluster.node(1).stored::<PartitionService>().erase(partition).await.unwrap();
    trades.publish_all(axes(10..35)).await.unwrap();
    for trader in &traders {
        let book = seen(trader, 35).await;
        assert_eq!((book.missed, book.prices), (1, Vec::from_iter(0..35)));
    }
}

#[tokio::test(start_paused = true)]
async fn a_subscriber_that_is_behind_is_told_how_many_messages_were_erased() {
    let cluster = watching().await;
    let events = cluster.node(0).topic(&old::EVENTS);
    for coins in [0, 1, 1, 1] {
        events.publish("k", &old::Event::Won(coins)).await.unwrap();
        pass(2 * SECOND).await;
    }
    cluster.node(0).stored::<PartitionService>().erase(Key::text("events:0").unwrap()).await.unwrap();
    pass(5 * SECOND).await;
    events.publish("k", &old::Event::Won(1)).await.unwrap();
    pass(5 * SECOND).await;
    order(&cluster, Verb::Drop).await;
    until_counts(&cluster, 1, (1, 1 + 3)).await;
}

#[tokio::test(start_paused = true)]
async fn an_import_that_sets_a_partition_back_hides_and_doubles_no_message() {
    let cluster = Cluster::start(1, node).await.unwrap();
    let (trader, recent) = (cluster.get::<TraderService>(1), cluster.node(0).topic(&RECENT));
    trader.watch_recent(None).await.unwrap();
    recent.publish_all(axes(0..5)).await.unwrap();
    seen(&trader, 5).await;
    let (out, partition) =
        (cluster.node(0).runtime().detached(), grain_id::<PartitionService>(Key::text("recent:0").unwrap()));
    let (stores, mut lines, mut token) =
        (millet_system_grains::data::stores(&out), String::new(), String::new());
    while lines.is_empty() || !token.is_empty() {
        let part = millet_system_grains::data::export(&stores, &partition.ty, Some(&partition.key), &token)
            .await
            .unwrap();
        (lines, token) = (lines + &part.lines, part.token);
    }
    recent.publish_all(axes(5..10)).await.unwrap();
    seen(&trader, 10).await;

    let options = ImportOptions { overwrite: true, ..ImportOptions::default() };
    millet_system_grains::data::import(&out, (&lines, true), "", &|_| Some(KeyKind::Text), options)
        .await
        .unwrap();
    assert_eq!(recent.publish_all(axes(10..30)).await.unwrap()[0].offset, 5);
    let book = seen(&trader, 30).await;
    assert_eq!((book.missed, book.prices), (1, Vec::from_iter(0..30)));
}

/// A hundred events, of which the old build cannot read two.
macro_rules! publish_draws {
    ($cluster:ident, $build:ident) => {
        let node = $cluster.add_with($build::node).await.unwrap();
        let event = |n| if n % 50 == 25 { $build::Event::Drawn(1) } else { $build::Event::Won(1) };
        $cluster
            .node(node)
            .topic(&$build::EVENTS)
            .publish_all((0..100).map(|n| ("k", event(n))))
            .await
            .unwrap();
    };
}

#[tokio::test(start_paused = true)]
async fn a_message_that_the_old_build_cannot_read_arrives_after_the_upgrade() {
    macro_rules! upgrade_to {
        ($build:ident) => {
            let mut cluster = watching().await;
            publish_draws!(cluster, $build);
            pass(60 * SECOND).await;
            cluster.leave(0).await;
            cluster.node(1).topic(&$build::EVENTS).publish("k", &$build::Event::Won(1)).await.unwrap();
            pass(90 * SECOND).await;
            assert_eq!(cluster.get::<$build::PurseService>(1).counts().await, Ok((101, 0)));
        };
    }
    upgrade_to!(new);
    upgrade_to!(unversioned);
}

#[tokio::test(start_paused = true)]
async fn a_drop_of_an_unreadable_batch_spares_its_sound_messages() {
    let mut cluster = watching().await;
    publish_draws!(cluster, unversioned);
    let grain = grain_id::<old::PurseService>(1);
    let stored = cluster.store().inbox(&grain, parked(&cluster, &grain).await, 1).await.unwrap();
    assert_eq!(Message::decode(&stored.items[0].body).unwrap().unread, Some(Unread { first: Some(25) }));
    order(&cluster, Verb::Drop).await;
    until_counts(&cluster, 1, (98, 2)).await;
}

#[tokio::test(start_paused = true)]
async fn t14_a_refused_batch_pays_once_whether_a_message_is_skipped_or_all_are_dropped() {
    for (verb, counts) in [(Verb::Skip(1), (3, 1)), (Verb::Drop, (1, 3))] {
        let (cluster, grain) = (watching().await, grain_id::<old::PurseService>(1));
        let events = cluster.node(0).topic(&old::EVENTS);
        events.publish_all([1, 0, 10].map(|coins| ("k", old::Event::Won(coins)))).await.unwrap();
        let id = parked(&cluster, &grain).await;
        events.publish("k", &old::Event::Won(100)).await.unwrap();
        pass(90 * SECOND).await;
        assert_eq!(order(&cluster, Verb::Skip(3)).await, 0, "that offset is not in the batch");
        assert_eq!(parked(&cluster, &grain).await, id, "it does not run again by itself");
        assert_eq!(order(&cluster, verb).await, 1);
        until_counts(&cluster, 1, counts).await;
        until_counts(&cluster, 2, (111, 0)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_turn_that_passes_on_a_refused_publish_stores_nothing() {
    let cluster = watching().await;
    cluster.get::<old::PurseService>(3).announce("k".repeat(2000)).await.unwrap_err();
    until_counts(&cluster, 3, (0, 0)).await;
}
