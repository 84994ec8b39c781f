//! What git says of the checkout: its commit, its uncommitted files, and the files that differ from an earlier commit.

use std::{collections::BTreeSet, path::Path, process::Command};

use anyhow::Result;
use millet_process::said;

/// The checkout at one moment.
#[derive(PartialEq, Eq)]
pub struct Checkout {
    pub commit: String,
    /// Files that differ from the commit, and new ones that git does not ignore.
    pub uncommitted: BTreeSet<String>,
}

impl Checkout {
    /// Asks git.
    pub fn read(root: &Path) -> Result<Self> {
        let commit = git(root, &["rev-parse", "HEAD"])?.trim().to_owned();
        let changed = git(root, &["diff", "--name-only", "--no-renames", "-z", "HEAD", "--"])?;
        let new = git(root, &["ls-files", "--others", "--exclude-standard", "-z"])?;
        Ok(Self { commit, uncommitted: files(&(changed + &new)) })
    }

    /// The files that differ from an earlier commit, and the uncommitted ones. `None` if git does not know that commit.
    pub fn changed_since(&self, root: &Path, earlier: &str) -> Option<BTreeSet<String>> {
        // A damaged record must not pass a name such as `HEAD`, or an option, for a commit.
        (earlier.len() == self.commit.len() && earlier.bytes().all(|byte| byte.is_ascii_hexdigit()))
            .then_some(())?;
        let changed =
            git(root, &["diff", "--name-only", "--no-renames", "-z", earlier, &self.commit, "--"]).ok()?;
        Some(&files(&changed) | &self.uncommitted)
    }
}

fn git(root: &Path, args: &[&str]) -> Result<String> {
    Ok(said(Command::new("git").args(args).current_dir(root))?)
}

fn files(list: &str) -> BTreeSet<String> {
    list.split_terminator('\0').map(str::to_owned).collect()
}
