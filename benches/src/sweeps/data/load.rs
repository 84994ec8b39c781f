//! Callers that add 1 to random keys until they are stopped, while the sweep's thread watches.

use std::{
    sync::Arc,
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
    error: Option<String>,
    is_stopped: bool,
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
        let callers = (0..callers).map(|n| call(target.clone(), n << 32, keys, Arc::clone(&tally))).collect();
        Self { tally, callers }
    }

    /// Waits for a condition on the number of answers, and returns that number. A failed call is an error.
    pub fn until(&self, mut is_met: impl FnMut(u64) -> Result<bool>) -> Result<u64> {
        loop {
            let Tally { done, error, .. } = self.tally.lock().clone();
            if let Some(error) = error {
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

async fn call(target: impl Target, mut seed: u64, keys: u64, tally: Arc<Mutex<Tally>>) {
    while !tally.lock().is_stopped {
        // A call that fails at once would never yield.
        tokio::task::coop::consume_budget().await;
        let start = Instant::now();
        let answer = target.ask(drive::draw(&mut seed, keys), 1).await;
        let mut tally = tally.lock();
        tally.slowest = tally.slowest.max(start.elapsed());
        match answer {
            Ok(_) => tally.done += 1,
            Err(error) => (tally.failed, tally.error) = (tally.failed + 1, Some(error.to_string())),
        }
    }
}
