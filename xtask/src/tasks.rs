//! `cargo xtask tasks`: stored tasks on real nodes, through a deploy and kills (proof/README.md). With `--sleeping`, many tasks
//! that sleep (benches/README.md). That mode is in the benchmarks' program, because it needs their optimized build.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, bail};
use millet_process::succeeds;

use crate::{bench, cargo, torture};

/// This task's lines of the usage text.
pub const USAGE: &str =
    "       cargo xtask tasks [--count N] [--kills N] [--store URL | --postgres] [--seed S] [--json] [--keep]
       cargo xtask tasks --sleeping N [--grains N] [--after SECONDS] [--release | --binary FILE]";

/// The default sleep has this time for the last grains to become idle.
const MARGIN_S: u64 = 40;
/// It also has a second for so many starts, in an optimized build and in the tests' one.
const OPTIMIZED_STARTS_A_SECOND: u64 = 2_000;
const STARTS_A_SECOND: u64 = 50;

/// Runs; true if the books show nothing wrong.
pub fn run(root: &Path, options: &[&str]) -> Result<bool> {
    if !options.contains(&"--sleeping") {
        return torture::drive(root, "tasks", options);
    }
    let (mut count, mut grains, mut after_s, mut binary, mut is_release) = (0, None, None, None, false);
    let mut words = options.iter();
    while let Some(&word) = words.next() {
        let mut value = || words.next().with_context(|| format!("{word} needs a value"));
        let mut number = || value()?.parse::<u64>().with_context(|| format!("{word} needs a number"));
        match word {
            "--sleeping" => count = number()?,
            "--grains" => grains = Some(number()?),
            "--after" => after_s = Some(number()?),
            "--binary" => binary = Some(PathBuf::from(value()?)),
            "--release" => is_release = true,
            // The one line of this mode is always JSON.
            "--json" => {}
            _ => bail!("--sleeping takes no {word}\n{USAGE}"),
        }
    }
    let rate = if is_release || binary.is_some() { OPTIMIZED_STARTS_A_SECOND } else { STARTS_A_SECOND };
    let binary = match binary {
        Some(binary) => std::path::absolute(binary)?,
        None if is_release => bench::build_release(root)?,
        None => cargo::executable(&mut cargo::command(root), "millet-benches", &crate::AS_TESTS)?,
    };
    let numbers = [count, grains.unwrap_or(count), after_s.unwrap_or(MARGIN_S + count / rate)];
    Ok(succeeds(Command::new(binary).arg("sleeping").args(numbers.map(|number| number.to_string())))?)
}
