//! The production assembly in simulated time, network and disks: one seed per process, nothing random
//! that is not drawn from it. Runs one seed and prints its outcome as one line of JSON.
//!
//! - `params`: what a seed decides; `aim`: runs aimed at one rule. - `world`: what a simulated machine gives a node.
//! - `cluster`: the machines; `process`, `callers` and `canary`: what runs on them.
//! - `nemesis`: what goes wrong, and whether it hurt.
//! - `run`: the loop over simulated time. - `trace`: whether two runs were the same.
//! - `pauses`: the messages that pause after repeated deaths.

mod aim;
mod callers;
mod canary;
mod cluster;
mod nemesis;
mod params;
mod pauses;
mod process;
mod run;
mod trace;
mod world;

use anyhow::{Context, Result, anyhow, bail};
use millet_oracle::Grade;
use tracing_subscriber::{EnvFilter, prelude::*};

/// Every host's tasks run on one stack, deep in tonic and h2.
const STACK: usize = 16 << 20;

const USAGE: &str = "usage: millet-sim --seed N [--players] [--bank] [--only FAULT] [--aim AIM] [--without PART] [--log FILTER] [--history FILE]";

/// What the command line asks for: a run, and log lines of the product.
fn asked() -> Result<(run::Asked, Option<String>)> {
    let (mut asked, mut log) = (
        run::Asked {
            seed: 0,
            players: false,
            bank: false,
            only: None,
            aim: None,
            without: None,
            history: None,
        },
        None,
    );
    let mut words = std::env::args().skip(1);
    while let Some(word) = words.next() {
        let mut value = || words.next().with_context(|| format!("{word} needs a value; {USAGE}"));
        match word.as_str() {
            "--seed" => asked.seed = value()?.parse().context("--seed needs a number")?,
            "--players" => asked.players = true,
            "--bank" => asked.bank = true,
            "--only" => {
                let name = value()?;
                let kind = nemesis::Kind::named(&name);
                asked.only = Some(kind.with_context(|| {
                    let all = nemesis::Kind::ALL.map(nemesis::Kind::name).join(", ");
                    format!("no fault is called {name}; faults are {all}")
                })?);
            }
            "--aim" => {
                let name = value()?;
                let all = aim::Aim::ALL.map(aim::Aim::name).join(", ");
                let aim = aim::Aim::named(&name);
                asked.aim = Some(aim.with_context(|| format!("nothing is called {name}; aims are {all}"))?);
            }
            "--without" => {
                let name = value()?;
                let all = params::Part::ALL.map(params::Part::name).join(", ");
                let part = params::Part::named(&name);
                asked.without =
                    Some(part.with_context(|| format!("no part is called {name}; parts are {all}"))?);
            }
            "--log" => log = Some(value()?),
            "--history" => asked.history = Some(std::path::absolute(value()?)?),
            other => bail!("unknown argument {other}; {USAGE}"),
        }
    }
    if asked.only.is_some() && asked.aim.is_some() {
        bail!("an aim decides the faults: give --aim or --only, not both");
    }
    Ok((asked, log))
}

fn main() -> Result<()> {
    let (asked, log) = asked()?;
    let filter = EnvFilter::try_new(log.as_deref().unwrap_or("off")).context("--log")?;
    let lines =
        tracing_subscriber::fmt::layer().with_writer(std::io::stderr).with_ansi(false).with_timer(SimTime);
    tracing_subscriber::registry().with(lines.with_filter(filter)).with(pauses::layer()).init();
    // For sled's files. Their paths are relative, and so the same in every run.
    let folder = tempfile::Builder::new().prefix(&format!("millet-sim-{}-", std::process::id())).tempdir()?;
    std::env::set_current_dir(&folder)?;
    // A thread of its own: hashers are seeded per thread, and what logging did on this one must not count.
    let running = std::thread::Builder::new().stack_size(STACK).spawn(move || run::seed(&asked))?;
    let outcome = running.join().map_err(|_| anyhow!("the simulation itself panicked"))??;
    drop(folder);
    println!("{}", serde_json::to_string(&outcome)?);
    // A run that shows nothing has not passed.
    let shows = matches!(outcome.verdict.grade(), Grade::Pass | Grade::Idle);
    std::process::exit(i32::from(!shows || !outcome.broken.is_empty()))
}

/// Simulated time in log lines.
pub struct SimTime;

impl tracing_subscriber::fmt::time::FormatTime for SimTime {
    fn format_time(&self, to: &mut tracing_subscriber::fmt::format::Writer<'_>) -> std::fmt::Result {
        let (ns, host) = (crate::world::sim_ns(), crate::world::running());
        write!(to, "{:>9.3} #{host}", std::time::Duration::from_nanos(ns).as_secs_f64())
    }
}
