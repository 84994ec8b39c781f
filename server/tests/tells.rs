//! The order of one sender's tells while their grain is found and moves, and their count when a node is lost.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use millet::{
    prelude::*,
    testing::{Cluster, pass},
};
use parking_lot::Mutex;

const MS: Duration = Duration::from_millis(1);
const GRAINS: u64 = 12;

/// What each grain has heard, on whichever node.
#[derive(Clone, Default)]
struct Heard(Arc<Mutex<BTreeMap<GrainId, Vec<u64>>>>);

macro_rules! ear {
    ($grain:ident, $service:ident, $name:literal, $options:expr) => {
        struct $grain(Arc<Heard>);

        impl Grain for $grain {
            type Service = $service;
            fn options() -> GrainOptions {
                $options
            }
            fn create(c: &mut Create<'_, Self>) -> Self {
                Self(c.resource())
            }
        }

        #[millet::grain(name = $name, key = int)]
        impl $grain {
            async fn hear(&mut self, ctx: &Ctx<Self>, n: u64, busy_ms: u32, moves: bool) {
                self.0.0.lock().entry(ctx.grain()).or_default().push(n);
                pass(MS * busy_ms).await;
                assert!(!moves || ctx.migrate());
            }
        }
    };
}
ear!(Leased, LeasedService, "test.Leased", GrainOptions::default());
ear!(Sharded, ShardedService, "test.Sharded", GrainOptions::sharded(8));

struct Rig {
    cluster: Cluster,
    heard: Heard,
}

/// Tells every grain of both types.
struct Sender(Vec<(LeasedRef, ShardedRef)>);

impl Sender {
    fn tell(&self, n: u64, busy_ms: u32, moves: bool) {
        for (leased, sharded) in &self.0 {
            leased.tell::<leased::Hear>(leased::HearArgs { n, busy_ms, moves }).expect("sent");
            sharded.tell::<sharded::Hear>(sharded::HearArgs { n, busy_ms, moves: false }).expect("sent");
        }
    }

    /// One round in every `pause`.
    async fn stream(&self, numbers: std::ops::Range<u64>, pause: Duration) {
        for n in numbers {
            self.tell(n, 0, false);
            pass(pause).await;
        }
    }
}

impl Rig {
    /// The leased grains are active on node 0, and no other node knows that.
    async fn start(nodes: usize) -> Self {
        let heard = Heard::default();
        let resource = heard.clone();
        let describe = move |node: millet::NodeBuilder| {
            node.resource(resource.clone()).grain::<Leased>().grain::<Sharded>()
        };
        let cluster = Cluster::start(nodes, describe).await.expect("starts");
        pass(3_000 * MS).await;
        for key in 0..GRAINS {
            cluster.node(0).get::<LeasedService>(key).hear(0, 0, false).await.expect("answered");
            cluster.node(0).get::<ShardedService>(key).hear(0, 0, false).await.expect("answered");
        }
        Self { cluster, heard }
    }

    fn sender(&self, node: usize) -> Sender {
        let node = self.cluster.node(node);
        Sender(
            (0..GRAINS)
                .map(|key| (node.get::<LeasedService>(key), node.get::<ShardedService>(key)))
                .collect(),
        )
    }

    async fn assert_in_order(&self, count: u64) {
        pass(5_000 * MS).await;
        let heard = self.heard.0.lock();
        assert_eq!(heard.len() as u64, 2 * GRAINS);
        for (grain, numbers) in heard.iter() {
            assert_eq!(*numbers, Vec::from_iter(0..count), "{grain}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn tells_keep_their_order_at_the_first_contact() {
    let rig = Rig::start(2).await;
    let sender = rig.sender(1);
    for n in 1..60 {
        sender.tell(n, 0, false);
        tokio::task::yield_now().await;
    }
    rig.assert_in_order(60).await;
}

/// With two nodes the grains come to the sender's own.
#[tokio::test(start_paused = true)]
async fn tells_that_wait_in_a_graceful_stop_stay_ahead_of_newer_ones() {
    for nodes in [2, 3] {
        let mut rig = Rig::start(nodes).await;
        let sender = rig.sender(1);
        sender.tell(1, 500, false);
        sender.stream(2..20, MS).await;
        tokio::join!(rig.cluster.leave(0), sender.stream(20..120, 10 * MS));
        rig.assert_in_order(120).await;
    }
}

#[tokio::test(start_paused = true)]
async fn tells_that_wait_in_a_migration_stay_ahead_of_newer_ones() {
    for from in [0, 1] {
        let rig = Rig::start(3).await;
        let sender = rig.sender(from);
        sender.tell(1, 100, true);
        sender.stream(2..80, 5 * MS).await;
        rig.assert_in_order(80).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_follows_the_tells_to_a_grain_that_stays_where_it_is() {
    let rig = Rig::start(2).await;
    let grain = rig.cluster.node(1).get::<LeasedService>(0);
    grain.hear(1, 0, false).await.expect("the route is known from now on");
    (2..9).for_each(|n| {
        grain.tell::<leased::Hear>(leased::HearArgs { n, busy_ms: 0, moves: false }).expect("sent")
    });
    grain.hear(9, 0, false).await.expect("answered");
    assert_eq!(rig.heard.0.lock().values().next(), Some(&Vec::from_iter(0..10)));
}

/// Shows G5c.
#[tokio::test(start_paused = true)]
async fn g5_tells_on_a_link_that_breaks_run_at_most_once_and_the_others_are_counted() {
    let mut rig = Rig::start(2).await;
    let sender = rig.sender(1);
    sender.stream(1..10, 10 * MS).await;
    (10..20).for_each(|n| sender.tell(n, 0, false));
    rig.cluster.crash(0);
    sender.stream(20..30, 100 * MS).await;
    pass(15_000 * MS).await;
    let heard = rig.heard.0.lock();
    assert!(
        heard.values().all(|numbers| numbers.is_sorted_by(|a, b| a < b) && numbers.last() == Some(&29)),
        "{heard:?}"
    );
    let (ran, lost) =
        (heard.values().flatten().count() as u64, rig.cluster.node(1).runtime().stats().tells_lost);
    assert!(lost > 0 && ran + lost == 30 * 2 * GRAINS, "{ran} ran, {lost} are counted as lost");
}
