//! The realm's node processes. Every process started here is ended here.

use std::{
    fs,
    net::TcpStream,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context, Result, ensure};
use millet_process::{Layout, Node};

use super::{LIMIT, until};

/// Nodes that are ever started.
const NODES: usize = 4;

/// Up to four nodes; the first three found the cluster.
pub struct Cluster {
    realm: PathBuf,
    pub layout: Layout,
    nodes: [Node; NODES],
}

impl Cluster {
    pub fn new(bin: &Path, dir: &Path) -> Result<Self> {
        let layout = Layout::new(dir, NODES)?;
        let nodes = std::array::from_fn(|node| Node::new(format!("n{}", node + 1), layout.log(node)));
        Ok(Self { realm: bin.join("realm"), layout, nodes })
    }

    /// Position of a node by its name.
    pub fn number(name: &str) -> Result<usize> {
        let n: usize =
            name.trim_start_matches('n').parse().with_context(|| format!("{name:?} is no node"))?;
        n.checked_sub(1).filter(|n| *n < NODES).with_context(|| format!("{name:?} is no node"))
    }

    /// Starts a node, for the first time or again.
    pub fn start(&self, node: usize, init: bool) -> Result<()> {
        let members = [0, 1, node.max(2)].map(|member| self.layout.peers[member].clone());
        self.launch(node, &members, init)
    }

    /// Starts a node that is the only member.
    pub fn alone(&self, node: usize) -> Result<()> {
        self.launch(node, &self.layout.peers[node..=node], false)
    }

    fn launch(&self, node: usize, members: &[String], init: bool) -> Result<()> {
        let mut command = Command::new(&self.realm);
        command.arg("node").args(self.layout.flags(node, members)).args(init.then_some("--init"));
        Ok(self.nodes[node].start(command.stdin(Stdio::null()), |_| ())?)
    }

    /// Waits until the node says that it has a session.
    pub fn until_ready(&self, node: usize) -> Result<()> {
        Ok(self.nodes[node].wait_ready(LIMIT)?)
    }

    /// Waits until the node takes connections at its peer address: a fresh one that is to be let in.
    pub fn until_listening(&self, node: usize) -> Result<()> {
        until("the fresh node listens", || Ok(TcpStream::connect(&self.layout.peers[node]).is_ok()))
    }

    /// Kills a node's process with SIGKILL, and waits for its end.
    pub fn kill(&self, node: usize) -> Result<()> {
        let node = &self.nodes[node];
        node.kill()?;
        node.wait_ended(LIMIT);
        ensure!(!node.is_running(), "a killed node still runs after {LIMIT:?}");
        Ok(())
    }

    pub fn kill_all(&self) -> Result<()> {
        (0..NODES).try_for_each(|node| self.kill(node))
    }

    /// Its disk is gone.
    pub fn forget(&self, node: usize) -> Result<()> {
        match fs::remove_dir_all(self.layout.dir(node)) {
            Err(e) if e.kind() != std::io::ErrorKind::NotFound => Err(e).context("removing a data directory"),
            Ok(()) | Err(_) => Ok(()),
        }
    }
}
