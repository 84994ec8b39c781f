//! Subscriptions to one key: what they cost, and what they keep through crashes, gaps, copies and rollbacks.

use std::{ops::Range, time::Duration};

use millet::{
    all::*,
    core::{GrainType, store::MessageId},
    testing::{Cluster, Crashes, StoreFault, Writes, eventually, grain_id, pass},
    topics::{Batch, Start, Topic, outside::PartitionService},
};
use millet_runtime::commit::inbox::{Order, Verb};
use millet_system_grains::data::{self, ImportOptions};
use serde::{Deserialize, Serialize};

const SECOND: Duration = Duration::from_secs(1);
const TYPES: [&str; 5] =
    ["millet.Topic", "millet.TopicFeed", "millet.TopicKeyFeed", "millet.TopicRouter", "keys.Device"];

/// A number, and a text that gives the message its size.
type Reading = (u64, String);

const READINGS: Topic<Reading> = Topic::new("readings");
/// It keeps about a hundred messages.
const SHORT: Topic<Reading> = READINGS.keep_bytes(6400);

fn node(builder: NodeBuilder) -> NodeBuilder {
    builder.grain::<Device>().topics(&[&READINGS])
}

fn short_node(builder: NodeBuilder) -> NodeBuilder {
    builder.grain::<Device>().topics(&[&SHORT])
}

#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Log {
    numbers: Vec<u64>,
    missed: u64,
    refused: Option<u64>,
}

#[derive(Grain)]
#[grain(options = GrainOptions::default().message_tries(2))]
pub struct Device {
    #[state("log")]
    log: Persistent<Log>,
}

#[millet::grain(name = "keys.Device", key = text)]
impl Device {
    async fn listen(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.topic(&READINGS).subscribe_key::<device::OnReadings>(ctx.text_key(), Start::Next).await
    }

    async fn replay(&mut self, ctx: &Ctx<Self>, key: String) -> Result<(), PlatformError> {
        ctx.topic(&READINGS).batches_of(7).subscribe_key::<device::OnReadings>(key, Start::First).await
    }

    async fn stop(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.topic(&READINGS).unsubscribe_key(ctx.text_key())
    }

    async fn on_readings(&mut self, batch: Batch<Reading>) -> Result<(), String> {
        let numbers = Vec::from_iter(batch.messages.iter().map(|message| message.value.0));
        if self.log.refused.is_some_and(|refused| numbers.contains(&refused)) {
            return Err("refused".into());
        }
        self.log.missed += batch.missed;
        self.log.numbers.extend(numbers);
        Ok(())
    }

    async fn refuse(&mut self, number: u64) {
        self.log.refused = Some(number);
    }

    /// Publishes the number, and then one under another key.
    async fn report(&mut self, ctx: &Ctx<Self>, key: String, number: u64) -> Result<(), PlatformError> {
        self.log.numbers.push(number);
        ctx.topic(&READINGS)
            .publish_all([(key, (number, String::new())), ("other".into(), (0, String::new()))])
    }

    async fn log(&self) -> Log {
        self.log.clone()
    }
}

/// Waits for so many messages, and then a little for any that are too many.
async fn seen(device: &DeviceRef, count: usize) -> Result<(Vec<u64>, u64), PlatformError> {
    eventually(async || device.log().await.ok().filter(|log| log.numbers.len() >= count)).await;
    pass(SECOND).await;
    Ok(device.log().await.map(|log| (log.numbers, log.missed))?)
}

/// Publishes each number under each key, on the node with this number.
async fn publish(cluster: &Cluster, node: usize, keys: &[&str], numbers: Range<u64>, bytes: usize) {
    let all = numbers.flat_map(|number| keys.iter().map(move |key| (*key, (number, "x".repeat(bytes)))));
    cluster.node(node).topic(&READINGS).publish_all(all).await.expect("the topic takes them");
}

async fn listening(cluster: &Cluster, keys: &[&str]) {
    for key in keys {
        cluster.get::<Device>(*key).listen().await.expect("it subscribes");
    }
    pass(SECOND).await;
}

/// The turns of a type on node 0: of one method, or of all.
fn turns(cluster: &Cluster, ty: &str, method: Option<&str>) -> u64 {
    let types = cluster.node(0).runtime().figures().into_iter().filter(|figures| figures.ty.as_str() == ty);
    let methods = types.flat_map(|figures| figures.methods);
    methods.filter(|own| method.is_none_or(|name| name == own.name)).map(|own| own.calls).sum()
}

async fn export(cluster: &Cluster, ty: &str) -> String {
    let (stores, ty) =
        (data::stores(&cluster.node(0).runtime().detached()), GrainType::new(ty).expect("a name"));
    let (mut lines, mut token) = (String::new(), String::new());
    loop {
        let part = data::export(&stores, &ty, None, &token).await.expect("the store is read");
        (lines, token) = (lines + &part.lines, part.token);
        if token.is_empty() {
            return lines;
        }
    }
}

async fn import(cluster: &Cluster, mut lines: &str) {
    let (node, mut token) = (cluster.node(0).runtime().detached(), String::new());
    let options = ImportOptions { overwrite: true, ..ImportOptions::default() };
    while !lines.is_empty() {
        let step = data::import(&node, (lines, true), &token, &|_| Some(millet::KeyKind::Text), options);
        let step = step.await.expect("the lines are stored");
        (lines, token) = (&lines[step.taken_bytes..], step.token);
    }
}

#[tokio::test(start_paused = true)]
async fn fifty_subscribers_with_one_message_each_make_fifty_deliveries() {
    let cluster = Cluster::start(1, node).await.unwrap();
    let keys = Vec::from_iter((0..50).map(|number| format!("device-{number}")));
    listening(&cluster, &Vec::from_iter(keys.iter().map(String::as_str))).await;
    // All have become idle, so their messages must activate them.
    pass(1200 * SECOND).await;
    assert_eq!(cluster.node_of::<Device>(&keys[0]).await, None);
    let feed_turns = turns(&cluster, "millet.TopicKeyFeed", None);
    for (number, key) in (0..).zip(&keys) {
        publish(&cluster, 0, &[key, "nobody's"], number..number + 1, 0).await;
        pass(SECOND).await;
    }
    assert_eq!(turns(&cluster, "keys.Device", Some("on_readings")), 50);
    assert_eq!(turns(&cluster, "millet.TopicKeyFeed", None) - feed_turns, 50);
    for (number, key) in (0..).zip(&keys) {
        assert_eq!(seen(&cluster.get::<Device>(key), 1).await.unwrap(), (vec![number], 0));
    }
}

#[tokio::test(start_paused = true)]
async fn a_message_takes_as_many_turns_among_a_thousand_subscribers_as_among_two() {
    let cluster = Cluster::start(1, node).await.unwrap();
    let all_turns = || TYPES.iter().map(|ty| turns(&cluster, ty, None)).sum::<u64>();
    let cost = async |number: u64| {
        let before = all_turns();
        publish(&cluster, 0, &["a"], number..number + 1, 0).await;
        pass(5 * SECOND).await;
        all_turns() - before
    };
    listening(&cluster, &["a", "b"]).await;
    cost(0).await;
    let among_two = cost(1).await;
    let crowd = Vec::from_iter((0..1000).map(|number| cluster.get::<Device>(number.to_string())));
    for device in &crowd {
        device.replay("crowd".into()).await.unwrap();
    }
    pass(5 * SECOND).await;
    assert_eq!(cost(2).await, among_two);

    // The router's sends take several turns. It does not copy the large message, so the feeds read that.
    for (number, bytes) in [(3, 3000), (4, 20_000), (5, 0)] {
        publish(&cluster, 0, &["crowd"], number..number + 1, bytes).await;
        pass(SECOND).await;
    }
    for device in &crowd {
        assert_eq!(device.log().await.unwrap().numbers, [3, 4, 5]);
    }
}

#[tokio::test(start_paused = true)]
async fn crashes_lose_double_and_reorder_no_message_of_a_key() {
    Crashes::new(3, node)
        .sample(40)
        .run(async |trial| {
            let (source, device) = (trial.get::<Device>("source"), trial.get::<Device>("a"));
            source.report("a".into(), 1).await.unwrap();
            let work = async {
                drop(device.replay("a".into()).await);
                for number in [2, 3] {
                    drop(source.report("a".into(), number).await);
                    pass(SECOND / 2).await;
                }
            };
            trial.with_crash(work).await;
            eventually(async || device.replay("a".into()).await.ok()).await;
            eventually(async || source.report("a".into(), 4).await.ok()).await;
            let sent = seen(&source, 2).await.unwrap();
            assert_eq!(seen(&device, sent.0.len()).await.unwrap(), sent);
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_subscription_begins_and_ends_where_it_is_told() {
    let cluster = Cluster::start(2, node).await.unwrap();
    let (late, both) = (cluster.get::<Device>("a"), cluster.get::<Device>("both"));
    publish(&cluster, 0, &["a", "b", "c"], 0..600, 0).await;
    late.listen().await.unwrap();
    both.replay("a".into()).await.unwrap();
    publish(&cluster, 1, &["a", "b"], 600..610, 0).await;
    assert_eq!(seen(&late, 10).await.unwrap(), (Vec::from_iter(600..610), 0));
    assert_eq!(seen(&both, 610).await.unwrap(), (Vec::from_iter(0..610), 0));
    both.replay("a".into()).await.unwrap();
    both.replay("c".into()).await.unwrap();
    assert_eq!(seen(&both, 1210).await.unwrap().0, Vec::from_iter((0..610).chain(0..600)));

    late.stop().await.unwrap();
    pass(SECOND).await;
    publish(&cluster, 0, &["a"], 610..611, 0).await;
    late.listen().await.unwrap();
    publish(&cluster, 0, &["a"], 611..612, 0).await;
    assert_eq!(seen(&late, 11).await.unwrap().0[10..], [611]);

    let refusal = both.replay("k".repeat(2000)).await.unwrap_err().to_string();
    assert!(refusal.contains("a message's key of 2000 bytes"), "{refusal}");
}

#[tokio::test(start_paused = true)]
async fn the_router_rests_when_its_last_subscription_is_ended_or_erased() {
    let cluster = Cluster::start(1, node).await.unwrap();
    listening(&cluster, &["a", "b"]).await;
    cluster.get::<Device>("a").stop().await.unwrap();
    pass(SECOND).await;
    let feed: serde_json::Value =
        serde_json::from_str(&export(&cluster, "millet.TopicKeyFeed").await).unwrap();
    assert_eq!(feed["value"]["subscriber"]["grain"]["ty"], "keys.Device");
    let key = Key::text(feed["key"].as_str().unwrap()).unwrap();
    let feed = GrainId::new(GrainType::new("millet.TopicKeyFeed").unwrap(), key);
    data::erase(&cluster.node(0).runtime().detached(), feed).await.unwrap();
    for number in 0..3 {
        publish(&cluster, 0, &["a", "b"], number..number + 1, 0).await;
        pass(SECOND).await;
    }
    assert_eq!(turns(&cluster, "millet.TopicRouter", Some("route")), 1);
    assert_eq!(turns(&cluster, "keys.Device", Some("on_readings")), 0);

    listening(&cluster, &["b"]).await;
    publish(&cluster, 0, &["b"], 3..4, 0).await;
    assert_eq!(seen(&cluster.get::<Device>("b"), 1).await.unwrap(), (vec![3], 0));
}

#[tokio::test(start_paused = true)]
async fn a_parked_batch_holds_up_only_its_subscriber_and_is_not_overtaken() {
    let cluster = Cluster::start(2, node).await.unwrap();
    let (failing, sound) = (cluster.get::<Device>("a"), cluster.get::<Device>("b"));
    failing.refuse(1).await.unwrap();
    listening(&cluster, &["a", "b"]).await;
    // Its feed finds the second and third parcel at once, and is slow to store the second.
    let feeds = export(&cluster, "millet.TopicKeyFeed").await;
    let feeds = feeds.lines().map(|line| {
        let key =
            Key::text(serde_json::from_str::<serde_json::Value>(line).unwrap()["key"].as_str().unwrap());
        GrainId::new(GrainType::new("millet.TopicKeyFeed").unwrap(), key.unwrap())
    });
    let _slow = cluster.inject(Writes::of_grains(feeds).times(6), StoreFault::Delay(SECOND));
    for number in 0..3 {
        publish(&cluster, 0, &["b", "a"], number..number + 1, 0).await;
        pass(SECOND / 4).await;
    }
    pass(5 * SECOND).await;
    // More than its feed holds.
    for first in (3..603).step_by(100) {
        publish(&cluster, 0, &["a", "b"], first..first + 100, 1000).await;
        pass(2 * SECOND).await;
    }
    assert_eq!(seen(&sound, 603).await.unwrap(), (Vec::from_iter(0..603), 0));
    assert_eq!(seen(&failing, 1).await.unwrap(), (vec![0], 0));

    let (grain, parked) = (grain_id::<Device>("a"), MessageId { due_ms: MessageId::NEVER_MS, number: 0 });
    let id = cluster.store().inbox(&grain, parked, 1).await.unwrap().items[0].id;
    let skip = Order { verb: Verb::Skip(3), first: id, last: id };
    assert_eq!(cluster.node(0).runtime().commits().order(&grain, skip).await.unwrap(), 1);
    assert_eq!(seen(&failing, 602).await.unwrap(), (Vec::from_iter([0].into_iter().chain(2..603)), 1));
}

#[tokio::test(start_paused = true)]
async fn retention_of_other_keys_is_no_gap_and_that_of_unread_messages_is() {
    let cluster = Cluster::start(1, short_node).await.unwrap();
    listening(&cluster, &["a"]).await;
    for first in (0..500).step_by(50) {
        publish(&cluster, 0, &["b"], first..first + 50, 0).await;
        pass(2 * SECOND).await;
    }
    publish(&cluster, 0, &["a"], 7..8, 0).await;
    assert_eq!(seen(&cluster.get::<Device>("a"), 1).await.unwrap(), (vec![7], 0));

    let late = cluster.get::<Device>("late");
    late.replay("b".into()).await.unwrap();
    pass(5 * SECOND).await;
    let (numbers, missed) = seen(&late, 1).await.unwrap();
    assert!(missed > 300);
    assert_eq!(numbers, Vec::from_iter(missed..500));
}

#[tokio::test(start_paused = true)]
async fn every_subscriber_hears_of_an_erased_partition_and_goes_on() {
    let cluster = Cluster::start(2, node).await.unwrap();
    listening(&cluster, &["a", "quiet"]).await;
    publish(&cluster, 0, &["a", "b"], 0..10, 0).await;
    pass(SECOND).await;
    cluster.node(1).stored::<PartitionService>().erase(Key::text("readings:0").unwrap()).await.unwrap();
    publish(&cluster, 0, &["a", "b"], 10..35, 0).await;
    assert_eq!(seen(&cluster.get::<Device>("a"), 35).await.unwrap(), (Vec::from_iter(0..35), 1));
    assert_eq!(seen(&cluster.get::<Device>("quiet"), 0).await.unwrap(), (vec![], 1));
}

#[tokio::test(start_paused = true)]
async fn a_copy_of_the_cluster_goes_on_at_the_cursors() {
    let (cluster, copy) = (Cluster::start(1, node).await.unwrap(), Cluster::start(1, node).await.unwrap());
    listening(&cluster, &["a"]).await;
    publish(&cluster, 0, &["a", "b"], 0..5, 0).await;
    pass(SECOND).await;
    for ty in TYPES {
        import(&copy, &export(&cluster, ty).await).await;
    }
    publish(&copy, 0, &["a", "b"], 5..8, 0).await;
    assert_eq!(seen(&copy.get::<Device>("a"), 8).await.unwrap(), (Vec::from_iter(0..8), 0));
}

#[tokio::test(start_paused = true)]
async fn a_build_without_key_feeds_only_delays_a_subscription() {
    let mut cluster = Cluster::start(0, |node| node).await.unwrap();
    let old = cluster.add_with(|builder| node(builder).without_key_feeds()).await.unwrap();
    let device = cluster.node(old).get::<Device>("a");
    publish(&cluster, old, &["a"], 0..1, 0).await;
    let new = cluster.add_with(node).await.unwrap();
    listening(&cluster, &["a"]).await;
    publish(&cluster, old, &["a", "b"], 1..3, 0).await;
    assert_eq!(seen(&device, 2).await.unwrap(), (vec![1, 2], 0));

    cluster.leave(new).await;
    for number in 3..6 {
        publish(&cluster, old, &["a", "b"], number..number + 1, 0).await;
        pass(1500 * SECOND).await;
    }
    assert_eq!(seen(&device, 2).await.unwrap(), (vec![1, 2], 0));
    cluster.add_with(node).await.unwrap();
    pass(120 * SECOND).await;
    assert_eq!(seen(&device, 5).await.unwrap(), (Vec::from_iter(1..6), 0));
}

#[tokio::test(start_paused = true)]
async fn a_subscriber_beyond_the_routers_list_asks_for_its_messages() {
    let cluster = Cluster::start(1, node).await.unwrap();
    let table = r#"{"type":"millet.TopicRouter","key":"readings:0","table":"feeds""#;
    let rows = (1..50_000).map(|number| format!("{table},\"row\":[0,0,{number}],\"value\":true}}\n"));
    import(&cluster, &(String::from_iter(rows) + table + ",\"rows\":49999}\n")).await;
    listening(&cluster, &["a"]).await;
    listening(&cluster, &["b"]).await;
    let (listed, unlisted) = (cluster.get::<Device>("a"), cluster.get::<Device>("b"));
    publish(&cluster, 0, &["a", "b"], 0..3, 0).await;
    assert_eq!(seen(&listed, 3).await.unwrap().0, [0, 1, 2]);
    assert_eq!(seen(&unlisted, 0).await.unwrap(), (vec![], 0));
    assert_eq!(seen(&unlisted, 3).await.unwrap(), (vec![0, 1, 2], 0));

    listed.stop().await.unwrap();
    pass(11 * SECOND).await;
    publish(&cluster, 0, &["b"], 3..4, 0).await;
    assert_eq!(seen(&unlisted, 0).await.unwrap(), (vec![0, 1, 2, 3], 0), "it has got the free place");
}
