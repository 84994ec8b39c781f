//! Many seeds: processes side by side, sums, the screen, and what is said of a seed that failed.

use std::{
    collections::BTreeSet,
    ops::Range,
    path::{Path, PathBuf},
    process::Command,
    sync::mpsc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use millet_oracle::{Grade, Invariant, Verdict};
use millet_process::{Process, piped};
use serde::{Deserialize, Serialize};

use super::SEED_LIMIT;

/// Failed seeds that are shown in full.
const SHOWN: usize = 5;
/// What a run may need (I11): all its nodes and callers live in one process.
const MEMORY_KB: u64 = 256 << 10;
/// So many seeds have every kind of fault, which must have taken effect then (I12).
const ENOUGH: usize = 20;
/// Between two looks at a process.
const LOOK: Duration = Duration::from_millis(20);

/// How seeds are run.
#[derive(Default)]
pub struct Campaign {
    pub binary: PathBuf,
    /// Whether players connect too.
    pub players: bool,
    /// Whether the bank is most of the load.
    pub bank: bool,
    /// Faults of this kind only.
    pub only: Option<String>,
    /// What runs are aimed at.
    pub aim: Option<String>,
    /// This rule of the product is switched off.
    pub off: Option<String>,
    /// This part of a run is left out.
    pub without: Option<String>,
    pub jobs: usize,
}

/// What `millet-sim` prints of a run.
#[derive(Deserialize, Debug)]
pub struct Outcome {
    pub verdict: Verdict,
    pub broken: Vec<String>,
    pub trace: String,
    pub events: u64,
    pub kinds: Vec<String>,
    pub params: String,
}

/// One seed as it went.
pub struct Ran {
    pub seed: u64,
    /// `Err`: it hung, crashed, or printed nothing of use.
    pub outcome: Result<Outcome>,
    pub peak_kb: u64,
}

/// The sums over all runs so far, as `--resume` keeps them.
#[derive(Serialize, Deserialize, Default)]
pub struct Sums {
    pub verdict: Verdict,
    /// Failed seeds that the oracle has nothing against.
    broken: u64,
    wall_s: f64,
    peak_kb: u64,
    failed: Vec<u64>,
    next: u64,
    /// Seeds in these sums: none is counted twice.
    #[serde(default)]
    done: BTreeSet<u64>,
    /// Kinds of faults that these seeds may have.
    #[serde(default)]
    kinds: BTreeSet<String>,
}

impl Sums {
    /// Those of earlier runs; none yet where there is no file.
    pub fn of(path: &Path) -> Result<Self> {
        if !path.exists() {
            return Ok(Self::default());
        }
        serde_json::from_slice(&std::fs::read(path)?)
            .with_context(|| format!("{} holds no sums of earlier runs", path.display()))
    }

    /// Those of the seeds that are not in the sums; says how many are.
    fn fresh(&self, seeds: Range<u64>) -> Vec<u64> {
        let (again, fresh): (Vec<u64>, Vec<u64>) = seeds.partition(|seed| self.done.contains(seed));
        if !again.is_empty() {
            println!("{} of these seeds are in the sums already and are not run again", again.len());
        }
        fresh
    }

    /// The judgement on all of them together: enough seeds have had every kind of fault, and, unless they
    /// are `narrowed` to an aim, one kind or the bank, something for every check. Memory is judged here, not by the oracle.
    fn judged(&self, narrowed: bool) -> Verdict {
        let mut verdict = self.verdict.clone();
        if self.done.len() >= ENOUGH {
            verdict.cover(&self.kinds.iter().map(|kind| (kind.clone(), 1)).collect());
            for (invariant, tally) in &mut verdict.invariants {
                // A seed with players or the bank fails by itself if their checks have nothing.
                let may_idle = *invariant == Invariant::Memory
                    || Invariant::OF_PLAYERS.contains(invariant)
                    || Invariant::OF_BANK.contains(invariant)
                    || Invariant::OF_TASKS.contains(invariant);
                if !narrowed && !may_idle && tally.grade() == Grade::Idle {
                    tally.invalid.push("no seed had anything to check".into());
                }
            }
        }
        verdict
    }

    /// What they have covered, as a Markdown table.
    pub fn table(&self) -> Result<String> {
        if self.done.is_empty() {
            bail!("the sums hold no seed: run some with --resume first");
        }
        Ok(format!("{}| seeds that failed | {} |\n", self.verdict.table(), self.failed.len()))
    }

    /// Writes them whole: a run that is stopped leaves the old ones or the new ones.
    pub fn keep(&self, path: &Path) -> Result<()> {
        let new = path.with_extension("new");
        std::fs::write(&new, serde_json::to_vec(self)?)?;
        Ok(std::fs::rename(&new, path)?)
    }
}

impl Ran {
    /// What is wrong with it, if anything.
    pub fn faults(&self) -> Vec<String> {
        match &self.outcome {
            Err(e) => vec![format!("{e:#}")],
            Ok(outcome) => {
                let empty = outcome.verdict.invariants.iter().flat_map(|(invariant, tally)| {
                    tally.invalid.iter().map(|why| format!("INVALID {}: {why}", invariant.title()))
                });
                let told = outcome.verdict.violations.iter().map(|v| {
                    let lines = v.timeline.iter().map(|line| format!("\n      {line}"));
                    format!("{} {}: {}{}", v.invariant.title(), v.grain, v.what, lines.collect::<String>())
                });
                let much = (self.peak_kb > MEMORY_KB).then(|| {
                    format!(
                        "I11 bounded memory: {} MB, the limit is {} MB",
                        self.peak_kb >> 10,
                        MEMORY_KB >> 10
                    )
                });
                outcome.broken.iter().cloned().chain(told).chain(much).chain(empty).collect()
            }
        }
    }
}

impl Campaign {
    /// Runs the seeds, prints the screen; whether nothing was violated.
    pub fn run(&self, seeds: Range<u64>, resume: Option<&Path>) -> Result<bool> {
        let mut sums = resume.map_or_else(|| Ok(Sums::default()), Sums::of)?;
        let (start, before) = (Instant::now(), sums.wall_s);
        let mut shown = 0;
        self.each(sums.fresh(seeds), |ran| {
            sums.peak_kb = sums.peak_kb.max(ran.peak_kb);
            let faults = ran.faults();
            if !faults.is_empty() {
                sums.failed.push(ran.seed);
                if shown < SHOWN {
                    self.show(&ran, &faults);
                }
                shown += 1;
            }
            match ran.outcome {
                Ok(outcome) => {
                    sums.broken += u64::from(outcome.verdict.violation_count() == 0 && !faults.is_empty());
                    sums.kinds.extend(outcome.kinds);
                    sums.verdict.merge(outcome.verdict);
                }
                Err(_) => sums.broken += 1,
            }
            sums.next = sums.next.max(ran.seed + 1);
            sums.done.insert(ran.seed);
            sums.wall_s = before + start.elapsed().as_secs_f64();
            if let Some(path) = resume {
                sums.keep(path)?;
            }
            Ok(true)
        })?;
        let judged = sums.judged(self.aim.is_some() || self.only.is_some() || self.bank);
        println!("{}", judged.screen());
        println!(
            "  wall {:.0} s, next seed {}, most memory of a run {} MB, seeds that failed {:?}",
            sums.wall_s,
            sums.next,
            sums.peak_kb / 1024,
            sums.failed
        );
        println!("{}", judged.summary());
        Ok(sums.failed.is_empty() && !matches!(judged.grade(), Grade::Fail | Grade::Invalid))
    }

    /// Runs every seed twice; whether both were the same run.
    pub fn twice(&self, seeds: Range<u64>) -> Result<bool> {
        let mut first = std::collections::BTreeMap::new();
        let mut second = first.clone();
        for into in [&mut first, &mut second] {
            self.each(seeds.clone(), |ran| {
                let outcome = ran.outcome?;
                into.insert(ran.seed, (outcome.trace, outcome.events, outcome.verdict.ops.ok));
                Ok(true)
            })?;
        }
        let other: Vec<_> = first.iter().filter(|(seed, run)| second.get(seed) != Some(run)).collect();
        for (seed, run) in &other {
            println!("seed {seed} is not the same run twice: {run:?}, then {:?}", second.get(seed));
        }
        println!("{} of {} seeds were the same run twice", first.len() - other.len(), first.len());
        Ok(other.is_empty())
    }

    /// Runs seeds side by side and hands each over as it ends, until `take` has enough.
    pub fn each(
        &self,
        seeds: impl IntoIterator<Item = u64>,
        mut take: impl FnMut(Ran) -> Result<bool>,
    ) -> Result<()> {
        let (mut seeds, mut running) = (seeds.into_iter(), 0);
        let (tell, told) = mpsc::sync_channel(self.jobs.max(1));
        let mut enough = false;
        std::thread::scope(|scope| {
            loop {
                while running < self.jobs.max(1) && !enough {
                    let Some(seed) = seeds.next() else { break };
                    let tell = tell.clone();
                    running += 1;
                    scope.spawn(move || drop(tell.send(self.one(seed))));
                }
                if running == 0 {
                    return Ok(());
                }
                let ran = told.recv()?;
                running -= 1;
                if !enough {
                    enough = !take(ran)?;
                }
            }
        })
    }

    /// Runs one seed in a process of its own.
    fn one(&self, seed: u64) -> Ran {
        let mut peak_kb = 0;
        let outcome = self.outcome(seed, &mut peak_kb);
        Ran { seed, outcome, peak_kb }
    }

    fn outcome(&self, seed: u64, peak_kb: &mut u64) -> Result<Outcome> {
        let mut command = Command::new(&self.binary);
        command.args(self.args(seed)).envs(self.off.iter().map(|rule| ("MILLET_RULE_OFF", rule)));
        let mut process = Process::start(piped(&mut command))?;
        let (status, start) = (format!("/proc/{}/status", process.pid()), Instant::now());
        let ended = loop {
            if let Some(ended) = process.wait(LOOK) {
                break ended;
            }
            ensure!(start.elapsed() < SEED_LIMIT, "it did not end within {SEED_LIMIT:?} of wall time");
            *peak_kb = (*peak_kb).max(peak(&status));
        };
        let [text, complaints] = process.output();
        let last = text.lines().last().unwrap_or_default();
        serde_json::from_str(last).with_context(|| format!("it ended with {ended}: {}", complaints.trim()))
    }

    fn args(&self, seed: u64) -> Vec<String> {
        let mut args = vec!["--seed".to_owned(), seed.to_string()];
        args.extend(self.players.then(|| "--players".to_owned()));
        args.extend(self.bank.then(|| "--bank".to_owned()));
        args.extend(self.only.iter().flat_map(|kind| ["--only".to_owned(), kind.clone()]));
        args.extend(self.without.iter().flat_map(|part| ["--without".to_owned(), part.clone()]));
        args.extend(self.aim.iter().flat_map(|aim| ["--aim".to_owned(), aim.clone()]));
        args
    }

    fn show(&self, ran: &Ran, faults: &[String]) {
        let off = self.off.as_ref().map(|rule| format!("MILLET_RULE_OFF={rule} ")).unwrap_or_default();
        let args = self.args(ran.seed).join(" ");
        println!(
            "FAILED seed {}; repeat with: {off}cargo run -q --profile sim -p millet-sim -- {args}",
            ran.seed
        );
        if let Ok(outcome) = &ran.outcome {
            println!("    {}", outcome.params);
        }
        for fault in faults.iter().take(SHOWN) {
            println!("    {fault}");
        }
    }
}

/// The most memory that a process has had, in KB; 0 where the system does not say.
fn peak(status: &str) -> u64 {
    let text = std::fs::read_to_string(status).unwrap_or_default();
    let line = text.lines().find_map(|l| l.strip_prefix("VmHWM:"));
    line.and_then(|l| l.split_whitespace().next()?.parse().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A run that is stopped and begun anew with the same words counts no seed twice.
    #[test]
    fn seeds_in_the_sums_are_not_run_again() {
        let mut sums = Sums::default();
        sums.done.extend([3, 4, 6]);
        assert_eq!(sums.fresh(3..8), [5, 7]);
        let file = serde_json::to_vec(&sums).unwrap();
        let read: Sums = serde_json::from_slice(&file).unwrap();
        assert_eq!(read.fresh(6..8), [7]);
    }

    #[test]
    fn many_seeds_must_have_given_every_check_something() {
        let mut sums = Sums::default();
        sums.done.extend(1..=20);
        sums.verdict.invariants.entry(Invariant::LateAnswers).or_default();
        assert_eq!(sums.judged(false).invariants[&Invariant::LateAnswers].grade(), Grade::Invalid);
    }

    /// A kind of fault that never took effect is known to nobody, however well the rest went.
    #[test]
    fn many_seeds_must_have_seen_every_kind_of_fault() {
        let mut sums = Sums::default();
        sums.kinds.insert("partition".into());
        sums.done.extend(1..20);
        assert_eq!(sums.judged(true).grade(), Grade::Idle, "too few to say");
        sums.done.insert(20);
        assert_eq!(sums.judged(true).grade(), Grade::Invalid);
        let effects = millet_oracle::Effects { scheduled: 2, effective: 1 };
        sums.verdict.faults.insert("partition".into(), effects);
        assert_eq!(sums.judged(true).grade(), Grade::Idle);
    }
}
