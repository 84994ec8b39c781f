//! Steps of stored tasks, beside Restate's `run` steps. The end of each task starts the next one, so no load generator is
//! measured.

use std::time::Instant;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use millet::{all::*, tasks::*};

use super::{
    bank::{Bank, Hosting, reach},
    load::wait,
};
use crate::{
    drive::Cpu,
    floors::restate::{self, Restate},
    row::{Figures, Goal, Row, Side, Size},
};

/// Of one task.
const STEPS: u64 = 10;

/// Measures tasks from their start to their stored outcome.
pub const ROW: Row = Row {
    name: "commit-task",
    work: "256 grains each run one task of ten steps after the other. A step adds 1 to the result of the last, and is \
           stored before the next begins. The outcome is added to the grain's saved number, and starts the next task. \
           Timed until every number is read back as expected; the figures are for one step. Ours: three member \
           processes sync every write, and the grains are in one more. Beside it three nodes of Restate that sync \
           every write on two, with `ctx.run` in virtual objects in one Node.js process. CPU of all processes",
    sides: &[Side::new("millet", steps), Side::new("Restate", runs).needs(restate::PROGRAM)],
    goals: &[Goal::at_least("per_s", 5.0).times("Restate")],
    peers: &[],
    missing: &[],
};

/// Runs one task after the other.
#[derive(Grain)]
pub struct Runner {
    #[tasks]
    tasks: Tasks,
    #[state("steps")]
    steps: Persistent<u64>,
}

#[millet::grain(name = "bench.Runner", key = int)]
impl Runner {
    /// Returns its number of steps, and the tasks that are still to follow.
    #[task(then = counted)]
    async fn count(task: &mut Task, left: u64) -> TaskResult<(u64, u64)> {
        let mut sum = 0;
        for n in 0..STEPS {
            sum = task.step(("add", n), async move |_| Ok(sum + 1)).await?;
        }
        Ok((sum, left))
    }

    /// Starts a chain of so many tasks.
    async fn chain(&mut self, ctx: &Ctx<Self>, tasks: u64) -> Result<(), PlatformError> {
        self.start(ctx, tasks)
    }

    /// The steps of all tasks that have ended.
    async fn steps(&self) -> u64 {
        *self.steps
    }
}

impl Runner {
    fn start(&mut self, ctx: &Ctx<Self>, tasks: u64) -> Result<(), PlatformError> {
        if let Some(left) = tasks.checked_sub(1) {
            self.tasks.start(ctx, "count", Self::count(left))?;
        }
        Ok(())
    }

    /// Any other outcome ends the chain, and so fails the run.
    async fn counted(&mut self, ctx: &Ctx<Self>, ended: Ended<(u64, u64)>) -> Result<(), PlatformError> {
        let TaskOutcome::Done((steps, left)) = ended.outcome else { return Ok(()) };
        *self.steps += steps;
        self.start(ctx, left)
    }
}

fn chains(size: Size) -> u64 {
    size.callers(256)
}

fn steps(size: Size) -> Result<Figures> {
    Bank::run(Hosting::WithTasks, move |bank| {
        let runners = Vec::from_iter((0..chains(size)).map(|key| bank.node.get::<RunnerService>(key)));
        measure(size, &bank.pids(), |tasks, total| {
            wait(try_join_all(runners.iter().map(|runner| async move { runner.chain(tasks).await })))?;
            runners.iter().try_for_each(|runner| {
                reach("a grain's number of steps", total, || Ok(wait(async { runner.steps().await })?))
            })
        })
    })
}

fn runs(size: Size) -> Result<Figures> {
    let mut restate = Restate::start(chains(size))?;
    measure(size, &restate.pids(), |tasks, total| {
        let counts = restate.ask(&format!("steps {tasks} {STEPS}"))?;
        let is_right = counts.len() as u64 == chains(size) && counts.iter().all(|count| *count == total);
        ensure!(is_right, "a step was lost or doubled");
        Ok(())
    })
}

/// `run` runs so many tasks in each chain, and checks that each has the given total of steps then. A first round warms up,
/// and gives the length of the measured one.
fn measure(size: Size, others: &[u32], mut run: impl FnMut(u64, u64) -> Result<()>) -> Result<Figures> {
    let (chains, mut total) = (chains(size), 0);
    let mut round = |tasks: u64| -> Result<(f64, f64)> {
        total += tasks * STEPS;
        let (cpu, start, done) = (Cpu::start(others)?, Instant::now(), (chains * tasks * STEPS) as f64);
        run(tasks, total)?;
        Ok((done / start.elapsed().as_secs_f64(), cpu.us()? / done))
    };
    // In shorter chains the calls from outside, which start and read them, would weigh too much.
    let shortest = size.of(8, 2);
    let (per_s, _) = round(shortest)?;
    let (per_s, cpu_us) = round(shortest.max((per_s * size.time().as_secs_f64()) as u64 / chains / STEPS))?;
    Ok(vec![("per_s", per_s), ("cpu_us", cpu_us), ("callers", chains as f64)])
}
