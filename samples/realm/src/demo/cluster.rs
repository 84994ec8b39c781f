//! The demo's node processes, each under a launcher if asked for: start, wait for their lines, kill, restart.
//! Every process started here is ended here.

use std::{
    collections::HashSet,
    net::TcpListener,
    path::{Path, PathBuf},
    process::Stdio,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use millet::{
    config::DatabaseUrl,
    world::process::{self, Handle},
};
use parking_lot::Mutex;
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::{Child, Command},
};

use super::{Options, database::URL_VARIABLE};
use crate::{node::Line, noticed::Noticed};

/// How long a node may take to be ready.
const READY: Duration = Duration::from_secs(30);
/// How long a node may take to leave after SIGTERM.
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
    pub fenced: Vec<u64>,
    pub leases: u64,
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
}

/// The nodes of one demo.
pub struct Cluster {
    dir: PathBuf,
    peers: Vec<String>,
    apis: Vec<String>,
    admins: Vec<String>,
    /// Where players connect, to the nodes that are gateways.
    gateways: Vec<String>,
    /// So many nodes, from the first on, are metadata members.
    members: usize,
    /// More flags for each node.
    flags: Vec<Vec<String>>,
    /// Which program each node runs.
    programs: Vec<PathBuf>,
    /// The nodes, or their launchers.
    children: Vec<Option<Child>>,
    launcher: bool,
    is_upgrade: bool,
    /// The folder of the authority that signs the nodes' certificates, if they speak TLS.
    authority: Option<PathBuf>,
    store: Option<DatabaseUrl>,
    /// Launchers of nodes that were killed: each closes its node's session, then ends.
    bereft: Vec<Child>,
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

    /// Starts nodes for connected players, one for each list of roles, metadata members first. All get `flags`.
    pub fn for_players(dir: &Path, roles: &[&str], flags: &[String], launcher: bool) -> Result<Self> {
        let mut cluster = Self::plan(dir, roles.len(), this_program()?, launcher)?;
        cluster.members = roles.iter().filter(|roles| roles.contains("meta")).count();
        for (i, roles) in roles.iter().enumerate() {
            let own = ["--players", "--roles", roles, "--client", &cluster.gateways[i]].map(String::from);
            cluster.flags[i] = [&own, flags].concat();
            cluster.spawn(i)?;
        }
        Ok(cluster)
    }

    fn plan(dir: &Path, count: usize, program: PathBuf, launcher: bool) -> Result<Self> {
        ensure!(process::HAS_LAUNCHER || !launcher, "only Linux has a launcher; leave --launcher out");
        let ports = free_ports(4 * count)?;
        let at = |p: &u16| format!("127.0.0.1:{p}");
        let mut cluster = Self {
            dir: dir.to_owned(),
            peers: ports[..count].iter().map(at).collect(),
            apis: ports[count..2 * count].iter().map(at).collect(),
            admins: ports[2 * count..3 * count].iter().map(at).collect(),
            gateways: ports[3 * count..].iter().map(at).collect(),
            members: count,
            flags: vec![Vec::new(); count],
            programs: vec![program; count],
            children: Vec::new(),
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
                fenced: vec![0; count],
                ..Heard::default()
            })),
            started: Instant::now(),
        };
        cluster.children.resize_with(count, || None);
        Ok(cluster)
    }

    /// Starts (again) the node at this position, with the same folder and ports.
    pub fn spawn(&mut self, i: usize) -> Result<()> {
        let exe = &self.programs[i];
        let log = std::fs::File::options()
            .create(true)
            .append(true)
            .open(self.dir.join(format!("node{}.log", i + 1)))
            .context("creating the node's log file")?;
        let mut command = Command::new(exe);
        if self.launcher {
            command.args(["run", "--"]).arg(exe);
        }
        self.configure(i, command.arg("node"));
        process::allow_terminate(command.as_std_mut());
        let mut child = command
            .args(&self.flags[i])
            .args((i == 0).then_some("--init"))
            .args(self.authority.iter().flat_map(|dir| ["--dev-ca".as_ref(), dir.as_os_str()]))
            .args(self.store.is_some().then_some("--store-from-env"))
            .envs(self.store.iter().map(|url| (URL_VARIABLE, url.expose())))
            .stdout(Stdio::piped())
            .stderr(log)
            .kill_on_drop(true)
            .spawn()
            .context("starting a node process")?;
        let out = child.stdout.take().context("the node's output is piped")?;
        tokio::spawn(listen(i, out, self.heard.clone(), self.apis.clone()));
        self.children[i] = Some(child);
        Ok(())
    }

    /// Gives a node its name, folder and addresses. An upgrade uses the environment: earlier builds have no flag for the
    /// engine, and ignore the environment if they get flags.
    fn configure(&self, i: usize, command: &mut Command) {
        let (name, members) = (format!("n{}", i + 1), self.peers[..self.members].join(","));
        let dir = self.dir.join(&name).display().to_string();
        let settings = [
            ("--name", "MILLET_NODE_NAME", &name),
            ("--dir", "MILLET_NODE_DATA_DIR", &dir),
            ("--peer", "MILLET_NODE_PEER_LISTEN", &self.peers[i]),
            ("--api", "MILLET_NODE_API_LISTEN", &self.apis[i]),
            ("--admin", "MILLET_NODE_ADMIN_LISTEN", &self.admins[i]),
            ("--members", "MILLET_NODE_MEMBERS", &members),
        ];
        if self.is_upgrade {
            let engine = std::env::var_os(ENGINE_VARIABLE).unwrap_or_else(|| ENGINES[i % 2].into());
            command.env("MILLET_CLUSTER_ID", "realm").env(ENGINE_VARIABLE, engine).env_remove(URL_VARIABLE);
            command.envs(settings.map(|(_, variable, value)| (variable, value)));
        } else {
            command.args(settings.into_iter().flat_map(|(flag, _, value)| [flag, value.as_str()]));
        }
    }

    /// From its next start on the node is of this build.
    pub fn upgrade(&mut self, i: usize) -> Result<()> {
        self.programs[i] = this_program()?;
        Ok(())
    }

    /// Addresses for callers.
    pub fn apis(&self) -> &[String] {
        &self.apis
    }

    /// The certificate of the nodes' authority, once the first of them has made it; `None` without TLS.
    pub(crate) async fn authority(&self) -> Result<Option<PathBuf>> {
        let Some(dir) = &self.authority else { return Ok(None) };
        let (file, until) = (dir.join("ca.pem"), Instant::now() + READY);
        while !file.exists() {
            ensure!(Instant::now() < until, "no node has made an authority; its log:\n{}", self.log_tail(0));
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Ok(Some(file))
    }

    /// Addresses for operators.
    pub fn admins(&self) -> &[String] {
        &self.admins
    }

    /// Addresses for players.
    pub fn gateways(&self) -> &[String] {
        &self.gateways
    }

    /// The resident memory of a node's process.
    pub fn resident_bytes(&self, i: usize) -> Result<u64> {
        let pid = self.heard.lock().pids[i];
        process::resident_bytes(pid).context("reading a node's memory")
    }

    /// Waits until the node at this position says it is ready.
    pub(crate) async fn until_ready(&mut self, i: usize) -> Result<()> {
        let until = Instant::now() + READY;
        while !self.heard.lock().ready[i] {
            if let Some(child) = &mut self.children[i]
                && let Some(status) = child.try_wait()?
            {
                bail!("node {} ended ({status}) before it was ready; its log:\n{}", i + 1, self.log_tail(i));
            }
            ensure!(
                Instant::now() < until,
                "node {} is not ready after {READY:?}; its log:\n{}",
                i + 1,
                self.log_tail(i)
            );
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Ok(())
    }

    /// `kill -9`.
    pub(crate) async fn kill(&mut self, i: usize) -> Result<()> {
        let mut child = self.children[i].take().context("the node is running")?;
        if self.launcher {
            self.heard.lock().process(i)?.kill()?;
            self.bereft.push(child);
        } else {
            child.start_kill()?;
            child.wait().await?;
        }
        self.gone(i);
        Ok(())
    }

    /// Kills all nodes and starts them again.
    pub(crate) async fn restart_all(&mut self) -> Result<()> {
        self.until_all_ready().await?;
        for i in 0..self.children.len() {
            self.kill(i).await?;
        }
        // A node's folder is free when its launcher has ended.
        for mut launcher in self.bereft.drain(..) {
            launcher.wait().await?;
        }
        (0..self.children.len()).try_for_each(|i| self.spawn(i))?;
        self.until_all_ready().await
    }

    async fn until_all_ready(&mut self) -> Result<()> {
        for i in 0..self.children.len() {
            self.until_ready(i).await?;
        }
        Ok(())
    }

    /// Pauses or resumes the node itself, not its launcher.
    pub fn set_paused(&self, i: usize, is_paused: bool) -> Result<()> {
        Ok(self.heard.lock().process(i)?.set_paused(is_paused)?)
    }

    /// SIGTERM, to this very process; a launcher passes it on.
    pub fn terminate(&mut self, i: usize) -> Result<()> {
        Ok(process::terminate(self.children[i].as_mut().context("the node is running")?)?)
    }

    /// Waits for a node that was told to leave.
    pub(crate) async fn until_gone(&mut self, i: usize) -> Result<()> {
        if let Some(child) = self.children[i].as_mut() {
            let status = tokio::time::timeout(LEAVE, child.wait())
                .await
                .with_context(|| format!("node {} has not left after {LEAVE:?}", i + 1))??;
            ensure!(status.success(), "node {} left with {status}; its log:\n{}", i + 1, self.log_tail(i));
        }
        self.gone(i);
        Ok(())
    }

    /// Ends every node.
    pub(crate) async fn stop(&mut self) {
        for child in self.children.iter_mut().flatten().chain(&mut self.bereft) {
            // A process that has ended already needs no end.
            let _ = child.start_kill();
            let _ = child.wait().await;
        }
        self.end_processes();
    }

    /// Nodes outlive launchers that are killed.
    fn end_processes(&self) {
        for process in self.heard.lock().processes.iter().flatten() {
            let _ = process.kill();
        }
    }

    fn gone(&mut self, i: usize) {
        self.children[i] = None;
        self.heard.lock().ready[i] = false;
    }

    /// The last lines of a node's log.
    pub fn log_tail(&self, i: usize) -> String {
        let text = std::fs::read_to_string(self.dir.join(format!("node{}.log", i + 1))).unwrap_or_default();
        let lines: Vec<_> = text.lines().collect();
        lines[lines.len().saturating_sub(15)..].join("\n")
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.end_processes();
    }
}

fn this_program() -> Result<PathBuf> {
    std::env::current_exe().context("finding this program's own file")
}

/// Ports that were free a moment ago.
fn free_ports(count: usize) -> Result<Vec<u16>> {
    let held: Vec<_> = (0..count).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<Result<_, _>>()?;
    Ok(held.iter().map(|l| l.local_addr().map(|a| a.port())).collect::<Result<_, _>>()?)
}

/// Reads one node's lines until it ends.
async fn listen(i: usize, out: tokio::process::ChildStdout, heard: Arc<Mutex<Heard>>, apis: Vec<String>) {
    let mut lines = BufReader::new(out).lines();
    while let Ok(Some(text)) = lines.next_line().await {
        let Ok(line) = serde_json::from_str::<Line>(&text) else { continue };
        let mut h = heard.lock();
        match line {
            Line::Started { pid } => {
                h.pids[i] = pid;
                h.processes[i] = Handle::open(pid).ok();
            }
            Line::Ready { session } => {
                h.sessions[i].insert(session);
                h.ready[i] = true;
            }
            Line::Stats { session, activations, fenced, leases, leader_api } => {
                h.sessions[i].insert(session);
                h.activations[i] = activations;
                h.fenced[i] = fenced;
                if let Some(leases) = leases {
                    h.leases = leases;
                }
                if let Some(leader) = leader_api.and_then(|l| apis.iter().position(|a| *a == l)) {
                    h.leader = Some(leader);
                }
            }
            Line::Database(noticed) => h.database.add(noticed),
            Line::Ended { session, boot_ns } => h.ended.push((session, boot_ns)),
        }
    }
    heard.lock().ready[i] = false;
}
