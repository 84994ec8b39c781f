//! Other processes of a row: this same program, started again with another task. A child says one line when
//! it is ready, one for each thing it is told to do, and ends when its standard input does, so that none
//! outlives the run. [`Nodes`] are children that form one cluster.

use std::{
    io::Write,
    process::{Command, Stdio},
    sync::mpsc,
};

use anyhow::{Context, Result, ensure};
use millet_testkit::process::{Layout, Process};
use tempfile::TempDir;

/// Names and values of environment variables.
pub type Variables = &'static [(&'static str, &'static str)];

/// A child; ended when dropped.
pub struct Child {
    process: Process,
    /// The words of its line.
    pub said: Vec<String>,
}

/// The first word of a child's line.
const READY: &str = "ready";

impl Child {
    /// Starts this program with these words and waits until it is ready.
    pub fn start(words: &[&str]) -> Result<Self> {
        Self::spawn(words)?.ready()
    }

    /// Starts this program with these words.
    pub fn spawn(words: &[&str]) -> Result<Self> {
        Self::spawn_with(words, &[])
    }

    /// Starts this program with these words and further environment variables.
    pub fn spawn_with(words: &[&str], variables: Variables) -> Result<Self> {
        let program = std::env::current_exe().context("finding this program's own file")?;
        Self::of(Command::new(program).args(words).envs(variables.iter().copied()))
    }

    /// Starts any program.
    pub fn of(command: &mut Command) -> Result<Self> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        Ok(Self { process: Process::start(command)?, said: Vec::new() })
    }

    /// Waits until it is ready or has ended.
    pub fn ready(mut self) -> Result<Self> {
        self.said = self.hears()?;
        Ok(self)
    }

    /// Tells it to do something.
    pub fn tell(&mut self, what: &str) -> Result<()> {
        Ok(self.process.write(&format!("{what}\n"))?)
    }

    /// Waits for the next line it says; the words after the first.
    pub fn hears(&mut self) -> Result<Vec<String>> {
        let line = self.process.lines().next().unwrap_or_default();
        let mut words = line.split_whitespace().map(str::to_owned);
        ensure!(words.next().as_deref() == Some(READY), "another process ended before it was ready");
        Ok(words.collect())
    }

    /// Tells it to do something, and returns its answer without spaces.
    pub fn ask(&mut self, what: &str) -> Result<String> {
        self.tell(what)?;
        Ok(self.hears()?.concat())
    }

    /// `kill -9`.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// Its process id.
    pub fn pid(&self) -> u32 {
        self.process.pid()
    }
}

/// Starts the node at a position, given its data directory.
type Spawn = dyn Fn(&Layout, usize, &str) -> Result<Child> + Send + Sync;

/// The node processes of one cluster, and the folder of their data, which goes with them.
pub struct Nodes {
    pub children: Vec<Child>,
    pub layout: Layout,
    spawn: Box<Spawn>,
    pub folder: TempDir,
}

impl Nodes {
    /// Chooses ports and folders for so many nodes. None runs yet.
    pub fn plan(
        count: usize,
        spawn: impl Fn(&Layout, usize, &str) -> Result<Child> + Send + Sync + 'static,
    ) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let layout = Layout::new(folder.path(), count)?;
        Ok(Self { children: Vec::new(), layout, spawn: Box::new(spawn), folder })
    }

    /// Starts the node at this position. The caller waits until it is ready.
    pub fn spawn(&self, n: usize) -> Result<Child> {
        (self.spawn)(&self.layout, n, &self.layout.dir(n).display().to_string())
    }

    /// Kills the nodes that run, starts all, and waits until they are ready.
    pub fn start_all(&mut self) -> Result<()> {
        self.children.clear();
        let spawned = (0..self.layout.peers.len()).map(|n| self.spawn(n)).collect::<Result<Vec<_>>>()?;
        self.children = spawned.into_iter().map(Child::ready).collect::<Result<_>>()?;
        Ok(())
    }
}

/// In the child: says that it is ready.
pub fn say_ready(words: &str) -> Result<()> {
    let mut out = std::io::stdout();
    writeln!(out, "{READY} {words}")?;
    Ok(out.flush()?)
}

/// In the child: ends the process when the parent has gone, however it went. What the parent says meanwhile.
pub fn end_with_parent() -> mpsc::Receiver<String> {
    // As many as a row ever says at once.
    let (said, heard) = mpsc::sync_channel(8);
    std::thread::spawn(move || {
        for line in std::io::stdin().lines().map_while(Result::ok) {
            // A child that listens to nothing is told nothing.
            let _ = said.try_send(line);
        }
        std::process::exit(0);
    });
    heard
}
