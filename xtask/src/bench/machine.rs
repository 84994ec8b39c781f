//! The machine and the commit that figures come from, and how programs are run for them.

use std::{
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use anyhow::Result;
use millet_process::Process;
use serde::Serialize;

use super::quiet;

/// Where and of what the figures are.
#[derive(Serialize)]
pub struct Machine {
    cpu: String,
    cores: usize,
    kernel: String,
    rustc: String,
    commit: String,
    profile: String,
    allocator: &'static str,
    /// Processes that wanted to run, over the last minute, before the first pass.
    load: f64,
}

impl Machine {
    /// Describes this machine, and a program that was built at `commit`. Warns if the load is high.
    pub fn look(root: &Path, commit: &str, profile: &str, allocator: &'static str, load: f64) -> Self {
        let said = |program: &str, args: &[&str]| said(root, program, args);
        let cpuinfo = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
        let cpu = cpuinfo.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
        let machine = Self {
            cpu: cpu.map_or_else(|| "unknown".into(), |(_, name)| name.to_owned()),
            cores: crate::parallel::cores(),
            kernel: said("uname", &["-sr"]),
            rustc: said("rustc", &["--version"]),
            commit: commit.to_owned(),
            profile: profile.to_owned(),
            allocator,
            load,
        };
        if machine.load > quiet::load_limit(machine.cores) {
            eprintln!("the machine is busy (load {load}): that distorts figures and ratios");
        }
        machine
    }

    /// Hardware, build, passes, commit and load. `saved` reads this text back.
    pub fn describe(&self, runs: usize) -> String {
        let Self { cpu, cores, kernel, rustc, commit, profile, allocator, load } = self;
        let rustc = rustc.split(" (").next().unwrap_or_default();
        format!(
            "{cpu}, {cores} cores, {kernel}, {rustc}. Profile: `{profile}`. Allocator: {allocator}. Passes: {runs}.\n\
             Commit {commit}, load {load} at the start. Figures: median (min .. max)."
        )
    }
}

/// What a program says in this folder; nothing if it fails.
pub fn said(root: &Path, program: &str, args: &[&str]) -> String {
    let out = millet_process::said(Command::new(program).args(args).current_dir(root));
    out.unwrap_or_default().trim().to_owned()
}

/// The short hash of HEAD, with " and changes" if the tree has any besides pages and saved results.
pub fn commit(root: &Path) -> String {
    let changed =
        !said(root, "git", &["status", "--porcelain", "--", ":!*.md", ":!benches/results"]).is_empty();
    said(root, "git", &["rev-parse", "--short", "HEAD"]) + if changed { " and changes" } else { "" }
}

/// Runs a program to its end, or ends it at the limit; what it said. Its errors go straight through.
pub fn bounded(command: &mut Command, limit: Duration) -> Result<String> {
    Ok(Process::start(command.stdin(Stdio::null()).stdout(Stdio::piped()))?.finish_within(limit)?)
}
