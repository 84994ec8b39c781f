//! Tries the changes of one crate in a copy of the workspace: all that can stand behind a switch in one build, the
//! others in a build each.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use millet_process::said;

use super::{
    suite::Suite,
    weave::{self, Change, Woven},
};

/// What became of a change.
pub enum Fate {
    DoesNotCompile,
    /// By this test.
    Caught(String),
    Survived,
}

/// A copy of the workspace.
pub struct Workspace<'a> {
    root: &'a Path,
    tree: PathBuf,
}

/// The test programs, or the compiler's errors.
type Built = Result<Vec<PathBuf>, String>;

/// Such a change is tried with its crate's unit tests only. The other tests would build a whole node for each.
pub fn is_commit_rule(change: &Change) -> bool {
    change.file.starts_with("runtime/commit/src/rules/")
}

impl<'a> Workspace<'a> {
    /// Brings the copy in `tree` up to date with all that git does not ignore.
    pub fn of(root: &'a Path, tree: PathBuf) -> Result<Self> {
        let copy = Self { root, tree };
        let files =
            said(Command::new("git").args(["ls-files", "-coz", "--exclude-standard"]).current_dir(root))?;
        files.split('\0').filter(|file| root.join(file).is_file()).try_for_each(|file| copy.restore(file))?;
        // Cargo would find a test that has been deleted since.
        let list = copy.tree.join("copied");
        for file in fs::read_to_string(&list).unwrap_or_default().split('\0') {
            if !root.join(file).exists() && copy.tree.join(file).is_file() {
                fs::remove_file(copy.tree.join(file))?;
            }
        }
        fs::write(list, files)?;
        Ok(copy)
    }

    /// Tries `changes`, which are of one crate, with its tests up to `slow`, and tells each one's fate.
    pub fn try_all(
        &self,
        changes: &[Change],
        slow: Duration,
        mut tell: impl FnMut(&Change, Fate) -> Result<()>,
    ) -> Result<()> {
        let Some(first @ Change { file, .. }) = changes.first() else { return Ok(()) };
        let folder = file.split_once("/src/").with_context(|| format!("{file} is in no src folder"))?.0;
        let manifest = format!("{folder}/Cargo.toml");
        if is_commit_rule(first) {
            let text = fs::read_to_string(self.root.join(&manifest))?;
            self.write(&manifest, text.replace("\nmillet = ", "\n# millet = ").as_bytes())?;
        }
        let lib = format!("{folder}/src/lib.rs");
        let mut sources = BTreeMap::new();
        for file in changes.iter().map(|change| &change.file).chain([&lib]) {
            sources.insert(file, fs::read_to_string(self.root.join(file)).with_context(|| file.clone())?);
        }
        sources.entry(&lib).and_modify(|text| *text += &weave::switch(changes.len()));
        let (mut switched, alone): (BTreeMap<_, _>, BTreeMap<_, _>) =
            changes.iter().enumerate().partition(|(_, change)| change.can_switch(&sources[&change.file]));

        let programs = self.build_woven(first, &sources, &mut switched, &mut tell)?;
        let scratch = self.tree.join("target/scratch");
        fs::create_dir_all(&scratch)?;
        let suite = Suite::survey(&programs, &self.tree.join(folder), &scratch, slow)?;
        let fate = |switch| anyhow::Ok(suite.sees(switch)?.map_or(Fate::Survived, Fate::Caught));
        for (n, change) in switched {
            tell(change, fate(Some(n))?)?;
        }
        sources.keys().try_for_each(|file| self.restore(file))?;
        for change in alone.into_values() {
            self.write(&change.file, change.alone(&sources[&change.file]).as_bytes())?;
            tell(change, if self.build(first)?.is_ok() { fate(None)? } else { Fate::DoesNotCompile })?;
            self.restore(&change.file)?;
        }
        self.restore(&manifest)?;
        Ok(fs::remove_dir_all(scratch)?)
    }

    /// Builds with all of `switched`, and takes out of it what the compiler refuses.
    fn build_woven(
        &self,
        first @ Change { package, .. }: &Change,
        sources: &BTreeMap<&String, String>,
        switched: &mut BTreeMap<usize, &Change>,
        tell: &mut impl FnMut(&Change, Fate) -> Result<()>,
    ) -> Result<Vec<PathBuf>> {
        loop {
            let mut files = BTreeMap::new();
            for (&file, source) in sources {
                let woven = Woven::new(source, switched.clone().into_iter().filter(|(_, c)| c.file == *file));
                self.write(file, woven.text.as_bytes())?;
                files.insert(file.as_str(), woven);
            }
            let errors = match self.build(first)? {
                Ok(programs) => return Ok(programs),
                Err(errors) => errors,
            };
            let blamed = errors.lines().filter_map(|error| {
                let mut place = error.split(':');
                switched.remove(&files.get(place.next()?)?.change_at(place.next()?.parse().ok()?)?)
            });
            let blamed: Vec<_> = blamed.collect();
            ensure!(!blamed.is_empty(), "{package} does not build, and no change is to blame:\n{errors}");
            blamed.into_iter().try_for_each(|change| tell(change, Fate::DoesNotCompile))?;
        }
    }

    fn build(&self, change @ Change { package, .. }: &Change) -> Result<Built> {
        let targets: &[&str] = match package.as_str() {
            _ if is_commit_rule(change) => &["--lib"],
            // The runtime's tests are those of loading and saving.
            "millet-commit" => &["--all-targets", "--package=millet-runtime"],
            _ => &["--all-targets"],
        };
        let out = Command::new("cargo")
            .args(["test", "--quiet", "--no-run", "--profile", "mutants", "--package", package])
            .args(targets)
            .args(["--message-format", "json-render-diagnostics,json-diagnostic-short", "--color", "never"])
            .args(["--target-dir", "target"])
            .current_dir(&self.tree)
            .output()
            .context("cargo test")?;
        if !out.status.success() {
            let said = String::from_utf8_lossy(&out.stderr);
            let errors: Vec<_> = said.lines().filter(|line| line.contains(": error")).collect();
            // A full disk is not the fault of a change.
            ensure!(errors.iter().any(|error| error.contains(".rs:")), "{package} does not build:\n{said}");
            return Ok(Err(errors.join("\n")));
        }
        let messages =
            serde_json::Deserializer::from_slice(&out.stdout).into_iter::<serde_json::Value>().flatten();
        let tests = messages.filter(|message| message["profile"]["test"] == true);
        Ok(Ok(tests.filter_map(|message| message["executable"].as_str().map(PathBuf::from)).collect()))
    }

    fn restore(&self, file: &str) -> Result<()> {
        self.write(file, &fs::read(self.root.join(file)).with_context(|| file.to_owned())?)
    }

    /// A file that has this content already keeps its time, and is not built again.
    fn write(&self, file: &str, content: &[u8]) -> Result<()> {
        let path = self.tree.join(file);
        if fs::read(&path).is_ok_and(|there| there == content) {
            return Ok(());
        }
        fs::create_dir_all(path.parent().unwrap_or(&self.tree))?;
        fs::write(&path, content).with_context(|| path.display().to_string())
    }
}
