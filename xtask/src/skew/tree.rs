//! What git knows of an earlier commit, and a working tree of it for as long as it is built.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result};
use millet_process::said;

fn git(root: &Path, args: &[&str]) -> Result<String> {
    Ok(said(Command::new("git").args(args).current_dir(root))?.trim().to_owned())
}

/// A revision's commit, in short.
pub fn commit(root: &Path, rev: &str) -> Result<String> {
    let full = format!("{rev}^{{commit}}");
    git(root, &["rev-parse", "--short=12", "--verify", "--quiet", &full]).with_context(|| {
        format!("{rev} is not in this clone: fetch the whole history (git fetch --unshallow)")
    })
}

/// Where the `meta` group's machine is, and where it was.
const MACHINE: [&str; 2] = ["raft-meta/store/src/machine", "raft-meta/src/machine"];

/// The highest feature level that a commit's build knows. Every level has a constant with its number.
pub fn known_level(root: &Path, commit: &str) -> Result<u32> {
    let numbers = constants(root, Some(commit), "[A-Z_]+_LEVEL")?;
    numbers.iter().filter_map(|number| number.parse().ok()).max().context("raft-meta has no feature level")
}

/// The feature level that a cluster of this build reaches by itself. It may know higher ones.
pub fn reached_level(root: &Path) -> Result<u32> {
    let name = constants(root, None, "FEATURE_LEVEL")?.concat();
    constants(root, None, &name)?.concat().parse().with_context(|| format!("{name} is no number"))
}

/// The source text of the values of the constants whose names fit a pattern, at a commit or in the working tree.
fn constants(root: &Path, commit: Option<&str>, names: &str) -> Result<Vec<String>> {
    let pattern = format!("const {names}: u32 = ");
    let mut args = vec!["grep", "--no-color", "-h", "-E", &pattern];
    args.extend(commit);
    let found = git(root, &[&args[..], &["--"], &MACHINE].concat())?;
    Ok(found
        .lines()
        .filter_map(|line| Some(line.rsplit_once("= ")?.1.trim_end_matches(';').into()))
        .collect())
}

/// Unpacks a folder as it was at a revision.
pub fn unpack(root: &Path, rev: &str, folder: &str, to: &Path) -> Result<()> {
    commit(root, rev)?;
    std::fs::create_dir_all(to)?;
    let archive = to.join("archive.tar");
    git(root, &["archive", "--output", &archive.to_string_lossy(), rev, folder])?;
    said(Command::new("tar").arg("-xf").arg(&archive).arg("-C").arg(to))?;
    Ok(std::fs::remove_file(archive)?)
}

/// A working tree, removed when dropped.
pub struct Tree {
    root: PathBuf,
    path: PathBuf,
}

impl Tree {
    /// Checks a commit out into `path`.
    pub fn add(root: &Path, path: &Path, commit: &str) -> Result<Self> {
        let tree = Self { root: root.to_owned(), path: path.to_owned() };
        // Of a run that was interrupted.
        tree.remove();
        git(root, &["worktree", "add", "--detach", "--force", &path.to_string_lossy(), commit])?;
        Ok(tree)
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    fn remove(&self) {
        let _is_none_there =
            git(&self.root, &["worktree", "remove", "--force", &self.path.to_string_lossy()]);
        let _is_none_there = std::fs::remove_dir_all(&self.path);
        let _is_none_there = git(&self.root, &["worktree", "prune"]);
    }
}

impl Drop for Tree {
    fn drop(&mut self) {
        self.remove();
    }
}
