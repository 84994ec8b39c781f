//! Commands out of the pages, run as a reader would: word for word, in a folder with his `game.yaml`, one shell a block.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use millet_process::said;

use crate::{control_plane::Cluster, markdown::blocks};

/// The reader's folder.
pub struct Reader<'a> {
    cluster: &'a Cluster,
    root: PathBuf,
    dir: PathBuf,
    /// Programs that he has built.
    path: std::ffi::OsString,
}

impl<'a> Reader<'a> {
    /// Somebody who has the project's chart at hand, and its programs on his PATH.
    pub fn new(cluster: &'a Cluster, root: &Path, bin: &Path) -> Result<Self> {
        let dir = cluster.dir.join("reader");
        fs::create_dir_all(dir.join("helm"))?;
        let path = std::env::var_os("PATH").unwrap_or_default();
        let folders = [bin.to_owned()].into_iter().chain(std::env::split_paths(&path));
        let path = std::env::join_paths(folders)?;
        let reader = Self { cluster, root: root.to_owned(), dir, path };
        reader.uses(&root.join("helm/millet"))?;
        Ok(reader)
    }

    /// The project's root folder.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Takes this chart for `helm/millet`.
    pub fn uses(&self, chart: &Path) -> Result<()> {
        let link = self.dir.join("helm/millet");
        let _from_before = fs::remove_file(&link);
        std::os::unix::fs::symlink(chart, link).context("the chart")
    }

    /// Writes a file that a page shows, for example `game.yaml`.
    pub fn writes(&self, page: &str, name: &str) -> Result<()> {
        let text = self.page(page)?;
        let block = blocks(&text, "yaml").find(|block| block.starts_with(&format!("# {name}\n")));
        let block = block.with_context(|| format!("{page} shows no {name}"))?;
        fs::write(self.dir.join(name), block)?;
        Ok(())
    }

    /// Writes another value into `game.yaml`, as pages say it in words.
    pub fn changes(&self, key: &str, value: &str) -> Result<()> {
        let file = self.dir.join("game.yaml");
        let old = fs::read_to_string(&file)?;
        let mut lines: Vec<String> =
            old.lines().filter(|line| !line.starts_with(&format!("{key}:"))).map(str::to_owned).collect();
        lines.push(format!("{key}: {value}"));
        fs::write(file, lines.join("\n") + "\n")?;
        Ok(())
    }

    /// Runs the `n`th block of commands below a heading of a page (empty: of the whole page), where `words` stand for
    /// names that a reader puts in.
    pub fn follows(&self, page: &str, heading: &str, n: usize, words: &[(&str, &str)]) -> Result<String> {
        let text = self.page(page)?;
        let at = if heading.is_empty() {
            0
        } else {
            text.find(&format!("\n{heading}")).with_context(|| format!("{page} has no {heading}"))?
        };
        let block =
            blocks(&text[at..], "sh").nth(n).with_context(|| format!("{page}, {heading}: no block {n}"))?;
        let words = [&[("NAMESPACE", "default")], words].concat();
        let block = words.iter().fold(block, |block, (word, with)| block.replace(word, with));
        self.runs(&block).with_context(|| format!("{page}, {heading}"))
    }

    /// Runs commands; the first that fails is the error.
    pub fn runs(&self, commands: &str) -> Result<String> {
        let mut shell = self.cluster.command("bash");
        shell.args(["-euxo", "pipefail", "-c", commands]).current_dir(&self.dir).env("PATH", &self.path);
        Ok(said(&mut shell)?)
    }

    /// Lets the reader type; returns when he has left.
    pub fn shell(&self) -> Result<()> {
        let mut shell = self.cluster.command("bash");
        shell.current_dir(&self.dir).env("PATH", &self.path).env("PS1", "kubernetes$ ").arg("--norc");
        shell.status().context("bash").map(drop)
    }

    fn page(&self, page: &str) -> Result<String> {
        fs::read_to_string(self.root.join(page)).with_context(|| page.to_owned())
    }
}
