//! Times the sides in short turns, so that a change in the machine's speed reaches them all.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::Result;
use tokio::task::JoinSet;

use super::{
    board::Leaderboard,
    redis::{Connection, Redis},
    report,
    scores::Users,
};
use crate::{
    drive::{Cpu, nanos, quantiles},
    row::{Figures, Size},
    sweeps::data::{rig::wait, usage::Usage},
};

/// The callers that a rate is measured with.
pub const CALLERS: u64 = 64;
const PASSES: u64 = 5;

/// A board or a sorted set.
pub enum Side {
    Millet(Arc<Leaderboard>),
    Redis { server: Arc<Redis>, fsync: &'static str, entries: u64 },
}

enum Caller {
    Millet(Arc<Leaderboard>),
    Redis(Connection, u64),
}

#[derive(Clone, Copy)]
enum Operation {
    Update,
    Rank,
}

/// What one turn of a side has measured.
struct Sample {
    latencies: Vec<u32>,
    cpu_us: f64,
    per_s: f64,
}

/// The figures of each side, and the ratios of the large board to the small ones and to Redis.
pub fn measure(sides: &[(&str, Side)], size: Size) -> Result<Figures> {
    let (mut figures, mut seed) = (Figures::new(), 1);
    // A side has four turns for each pass: two operations, with one caller and with many.
    let (time, callers) = (size.time() / 4, size.callers(CALLERS));
    for operation in [Operation::Update, Operation::Rank] {
        let mut samples = BTreeMap::<&str, Vec<Sample>>::new();
        for (_, side) in sides {
            side.sample(operation, callers, time, &mut seed)?;
        }
        for pass in 1..=size.of(PASSES, 1) {
            for (name, side) in sides {
                let one = side.sample(operation, 1, time, &mut seed)?;
                let sample = Sample { per_s: side.sample(operation, callers, time, &mut seed)?.per_s, ..one };
                eprintln!("pass {pass}, {name}: {:.0?}", operation.named(sample.figures()));
                samples.entry(name).or_default().push(sample);
            }
        }
        for (name, passes) in &samples {
            let [p50, _, cpu, rate] = medians(passes.iter().map(Sample::figures));
            // One pass has too few calls for a 99th percentile.
            let mut all: Vec<u32> = passes.iter().flat_map(|pass| &pass.latencies).copied().collect();
            figures.extend(report(name, operation.named([p50, quantiles(&mut all)[1].1, cpu, rate])));
        }
        for base in ["small", "cached", "always-large"].into_iter().filter(|base| samples.contains_key(base))
        {
            let ratios = samples["large"].iter().zip(&samples[base]).map(|(large, base)| large.over(base));
            figures.extend(report(&format!("over-{base}"), operation.named(medians(ratios))));
        }
    }
    // A turn of the small form can be shorter than a tick of the CPU clock.
    figures.retain(|(_, value)| value.is_finite());
    Ok(figures)
}

impl Side {
    fn sample(&self, operation: Operation, callers: u64, time: Duration, seed: &mut u64) -> Result<Sample> {
        let ready = (0..callers).map(|_| self.caller()).collect::<Result<Vec<_>>>()?;
        // Redis makes more calls in half the time, and its CPU time leaves the idle cluster out.
        let (time, redis_cpu) = match self {
            Self::Millet(_) => (time, None),
            Self::Redis { server, .. } => (time / 2, Some(Cpu::start(&[server.process.pid()])?)),
        };
        let cpu_us = || redis_cpu.as_ref().map_or_else(|| Ok(Usage::now()?.cpu_us), Cpu::us);
        let (before, start) = (cpu_us()?, Instant::now());
        let pairs = ready.into_iter().zip(Users::split(callers, seed));
        let tasks: JoinSet<_> =
            pairs.map(|(caller, users)| caller.run(operation, users, start + time)).collect();
        let latencies = wait(tasks.join_all()).into_iter().collect::<Result<Vec<_>>>()?.concat();
        let (count, seconds) = (latencies.len() as f64, start.elapsed().as_secs_f64());
        Ok(Sample { latencies, cpu_us: (cpu_us()? - before) / count, per_s: count / seconds })
    }

    fn caller(&self) -> Result<Caller> {
        Ok(match self {
            Self::Millet(board) => Caller::Millet(board.clone()),
            Self::Redis { server, fsync, entries } => Caller::Redis(wait(server.connect(fsync))?, *entries),
        })
    }
}

impl Caller {
    /// Makes at least one call, and returns the latencies.
    async fn run(mut self, operation: Operation, mut users: Users, end: Instant) -> Result<Vec<u32>> {
        let mut latencies = Vec::new();
        while latencies.is_empty() || Instant::now() < end {
            let start = Instant::now();
            match (&mut self, operation) {
                (Self::Millet(board), Operation::Update) => board.update(&mut users).await?,
                (Self::Millet(board), Operation::Rank) => drop(board.place(users.draw(board.entries)).await?),
                (Self::Redis(redis, entries), Operation::Update) => {
                    redis.update(*entries, &mut users).await?
                }
                (Self::Redis(redis, entries), Operation::Rank) => redis.place(*entries, &mut users).await?,
            }
            latencies.push(nanos(start.elapsed()));
        }
        Ok(latencies)
    }
}

impl Operation {
    fn named(self, figures: [f64; 4]) -> Figures {
        let names = match self {
            Self::Update => ["update_p50_us", "update_p99_us", "update_cpu_us", "update_per_s"],
            Self::Rank => ["rank_p50_us", "rank_p99_us", "rank_cpu_us", "rank_per_s"],
        };
        names.into_iter().zip(figures).collect()
    }
}

impl Sample {
    /// In the order of [`Operation::named`].
    fn figures(&self) -> [f64; 4] {
        let latency = quantiles(&mut self.latencies.clone());
        [latency[0].1, latency[1].1, self.cpu_us, self.per_s]
    }

    fn over(&self, base: &Self) -> [f64; 4] {
        let (own, base) = (self.figures(), base.figures());
        std::array::from_fn(|n| own[n] / base[n])
    }
}

fn medians(passes: impl Iterator<Item = [f64; 4]>) -> [f64; 4] {
    let mut passes: Vec<_> = passes.collect();
    std::array::from_fn(|n| {
        passes.sort_by(|a, b| a[n].total_cmp(&b[n]));
        passes[passes.len() / 2][n]
    })
}
