//! Must-fail controls: the product without one of its rules, or a run without one of its parts, on the same seeds. A
//! simulator that does not see that is blind, so each must be caught within its number of seeds, by what it breaks; and
//! the seed that shows it must be clean with everything switched on.

use std::{collections::BTreeSet, path::Path};

use anyhow::{Result, bail};

use super::campaign::{Campaign, Sums};

/// A control: what is switched off, and the seeds within which that must show.
struct Control {
    off: Off,
    within: u64,
    show: Show,
    /// What must be found: the beginning of a fault's line.
    breaks: &'static str,
    what: &'static str,
}

/// What is switched off.
#[derive(Clone, Copy)]
enum Off {
    /// A rule of the product.
    Rule(&'static str),
    /// A part of every run: without it, a run shows nothing.
    Part(&'static str),
}

/// What shows a control's harm.
enum Show {
    /// Whatever a seed has.
    Any,
    /// Faults of this kind.
    Only(&'static str),
    /// Players, in runs with this aim.
    Players(&'static str),
    /// The bank, in runs with this aim.
    Bank(&'static str),
    /// Runs aimed at it.
    Aim(&'static str),
}

impl Off {
    fn name(self) -> &'static str {
        match self {
            Self::Rule(name) | Self::Part(name) => name,
        }
    }
}

impl Control {
    const fn rule(rule: &'static str, show: Show, breaks: &'static str, what: &'static str) -> Self {
        Self { off: Off::Rule(rule), within: 10, show, breaks, what }
    }

    const fn part(part: &'static str, breaks: &'static str, what: &'static str) -> Self {
        Self { off: Off::Part(part), within: 3, show: Show::Any, breaks, what }
    }

    /// Seeds of it, with or without what it switches off.
    fn campaign(&self, binary: &Path, jobs: usize, is_off: bool) -> Campaign {
        let (only, aim) = match self.show {
            Show::Any => (None, None),
            Show::Only(kind) => (Some(kind.to_owned()), None),
            Show::Aim(aim) | Show::Players(aim) | Show::Bank(aim) => (None, Some(aim.to_owned())),
        };
        let (off, without) = match self.off {
            _ if !is_off => (None, None),
            Off::Rule(rule) => (Some(rule.to_owned()), None),
            Off::Part(part) => (None, Some(part.to_owned())),
        };
        let players = matches!(self.show, Show::Players(_));
        let bank = matches!(self.show, Show::Bank(_));
        Campaign { binary: binary.to_owned(), players, bank, only, aim, off, without, jobs }
    }
}

const CONTROLS: &[Control] = &[
    Control::rule("Fence", Show::Aim("store"), "I1a ", "no fence: stores take lower tokens"),
    Control::rule(
        "Fence",
        Show::Aim("shards"),
        "I1a accepted writes are fenced proof.Account#",
        "the same: below a shard's floor",
    ),
    Control::rule("Lease", Show::Aim("lease"), "I2 ", "no lease: a node trusts its session for ever"),
    Control::rule("Lease", Show::Aim("lease"), "I1b ", "the same: two nodes hold one grain"),
    Control::rule("Lease", Show::Only("partition"), "I1c ", "the same: two nodes hold one shard"),
    Control::rule("R2", Show::Aim("store"), "I1 ", "loading without opening: floors do not rise"),
    Control::rule("R3", Show::Any, "I1 ", "the grant alone as token"),
    Control::rule("OwnTurn", Show::Aim("own_turn"), "I1 ", "turns that end with their caller, half-way"),
    Control::rule("LogSync", Show::Only("all_crash"), "I2 ", "a log that skips fsync"),
    Control::rule("EpochKept", Show::Only("all_crash"), "I3 ", "grants that a restart forgets"),
    Control::rule("SnowflakeSession", Show::Aim("ids"), "I8 ", "worker ids without a session"),
    Control::rule("R17", Show::Aim("watch"), "R17", "a watch without revision, that goes back"),
    Control::rule("R12", Show::Aim("exit"), "I1d ", "the deadline in a global"),
    Control::rule("Exit", Show::Aim("exit"), "I1d ", "no exit check"),
    Control::rule("R23", Show::Only("move"), "I2 ", "an image that is used under a later grant"),
    Control::rule("Remind", Show::Only("node_crash"), "I6 ", "a reminder whose call is not repeated"),
    Control::rule("G8", Show::Only("node_crash"), "I1 ", "a turn's states saved one by one"),
    Control::rule("E3", Show::Players("failover"), "C1 ", "the current connection in memory only"),
    Control::rule("E10", Show::Players("failover"), "C2 ", "a stream that keeps its id over a crash"),
    Control::rule("E19", Show::Players("failover"), "C3 ", "an acknowledgement that removes nothing"),
    Control::rule("C7Lent", Show::Players("failover"), "C7 ", "a view that misses transactions"),
    Control::rule("T11", Show::Bank("failover"), "B1 ", "no sweep: a wake is lost with its node"),
    Control::rule("T9", Show::Bank("failover"), "B5 ", "an abort that restores nothing"),
    Control::rule("G11", Show::Bank("lease"), "B8 ", "a repeated request runs again"),
    Control::rule("Gate", Show::Bank("lease"), "B9 ", "a hot grain answers before its commit"),
    Control::rule("Q1", Show::Bank("queue"), "B9 ", "a lone reader shows a staged change"),
    Control::rule("Q1Once", Show::Bank("queue"), "B9 ", "a request is answered before its commit"),
    Control::rule("Q2", Show::Bank("queue"), "B9 ", "a grain goes on after a commit in doubt"),
    Control::rule("D6Revoke", Show::Aim("reshard"), "I1c ", "new shards while the old ones are held"),
    Control::rule("D6Floor", Show::Aim("reshard"), "I1a ", "a write under the floor of an old shard"),
    Control::rule("N1", Show::Only("closed_port"), "G14: a member", "a leader that nobody can dial leads on"),
    Control::rule("N2", Show::Only("firewall"), "G14: the session", "a deaf leader expires all sessions"),
    Control::rule("N4", Show::Only("lasting_cut"), "G14", "nodes that cannot reach each other both serve"),
    Control::rule("N5", Show::Only("flap"), "N5", "a node returns as soon as its link holds"),
    Control::rule("N6Redial", Show::Only("silence"), "G14", "a silent connection is used on"),
    Control::rule("G15", Show::Aim("tasks"), "G15a ", "no alarm finds a running task after a crash"),
    Control::rule("W7", Show::Aim("tasks"), "G15b ", "a stored step runs again"),
    Control::rule("W8", Show::Aim("tasks"), "G15c ", "each attempt has its own request id"),
    Control::rule("W9Undo", Show::Aim("tasks"), "G15d ", "a task ends without its compensations"),
    Control::part("load", "INVALID I2 ", "nobody calls"),
    Control::part("faults", "I12", "no fault begins"),
    Control::part("read_back", "INVALID I2 ", "nothing is read once more at the end"),
];

/// Runs all of them, or one; with `resume`, the count is added to the sums there. Whether each was caught, by what it
/// must break, in a seed that has nothing wrong with everything switched on.
pub fn run(binary: &Path, only: Option<&str>, jobs: usize, resume: Option<&Path>) -> Result<bool> {
    let chosen: Vec<&Control> = CONTROLS.iter().filter(|c| only.is_none_or(|o| o == c.off.name())).collect();
    if chosen.is_empty() {
        let all: Vec<_> = CONTROLS.iter().map(|c| c.off.name()).collect();
        bail!("no control switches {only:?} off; there are {all:?}");
    }
    let mut caught = 0;
    for control in &chosen {
        caught += usize::from(is_caught(control, binary, jobs)?);
    }
    if let Some(path) = resume {
        let mut sums = Sums::of(path)?;
        (0..chosen.len()).for_each(|n| sums.verdict.control(n < caught));
        sums.keep(path)?;
    }
    println!("{}", serde_json::json!({ "controls": chosen.len(), "controls_caught": caught }));
    Ok(caught == chosen.len())
}

fn is_caught(control: &Control, binary: &Path, jobs: usize) -> Result<bool> {
    let (name, within, what) = (control.off.name(), control.within, control.what);
    let (mut found, mut others) = (None, BTreeSet::new());
    control.campaign(binary, jobs, true).each(1..within + 1, |one| {
        for fault in one.faults() {
            let line = fault.lines().next().unwrap_or_default().to_owned();
            if !line.starts_with(control.breaks) {
                others.insert(line);
            } else if found.is_none() {
                found = Some((one.seed, line));
            }
        }
        Ok(found.is_none())
    })?;
    let Some((seed, how)) = found else {
        println!(
            "MISSED  {name:<16} within {within} seeds: {what}; {} is not broken, but {others:?}",
            control.breaks
        );
        return Ok(false);
    };
    let mut clean = Vec::new();
    control.campaign(binary, jobs, false).each([seed], |one| {
        clean = one.faults();
        Ok(true)
    })?;
    match clean.first() {
        None => println!("CAUGHT  {name:<16} seed {seed:>3} of {within}: {what} [{how}]"),
        Some(fault) => println!("FAILED  {name:<16} seed {seed}, with nothing switched off: {fault}"),
    }
    Ok(clean.is_empty())
}
