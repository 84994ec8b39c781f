//! The stable way: the property tests of the decoders, each run again and again, with other inputs every
//! time, until its seconds are over. They are the tests of every module `tests/decoders.rs`, and those of
//! private decoders, whose names begin with `any_bytes` or `any_text`.

use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Instant,
};

use anyhow::{Context, Result};
use millet_process::{Process, said};
use serde_json::Value;

use super::{Line, Plan, on_all_cores, show_end};
use crate::cargo::{self, list, text};

/// Builds the tests, and runs what the plan wants.
pub(super) fn run(root: &Path, plan: &Plan) -> Result<Vec<Line>> {
    let mut wanted = Vec::new();
    for program in programs(root)? {
        let tests =
            tests(&program)?.into_iter().filter(|test| test.starts_with("decoders::") || is_private(test));
        wanted.extend(tests.filter(|test| plan.wants(test)).map(|test| (program.clone(), test)));
    }
    on_all_cores(&wanted, |(program, test)| one(root, program, test, plan))
}

fn is_private(test: &str) -> bool {
    let last = test.rsplit("::").next().unwrap_or(test);
    last.starts_with("any_bytes") || last.starts_with("any_text")
}

/// The test programs that may have properties of decoders.
fn programs(root: &Path) -> Result<Vec<PathBuf>> {
    let args = ["test", "--workspace", "--no-run", "--message-format", "json"];
    let built = Process::start(cargo::command(root).args(args).stdout(Stdio::piped()))?.finish();
    let built = built.ok().context("the tests do not build")?;
    let wanted = |(target, program): (Value, PathBuf)| {
        let is_lib = list(&target["kind"]).iter().any(|kind| kind == "lib");
        (is_lib || text(&target, "name") == "integration").then_some(program)
    };
    Ok(cargo::executables(&built).filter_map(wanted).collect())
}

fn tests(program: &Path) -> Result<Vec<String>> {
    let listed = said(Command::new(program).args(["--list", "--format", "terse"]))?;
    Ok(listed.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect())
}

/// Runs one test until its time is over, at least once.
fn one(root: &Path, program: &Path, test: &str, plan: &Plan) -> Result<Line> {
    let start = Instant::now();
    let mut line = Line { target: test.to_owned(), runs: 0, reached: 0, seconds: 0.0, found: None };
    while line.runs == 0 || (start.elapsed() < plan.time && line.found.is_none()) {
        let output = Command::new(program).args(["--exact", test]).current_dir(root).output();
        let output = output.with_context(|| format!("cannot run {}", program.display()))?;
        line.runs += 1;
        if !output.status.success() {
            show_end(&String::from_utf8_lossy(&output.stdout));
            line.found = Some("FAILED".into());
        }
    }
    line.seconds = start.elapsed().as_secs_f64();
    Ok(line)
}

#[cfg(test)]
mod tests {
    use super::is_private;

    #[test]
    fn properties_of_private_decoders_are_known_by_their_names() {
        assert!(is_private("raft::codec::tests::any_bytes_are_read_or_refused"));
        assert!(is_private("identity::tests::any_text_is_an_identity_or_damage"));
        assert!(!is_private("identity::tests::a_flipped_bit_is_found"));
    }
}
