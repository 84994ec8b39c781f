//! Callers that each make one call after the other, for a time. A failed call is counted, and ends nothing.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use tokio::task::JoinSet;

use crate::{
    drive::{self, Cpu},
    row::Figures,
};

/// Waits for a future, on a thread that may block, such as that of `Bank::run`.
pub fn wait<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Handle::current().block_on(work)
}

/// Makes calls. Each gets its own number, from 1 on.
pub struct Load<F> {
    call: F,
    made: AtomicU64,
    failed: AtomicU64,
}

impl<F, Call> Load<F>
where
    F: Fn(u64) -> Call + Send + Sync + 'static,
    Call: Future<Output = Result<()>> + Send + 'static,
{
    /// A load that has made no call yet.
    pub fn new(call: F) -> Arc<Self> {
        Arc::new(Self { call, made: AtomicU64::new(0), failed: AtomicU64::new(0) })
    }

    /// All calls so far.
    pub fn made(&self) -> u64 {
        self.made.load(Relaxed)
    }

    /// Those that have failed.
    pub fn failed(&self) -> u64 {
        self.failed.load(Relaxed)
    }

    /// Warms up for a fifth of the time, and then measures the answered calls. CPU time includes that of `others`.
    pub fn measure(self: &Arc<Self>, callers: u64, time: Duration, others: &[u32]) -> Result<Figures> {
        self.run(callers, time / 5)?;
        let (cpu, start) = (Cpu::start(others)?, Instant::now());
        let mut latencies = self.run(callers, time)?;
        let done = latencies.len() as f64;
        let mut figures = vec![("per_s", done / start.elapsed().as_secs_f64()), ("cpu_us", cpu.us()? / done)];
        figures.extend(drive::quantiles(&mut latencies));
        figures.push(("callers", callers as f64));
        Ok(figures)
    }

    /// The rate and the median of one caller.
    pub fn alone(self: &Arc<Self>, time: Duration) -> Result<Figures> {
        let start = Instant::now();
        let mut latencies = self.run(1, time)?;
        let per_s = latencies.len() as f64 / start.elapsed().as_secs_f64();
        Ok(vec![("one_per_s", per_s), ("one_p50_us", drive::quantiles(&mut latencies)[0].1)])
    }

    /// Runs the callers until the time is over and their last calls have ended. Returns the answered calls' latencies.
    pub fn run(self: &Arc<Self>, callers: u64, time: Duration) -> Result<Vec<u32>> {
        let until = Instant::now() + time;
        let tasks: JoinSet<_> = (0..callers).map(|_| self.clone().caller(until)).collect();
        let latencies = wait(tasks.join_all()).concat();
        ensure!(!latencies.is_empty(), "every call has failed");
        Ok(latencies)
    }

    async fn caller(self: Arc<Self>, until: Instant) -> Vec<u32> {
        let mut latencies = Vec::new();
        loop {
            // A call that fails at once would never yield.
            tokio::task::coop::consume_budget().await;
            let start = Instant::now();
            let answer = (self.call)(self.made.fetch_add(1, Relaxed) + 1).await;
            let end = Instant::now();
            match answer {
                Ok(()) => latencies.push(drive::nanos(end - start)),
                Err(error) if self.failed.fetch_add(1, Relaxed) == 0 => {
                    eprintln!("the first failed call: {error:#}")
                }
                Err(_) => {}
            }
            if end >= until {
                return latencies;
            }
        }
    }
}
