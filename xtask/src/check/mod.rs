//! `cargo xtask check`: the gate, in named parts. `steps` lists what each part runs, and `changed` finds the crates that
//! `quick` tests. `long` remembers which of its steps have passed. Every step runs even if an earlier one failed. At the
//! end each has a line with its time and its CPU time.

#[cfg(target_os = "linux")]
#[cfg(test)]
mod cache;
mod changed;
mod long;
mod steps;

use std::{
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use millet_process::succeeds;

use crate::cargo;
use long::Progress;
use steps::{Action, PARTS, Runs, Step};

/// How it is called.
pub const USAGE: &str =
    "       cargo xtask check [PART]... [--since COMMIT] [--only STEP]... [--skip STEP]... [--again] [--list]
  quick    format, tidy, clippy, and the tests of changed crates and of those that depend on them
  lints    all that reads the code without running it
  tests    cargo test --workspace; `lints` and `tests` run where no part is named
  demo     the demo without a loss, with a crash and with a graceful leave
  clients  the TypeScript, C# and Godot SDKs, pomelo's clients, players on real nodes
  proof    the parts `simulation` (models and seeds) and `faults` (real disks and processes), each with its controls
  deploy   the programs of the releases, the operator's first hour and the chart
  ahead    builds the last release's program, which `deploy` else builds when it needs it
  long     the proofs that .ci/run leaves out; it skips those that have passed with the same code
  advisories  known faults of dependencies; it downloads their list
  --since  `quick` compares with this commit; else with the upstream branch, else with HEAD
  --fast   the same as `quick --skip test`
  --again  `long` also runs the steps that have passed
  --list   prints the steps and their commands; for `long`, where each last passed and why it is due";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Outcome {
    Passed,
    Failed,
    /// Not run, and why.
    NotRun(&'static str),
}

/// What the command line asks for.
#[derive(Default)]
struct Plan<'a> {
    steps: Vec<&'static Step>,
    since: Option<&'a str>,
    is_list: bool,
    is_again: bool,
}

impl<'a> Plan<'a> {
    fn parse(options: &[&'a str]) -> Result<Self> {
        let (mut plan, mut parts, mut only, mut skip) = (Self::default(), Vec::new(), Vec::new(), Vec::new());
        let mut words = options.iter().copied();
        while let Some(word) = words.next() {
            let mut value = || words.next().with_context(|| format!("{word} needs a value"));
            match word {
                "--only" => only.push(value()?),
                "--skip" => skip.push(value()?),
                "--since" => plan.since = Some(value()?),
                "--list" => plan.is_list = true,
                "--again" => plan.is_again = true,
                "--fast" => {
                    parts.push("quick");
                    skip.push("test");
                }
                "proof" => parts.extend(["simulation", "faults"]),
                _ => parts.push(word),
            }
        }
        if parts.is_empty() {
            parts = vec!["lints", "tests"];
        }
        for name in parts {
            let Some((_, steps)) = PARTS.iter().find(|(part, _)| *part == name) else {
                bail!("no part or option {name:?}\nusage:\n{USAGE}");
            };
            plan.steps.extend(*steps);
        }
        let names: Vec<_> = plan.steps.iter().map(|step| step.name).collect();
        for name in only.iter().chain(&skip) {
            ensure!(names.contains(name), "no step {name:?} there; the steps are {}", names.join(", "));
        }
        let is_named = |step: &Step| only.is_empty() || only.contains(&step.name);
        let is_prepared = plan.steps.iter().any(|step| is_named(step) && long::needs_programs(step));
        let is_wanted = |step: &Step| is_named(step) || (is_prepared && step.runs == Runs::AsPreparation);
        plan.steps.retain(|step| is_wanted(step) && !skip.contains(&step.name));
        Ok(plan)
    }
}

/// Runs the parts that `options` name; true if nothing failed.
pub fn run(root: &Path, options: &[&str]) -> Result<bool> {
    let plan = Plan::parse(options)?;
    let is_long = plan.steps.iter().any(|step| step.runs != Runs::Always);
    let mut progress = is_long.then(|| Progress::open(root, &plan.steps, plan.is_again)).transpose()?;
    if plan.is_list {
        for step in plan.steps {
            match progress.as_ref().and_then(|progress| progress.describe(step)) {
                Some(status) => println!("{:<25}{status}\n    {}", step.name, step.action),
                None => println!("{:<18}{}", step.name, step.action),
            }
        }
        return Ok(true);
    }
    let mut done = Vec::new();
    for step in plan.steps {
        if let Some(why) = progress.as_ref().and_then(|progress| progress.why_skipped(step)) {
            done.push((Outcome::NotRun(why), line(step.name, Outcome::NotRun(why), Duration::ZERO, None)));
            continue;
        }
        eprintln!("== {}: {}", step.name, step.action);
        let (start, cpu_before) = (Instant::now(), children_cpu());
        let outcome = perform(root, &step.action, plan.since).unwrap_or_else(|error| {
            eprintln!("xtask: {error:#}");
            Outcome::Failed
        });
        let cpu = children_cpu().zip(cpu_before).map(|(after, before)| after - before);
        done.push((outcome, line(step.name, outcome, start.elapsed(), cpu)));
        if let Some(Err(error)) =
            progress.as_mut().map(|progress| progress.note(step, outcome == Outcome::Passed))
        {
            eprintln!("xtask: the result of {} is not recorded: {error:#}", step.name);
        }
    }
    done.iter().for_each(|(_, line)| eprintln!("{line}"));
    Ok(done.iter().all(|(outcome, _)| *outcome != Outcome::Failed))
}

/// The CPU time of the processes that this one has waited for, with that of theirs. `None` where there is no `/proc`.
fn children_cpu() -> Option<Duration> {
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    // `cutime` and `cstime` of proc(5), in hundredths of a second.
    let fields = stat.rsplit_once(')')?.1.split_whitespace().skip(13).take(2);
    fields.map(|ticks| Some(Duration::from_millis(10) * ticks.parse().ok()?)).sum()
}

fn perform(root: &Path, action: &Action, since: Option<&str>) -> Result<Outcome> {
    let is_passed = match action {
        Action::Shell(script) => {
            let (mut shell, tools) = (Command::new("sh"), root.join("target/deny/bin"));
            let path = std::env::var_os("PATH").unwrap_or_default();
            shell.env("PATH", std::env::join_paths(std::env::split_paths(&path).chain([tools]))?);
            shell.env("BUILT", cargo::target(root).join("debug")).env("SIDE", cargo::side_target(root));
            succeeds(shell.args(["-c", script]).current_dir(root))?
        }
        Action::TestChanged => {
            let packages = changed::packages(root, since)?;
            if packages.is_empty() {
                return Ok(Outcome::NotRun("no crate has changed"));
            }
            eprintln!("testing {}", packages.join(", "));
            let named = packages.iter().flat_map(|package| ["--package", package]);
            succeeds(cargo::command(root).args(["test", "--no-fail-fast"]).args(named))?
        }
    };
    Ok(if is_passed { Outcome::Passed } else { Outcome::Failed })
}

fn line(name: &str, outcome: Outcome, took: Duration, cpu: Option<Duration>) -> String {
    let (word, why) = match outcome {
        Outcome::Passed => ("ok", ""),
        Outcome::Failed => ("FAILED", ""),
        Outcome::NotRun(why) => ("not run", why),
    };
    let cpu = cpu.map(|cpu| format!("{:>8.1} s of CPU", cpu.as_secs_f64())).unwrap_or_default();
    format!("{word:<8}{name:<24}{:>7.1} s{cpu}  {why}", took.as_secs_f64()).trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn steps(options: &[&str]) -> Vec<&'static str> {
        Plan::parse(options).unwrap().steps.iter().map(|step| step.name).collect()
    }

    #[test]
    fn without_a_part_the_lints_and_the_tests_run() {
        assert_eq!(steps(&[]), [steps(&["lints"]), steps(&["tests"])].concat());
    }

    #[test]
    fn steps_can_be_picked_and_left_out_by_name() {
        assert_eq!(steps(&["--fast"]), ["fmt", "tidy", "clippy"]);
        assert_eq!(steps(&["--only", "test"]), ["test"]);
        assert_eq!(steps(&["quick", "--skip", "fmt", "--skip", "clippy"]), ["tidy", "test"]);
    }

    #[test]
    fn a_step_of_long_brings_the_build_that_it_needs() {
        assert_eq!(steps(&["long", "--only", "moves"]), ["build", "moves"]);
        assert_eq!(steps(&["long", "--only", "moves", "--skip", "build"]), ["moves"]);
        assert_eq!(steps(&["long", "--only", "many-seeds"]), ["many-seeds"]);
    }

    #[test]
    fn unknown_parts_steps_and_options_are_refused_by_name() {
        for options in [&["quack"][..], &["--quick"], &["proof", "--only", "fmt"]] {
            let said = Plan::parse(options).err().unwrap().to_string();
            assert!(said.contains(&format!("{:?}", options.last().unwrap())), "{said}");
        }
    }

    #[test]
    fn a_command_that_fails_fails_its_step() {
        let outcome = |script| perform(&crate::root(), &Action::Shell(script), None).unwrap();
        assert_eq!([outcome("true"), outcome("true && false")], [Outcome::Passed, Outcome::Failed]);
    }

    /// A new part must not be forgotten there.
    #[test]
    fn ci_runs_the_readmes_test_command_and_every_part_of_the_gate() {
        let [ci, readme] =
            [".ci/run", "README.md"].map(|file| std::fs::read_to_string(crate::root().join(file)).unwrap());
        let commands = readme.lines().filter_map(|line| line.split('#').next());
        let test = commands.map(str::trim).find(|command| command.starts_with("cargo test")).unwrap();
        let parts = PARTS
            .iter()
            .map(|(name, _)| name)
            .filter(|name| !["quick", "tests", "advisories", "long"].contains(name));
        let commands: Vec<_> = ci.lines().filter(|line| !line.starts_with('#')).collect();
        assert!(commands.iter().any(|line| line.ends_with(test)), "{test}");
        let named = commands.iter().filter_map(|line| Some(line.split_once("cargo xtask check ")?.1));
        let named: Vec<_> = named.flat_map(str::split_whitespace).collect();
        parts.for_each(|part| assert!(named.contains(part), "{part}"));
    }
}
