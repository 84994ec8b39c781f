//! The alternation: pass after pass over all rows, in each row one side after the other and then the peers,
//! so that whatever drifts drifts for all. Each run is a process of its own, bounded in time.

use std::{
    collections::BTreeMap,
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail};

use super::{Options, figures::Samples, machine::bounded, rows::Row};

/// A run that takes longer has hung. The longest one stores two million players.
const LIMIT: Duration = Duration::from_secs(5_400);
/// The small form is done in a moment, but its machine may be busy.
const SMOKE_LIMIT: Duration = Duration::from_secs(300);

/// What the passes gave.
#[derive(Default)]
pub struct Measured {
    /// Per row and side (or peer).
    pub samples: BTreeMap<(String, String), Samples>,
    /// Runs that failed; each was told.
    pub failures: usize,
}

/// Runs every side in each pass, and every peer if their program is given.
pub fn measure(binary: &Path, rows: &[Row], peers: Option<&Path>, options: &Options) -> Result<Measured> {
    let (mut measured, runs) = (Measured::default(), options.runs());
    for pass in 0..runs {
        for row in rows {
            eprintln!("pass {} of {runs}: {}", pass + 1, row.name);
            for side in &row.sides {
                if let Some(program) = side.lacks() {
                    eprintln!("SKIPPED {}, {}: needs {program}", row.name, side.name);
                    continue;
                }
                let figures = one(binary, row, &side.name, &options.size, false);
                measured.keep(pass, row, &side.name, figures);
            }
            if let Some(peers) = peers {
                for peer in &row.peers {
                    measured.keep(pass, row, peer, one(peers, row, peer, &[], false));
                }
            }
            options.check_idle()?;
        }
    }
    Ok(measured)
}

impl Measured {
    /// Records the outcome of one run.
    pub fn keep(&mut self, pass: usize, row: &Row, side: &str, figures: Result<BTreeMap<String, f64>>) {
        let samples = self.samples.entry((row.name.clone(), side.to_owned())).or_default();
        match figures {
            Ok(figures) => samples.add(pass, figures),
            Err(error) => {
                samples.add_failure();
                self.failures += 1;
                eprintln!("FAILED {}, {side}: {error:#}", row.name);
            }
        }
    }
}

/// Runs every side once in small form; true if all ended well.
pub fn smoke(binary: &Path, rows: &[Row]) -> bool {
    let (start, mut failed, mut sides) = (Instant::now(), 0, 0);
    for row in rows {
        for side in &row.sides {
            if let Some(program) = side.lacks() {
                println!("SKIPPED {}, {}: needs {program}", row.name, side.name);
                failed += usize::from(std::env::var_os("MILLET_NO_SKIP").is_some());
                continue;
            }
            sides += 1;
            if let Err(error) = one(binary, row, &side.name, &[], true) {
                failed += 1;
                eprintln!("FAILED {}, {}: {error:#}", row.name, side.name);
            }
        }
    }
    println!(
        "{} rows, {sides} sides once in small form, {failed} failed, {:.1} s",
        rows.len(),
        start.elapsed().as_secs_f64()
    );
    failed == 0
}

/// One side's work, once.
fn one(binary: &Path, row: &Row, side: &str, size: &[String], smoke: bool) -> Result<BTreeMap<String, f64>> {
    let words: Vec<_> = ["run", &row.name, side].into_iter().chain(size.iter().map(String::as_str)).collect();
    figures(&said(binary, &words, smoke)?)
}

/// Runs the benchmarks' program with these words, in full or in small form; what it said.
pub fn said(binary: &Path, words: &[&str], smoke: bool) -> Result<String> {
    let mut command = Command::new(binary);
    command.args(words).args(smoke.then_some("--smoke"));
    bounded(&mut command, if smoke { SMOKE_LIMIT } else { LIMIT })
}

/// The figures in what it said.
pub fn figures(said: &str) -> Result<BTreeMap<String, f64>> {
    let figures: BTreeMap<String, f64> =
        serde_json::from_str(said.trim()).with_context(|| format!("its figures are {said:?}"))?;
    match figures.iter().find(|(_, value)| !value.is_finite()) {
        Some((name, value)) => bail!("{name} is {value}"),
        None => Ok(figures),
    }
}
