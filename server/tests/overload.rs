//! A node's memory while tells flood slow grains. One test, in a process of its own: it goes by resident bytes.
#![cfg(target_os = "linux")]

use std::time::Duration;

use millet::{
    config::Config,
    prelude::*,
    testing::{Cluster, eventually, pass},
    world::World,
};

const MIB: u64 = 1 << 20;
const BUDGET: u64 = 32 * MIB;

struct Sink;

impl Grain for Sink {
    type Service = SinkService;
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "test.Sink", key = int)]
impl Sink {
    async fn take(&mut self, _ctx: &Ctx<Self>, text: String, seconds: u64) -> usize {
        pass(Duration::from_secs(seconds)).await;
        text.len()
    }
}

/// Shows G6.
#[tokio::test(start_paused = true)]
async fn g6_tells_to_slow_grains_fill_a_budget_and_leave_at_their_deadline() {
    if millet_testkit::ran_in_own_process() {
        return;
    }
    let mut config = Config::default();
    config.node.max_mailbox_bytes = BUDGET;
    let cluster =
        Cluster::start(2, move |node| node.config(config.clone()).grain::<Sink>()).await.expect("starts");
    let (host, resident) = (cluster.node(0), || World::here().threads.resident().expect("Linux says it"));
    let tell = |from: usize, key: u64, text: String| {
        cluster.node(from).get::<SinkService>(key).tell::<sink::Take>(sink::TakeArgs { text, seconds: 600 })
    };
    for key in 0..4 {
        host.get::<SinkService>(key).take(String::new(), 0).await.expect("it is active there");
        tell(0, key, String::new()).expect("sent");
    }
    let before = resident();
    for (sender, from) in [("another node", 1), ("the same node", 0)] {
        let refused = host.runtime().stats().overloaded;
        for n in 0..300 {
            // Only a local sender hears of the refusal.
            assert!(tell(from, n % 4, "x".repeat(MIB as usize)).is_ok() || from == 0);
            pass(Duration::from_millis(10)).await;
        }
        let (stats, grown) = (host.runtime().stats(), resident().saturating_sub(before));
        assert!(stats.overloaded > refused + 250 && stats.mailbox_bytes <= BUDGET, "{sender}: {stats:?}");
        assert!(grown < 4 * BUDGET, "{sender} has sent 300 MiB, and the process has grown by {grown} bytes");
        let other = cluster.node(1).get::<SinkService>(9).take("light".into(), 0).await;
        assert_eq!(other, Ok(5), "other grains go on");
        eventually(async || (host.runtime().stats().mailbox_bytes == 0).then_some(())).await;
    }
    let stats = host.runtime().stats();
    assert!(stats.expired > 40 && stats.expired == stats.tells_lost, "{stats:?}");
}
