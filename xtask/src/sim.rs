//! `cargo xtask sim`: builds the simulator once and runs it, one process per seed, on all cores; prints
//! one screen and, as the last line, JSON. `--resume FILE` keeps the sum of earlier runs and adds to it, the count of controls too.
//! `--controls`: the same with one rule of the product switched off at a time, or a part of the runs left out; each must
//! be caught.

mod campaign;
mod controls;

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result, bail};
use campaign::{Campaign, Sums};

use crate::{cargo, parallel};

/// How `xtask sim` is called.
pub const USAGE: &str =
    "       cargo xtask sim --seeds A..B [--players] [--bank] [--only FAULT] [--aim AIM] [--resume FILE] [--jobs N]
       cargo xtask sim --controls [--only RULE] [--resume FILE] [--jobs N]
       cargo xtask sim --twice A..B [--players] [--bank] [--jobs N]
       cargo xtask sim --table FILE
  --seeds    these seeds, the last one not
  --players  with gateways and players; give such runs seeds or a FILE of their own
  --bank     with transactions, sends and repeated requests as the load; the same holds for its seeds
  --aim      aimed at one rule, as its control is; `queue` runs the bank's rush, and `tasks` stored tasks
  --resume   adds to the sums in FILE, which is made where it is missing; no seed is counted twice
  --controls switches one rule off at a time, or leaves a part of the runs out; each must be caught
  --as-tests uses the build of the tests: no optimized build to wait for, but slower seeds
  --twice    runs every seed twice; both must be the same run
  --table    writes what the sums in FILE have covered into proof/README.md";

/// A seed that takes longer has hung. One can take a minute without optimization, and the gate runs it at the lowest priority.
const SEED_LIMIT: Duration = Duration::from_secs(900);

/// What the command line asks for.
#[derive(Default)]
struct Options {
    seeds: Option<std::ops::Range<u64>>,
    twice: bool,
    controls: bool,
    as_tests: bool,
    resume: Option<PathBuf>,
    campaign: Campaign,
}

/// Runs it; whether all is well.
pub fn run(root: &Path, words: &[&str]) -> Result<bool> {
    if let ["--table", sums] = words {
        return write_table(&root.join("proof/README.md"), sums.as_ref()).map(|()| true);
    }
    let Options { seeds, twice, controls, as_tests, resume, mut campaign } = parse(words)?;
    let flags = if as_tests { &crate::AS_TESTS[..] } else { &["-p", "millet-sim", "--profile", "sim"] };
    campaign.binary = cargo::executable(&mut cargo::command(root), "millet-sim", flags)?;
    if controls {
        return controls::run(&campaign.binary, campaign.only.as_deref(), campaign.jobs, resume.as_deref());
    }
    let Some(seeds) = seeds else { bail!("name the seeds: --seeds A..B") };
    if twice { campaign.twice(seeds) } else { campaign.run(seeds, resume.as_deref()) }
}

/// Replaces the page's table of what was covered.
fn write_table(page: &Path, sums: &Path) -> Result<()> {
    let table = Sums::of(sums)?.table()?;
    let text = std::fs::read_to_string(page)?;
    let head = table.lines().next().context("a table has a head")?;
    let (before, old) = text.split_once(head).with_context(|| format!("the page has no table {head}"))?;
    let (_, after) = old.split_once("\n\n").context("text follows the table")?;
    Ok(std::fs::write(page, format!("{before}{table}\n{after}"))?)
}

fn parse(words: &[&str]) -> Result<Options> {
    let mut options = Options::default();
    options.campaign.jobs = parallel::cores();
    let mut words = words.iter();
    while let Some(word) = words.next() {
        let mut value = || words.next().copied().with_context(|| format!("{word} needs a value"));
        match *word {
            "--seeds" => options.seeds = Some(range(value()?)?),
            "--twice" => (options.seeds, options.twice) = (Some(range(value()?)?), true),
            "--controls" => options.controls = true,
            "--as-tests" => options.as_tests = true,
            "--players" => options.campaign.players = true,
            "--bank" => options.campaign.bank = true,
            "--only" => options.campaign.only = Some(value()?.to_owned()),
            "--aim" => options.campaign.aim = Some(value()?.to_owned()),
            "--resume" => options.resume = Some(value()?.into()),
            "--jobs" => options.campaign.jobs = value()?.parse().context("--jobs needs a number")?,
            other => bail!("unknown argument {other}\n{USAGE}"),
        }
    }
    Ok(options)
}

fn range(text: &str) -> Result<std::ops::Range<u64>> {
    let (from, to) = text.split_once("..").context("seeds are written A..B")?;
    let seeds = from.parse()?..to.parse()?;
    if seeds.is_empty() {
        bail!("{text} names no seed");
    }
    Ok(seeds)
}
