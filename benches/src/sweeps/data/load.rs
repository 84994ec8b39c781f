//! Callers that add 1 to random keys until they are stopped, while the sweep's thread watches.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use anyhow::{Result, bail};
use parking_lot::Mutex;
use tokio::task::JoinSet;

use super::rig::wait;
use crate::drive::{self, Target};

/// How often the watching thread looks.
const POLL: Duration = Duration::from_millis(20);

/// What the callers have seen.
#[derive(Clone, Default)]
pub struct Tally {
    pub done: u64,
    pub failed: u64,
    /// The longest call.
    pub slowest: Duration,
    /// Of all calls, in nanoseconds.
    latencies: Vec<u32>,
    /// The last failure.
    pub error: Option<String>,
    is_stopped: bool,
}

impl Tally {
    /// Adds the calls of a later load.
    pub fn merge(&mut self, later: Self) {
        self.done += later.done;
        self.failed += later.failed;
        self.slowest = self.slowest.max(later.slowest);
        self.latencies.extend(later.latencies);
        self.error = later.error.or(self.error.take());
    }

    /// The 99th percentile of all calls, failed ones included. Every load makes at least one call.
    pub fn p99_ms(&mut self) -> f64 {
        let rank = (self.latencies.len() - 1) * 99 / 100;
        f64::from(*self.latencies.select_nth_unstable(rank).1) / 1e6
    }
}

/// Running callers.
pub struct Load {
    tally: Arc<Mutex<Tally>>,
    callers: JoinSet<()>,
}

impl Load {
    /// Starts callers of the keys `0..keys`.
    pub fn start(target: &impl Target, callers: u64, keys: u64) -> Self {
        let tally = Arc::default();
        let callers = (0..callers)
            .map(|_| keep_calling(target.clone(), next_seed(), keys, Arc::clone(&tally)))
            .collect();
        Self { tally, callers }
    }

    /// Starts `per_s` calls a second, however long they take. Each is timed from when it was due.
    pub fn steady(target: &impl Target, per_s: u32, keys: u64) -> Self {
        let mut load = Self { tally: Arc::default(), callers: JoinSet::new() };
        let (target, tally, mut seed) = (target.clone(), load.tally.clone(), next_seed());
        // On a thread, because tokio's timer would add up to a millisecond to each call.
        load.callers.spawn_blocking(move || {
            let (mut calls, mut due) = (JoinSet::new(), Instant::now());
            loop {
                let (target, shared, key) = (target.clone(), tally.clone(), drive::draw(&mut seed, keys));
                calls.spawn(async move { call(&target, key, due, &shared).await });
                while let Some(ended) = calls.try_join_next() {
                    ended.expect("a call does not panic");
                }
                due += Duration::from_secs(1) / per_s;
                std::thread::sleep(due.saturating_duration_since(Instant::now())); // tidy: sleep: paces the load
                if tally.lock().is_stopped {
                    break;
                }
            }
            wait(calls.join_all());
        });
        load
    }

    /// Waits for a condition on the number of answers, and returns that number. A failed call is an error.
    pub fn until(&self, mut is_met: impl FnMut(u64) -> Result<bool>) -> Result<u64> {
        loop {
            let done = self.tally.lock().done;
            if let Some(error) = &self.tally.lock().error {
                bail!("a call failed: {error}");
            }
            if is_met(done)? {
                return Ok(done);
            }
            std::thread::sleep(POLL); // tidy: sleep: polls seldom, because its CPU time is measured too
        }
    }

    /// Lets every caller finish its call.
    pub fn stop(self) -> Tally {
        self.tally.lock().is_stopped = true;
        wait(self.callers.join_all());
        self.tally.lock().clone()
    }
}

/// Each caller has its own seed. Otherwise a load would find the keys of the one before in the caches.
fn next_seed() -> u64 {
    static CALLERS: AtomicU64 = AtomicU64::new(0);
    CALLERS.fetch_add(1, Ordering::Relaxed) << 32
}

async fn keep_calling(target: impl Target, mut seed: u64, keys: u64, tally: Arc<Mutex<Tally>>) {
    loop {
        // A call that fails at once would never yield.
        tokio::task::coop::consume_budget().await;
        call(&target, drive::draw(&mut seed, keys), Instant::now(), &tally).await;
        if tally.lock().is_stopped {
            break;
        }
    }
}

async fn call(target: &impl Target, key: u64, start: Instant, tally: &Mutex<Tally>) {
    let answer = target.ask(key, 1).await;
    let took = start.elapsed();
    let mut tally = tally.lock();
    tally.slowest = tally.slowest.max(took);
    tally.latencies.push(drive::nanos(took));
    match answer {
        Ok(_) => tally.done += 1,
        Err(error) => (tally.failed, tally.error) = (tally.failed + 1, Some(error.to_string())),
    }
}
