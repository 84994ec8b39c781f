//! `cargo xtask mutants`: changes the pure files that decide ownership and commits, one place at a time, and runs the tests of the
//! crate it is in. A change that no test sees is a rule that nobody asks for: it is in `mutants/kept.txt` with a reason, or
//! the run fails.
//!
//! cargo-mutants says what to change. It would also build each change alone, which takes hours; `weave` puts a crate's
//! changes into one build, and `suite` runs only the tests that reach a change.

mod kept;
mod suite;
mod trial;
mod weave;

use std::{collections::BTreeSet, fs, io::Write as _, path::Path, process::Command, time::Duration};

use anyhow::{Context as _, Result, bail, ensure};
use kept::Kept;
use millet_process::said;
use trial::{Fate, Workspace, is_commit_rule};
use weave::Change;

/// How it is called.
pub const USAGE: &str =
    "       cargo xtask mutants [--only FILE]... [--since COMMIT] [--part K/N] [--resume] [--slow MS] [--list]
  --only   changes in this file, or in these: a path from the workspace's folder, with * for any name
  --since  changes in lines that a commit does not have
  --part   one of N parts of all changes; K begins with 0
  --resume while tests are only added: skips what target/mutants/settled.txt has as caught or not compiling
  --slow   tests that take longer are left out (3000)
  --list   says what would be changed";

/// The crates, and their files that decide who owns what and what may be answered.
const FILES: [(&str, &str); 24] = [
    ("millet-core", "core/src/epoch.rs"),
    ("millet-core", "core/src/session.rs"),
    ("millet-directory", "directory/src/claims.rs"),
    ("millet-directory", "directory/src/claims/releases.rs"),
    ("millet-directory", "directory/src/keeper.rs"),
    ("millet-directory", "directory/src/leases.rs"),
    ("millet-directory", "directory/src/shards.rs"),
    ("millet-directory", "directory/src/snowflake.rs"),
    ("millet-directory", "directory/src/view.rs"),
    ("millet-store", "raft-meta/store/src/machine/*.rs"),
    ("millet-store", "raft-meta/store/src/meta_group.rs"),
    ("millet-store", "raft-meta/store/src/state/*.rs"),
    ("millet-runtime", "runtime/src/activation/fence.rs"),
    ("millet-runtime", "runtime/src/checks.rs"),
    ("millet-runtime", "runtime/src/state/loading.rs"),
    ("millet-runtime", "runtime/src/state/fields.rs"),
    ("millet-runtime", "runtime/src/state/save_policy.rs"),
    ("millet-runtime", "runtime/src/activation/owner.rs"),
    ("millet-commit", "runtime/commit/src/rules/*.rs"),
    ("millet-commit", "runtime/commit/src/fields/loading.rs"),
    ("millet-commit", "runtime/commit/src/fields/retry.rs"),
    ("millet-commit", "runtime/commit/src/save/encode.rs"),
    ("millet-commit", "runtime/commit/src/save/direct.rs"),
    ("millet-commit", "runtime/commit/src/save/store.rs"),
];

/// What is asked for.
#[derive(Default, PartialEq, Eq, Debug)]
struct Plan<'a> {
    /// Empty: all of [`FILES`].
    only: Vec<&'a str>,
    since: Option<&'a str>,
    part: Option<&'a str>,
    resume: bool,
    slow: Duration,
    list: bool,
}

impl<'a> Plan<'a> {
    fn parse(options: &[&'a str]) -> Result<Self> {
        let mut plan = Self { slow: Duration::from_secs(3), ..Self::default() };
        let mut words = options.iter();
        while let Some(&word) = words.next() {
            let mut value = || words.next().copied().with_context(|| format!("{word} needs a value"));
            match word {
                "--only" => plan.only.push(value()?),
                "--since" => plan.since = Some(value()?),
                "--part" => plan.part = Some(value()?),
                "--resume" => plan.resume = true,
                "--slow" => {
                    plan.slow = Duration::from_millis(value()?.parse().context("--slow needs a number")?)
                }
                "--list" => plan.list = true,
                _ => bail!("unknown option {word:?}\nusage:{USAGE}"),
            }
        }
        Ok(plan)
    }

    /// Whether every change is tried: only then can one that is kept be missed.
    fn is_whole(&self) -> bool {
        self.only.is_empty() && self.since.is_none() && self.part.is_none()
    }
}

/// Runs what `options` ask for; true if every change that survived has a reason.
pub fn run(root: &Path, options: &[&str]) -> Result<bool> {
    let plan = Plan::parse(options)?;
    let version = said(Command::new("cargo").args(["mutants", "--version"]));
    ensure!(version.is_ok(), "needs cargo-mutants: cargo install --locked cargo-mutants");
    let kept = Kept::read(&fs::read_to_string(root.join("xtask/src/mutants/kept.txt")).context("kept.txt")?)?;
    let out = root.join("target/mutants");
    fs::create_dir_all(&out).with_context(|| out.display().to_string())?;

    let mut changes = changes(root, &plan, &out)?;
    if plan.list {
        changes.iter().for_each(|change| println!("{}", change.name));
        return Ok(true);
    }
    ensure!(
        !changes.is_empty() || plan.since.is_some(),
        "nothing to change there; --list says where there is"
    );
    let (all, path) = (changes.len(), out.join("settled.txt"));
    let before = if plan.resume { fs::read_to_string(&path).unwrap_or_default() } else { String::new() };
    let done: BTreeSet<_> = before.lines().filter_map(|line| line.split('\t').next()).collect();
    changes.retain(|change| !done.contains(change.name.as_str()));
    let mut settled = fs::File::create(&path).with_context(|| path.display().to_string())?;
    settled.write_all(before.as_bytes())?;

    let (copy, mut survived) = (Workspace::of(root, out.join("tree"))?, String::new());
    for changes in changes.chunk_by(|a, b| (&a.package, is_commit_rule(a)) == (&b.package, is_commit_rule(b)))
    {
        println!("{}: {} changes", changes[0].package, changes.len());
        copy.try_all(changes, plan.slow, |Change { name, .. }, fate| {
            match fate {
                Fate::DoesNotCompile => writeln!(settled, "{name}\tdoes not compile")?,
                Fate::Caught(test) => writeln!(settled, "{name}\t{test}")?,
                Fate::Survived => {
                    println!("survived: {name}");
                    survived += &format!("{name}\n");
                }
            }
            Ok(())
        })?;
    }
    let judged = kept.judge(&survived);
    for change in &judged.new {
        println!("no test sees it: {change}");
    }
    if plan.is_whole() {
        for change in &judged.gone {
            println!("seen by now, or no longer there; take it out of kept.txt: {change}");
        }
    }
    println!("{all} changes: {} survived with a reason, {} without", judged.known, judged.new.len());
    Ok(judged.new.is_empty() && (judged.gone.is_empty() || !plan.is_whole()))
}

/// The changes that `plan` asks for, crate by crate.
fn changes(root: &Path, plan: &Plan<'_>, out: &Path) -> Result<Vec<Change>> {
    let mut command = Command::new("cargo");
    command.args(["mutants", "--no-config", "--list", "--json"]);
    // Named twice, a crate's changes are listed twice.
    let packages: BTreeSet<_> = FILES.iter().map(|(package, _)| *package).collect();
    command.args(packages.iter().flat_map(|package| ["--package", package]));
    let files = if plan.only.is_empty() { FILES.map(|(_, file)| file).to_vec() } else { plan.only.clone() };
    command.args(files.iter().flat_map(|file| ["--file", file]));
    command.args(plan.part.iter().flat_map(|part| ["--shard", part]));
    if let Some(since) = plan.since {
        let diff = said(Command::new("git").args(["diff", since, "--", "*.rs"]).current_dir(root))?;
        fs::write(out.join("since.diff"), diff).context("since.diff")?;
        command.arg("--in-diff").arg(out.join("since.diff"));
    }
    let mut changes: Vec<Change> = match said(command.current_dir(root))?.trim() {
        "" => Vec::new(),
        list => {
            serde_json::from_str(list).context("the list of cargo-mutants; version 27 is known to work")?
        }
    };
    changes.sort_by_key(|change| (change.package.clone(), is_commit_rule(change)));
    Ok(changes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_of_the_changes_says_nothing_of_those_that_are_kept() {
        let whole = |options: &[&str]| Plan::parse(options).expect("good options").is_whole();
        assert!(whole(&[]));
        assert!(!whole(&["--only", "core/src/epoch.rs"]) && !whole(&["--since", "HEAD~1"]));
        assert!(!whole(&["--part", "0/4"]));
        assert!(Plan::parse(&["--part"]).is_err() && Plan::parse(&["--all"]).is_err());
    }

    #[test]
    fn every_file_that_is_named_is_there() {
        let root = crate::root();
        for (_, file) in FILES {
            let path = root.join(file.trim_end_matches("/*.rs"));
            assert!(path.exists(), "{file}");
        }
    }
}
