//! The demo's node processes, each under a launcher if asked for: start, wait for their lines, kill, restart.
//! Every process started here is ended here.

#[cfg(feature = "full")]
mod players;

use std::{
    collections::HashSet,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use millet::{
    config::DatabaseUrl,
    world::process::{self, Handle},
};
use millet_process::{Layout, Node};
use parking_lot::Mutex;
use tokio::time::sleep;

use super::{Options, database::URL_VARIABLE};
use crate::{node::Line, noticed::Noticed};

/// How long a node may take to be ready.
const READY: Duration = Duration::from_secs(30);
/// How long a node may take to leave after SIGTERM, and any process to end.
const LEAVE: Duration = Duration::from_secs(30);
/// In an upgrade, nodes take these engines in turn, unless the variable names one for all.
const ENGINES: [&str; 2] = ["redb", "sled"];
const ENGINE_VARIABLE: &str = "MILLET_NODE_STATE_ENGINE";

/// What the nodes have said about themselves.
#[derive(Default)]
pub struct Heard {
    /// Sessions each node has had.
    pub sessions: Vec<HashSet<u64>>,
    /// Whether the node is ready now.
    pub ready: Vec<bool>,
    pub activations: Vec<u64>,
    /// The node processes, which are not our children where they have launchers.
    processes: Vec<Option<Handle>>,
    pids: Vec<u32>,
    /// The position of the metadata leader, as the nodes last said.
    pub leader: Option<usize>,
    /// Ends of sessions as nodes applied them: session, boot-clock nanoseconds.
    pub ended: Vec<(u64, u64)>,
    pub database: Noticed,
}

impl Heard {
    /// What is heard of nodes that somebody else runs: they count as ready.
    pub fn of_strangers(count: usize) -> Self {
        Self { ready: vec![true; count], ..Self::default() }
    }

    fn process(&self, i: usize) -> Result<&Handle> {
        self.processes[i].as_ref().context("the node has said its process")
    }

    /// Records a line of the node at this position. `None`: its output is closed.
    fn record(&mut self, i: usize, text: Option<&str>, apis: &[String]) {
        let Some(text) = text else {
            self.ready[i] = false;
            return;
        };
        let Ok(line) = serde_json::from_str::<Line>(text) else { return };
        match line {
            Line::Started { pid } => {
                self.pids[i] = pid;
                self.processes[i] = Handle::open(pid).ok();
            }
            Line::Ready { session } => {
                self.sessions[i].insert(session);
                self.ready[i] = true;
            }
            Line::Stats { session, activations, leader_api } => {
                self.sessions[i].insert(session);
                self.activations[i] = activations;
                self.leader = leader_api.and_then(|l| apis.iter().position(|a| *a == l)).or(self.leader);
            }
            Line::Database(noticed) => self.database.add(noticed),
            Line::Ended { session, boot_ns } => self.ended.push((session, boot_ns)),
        }
    }
}

/// The nodes of one demo. Dropping it ends them.
pub struct Cluster {
    pub layout: Layout,
    /// So many nodes, from the first on, are metadata members.
    members: usize,
    /// More flags for each node.
    flags: Vec<Vec<String>>,
    /// Which program each node runs.
    programs: Vec<PathBuf>,
    /// The nodes, or their launchers.
    nodes: Vec<Node>,
    launcher: bool,
    is_upgrade: bool,
    /// The folder of the authority that signs the nodes' certificates, if they speak TLS.
    authority: Option<PathBuf>,
    store: Option<DatabaseUrl>,
    /// Launchers of nodes that were killed: each closes its node's session, then ends.
    bereft: Vec<Node>,
    pub heard: Arc<Mutex<Heard>>,
    pub started: Instant,
}

impl Cluster {
    /// Picks free ports and starts the nodes, which form a new cluster.
    pub fn start(dir: &Path, o: &Options, store: Option<DatabaseUrl>) -> Result<Self> {
        let program = o.upgrade_from.clone().map_or_else(this_program, Ok)?;
        let mut cluster = Self::plan(dir, o.nodes as usize, program, o.launcher)?;
        cluster.store = store;
        cluster.is_upgrade = o.upgrade_from.is_some();
        cluster.authority = o.tls.then(|| dir.join("authority"));
        (0..o.nodes as usize).try_for_each(|i| cluster.spawn(i))?;
        Ok(cluster)
    }

    fn plan(dir: &Path, count: usize, program: PathBuf, launcher: bool) -> Result<Self> {
        ensure!(process::HAS_LAUNCHER || !launcher, "only Linux has a launcher; leave --launcher out");
        let layout = Layout::new(dir, count)?;
        Ok(Self {
            nodes: (0..count).map(|i| new_node(&layout, i)).collect(),
            layout,
            members: count,
            flags: vec![Vec::new(); count],
            programs: vec![program; count],
            launcher,
            is_upgrade: false,
            authority: None,
            store: None,
            bereft: Vec::new(),
            heard: Arc::new(Mutex::new(Heard {
                sessions: vec![HashSet::new(); count],
                ready: vec![false; count],
                activations: vec![0; count],
                processes: (0..count).map(|_| None).collect(),
                pids: vec![0; count],
                ..Heard::default()
            })),
            started: Instant::now(),
        })
    }

    /// Starts (again) the node at this position, with the same folder and ports.
    pub fn spawn(&mut self, i: usize) -> Result<()> {
        let exe = &self.programs[i];
        let mut command = Command::new(exe);
        if self.launcher {
            command.args(["run", "--"]).arg(exe);
        }
        self.configure(i, command.arg("node"));
        process::allow_terminate(&mut command);
        command
            .args(&self.flags[i])
            .args((i == 0).then_some("--init"))
            .args(self.authority.iter().flat_map(|dir| ["--dev-ca".as_ref(), dir.as_os_str()]))
            .args(self.store.is_some().then_some("--store-from-env"))
            .envs(self.store.iter().map(|url| (URL_VARIABLE, url.expose())));
        let (heard, apis) = (self.heard.clone(), self.layout.apis.clone());
        Ok(self.nodes[i].start(&mut command, move |line| heard.lock().record(i, line, &apis))?)
    }

    /// Gives a node its name, folder and addresses. An upgrade uses the environment: earlier builds have no flag for the
    /// engine, and ignore the environment if they get flags.
    fn configure(&self, i: usize, command: &mut Command) {
        let members = &self.layout.peers[..self.members];
        if self.is_upgrade {
            let engine = std::env::var_os(ENGINE_VARIABLE).unwrap_or_else(|| ENGINES[i % 2].into());
            command.env("MILLET_CLUSTER_ID", "realm").env(ENGINE_VARIABLE, engine).env_remove(URL_VARIABLE);
            command.envs(self.layout.variables(i, members));
        } else {
            command.args(self.layout.flags(i, members));
        }
    }

    /// From its next start on the node is of this build.
    pub fn upgrade(&mut self, i: usize) -> Result<()> {
        self.programs[i] = this_program()?;
        Ok(())
    }

    /// The certificate of the nodes' authority, once the first of them has made it; `None` without TLS.
    pub(crate) async fn authority(&self) -> Result<Option<PathBuf>> {
        let Some(dir) = &self.authority else { return Ok(None) };
        let (file, until) = (dir.join("ca.pem"), Instant::now() + READY);
        while !file.exists() {
            ensure!(Instant::now() < until, "no node has made an authority; its log:\n{}", self.log_tail(0));
            sleep(Duration::from_millis(5)).await;
        }
        Ok(Some(file))
    }

    /// Waits until the node at this position says it is ready.
    pub(crate) async fn until_ready(&self, i: usize) -> Result<()> {
        Ok(self.nodes[i].until_ready(READY, sleep).await?)
    }

    /// `kill -9`.
    pub(crate) async fn kill(&mut self, i: usize) -> Result<()> {
        if self.launcher {
            self.heard.lock().process(i)?.kill()?;
            self.bereft.push(std::mem::replace(&mut self.nodes[i], new_node(&self.layout, i)));
        } else {
            self.nodes[i].kill()?;
            self.nodes[i].until_ended(LEAVE, sleep).await.context("a killed node has not ended")?;
        }
        self.heard.lock().ready[i] = false;
        Ok(())
    }

    /// Kills all nodes and starts them again.
    pub(crate) async fn restart_all(&mut self) -> Result<()> {
        self.until_all_ready().await?;
        for i in 0..self.nodes.len() {
            self.kill(i).await?;
        }
        // A node's folder is free when its launcher has ended.
        for launcher in self.bereft.drain(..) {
            launcher.until_ended(LEAVE, sleep).await.context("a launcher has not ended")?;
        }
        (0..self.nodes.len()).try_for_each(|i| self.spawn(i))?;
        self.until_all_ready().await
    }

    async fn until_all_ready(&self) -> Result<()> {
        for i in 0..self.nodes.len() {
            self.until_ready(i).await?;
        }
        Ok(())
    }

    /// SIGTERM, to this very process; a launcher passes it on.
    pub fn terminate(&mut self, i: usize) -> Result<()> {
        Ok(self.nodes[i].terminate()?)
    }

    /// Waits for a node that was told to leave.
    pub(crate) async fn until_gone(&mut self, i: usize) -> Result<()> {
        let status = self.nodes[i].until_ended(LEAVE, sleep).await;
        let status = status.with_context(|| format!("node {} has not left after {LEAVE:?}", i + 1))?;
        ensure!(status.success(), "node {} left with {status}; its log:\n{}", i + 1, self.log_tail(i));
        self.heard.lock().ready[i] = false;
        Ok(())
    }

    /// The last lines of a node's log.
    pub fn log_tail(&self, i: usize) -> String {
        self.nodes[i].log_tail()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.nodes.clear();
        self.bereft.clear();
        // Nodes outlive launchers that are killed.
        for process in self.heard.lock().processes.iter().flatten() {
            let _may_have_ended = process.kill();
        }
    }
}

fn new_node(layout: &Layout, i: usize) -> Node {
    Node::new(format!("node {}", i + 1), layout.log(i))
}

fn this_program() -> Result<PathBuf> {
    std::env::current_exe().context("finding this program's own file")
}
