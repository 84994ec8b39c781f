//! The cluster under torture: its node processes, the proxies between them, and what each node last said.
//!
//! - `layout`: addresses and folders, in network namespaces or on loopback.
//! - `process`: one node's process over its lives.

mod layout;
mod process;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use millet::config::DatabaseUrl;
use millet::world::{Dial, Tasks};
use millet_raft_meta::client::ClientOptions;

pub use layout::{CLIENTS, DATABASE, Layout, MEMBERS, NODES, WORKERS};
pub use process::{Ending, Heard, Process};

use crate::{
    host::{
        Need,
        clocks::{self, Clocks},
        image::Image,
        netns, shim,
    },
    net::{Links, Routed},
    spec::Hosts,
};

/// How long a node may take to be ready, on a machine that is busy.
pub const READY: Duration = Duration::from_secs(45);
/// How long a node may take to leave after SIGTERM: its drain limit and some.
const LEAVE: Duration = Duration::from_secs(35);
/// Between two looks at something that changes soon.
pub const LOOK: Duration = Duration::from_millis(5);
/// What a node said longer ago is not its state now.
const STALE: Duration = Duration::from_millis(600);

/// What the machine has, or what is missing for it.
pub struct Equipment {
    /// Network namespaces per node, with packet filters.
    pub netns: Need<()>,
    /// An ext4 image per member, of so many bytes.
    pub images: Need<u64>,
    /// The shim's library.
    pub shim: Need<PathBuf>,
    /// The path of libfaketime, which gives a process wrong clocks.
    pub clocks: Need<PathBuf>,
    /// Where grain state is kept, if not by the members.
    pub database: Option<DatabaseUrl>,
    /// The address of that database, if workers can be cut from it.
    pub cuttable_database: Option<std::net::SocketAddr>,
}

impl Equipment {
    /// Looks, and compiles the shim into this folder. `room`: whether we have namespaces of our own.
    pub fn look(dir: &Path, room: &Need<()>, seconds: u64) -> Self {
        let netns = room.clone().and_then(|()| crate::host::find("nft").map(drop));
        let images = room.clone().and_then(|()| Image::can()).map(|()| Image::bytes_for(seconds));
        Self {
            netns,
            images,
            shim: shim::build(dir),
            clocks: clocks::library(),
            database: None,
            cuttable_database: None,
        }
    }

    /// For a run that only kills and pauses processes.
    pub fn none(database: Option<DatabaseUrl>) -> Self {
        let why = || "a run of the torture".to_owned();
        Self {
            netns: Err(why()),
            images: Err(why()),
            shim: Err(why()),
            clocks: Err(why()),
            database,
            cuttable_database: None,
        }
    }
}

/// The node processes and everything around them.
pub struct Cluster {
    /// What the machine has.
    pub equipment: Equipment,
    /// The proxies that carry the traffic to each node.
    pub links: Links,
    /// Where clients connect: a proxy per worker, in the order of [`WORKERS`].
    pub apis: Vec<String>,
    /// The members' addresses as they call themselves, and the proxies that lead to them.
    pub members: BTreeMap<String, String>,
    nodes: Vec<Process>,
    images: Vec<Image>,
    starts: AtomicU32,
}

impl Cluster {
    /// Lays everything out in `dir`; no process is started yet.
    pub async fn new(dir: &Path, equipment: Equipment, hosts: Hosts) -> Result<Self> {
        let apart = equipment.netns.is_ok();
        if apart {
            netns::make(NODES)?;
        }
        let layout = Layout::new(apart, equipment.cuttable_database)?;
        let links = Links::start(layout.routes()).await.context("starting the proxies")?;
        equipment.cuttable_database.inspect(|_| links.set_up(DATABASE, true));
        let mut images = Vec::new();
        if let Ok(bytes) = equipment.images {
            for i in MEMBERS {
                images.push(Image::make(dir.join(format!("{}.img", name(i))), dir.join(name(i)), bytes)?);
            }
        }
        let mut nodes = Vec::new();
        for i in 0..NODES {
            let spec = layout.spec(i, dir, &links, hosts);
            nodes.push(Process::new(i, spec, dir, apart)?);
        }
        let apis = WORKERS.map(|i| links.at((CLIENTS, i)).to_string()).collect();
        let member = |(i, addr)| (addr, links.at((CLIENTS, i)).to_string());
        let members = MEMBERS.zip(layout.members()).map(member).collect();
        Ok(Self { equipment, links, nodes, images, apis, members, starts: AtomicU32::new(1) })
    }

    /// One node's process.
    pub fn node(&self, i: usize) -> &Process {
        &self.nodes[i]
    }

    /// How a client of ours reaches the members: through the proxies, too.
    pub fn client_options(&self) -> ClientOptions {
        let known = self.all().map(|i| self.node(i).heard().cluster).find(|c| !c.is_empty());
        ClientOptions {
            cluster: known.unwrap_or_default(),
            members: self.members.keys().cloned().collect(),
            dial: Dial::new(Arc::new(Routed(self.members.clone()))).or_failing(),
            spawner: Arc::new(Tasks::new(tokio::runtime::Handle::current())),
        }
    }

    /// A member's image, where there are any.
    pub fn image(&self, member: usize) -> Option<&Image> {
        self.images.get(member)
    }

    /// Starts a node (again).
    pub fn start(&self, i: usize, clocks: Clocks) -> Result<()> {
        let start = self.starts.fetch_add(1, Ordering::Relaxed);
        self.nodes[i].start(clocks, start, &self.equipment)?;
        self.links.set_up(i, true);
        Ok(())
    }

    /// Waits until a node is ready.
    pub async fn until_ready(&self, i: usize) -> Result<()> {
        Ok(self.nodes[i].until_ready(READY, tokio::time::sleep).await?)
    }

    /// Starts these nodes where they are not running, and waits until all of them are ready.
    pub async fn bring_up(&self, nodes: impl IntoIterator<Item = usize> + Clone) -> Result<()> {
        for i in nodes.clone() {
            if !self.nodes[i].is_running() {
                self.start(i, self.nodes[i].clocks())?;
            }
        }
        for i in nodes {
            self.until_ready(i).await?;
        }
        Ok(())
    }

    /// `kill -9`, and waits until it is gone.
    pub async fn kill(&self, i: usize) -> Result<()> {
        self.nodes[i].kill()?;
        self.until_gone(i, Duration::from_secs(10)).await
    }

    /// `kill -9` of every node at once, and waits until all are gone, at most `limit` for each.
    pub async fn kill_all(&self, limit: Duration) -> Result<()> {
        self.nodes.iter().try_for_each(Process::kill)?;
        for i in self.all() {
            self.until_gone(i, limit).await?;
        }
        Ok(())
    }

    /// SIGTERM, and waits until the node has left.
    pub async fn terminate(&self, i: usize) -> Result<Duration> {
        let start = Instant::now();
        self.nodes[i].expect_end();
        self.nodes[i].signal(rustix::process::Signal::TERM)?;
        self.until_gone(i, LEAVE).await?;
        Ok(start.elapsed())
    }

    /// Waits for a process to end, at most `limit`.
    pub async fn until_gone(&self, i: usize, limit: Duration) -> Result<()> {
        let is_gone = within(limit, || !self.nodes[i].is_running()).await;
        ensure!(is_gone, "{} has not ended within {limit:?}", name(i));
        self.links.set_up(i, false);
        Ok(())
    }

    /// The member that leads the metadata, as the members say now.
    pub fn leader(&self) -> Option<usize> {
        MEMBERS
            .filter(|i| self.nodes[*i].is_running())
            .map(|i| (i, self.nodes[i].heard()))
            .filter(|(_, h)| h.stats.leads && h.at.is_some_and(|at| at.elapsed() < STALE))
            .max_by_key(|(_, h)| h.stats.term)
            .map(|(i, _)| i)
    }

    /// Waits until some member leads.
    pub async fn until_led(&self) -> Result<usize> {
        let until = Instant::now() + READY;
        loop {
            if let Some(leader) = self.leader() {
                return Ok(leader);
            }
            ensure!(Instant::now() < until, "no metadata leader within {READY:?}");
            tokio::time::sleep(LOOK).await;
        }
    }

    /// Looks after processes that have ended by themselves; says which have.
    pub fn reap(&self) -> Vec<Ending> {
        let mut endings = Vec::new();
        for (i, node) in self.nodes.iter().enumerate() {
            if let Some(ending) = node.reap() {
                self.links.set_up(i, false);
                endings.push(ending);
            }
        }
        endings
    }

    /// Ends every process.
    pub async fn stop(&self) {
        for node in &self.nodes {
            // One that has ended already needs no end.
            let _ = node.kill();
        }
        for i in 0..NODES {
            let _ = self.until_gone(i, Duration::from_secs(10)).await;
        }
    }

    /// The indexes of all nodes.
    pub fn all(&self) -> std::ops::Range<usize> {
        0..NODES
    }
}

/// Waits until `cond` holds, at most `limit`; says whether it did.
pub async fn within(limit: Duration, mut cond: impl FnMut() -> bool) -> bool {
    let until = Instant::now() + limit;
    while !cond() {
        if Instant::now() > until {
            return false;
        }
        tokio::time::sleep(LOOK).await;
    }
    true
}

/// A node's name, for people and files.
pub fn name(i: usize) -> String {
    match i {
        DATABASE => "database".into(),
        _ if i < MEMBERS.end => format!("m{}", i + 1),
        _ => format!("w{}", i - MEMBERS.end + 1),
    }
}

/// A cluster that several tasks share.
pub type Shared = Arc<Cluster>;
