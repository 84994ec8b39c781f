//! Calls that meet at one grain, on a store in memory that takes 5 ms. The rates show how many share a round of the store.

use std::{sync::atomic::Ordering, time::Duration};

use anyhow::{Result, ensure};
use millet::{prelude::*, testing::Cluster, world::grain_pool};

use super::{
    grain::{Account, IS_HOT},
    load::{Load, wait},
};
use crate::row::{Figures, Goal, Row, Side, Size};

/// Measures transactions that only read a common grain.
pub const READERS: Row = Row {
    name: "commit-readers",
    work: "64 tasks make transactions that each read the same grain and change one of 1,000 others, in turn. One node, \
           whose store in memory takes 5 ms. The sum is read back. Beside it the same without the read",
    sides: &[
        Side::new("millet", |size| measure(Work::Transaction { reads: true }, size)),
        Side::new("no read", |size| measure(Work::Transaction { reads: false }, size)),
    ],
    goals: &[Goal::at_least("per_s", 0.7).times("no read"), Goal::at_most("failed", 0.0)],
    peers: &[],
    missing: &[],
};

/// Measures what stored answers cost a hot grain.
pub const ONCE: Row = Row {
    name: "commit-once",
    work: "64 tasks change one hot grain by a method with `#[once]`. One node, whose store in memory takes 5 ms. The sum \
           is read back. Beside it the same method without the attribute",
    sides: &[
        Side::new("millet", |size| measure(Work::Hot { once: true }, size)),
        Side::new("not once", |size| measure(Work::Hot { once: false }, size)),
    ],
    goals: &[Goal::at_least("per_s", 0.5).times("not once"), Goal::at_most("failed", 0.0)],
    ..READERS
};

const STORE_DELAY: Duration = Duration::from_millis(5);
/// The key of the grain that all transactions read.
const COMMON: u64 = u64::MAX;

#[derive(Clone, Copy)]
enum Work {
    Transaction { reads: bool },
    Hot { once: bool },
}

/// These methods are not [`Account`]'s, because `#[once]` would give the grains of all other rows a table.
struct Tally {
    count: Persistent<u64>,
}

impl Grain for Tally {
    type Service = TallyService;

    fn options() -> GrainOptions {
        Account::options()
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { count: c.state("count") }
    }

    millet::states!(count);
}

#[millet::grain(name = "bench.Tally", key = int)]
impl Tally {
    /// Returns the count.
    async fn total(&self, _ctx: &Ctx<Self>) -> u64 {
        *self.count
    }

    /// Adds 1.
    async fn raise(&mut self, _ctx: &Ctx<Self>) {
        *self.count += 1;
    }

    /// Adds 1, and stores the answer.
    #[once]
    async fn raise_once(&mut self, _ctx: &Ctx<Self>) {
        *self.count += 1;
    }

    /// Adds 1, or the count of the common grain, which is 1.
    #[transaction]
    async fn earn(&mut self, ctx: &Ctx<Self>, reads: bool) -> Result<(), CallError<String>> {
        let amount = if reads { ctx.get::<TallyService>(COMMON).price().await? } else { 1 };
        *self.count += amount;
        Ok(())
    }

    /// Returns the count within a transaction.
    #[transaction(join)]
    async fn price(&self, _ctx: &Ctx<Self>) -> Result<u64, String> {
        Ok(*self.count)
    }
}

fn measure(work: Work, size: Size) -> Result<Figures> {
    let is_hot = matches!(work, Work::Hot { .. });
    IS_HOT.store(is_hot, Ordering::Relaxed);
    let keys = if is_hot { 1 } else { size.of(1_000, 50) };
    let pool = grain_pool().build()?;
    let _entered = pool.enter();
    let cluster = wait(Cluster::start(1, |node| node.grain::<Tally>()))?;
    for key in (0..keys).chain([COMMON]) {
        wait(async { cluster.get::<TallyService>(key).raise().await })?;
    }
    cluster.slow_store(STORE_DELAY);
    let runtime = cluster.node(0).runtime().clone();
    let load = Load::new(move |number| {
        let tally = runtime.get::<TallyService>(number % keys);
        async move {
            match work {
                Work::Transaction { reads } => tally.earn(reads).await?,
                Work::Hot { once: true } => tally.raise_once().await?,
                Work::Hot { once: false } => tally.raise().await?,
            }
            Ok(())
        }
    });
    let mut figures = load.measure(size.callers(64), size.time(), &[])?;
    figures.push(("failed", load.failed() as f64));
    let totals = (0..keys).map(|key| Ok(wait(async { cluster.get::<TallyService>(key).total().await })?));
    let (sum, most) = (totals.sum::<Result<u64>>()?, keys + load.made());
    ensure!((most - load.failed()..=most).contains(&sum), "the grains hold {sum} after {most} adds of 1");
    Ok(figures)
}
