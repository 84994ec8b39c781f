//! The realm's node processes. Every process started here is ended here.

use std::{
    fs::{self, File},
    net::{TcpListener, TcpStream},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Instant,
};

use anyhow::{Context, Result, ensure};
use millet_process::Process;

use super::{LIMIT, LOOK};

/// Nodes that are ever started.
const NODES: usize = 4;

/// Up to four nodes; the first three found the cluster.
pub struct Cluster {
    realm: PathBuf,
    dir: PathBuf,
    pub peers: Vec<String>,
    pub apis: Vec<String>,
    pub admins: Vec<String>,
    children: [Option<Process>; NODES],
}

impl Cluster {
    pub fn new(bin: &Path, dir: &Path) -> Result<Self> {
        let held: Vec<_> =
            (0..3 * NODES).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<Result<_, _>>()?;
        let mut ports =
            held.iter().map(|l| l.local_addr().map(|a| a.to_string())).collect::<Result<Vec<_>, _>>()?;
        let admins = ports.split_off(2 * NODES);
        let apis = ports.split_off(NODES);
        Ok(Self {
            realm: bin.join("realm"),
            dir: dir.to_owned(),
            peers: ports,
            apis,
            admins,
            children: Default::default(),
        })
    }

    /// Position of a node by its name.
    pub fn number(name: &str) -> Result<usize> {
        let n: usize =
            name.trim_start_matches('n').parse().with_context(|| format!("{name:?} is no node"))?;
        n.checked_sub(1).filter(|n| *n < NODES).with_context(|| format!("{name:?} is no node"))
    }

    pub fn dir(&self, node: usize) -> PathBuf {
        self.dir.join(format!("n{}", node + 1))
    }

    /// Starts a node, for the first time or again.
    pub fn start(&mut self, node: usize, init: bool) -> Result<()> {
        let mut members = self.peers[..3].to_vec();
        if node >= 3 {
            members[2].clone_from(&self.peers[node]);
        }
        self.launch(node, &members.join(","), init)
    }

    /// Starts a node that is the only member.
    pub fn alone(&mut self, node: usize) -> Result<()> {
        let own = self.peers[node].clone();
        self.launch(node, &own, false)
    }

    fn launch(&mut self, node: usize, members: &str, init: bool) -> Result<()> {
        let file = |end: &str| File::create(self.dir.join(format!("n{}.{end}", node + 1)));
        let mut command = Command::new(&self.realm);
        command
            .args(["node", "--name", &format!("n{}", node + 1)])
            .args(["--dir".as_ref(), self.dir(node).as_os_str()])
            .args(["--peer", &self.peers[node], "--api", &self.apis[node], "--admin", &self.admins[node]])
            .args(["--members", members])
            .args(init.then_some("--init"))
            .stdin(Stdio::null())
            .stdout(file("said")?)
            .stderr(file("log")?);
        self.children[node] = Some(Process::start(&mut command)?);
        Ok(())
    }

    /// Waits until the node says that it has a session.
    pub fn until_ready(&mut self, node: usize) -> Result<()> {
        let (said, start) = (self.dir.join(format!("n{}.said", node + 1)), Instant::now());
        while !fs::read_to_string(&said)?.contains(r#""line":"ready""#) {
            let ended = self.children[node].as_mut().and_then(Process::ended);
            ensure!(ended.is_none(), "n{} ended; see its log in {}", node + 1, self.dir.display());
            ensure!(start.elapsed() < LIMIT, "n{} is not ready after {LIMIT:?}", node + 1);
            std::thread::sleep(LOOK);
        }
        Ok(())
    }

    /// Waits until the node takes connections at its peer address: a fresh one that is to be let in.
    pub fn until_listening(&self, node: usize) -> Result<()> {
        let start = Instant::now();
        while TcpStream::connect(&self.peers[node]).is_err() {
            ensure!(start.elapsed() < LIMIT, "n{} does not listen after {LIMIT:?}", node + 1);
            std::thread::sleep(LOOK);
        }
        Ok(())
    }

    /// Kills a node's process with SIGKILL, and waits for its end.
    pub fn kill(&mut self, node: usize) {
        self.children[node] = None;
    }

    pub fn kill_all(&mut self) {
        self.children = Default::default();
    }

    /// Its disk is gone.
    pub fn forget(&self, node: usize) -> Result<()> {
        match fs::remove_dir_all(self.dir(node)) {
            Err(e) if e.kind() != std::io::ErrorKind::NotFound => Err(e).context("removing a data directory"),
            Ok(()) | Err(_) => Ok(()),
        }
    }
}
