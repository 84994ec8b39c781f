//! Turns that store or call, on a whole node. Its store is in memory: the built-in one has threads and timers, whose
//! work depends on the machine. Its clock stops once it is ready: a turn that seems long takes another path.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use anyhow::{Result, ensure};
use millet::{prelude::*, world::World};
use millet_core::{BootTime, Clock};

use super::{Count, on_one_thread};
use crate::rows::commit::grain::{Account, AccountService};

/// A plain write-through turn.
pub const SAVE: Count = Count {
    name: "save",
    work: "one ask of an active leased grain that changes a number: turn, encoding, write to the memory store, \
           reply; 64 keys in turn",
    run: save,
};

/// A transaction of two grains.
pub const TRANSFER: Count = Count {
    name: "transfer",
    work: "one transaction of two active grains of this node: locks, both turns, one commit to the memory store, \
           reply; 64 pairs in turn",
    run: transfer,
};

/// A grain that calls a grain.
pub const NESTED: Count = Count {
    name: "nested",
    work: "one ask of an active grain whose turn asks another of this node; neither has a state; 64 pairs in turn",
    run: nested,
};

/// Grains that are asked in turn.
const KEYS: u64 = 64;
/// So large that a balance keeps its number of digits.
const BALANCE: u64 = 500_000_000;

struct Relay;

impl Grain for Relay {
    type Service = RelayService;

    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "bench.Relay", key = int)]
impl Relay {
    /// Answers what another relay answers.
    async fn forward(&mut self, ctx: &Ctx<Self>, to: u64, number: u64) -> Result<u64, CallError<String>> {
        ctx.get::<RelayService>(to).echo(number).await
    }

    /// Answers its argument.
    async fn echo(&mut self, _ctx: &Ctx<Self>, number: u64) -> Result<u64, String> {
        Ok(number)
    }
}

fn save(ops: u64) -> Result<()> {
    on_a_node(ops, async |node, n| {
        let balance = node.get::<AccountService>(n % KEYS).add(1).await?;
        ensure!(balance == BALANCE + 1 + n / KEYS, "save {n} answered {balance}");
        Ok(())
    })
}

fn transfer(ops: u64) -> Result<()> {
    on_a_node(ops, async |node, n| {
        let answer = node.get::<AccountService>(n % KEYS).transfer((n + 1) % KEYS, 1).await;
        ensure!(answer.is_ok(), "transfer {n} answered {answer:?}");
        Ok(())
    })
}

fn nested(ops: u64) -> Result<()> {
    on_a_node(ops, async |node, n| {
        let answer = node.get::<RelayService>(n % KEYS).forward((n + 1) % KEYS, n).await;
        ensure!(matches!(answer, Ok(number) if number == n), "call {n} answered {answer:?}");
        Ok(())
    })
}

fn on_a_node(ops: u64, operation: impl AsyncFn(&Node, u64) -> Result<()>) -> Result<()> {
    on_one_thread(async move {
        let mut config = millet::config::Config::default();
        // Fewer keepalives, and no freeze under valgrind on a busy machine.
        config.cluster.session_ttl_ms = 60_000;
        let builder = Node::builder().config(config).in_memory().grain::<Account>().grain::<Relay>();
        let world = World::here();
        let clock = Arc::new(Stopping { real: world.clock.clone(), at: OnceLock::new() });
        let node = builder.launch_in(World { clock: clock.clone(), ..world }).await?;
        node.ready().await;
        clock.at.get_or_init(|| clock.real.boottime());
        for key in 0..KEYS {
            node.get::<AccountService>(key).add(BALANCE).await?;
        }
        for n in 0..ops {
            operation(&node, n).await?;
        }
        Ok(())
    })
}

/// A real clock that can be stopped. A read costs the same afterwards.
struct Stopping {
    real: Arc<dyn Clock>,
    at: OnceLock<BootTime>,
}

impl Clock for Stopping {
    fn boottime(&self) -> BootTime {
        let now = self.real.boottime();
        self.at.get().copied().unwrap_or(now)
    }

    fn monotonic(&self) -> Duration {
        self.real.monotonic()
    }

    fn wall_ms(&self) -> u64 {
        self.real.wall_ms()
    }
}
