//! A node's bound on memory. One test, in a process of its own: it goes by the process's resident bytes.
#![cfg(target_os = "linux")]

use std::time::Duration;

use millet::{config::Config, prelude::*};
use millet_testkit::until_async;

const MIB: u64 = 1 << 20;

pub struct Heavy(Vec<u8>);

impl Grain for Heavy {
    type Service = HeavyService;
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self(vec![1; MIB as usize])
    }
}

#[millet::grain(name = "test.Heavy", key = int)]
impl Heavy {
    async fn bytes(&self, _ctx: &Ctx<Self>) -> usize {
        self.0.len()
    }
}

#[tokio::test]
async fn g6_a_node_above_its_memory_ends_idle_grains_and_goes_on_taking_new_ones() {
    if millet_testkit::ran_in_own_process() {
        return;
    }
    let before = millet::world::World::here().threads.resident().expect("Linux says it");
    let mut config = Config::default();
    config.node.max_memory_bytes = before + 100 * MIB;
    let node = Node::builder().config(config).in_memory().grain::<Heavy>().start().await.expect("starts");
    let call = async |key: u64| {
        let heavy =
            HeavyRef::from((*node.get::<HeavyService>(key)).clone().with_deadline(Duration::from_secs(60)));
        heavy.bytes().await.expect("it waits for room at most");
    };
    for key in 0..120 {
        call(key).await;
    }
    until_async("idle grains end", async || node.runtime().stats().shed > 0, Duration::from_secs(60)).await;
    for key in 120..320 {
        call(key).await;
    }
    let stats = node.runtime().stats();
    assert!(stats.activations < 260 && stats.shed > 60, "{stats:?}");
}
