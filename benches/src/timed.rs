//! `timed COUNT GRAINS AFTER_S SPREAD_S`: stores timed sends on one node with the built-in store, and waits for their
//! delivery. They fall due evenly within `SPREAD_S` seconds, from `AFTER_S` after the start on. Prints one line of JSON.

use std::{
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use anyhow::{Context, Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use millet::prelude::*;
use millet_testkit::process::free_ports;
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::{drive::Cpu, host, memory, node::with_node};

/// Sends of one turn.
const BATCH: u64 = 500;
/// If no message arrives for so long after all are due, the rest is lost.
const PATIENCE: Duration = Duration::from_secs(120);
/// Between two lines of progress.
const PROGRESS: Duration = Duration::from_secs(30);

/// The plan, and what has arrived.
struct Run {
    count: u64,
    grains: u64,
    first_due: SystemTime,
    spread: Duration,
    arrivals: Mutex<Arrivals>,
}

struct Arrivals {
    /// Of each message's first turn.
    late_ms: Vec<Option<i32>>,
    delivered: u64,
    turns: u64,
}

impl Run {
    fn due(&self, number: u64) -> SystemTime {
        self.first_due + self.spread.mul_f64(number as f64 / self.count as f64)
    }
}

struct Alarm {
    rung: Persistent<u64>,
    run: Arc<Run>,
}

impl Grain for Alarm {
    type Service = AlarmService;

    fn options() -> GrainOptions {
        GrainOptions::sharded(16).idle_after(Duration::from_secs(10))
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { rung: c.state("rung"), run: Arc::clone(&*c.resource::<Arc<Run>>()) }
    }

    millet::states!(rung);
}

#[millet::grain(name = "bench.Alarm", key = int)]
impl Alarm {
    /// Sends the batch that begins with this number.
    async fn post(&mut self, ctx: &Ctx<Self>, first: u64) -> Result<(), PlatformError> {
        for number in first..self.run.count.min(first + BATCH) {
            ctx.send_at::<AlarmService>(number % self.run.grains, self.run.due(number)).ring(number)?;
        }
        Ok(())
    }

    /// Counts a message in its state, and notes how late it is.
    async fn ring(&mut self, _ctx: &Ctx<Self>, number: u64) {
        *self.rung += 1;
        let late_ms = match self.run.due(number).elapsed() {
            Ok(late) => late.as_millis() as i32,
            Err(early) => -(early.duration().as_millis() as i32),
        };
        let arrivals = &mut *self.run.arrivals.lock();
        let first = &mut arrivals.late_ms[number as usize];
        arrivals.delivered += u64::from(first.is_none());
        arrivals.turns += 1;
        first.get_or_insert(late_ms);
    }

    /// The messages that have taken effect.
    async fn rung(&self, _ctx: &Ctx<Self>) -> u64 {
        *self.rung
    }
}

/// Fails if a message is lost, doubled or early.
pub fn run(words: &[&str]) -> Result<Value> {
    let numbers = words.iter().map(|word| word.parse().ok()).collect::<Option<Vec<u64>>>();
    let numbers = numbers.and_then(|numbers| <[u64; 4]>::try_from(numbers).ok());
    let [count, grains, after_s, spread_s] =
        numbers.context("give COUNT GRAINS AFTER_S SPREAD_S as numbers")?;
    ensure!((1..=count).contains(&grains), "GRAINS is from 1 to COUNT");
    let arrivals = Mutex::new(Arrivals { late_ms: vec![None; count as usize], delivered: 0, turns: 0 });
    let (first_due, spread) =
        (SystemTime::now() + Duration::from_secs(after_s), Duration::from_secs(spread_s));
    let run = Arc::new(Run { count, grains, first_due, spread, arrivals });
    let folder = tempfile::tempdir()?;
    let config = host::settings(&folder.path().join("data"), &free_ports(1)?[0], &[]);
    with_node(Node::builder().config(config).resource(run.clone()).grain::<Alarm>(), move |node| async move {
        let (storing, delivering) = (store(&node, &run).await?, deliver(&run).await?);
        let (lost, doubled) = audit(&node, &run).await?;
        let mut late: Vec<_> = run.arrivals.lock().late_ms.iter().flatten().copied().collect();
        late.sort_unstable();
        let at = |percent: usize| late.get(late.len().saturating_sub(1) * percent / 100).copied();
        let report = json!({
            "delivered": late.len(), "lost": lost, "doubled": doubled, "turns": run.arrivals.lock().turns,
            "late_ms": { "least": at(0), "median": at(50), "p99": at(99), "most": at(100) },
            "storing": storing, "delivering": delivering,
        });
        let is_whole = lost == 0 && doubled == 0 && delivering["arrived"] == count;
        ensure!(is_whole && at(0) >= Some(0), "messages are lost, doubled or early: {report}");
        Ok(report)
    })
}

async fn store(node: &Node, run: &Run) -> Result<Value> {
    let (start, cpu) = (Instant::now(), Cpu::start(&[])?);
    let post =
        |batch: u64| async move { node.get::<AlarmService>(run.grains + batch).post(batch * BATCH).await };
    stream::iter(0..run.count.div_ceil(BATCH)).map(post).buffer_unordered(4).try_collect::<()>().await?;
    let report = json!({
        "seconds": start.elapsed().as_secs_f64(), "cpu_s": cpu.us()? / 1e6, "mib": memory::resident_bytes()? >> 20,
        "ended_before_first_due": SystemTime::now() < run.first_due,
    });
    eprintln!("stored: {report}");
    Ok(report)
}

/// Calls no grain, so only Millet wakes the receivers. The CPU time includes the wait for the first message.
async fn deliver(run: &Run) -> Result<Value> {
    let (cpu, mut told) = (Cpu::start(&[])?, Instant::now());
    let (mut arrived, mut most_mib, mut moved) = (0, 0, run.due(run.count).max(SystemTime::now()));
    while arrived < run.count && SystemTime::now() < moved + PATIENCE {
        // tidy: sleep: polls seldom, because its CPU time is measured too
        tokio::time::sleep(Duration::from_secs(1)).await;
        most_mib = most_mib.max(memory::resident_bytes()? >> 20);
        let delivered = run.arrivals.lock().delivered;
        if delivered > arrived {
            (arrived, moved) = (delivered, moved.max(SystemTime::now()));
        }
        if told.elapsed() >= PROGRESS {
            told = Instant::now();
            eprintln!("delivered {arrived} of {}, at most {most_mib} MiB", run.count);
        }
    }
    let seconds = run.first_due.elapsed().unwrap_or_default().as_secs_f64();
    Ok(json!({ "arrived": arrived, "seconds": seconds, "cpu_s": cpu.us()? / 1e6, "most_mib": most_mib }))
}

/// The effects that the receivers' states lack, and those that they have too many.
async fn audit(node: &Node, run: &Run) -> Result<(u64, u64)> {
    let read = |key: u64| async move {
        let (rung, sent) =
            (node.get::<AlarmService>(key).rung().await?, (run.count - key).div_ceil(run.grains));
        anyhow::Ok((sent.saturating_sub(rung), rung.saturating_sub(sent)))
    };
    let add = |sum: (u64, u64), one: (u64, u64)| async move { Ok((sum.0 + one.0, sum.1 + one.1)) };
    stream::iter(0..run.grains).map(read).buffer_unordered(256).try_fold((0, 0), add).await
}
