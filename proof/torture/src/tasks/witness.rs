//! The witness: one file to which all nodes append what they do. Each line is one write, so it outlives a `kill -9`, and
//! the order of the lines is that of the deeds.

use std::{
    fs::File,
    io::{BufRead, BufReader, Write},
    path::Path,
};

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use super::plan::Outcome;

/// Its name in the run's folder.
pub(super) const FILE: &str = "witness.jsonl";

#[derive(Clone, Serialize, Deserialize, Debug)]
pub(super) enum Report {
    /// An attempt of a step or of a compensation begins.
    Began { task: u64, place: u8, node: String },
    /// It has returned, or was dropped.
    Left { task: u64, place: u8, node: String },
    /// A turn that got the task's outcome was committed. `turn` tells it from any other.
    Ended { task: u64, outcome: Outcome, turn: u64 },
}

/// A node's end of the file.
pub(super) struct Witness {
    file: File,
    node: String,
}

/// Reports the end of an attempt when it is dropped.
pub(super) struct Attempt<'a>(&'a Witness, Report);

impl Witness {
    pub fn open(file: &Path, node: &str) -> Result<Self> {
        Ok(Self { file: File::options().append(true).open(file).context(FILE)?, node: node.into() })
    }

    pub fn tell(&self, report: &Report) {
        let line = serde_json::to_string(report).expect("a report is plain data") + "\n";
        if let Err(error) = (&self.file).write_all(line.as_bytes()) {
            // Millet would catch a panic and try again, and the books would not show that.
            tracing::error!(%error, "cannot write to the witness");
            std::process::abort();
        }
    }

    pub fn begin(&self, task: u64, place: u8) -> Attempt<'_> {
        self.tell(&Report::Began { task, place, node: self.node.clone() });
        Attempt(self, Report::Left { task, place, node: self.node.clone() })
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        self.0.tell(&self.1);
    }
}

/// The driver's end of the file.
pub(super) struct Reader {
    file: BufReader<File>,
    /// The part of a line that is read already.
    line: String,
}

impl Reader {
    pub fn create(file: &Path) -> Result<Self> {
        let file = File::create(file).and_then(|_| File::open(file)).context(FILE)?;
        Ok(Self { file: BufReader::new(file), line: String::new() })
    }

    /// The reports since the last call.
    pub fn news(&mut self) -> Result<Vec<Report>> {
        let mut news = Vec::new();
        while self.file.read_line(&mut self.line)? > 0 && self.line.ends_with('\n') {
            news.push(serde_json::from_str(&std::mem::take(&mut self.line)).context(FILE)?);
        }
        Ok(news)
    }
}
