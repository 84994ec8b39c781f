//! Lets `check long` stop and go on. After each step it records the commit at which the step passed, and a later run skips
//! the steps whose code has not changed since. `code` says which files are a step's code, `due` decides, `checkout` asks
//! git, and `record` keeps the passes. A pass is recorded only for a commit that was checked out, unchanged, all along.

mod checkout;
mod code;
mod due;
mod record;
#[cfg(test)]
mod tests;

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash as _, Hasher as _},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Result, ensure};
use millet_process::said;

use super::steps::{Runs, Step};
use crate::{
    tidy::{self, Tree},
    workspace::{self, Member},
};
use checkout::Checkout;
use code::Code;
use due::{Due, Now};
use record::{Pass, Passes};

/// One run of `long`: what was due when it began, and whether its passes may be recorded.
pub struct Progress {
    root: PathBuf,
    file: PathBuf,
    environment: String,
    start: Checkout,
    passes: Passes,
    due: BTreeMap<&'static str, Due>,
    is_again: bool,
    /// Whether a step that will run needs the programs in `$BUILT`, or the build was asked for alone.
    is_build_due: bool,
    /// Whether this run has built those programs.
    is_built: bool,
    /// Whether the checkout has differed from `start`. Programs that were built then may still be in use.
    has_moved: bool,
}

/// Whether a step may use programs that the preparation builds.
pub fn needs_programs(step: &Step) -> bool {
    matches!(step.runs, Runs::WhenChanged { needs_programs: true, .. })
}

impl Progress {
    /// Reads the record and finds out which of these steps are due. With `is_again`, all will run.
    pub fn open(root: &Path, steps: &[&Step], is_again: bool) -> Result<Self> {
        let members = workspace::members(&workspace::metadata(root)?);
        Self::of(root, record::file()?, (&members, &tidy::read_tree(root, root)?), steps, is_again)
    }

    fn of(
        root: &Path,
        file: PathBuf,
        sources: (&[Member], &Tree),
        steps: &[&Step],
        is_again: bool,
    ) -> Result<Self> {
        let passes = record::read(&file).unwrap_or_else(|error| {
            eprintln!("xtask: cannot read {} ({error}), so every step is due", file.display());
            Passes::new()
        });
        let (start, environment) = (Checkout::read(root)?, environment(root)?);
        if let Some(file) = start.uncommitted.first() {
            eprintln!("xtask: {file} is not committed, so no pass will be recorded");
        }
        let (mut due, mut codes) = (BTreeMap::new(), BTreeMap::new());
        for step in steps {
            let Runs::WhenChanged { packages, .. } = step.runs else { continue };
            let (command, pass) = (step.action.to_string(), passes.get(step.name));
            let changed = pass.and_then(|pass| start.changed_since(root, &pass.commit));
            let runs_xtask = command.contains("cargo xtask");
            let code = codes
                .entry((packages, runs_xtask))
                .or_insert_with(|| Code::of(sources.0, sources.1, packages, runs_xtask));
            let now = Now { command: &command, environment: &environment, code };
            due.extend(due::decide(&now, pass, changed.as_ref()).map(|why| (step.name, why)));
        }
        let users: Vec<_> = steps.iter().filter(|step| needs_programs(step)).collect();
        let is_build_due =
            is_again || users.is_empty() || users.iter().any(|step| due.contains_key(step.name));
        let (root, is_built, has_moved) = (root.to_owned(), false, false);
        Ok(Self { root, file, environment, start, passes, due, is_again, is_build_due, is_built, has_moved })
    }

    /// Where a step last passed, whether it is due, and why. `None` for a step of another part.
    pub fn describe(&self, step: &Step) -> Option<String> {
        let status = match (step.runs, self.due.get(step.name)) {
            (Runs::Always, _) => return None,
            (Runs::AsPreparation, _) if self.is_build_due => "due: it builds for the steps below".to_owned(),
            (Runs::AsPreparation, _) => "not needed".to_owned(),
            (Runs::WhenChanged { .. }, Some(why)) => format!("due: {why}"),
            (Runs::WhenChanged { .. }, None) => "passed".to_owned(),
        };
        Some(format!("{:<10.8}{status}", self.passes.get(step.name).map_or("-", |pass| &pass.commit)))
    }

    /// Why a step need not run; `None` if it must.
    pub fn why_skipped(&self, step: &Step) -> Option<&'static str> {
        match step.runs {
            Runs::Always => None,
            Runs::AsPreparation => (!self.is_build_due).then_some("no step needs it"),
            Runs::WhenChanged { .. } => (!self.is_again && !self.due.contains_key(step.name))
                .then_some("it has passed with this code"),
        }
    }

    /// Records how a step has ended. A failure removes its last pass. An error says why nothing was recorded.
    pub fn note(&mut self, step: &Step, is_passed: bool) -> Result<()> {
        let now = Checkout::read(&self.root);
        self.has_moved |= !now.as_ref().is_ok_and(|now| *now == self.start);
        match step.runs {
            Runs::Always => Ok(()),
            Runs::AsPreparation => {
                self.is_built = is_passed;
                Ok(())
            }
            Runs::WhenChanged { .. } if !is_passed => record::update(&self.file, step.name, None),
            Runs::WhenChanged { needs_programs, .. } => {
                let uncommitted = now?.uncommitted;
                ensure!(
                    uncommitted.is_empty(),
                    "{} is not committed",
                    uncommitted.first().map_or("", |file| file)
                );
                ensure!(!self.has_moved, "the checkout has changed during this run; run it again");
                ensure!(self.is_built || !needs_programs, "the step `build` has not passed in this run");
                let (commit, environment) = (self.start.commit.clone(), self.environment.clone());
                let pass = Pass { commit, command: step.action.to_string(), environment };
                record::update(&self.file, step.name, Some(pass))
            }
        }
    }
}

/// A hash of what changes a step from outside, such as `MILLET_NO_SKIP`. The values themselves may hold passwords.
fn environment(root: &Path) -> Result<String> {
    let matters = |name: &str| name.starts_with("MILLET_") || name == "RUSTFLAGS";
    let variables: BTreeMap<_, _> =
        std::env::vars_os().filter(|(name, _)| name.to_str().is_some_and(matters)).collect();
    let mut hash = DefaultHasher::new();
    (said(Command::new("rustc").arg("-vV").current_dir(root))?, variables).hash(&mut hash);
    Ok(format!("{:016x}", hash.finish()))
}
