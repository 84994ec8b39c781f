//! What the torture adds to a node's process: its spec, namespace, clocks and shim, and which of its ends are expected.

use std::{
    collections::BTreeMap,
    ops::Deref,
    path::{Path, PathBuf},
    process::{Command, ExitStatus, Stdio},
    sync::Arc,
    time::Instant,
};

use anyhow::{Context, Result};
use millet_testkit::process::Node;
use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process};

use super::{Equipment, name};
use crate::{
    host::{
        clocks::{Clocks, jump},
        netns,
        shim::Switch,
    },
    spec::{DATABASE_VARIABLE, Hosts, Line, NodeSpec, Stats},
};

/// What a node has said.
#[derive(Clone, Debug, Default)]
pub struct Heard {
    /// Its last figures.
    pub stats: Stats,
    /// When they came.
    pub at: Option<Instant>,
    /// The cluster's id, from a member.
    pub cluster: String,
    /// Counts its lives.
    pub lives: u64,
}

/// A process that ended by itself.
#[derive(Debug)]
pub struct Ending {
    /// The index of the node.
    pub node: usize,
    /// The process's exit status.
    pub status: ExitStatus,
    /// Whether a fault that was to end it is under way.
    pub expected: bool,
    /// The end of its log.
    pub log: String,
}

#[derive(Default)]
struct Life {
    /// [`Process::reap`] has returned its end.
    is_reported: bool,
    expected: bool,
    clocks: Clocks,
}

/// The process of one node, over all its restarts. It has the methods of [`Node`] too.
pub struct Process {
    node: Node,
    index: usize,
    dir: PathBuf,
    apart: bool,
    spec: Mutex<NodeSpec>,
    life: Mutex<Life>,
    heard: Arc<Mutex<Heard>>,
    /// Fails its system calls.
    pub shim: Switch,
}

impl Process {
    /// A node that does not run yet. `apart`: it lives in its network namespace.
    pub fn new(index: usize, spec: NodeSpec, dir: &Path, apart: bool) -> Result<Self> {
        Ok(Self {
            node: Node::new(name(index), dir.join(format!("{}.log", name(index)))),
            index,
            dir: dir.to_owned(),
            apart,
            spec: Mutex::new(spec),
            life: Mutex::default(),
            heard: Arc::default(),
            shim: Switch::new(dir.join(format!("{}.shim", name(index))))?,
        })
    }

    fn file(&self, what: &str) -> PathBuf {
        self.dir.join(format!("{}.{what}", name(self.index)))
    }

    /// Starts the node's process.
    pub fn start(&self, clocks: Clocks, start: u32, equipment: &Equipment) -> Result<()> {
        let file = self.file("spec.json");
        let spec = {
            let mut spec = self.spec.lock();
            spec.start = start;
            serde_json::to_vec_pretty(&*spec).context("writing a node's spec")?
        };
        std::fs::write(&file, spec).context("writing a node's spec")?;
        let mut command = self.command()?;
        command.arg("node").arg("--spec").arg(&file).envs(self.environment(clocks, equipment)?);
        let mut life = self.life.lock();
        anyhow::ensure!(!self.is_running(), "{} is running already", name(self.index));
        let (heard, lives) = {
            let mut heard = self.heard.lock();
            (heard.stats, heard.at) = (Stats::default(), None);
            heard.lives += 1;
            (self.heard.clone(), heard.lives)
        };
        self.node.start(command.stdin(Stdio::null()), move |line| heard.lock().record(line, lives))?;
        *life = Life { clocks, ..Life::default() };
        tracing::debug!(node = name(self.index), pid = ?self.pid().ok(), ?clocks, "started");
        Ok(())
    }

    fn command(&self) -> Result<Command> {
        // Not by its name: a build may put another program there while this one runs.
        let own = format!("/proc/{}/exe", std::process::id());
        if !self.apart {
            return Ok(Command::new(own));
        }
        // Unlike `ip netns exec`, this makes no mount namespace, which would keep images mounted.
        let mut command = Command::new("nsenter");
        command.arg(format!("--net={}/{}", netns::NAMES, netns::name(self.index))).arg(own);
        Ok(command)
    }

    fn environment(&self, clocks: Clocks, equipment: &Equipment) -> Result<BTreeMap<&'static str, String>> {
        let database = equipment.database.as_ref().map_or("", |url| url.expose());
        let mut all = BTreeMap::from([(DATABASE_VARIABLE, database.to_owned())]);
        if let Ok(library) = &equipment.clocks {
            let file = self.file("clock");
            jump(&file, 0)?;
            all.extend(clocks.environment(library, &file));
        }
        if let Ok(library) = &equipment.shim {
            all.insert("MILLET_SHIM", self.shim.path().display().to_string());
            let preload = all.entry("LD_PRELOAD").or_default();
            *preload = format!("{} {preload}", library.display()).trim().to_owned();
        }
        Ok(all)
    }

    /// What other nodes call it.
    pub fn peer(&self) -> String {
        self.spec.lock().peer.clone()
    }

    /// Where administrators reach it.
    pub fn admin(&self) -> String {
        self.spec.lock().admin.clone()
    }

    /// The cluster is made: no later start makes it again.
    pub fn is_made(&self) {
        self.spec.lock().init = false;
    }

    /// Changes what it hosts from its next start on.
    pub fn set_hosts(&self, hosts: Hosts) {
        self.spec.lock().hosts = hosts;
    }

    /// Changes which members it knows from its next start on.
    pub fn set_members(&self, members: Vec<String>) {
        self.spec.lock().members = members;
    }

    /// Everything on its disk is lost. It must not run.
    pub fn lose_disk(&self) -> Result<()> {
        anyhow::ensure!(!self.is_running(), "{} runs", name(self.index));
        let dir = self.spec.lock().dir.clone();
        if !dir.exists() {
            return Ok(());
        }
        std::fs::remove_dir_all(&dir).with_context(|| format!("removing {}", dir.display()))
    }

    /// Moves its wall clock, if it runs with [`Clocks::Jumping`].
    pub fn jump(&self, seconds: i64) -> Result<()> {
        jump(&self.file("clock"), seconds)
    }

    /// The clocks of its present or last life.
    pub fn clocks(&self) -> Clocks {
        self.life.lock().clocks
    }

    /// What it has said.
    pub fn heard(&self) -> Heard {
        self.heard.lock().clone()
    }

    /// Says that an end of this life is what a fault is for.
    pub fn expect_end(&self) {
        self.life.lock().expected = true;
    }

    /// `kill -9`; it may take a moment to be gone.
    pub fn kill(&self) -> Result<()> {
        self.expect_end();
        self.node.kill().with_context(|| format!("killing {}", name(self.index)))
    }

    /// Sends a signal to this very process.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        let pid = Pid::from_raw(self.pid()?.cast_signed()).context("a process id is positive")?;
        kill_process(pid, signal).with_context(|| format!("signalling {}", name(self.index)))
    }

    /// Whether it has ended by itself since the last look, and how.
    pub fn reap(&self) -> Option<Ending> {
        let mut life = self.life.lock();
        let status = self.ended().filter(|_| !life.is_reported)?;
        life.is_reported = true;
        Some(Ending { node: self.index, status, expected: life.expected, log: self.log_tail() })
    }

    /// The process's resident memory in bytes; `None` if it cannot be read.
    pub fn rss_bytes(&self) -> Option<u64> {
        millet::world::process::resident_bytes(self.pid().ok()?).ok().filter(|bytes| *bytes > 0)
    }

    /// How long its log is.
    pub fn log_bytes(&self) -> usize {
        std::fs::metadata(self.log()).map_or(0, |m| usize::try_from(m.len()).unwrap_or(0))
    }

    /// Whether its log says this after so many bytes.
    pub fn has_said(&self, text: &str, after: usize) -> bool {
        let log = std::fs::read(self.log()).unwrap_or_default();
        String::from_utf8_lossy(log.get(after..).unwrap_or_default()).contains(text)
    }
}

impl Deref for Process {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

impl Heard {
    /// Records a line of output, unless it comes from an earlier life.
    fn record(&mut self, text: Option<&str>, life: u64) {
        match text.filter(|_| self.lives == life).and_then(|text| serde_json::from_str(text).ok()) {
            Some(Line::Ready { cluster, .. }) => self.cluster = cluster,
            Some(Line::Stats(stats)) => (self.stats, self.at) = (stats, Some(Instant::now())),
            None => {}
        }
    }
}
