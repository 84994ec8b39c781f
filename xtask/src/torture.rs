//! `cargo xtask torture`, `bank`, `bad-deploy` and `disaster`: build the torture binary in the profile that tests share, and run a
//! driver with the options given. The driver says which there are: `cargo xtask torture --help`.
//! Two members run redb and one sled, unless `MILLET_NODE_STATE_ENGINE` names one engine for all.
//! `--controls --quick` runs only the first control. `--live` runs a whole game on the kit, and has options of its own.
//! `cargo xtask torture --dist` builds the profile that ships, which a long run needs to read all its grains in time.

use std::{
    path::Path,
    process::{Command, Stdio},
};

use anyhow::Result;
use millet_process::succeeds;

use crate::cargo;

/// The rule that is switched off, the faults that show it, for how many seconds, and the invariant that must break.
const CONTROLS: [(&str, &str, &str, &str); 4] = [
    ("R23", "reset_links", "5", "I2"),
    ("Remind", "kill_worker", "15", "I6"),
    ("G8", "kill_worker", "10", "I1"),
    ("D6Revoke", "reshard", "5", "I3"),
];
/// The same with the bank's load.
const BANK_CONTROLS: [(&str, &str, &str, &str); 4] = [
    ("T12", "reset_links", "5", "B1"),
    ("T9", "reset_links", "5", "B5"),
    ("G11", "reset_links", "5", "B8"),
    ("Gate", "isolate_worker", "30", "B9"),
];
/// The same with the bank's rush, whose store makes the faults that matter.
const RUSH_CONTROLS: [(&str, &str, &str, &str); 1] = [("Q2", "clock_jump", "20", "B9")];
/// The same for the players, who are in every run.
const PLAYER_CONTROLS: [(&str, &str, &str, &str); 2] =
    [("E19", "reset_links", "5", "C3"), ("C7Lent", "reset_links", "5", "C7")];
/// The same for the kit.
const KIT_CONTROLS: [(&str, &str, &str, &str); 1] = [("G11", "reset_links", "10", "K1")];
/// Real processes do not repeat, so a control has this many runs to show its harm.
const TRIES: usize = 6;

/// Runs; true if nothing was violated and every kind of fault took effect, or with `--controls` if each was caught.
pub fn run(root: &Path, options: &[&str]) -> Result<bool> {
    let (dist, options): (Vec<&str>, Vec<&str>) = options.iter().partition(|option| **option == "--dist");
    let (live, options): (Vec<&str>, Vec<&str>) = options.iter().partition(|option| **option == "--live");
    let flags =
        if dist.is_empty() { crate::AS_TESTS } else { ["--package=millet-torture", "--profile=dist"] };
    let torture = cargo::executable(&mut cargo::command(root), "millet-torture", &flags)?;
    let command = || {
        let mut command = Command::new(&torture);
        command.arg(if live.is_empty() { "run" } else { "live" }).current_dir(root);
        command
    };
    let (controls, load) = match options[..] {
        ["--controls"] => (&CONTROLS[..], None),
        ["--controls", "--quick"] => (&CONTROLS[..1], None),
        ["--controls", "--bank"] | ["--bank", "--controls"] => (&BANK_CONTROLS[..], Some("--bank")),
        ["--controls", "--rush"] | ["--rush", "--controls"] => (&RUSH_CONTROLS[..], Some("--rush")),
        ["--controls", "--players"] | ["--players", "--controls"] => (&PLAYER_CONTROLS[..], None),
        ["--controls", "--all"] | ["--all", "--controls"] => (&KIT_CONTROLS[..], Some("--all")),
        _ => return Ok(succeeds(command().args(options))?),
    };
    let mut all_caught = true;
    for &(rule, only, seconds, breaks) in controls {
        let options = ["--json", "--only", only, "--seconds", seconds, "--must-break", breaks];
        let run = |_| {
            succeeds(command().args(options).args(load).env("MILLET_RULE_OFF", rule).stdout(Stdio::null()))
        };
        let is_caught =
            (0..TRIES).map(run).find(|caught| !matches!(caught, Ok(false))).transpose()?.is_some();
        println!(
            "{} {rule}: {breaks} must break under {only}",
            if is_caught { "CAUGHT " } else { "MISSED " }
        );
        all_caught &= is_caught;
    }
    Ok(all_caught)
}

/// Runs the bank; true if it has had work and faults, and nothing was wrong.
pub fn bank(root: &Path, options: &[&str]) -> Result<bool> {
    drive(root, "bank", options)
}

/// Runs a driver that follows a runbook with `milletctl`; true if it has passed.
pub fn operate(root: &Path, driver: &str, options: &[&str]) -> Result<bool> {
    cargo::build(&mut cargo::command(root), &["milletctl", "millet"], &crate::AS_TESTS)?;
    drive(root, driver, options)
}

/// Runs one of the torture's drivers; true if it has passed.
pub fn drive(root: &Path, driver: &str, options: &[&str]) -> Result<bool> {
    let torture = cargo::executable(&mut cargo::command(root), "millet-torture", &crate::AS_TESTS)?;
    // Not `succeeds`, whose error shows the arguments: they may hold a password.
    Ok(Command::new(torture).arg(driver).args(options).current_dir(root).status()?.success())
}
