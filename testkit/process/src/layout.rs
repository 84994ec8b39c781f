//! The names, folders and addresses of a cluster on this machine, and the settings that hand them to a node.

use std::{
    io,
    net::TcpListener,
    path::{Path, PathBuf},
};

/// Where the nodes of one cluster keep their data and listen. Each list has one `host:port` for each node.
pub struct Layout {
    root: PathBuf,
    /// Where other nodes connect.
    pub peers: Vec<String>,
    /// Where callers connect.
    pub apis: Vec<String>,
    /// Where operators connect.
    pub admins: Vec<String>,
    /// Where players connect, to a node that is a gateway.
    pub gateways: Vec<String>,
}

impl Layout {
    /// Lays out `count` nodes below `root`, on [`free_ports`].
    pub fn new(root: &Path, count: usize) -> io::Result<Self> {
        Ok(Self::with_addresses(root, &free_ports(4 * count)?))
    }

    /// Lays out one node for every four addresses.
    pub fn with_addresses(root: &Path, addresses: &[String]) -> Self {
        let count = addresses.len() / 4;
        let [peers, apis, admins, gateways] = [0, 1, 2, 3].map(|n| addresses[n * count..][..count].to_vec());
        Self { root: root.to_owned(), peers, apis, admins, gateways }
    }

    /// A node's data directory. The node creates it.
    pub fn dir(&self, node: usize) -> PathBuf {
        self.root.join(name(node))
    }

    /// The log file of a node.
    pub fn log(&self, node: usize) -> PathBuf {
        self.root.join(format!("node{}.log", node + 1))
    }

    /// The flags of `realm node` for a node's name, folder and addresses. `members` are peer addresses.
    pub fn flags(&self, node: usize, members: &[String]) -> Vec<String> {
        self.settings(node, members).into_iter().flat_map(|(flag, _, value)| [flag.into(), value]).collect()
    }

    /// The same settings as environment variables.
    pub fn variables(&self, node: usize, members: &[String]) -> [(&'static str, String); 6] {
        self.settings(node, members).map(|(_, variable, value)| (variable, value))
    }

    fn settings(&self, node: usize, members: &[String]) -> [(&'static str, &'static str, String); 6] {
        [
            ("--name", "MILLET_NODE_NAME", name(node)),
            ("--dir", "MILLET_NODE_DATA_DIR", self.dir(node).display().to_string()),
            ("--peer", "MILLET_NODE_PEER_LISTEN", self.peers[node].clone()),
            ("--api", "MILLET_NODE_API_LISTEN", self.apis[node].clone()),
            ("--admin", "MILLET_NODE_ADMIN_LISTEN", self.admins[node].clone()),
            ("--members", "MILLET_NODE_MEMBERS", members.join(",")),
        ]
    }
}

fn name(node: usize) -> String {
    format!("n{}", node + 1)
}

/// Different addresses on 127.0.0.1 that were free a moment ago. Tests that run in parallel use
/// `millet_testkit::free_addresses` instead.
pub fn free_ports(count: usize) -> io::Result<Vec<String>> {
    let held = (0..count).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<io::Result<Vec<_>>>()?;
    held.iter().map(|listener| Ok(listener.local_addr()?.to_string())).collect()
}
