//! Nodes in processes of their own, and the settings of a node that joins them: workers host grains, members
//! keep metadata and state on disk, every write synced.

use std::{
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Error, Result, bail};
use millet::{Node, NodeBuilder, config::Config};
use millet_runtime::commit::Counter;
use millet_testkit::process::free_ports;
use serde::{Deserialize, Serialize};

use crate::{
    child::{self, Child, Nodes, Variables},
    counter::Count,
    drive, orders,
    rows::commit::grain::Account,
    stored::{Leased, LeasedCounters},
    sweeps::install_boards,
};

/// A member that hosts counters; forms the cluster if told to.
const NODE: &str = "node";
/// A node of leased counters that joins members, and asks its own when told to.
const WORKER: &str = "worker";
/// A node of accounts that joins members.
const ACCOUNTS: &str = "accounts";
/// A node of leaderboards that joins members.
const BOARDS: &str = "boards";
/// A node of orders that joins members.
const ORDERS: &str = "orders";
/// Runs the rest of its words under a launcher.
const LAUNCH: &str = "launch";

/// A node that was away has a session again by then.
const PATIENCE: Duration = Duration::from_secs(20);

/// What the child's words mean; runs until the parent ends.
pub fn run(words: &[&str]) -> Result<()> {
    match words {
        [NODE, dir, peer, members, first, store] => host(dir, peer, members, *first == "first", store),
        [WORKER, dir, members] => work(dir, members),
        [ACCOUNTS, dir, members] => {
            serve(joining(Path::new(dir), &list(members), "").grain::<Account>(), false)
        }
        [BOARDS, dir, members, store] => {
            serve(install_boards(joining(Path::new(dir), &list(members), store)), false)
        }
        [ORDERS, dir, members, build] => {
            serve(orders::install(joining(Path::new(dir), &list(members), ""), build)?, false)
        }
        #[cfg(target_os = "linux")]
        [LAUNCH, rest @ ..] => {
            let mut command = vec![std::env::current_exe()?.into_os_string(), "child".into()];
            command.extend(rest.iter().map(Into::into));
            std::process::exit(millet::launcher::run(&command)?.into())
        }
        _ => {
            bail!(
                "a child is told: {NODE} FOLDER PEER MEMBERS FIRST STORE, {WORKER} or {ACCOUNTS} FOLDER MEMBERS, \
                 {BOARDS} FOLDER MEMBERS STORE, {ORDERS} FOLDER MEMBERS BUILD, {LAUNCH} …"
            )
        }
    }
}

/// The addresses in a list with commas.
pub fn list(members: &str) -> Vec<String> {
    members.split(',').filter(|m| !m.is_empty()).map(str::to_owned).collect()
}

fn host(dir: &str, peer: &str, members: &str, first: bool, store: &str) -> Result<()> {
    let members = list(members);
    let mut config = settings(Path::new(dir), peer, &members);
    config.node.state_store = store.into();
    let builder = Node::builder().config(config).grain::<Count>();
    serve(builder, first && !members.is_empty())
}

/// Runs a node until the parent ends. When it is ready it says its address, and a member also its cluster. Told
/// `leave`, it leaves in order. Told `taken` or `repeated`, it says that counter. Told `session` or `status`, it says its
/// session or its [`MemberStatus`]. Told anything else, it says how often it has synced its log.
fn serve(builder: NodeBuilder, forms: bool) -> Result<()> {
    let told = child::end_with_parent();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let node = runtime.block_on(async {
        let node = builder.launch().await?;
        if forms {
            node.form_cluster().await?;
        }
        node.ready().await;
        anyhow::Ok(node)
    })?;
    let address = node.addresses().peer.context("a node with a peer port")?;
    let cluster = node.member().map(|member| runtime.block_on(member.joined()).cluster);
    child::say_ready(&format!("{address} {}", cluster.unwrap_or_default()))?;
    // The watch over the parent ends the process.
    for line in told {
        if line == "leave" {
            runtime.block_on(node.shutdown());
            return child::say_ready("");
        }
        if line == "status" {
            let status = MemberStatus::of(&node).context("a member that runs")?;
            child::say_ready(&serde_json::to_string(&status)?)?;
            continue;
        }
        let count = match line.as_str() {
            "session" => node.directory().living_session().context("a session")?.0,
            "taken" => node.runtime().commits().read(Counter::Taken),
            "repeated" => node.runtime().commits().read(Counter::Repeated),
            _ => node.member().and_then(|member| member.log_syncs()).context("a member that runs")?.count(),
        };
        child::say_ready(&count.to_string())?;
    }
    Ok(())
}

/// Told `once FIRST COUNT CALLERS`, it asks so many leased counters from that key on, once each, and says how
/// many seconds that took; told `total FIRST COUNT`, it says what they hold together.
fn work(dir: &str, members: &str) -> Result<()> {
    let told = child::end_with_parent();
    let builder = joining(Path::new(dir), &list(members), "").grain::<Leased>();
    drive::in_pool(async move {
        let node = Arc::new(builder.start().await?);
        let target = LeasedCounters(node);
        child::say_ready(&std::process::id().to_string())?;
        // Until the parent goes, which ends the process.
        while let Ok(line) = tokio::task::block_in_place(|| told.recv()) {
            let words: Vec<&str> = line.split(' ').collect();
            let number =
                |n: usize| words.get(n).context("a number is missing")?.parse::<u64>().map_err(Error::new);
            let (first, count) = (number(1)?, number(2)?);
            let answer = match words[0] {
                "once" => drive::once_each(&target, first..first + count, number(3)?).await?.as_secs_f64(),
                "total" => patient_total(&target, first..first + count).await? as f64,
                other => bail!("a worker cannot {other:?}"),
            };
            child::say_ready(&answer.to_string())?;
        }
        Ok(())
    })
}

/// What the counters hold together; a node that was away cannot tell before it has a session again.
async fn patient_total(target: &LeasedCounters, keys: Range<u64>) -> Result<u64> {
    let until = Instant::now() + PATIENCE;
    loop {
        match drive::total(target, keys.clone()).await {
            Err(_) if Instant::now() < until => tokio::task::yield_now().await,
            answer => return answer,
        }
    }
}

/// A node that joins these members and only hosts grains or only calls.
fn joining(dir: &Path, members: &[String], store: &str) -> NodeBuilder {
    let mut config = settings(dir, "127.0.0.1:0", members);
    config.node.roles = vec!["worker".into()];
    config.node.state_store = store.into();
    Node::builder().config(config)
}

/// Of a node without the ports `api` and `admin`. Variables such as `MILLET_CLUSTER_SESSION_TTL_MS` set the timings.
/// `MILLET_NODE_STATE_ENGINE` and `MILLET_NODE_STATE_QUOTA_BYTES` count too.
pub fn settings(dir: &Path, peer: &str, members: &[String]) -> Config {
    let given = Config::from_env().unwrap_or_else(|error| panic!("{error}"));
    let mut config = Config { cluster: given.cluster, ..Config::default() };
    config.node.state_engine = given.node.state_engine;
    config.node.state_quota_bytes = given.node.state_quota_bytes;
    config.node.data_dir = dir.display().to_string();
    config.node.peer_listen = peer.to_owned();
    config.node.api_listen = String::new();
    config.node.admin_listen = String::new();
    config.node.members = members.to_vec();
    config
}

/// The Raft group of grain state.
const STATE_GROUP: u32 = 1;

/// What a member says of itself and of its `state` group.
#[derive(Serialize, Deserialize)]
pub struct MemberStatus {
    pub id: u64,
    /// The groups that it does not lead.
    pub followed_groups: Vec<u32>,
    pub applied: u64,
    pub log_bytes: u64,
    /// Snapshots or checkpoints since its start.
    pub snapshots: u64,
    /// Keys and compressed values. The member updates this figure every second.
    pub stored_bytes: u64,
}

impl MemberStatus {
    fn of(node: &Node) -> Option<Self> {
        let member = node.member()?;
        let status = member.status()?;
        let size = member.sizes().into_iter().find(|size| size.group == STATE_GROUP)?;
        let applied = status.groups.iter().find(|group| group.group == STATE_GROUP)?.applied;
        let followed = status.groups.iter().filter(|group| group.leader != status.member);
        Some(Self {
            id: status.member,
            followed_groups: followed.map(|group| group.group).collect(),
            applied,
            log_bytes: size.log_bytes,
            snapshots: size.snapshots,
            stored_bytes: member.state_usage().stored_bytes,
        })
    }
}

/// Member processes of one cluster, with their folders.
pub struct Members {
    nodes: Nodes,
    /// The setting `node.state_store`.
    store: String,
}

impl Members {
    /// One that needs no other.
    pub fn one() -> Result<Self> {
        let spawn = |_: &_, _, dir: &str| Child::spawn(&["child", NODE, dir, "127.0.0.1:0", "", "first", ""]);
        let mut nodes = Nodes::plan(1, spawn)?;
        nodes.start_all()?;
        nodes.layout.peers[0] = nodes.children[0].said.first().context("it says its address")?.clone();
        Ok(Self { nodes, store: String::new() })
    }

    /// Three, each with a disk folder of its own.
    pub fn three() -> Result<Self> {
        Self::three_on("")
    }

    /// Three whose cluster keeps its state at this URL; empty: in the built-in store.
    pub fn three_on(store: &str) -> Result<Self> {
        Self::three_with(store, &[])
    }

    /// As [`three_on`](Self::three_on), with variables that [`settings`] reads.
    pub fn three_with(store: &str, variables: Variables) -> Result<Self> {
        let url = store.to_owned();
        let mut nodes = Nodes::plan(3, move |layout, n, dir| {
            let (peers, first) = (&layout.peers, if n == 0 { "first" } else { "other" });
            Child::spawn_with(&["child", NODE, dir, &peers[n], &peers.join(","), first, &url], variables)
        })?;
        nodes.start_all()?;
        Ok(Self { nodes, store: store.into() })
    }

    /// A node that joins them and only hosts grains or only calls.
    pub fn worker(&self, name: &str) -> NodeBuilder {
        joining(&self.nodes.folder.path().join(name), &self.nodes.layout.peers, &self.store)
    }

    /// The same in a process of its own, with leased counters; perhaps under a launcher.
    pub fn worker_process(&self, name: &str, launcher: bool) -> Result<Child> {
        self.join(if launcher { &[LAUNCH, WORKER] } else { &[WORKER] }, name, &[])?.ready()
    }

    /// A ready node of accounts, in a process of its own.
    pub fn accounts_process(&self, name: &str) -> Result<Child> {
        self.join(&[ACCOUNTS], name, &[])?.ready()
    }

    /// A ready node of leaderboards, in a process of its own.
    pub fn boards_process(&self, name: &str) -> Result<Child> {
        self.join(&[BOARDS], name, &[&self.store])?.ready()
    }

    /// A ready node of orders with this build, in a process of its own.
    pub fn orders_process(&self, name: &str, build: &str) -> Result<Child> {
        self.join(&[ORDERS], name, &[build])?.ready()
    }

    /// Starts a child with the words `TASK FOLDER MEMBERS REST`.
    fn join(&self, task: &[&str], name: &str, rest: &[&str]) -> Result<Child> {
        let dir = self.nodes.folder.path().join(name).display().to_string();
        Child::spawn(&[&["child"], task, &[&dir, &self.nodes.layout.peers.join(",")], rest].concat())
    }

    /// How often they have synced their logs, together.
    pub fn syncs(&mut self) -> Result<u64> {
        self.nodes.children.iter_mut().map(|child| Ok(child.ask("syncs")?.parse::<u64>()?)).sum()
    }

    /// Asks a running member for its status.
    pub fn status(&mut self, member: usize) -> Result<MemberStatus> {
        Ok(serde_json::from_str(&self.nodes.children[member].ask("status")?)?)
    }

    /// Lets the last member leave in order, and waits for that.
    pub fn stop_last(&mut self) -> Result<()> {
        self.nodes.children.pop().context("a member")?.ask("leave").map(drop)
    }

    /// Kills the member with this peer address, for good.
    pub fn kill(&mut self, address: &str) -> Result<()> {
        let member = self.nodes.layout.peers.iter().position(|own| own == address);
        self.nodes.children[member.with_context(|| format!("{address} is no member"))?].kill();
        Ok(())
    }

    /// Kills the last member.
    pub fn kill_last(&mut self) {
        self.nodes.children.pop();
    }

    /// Starts the member that has ended again, or else a fresh one. `meanwhile` gets its address while it gets ready.
    pub fn start_next(&mut self, meanwhile: impl FnOnce(&str) -> Result<()>) -> Result<()> {
        let n = self.nodes.children.len();
        if n == self.nodes.layout.peers.len() {
            self.nodes.layout.peers.extend(free_ports(1)?);
        }
        let child = self.nodes.spawn(n)?;
        meanwhile(&self.nodes.layout.peers[n])?;
        self.nodes.children.push(child.ready()?);
        Ok(())
    }

    /// A member's data directory.
    pub fn dir(&self, member: usize) -> PathBuf {
        self.nodes.layout.dir(member)
    }

    /// The first member's peer address.
    pub fn address(&self) -> &str {
        &self.nodes.layout.peers[0]
    }

    /// All members' peer addresses.
    pub fn addresses(&self) -> &[String] {
        &self.nodes.layout.peers
    }

    /// The cluster's id.
    pub fn cluster(&self) -> String {
        self.nodes.children[0].said[1].clone()
    }

    /// Their process ids.
    pub fn pids(&self) -> Vec<u32> {
        self.nodes.children.iter().map(Child::pid).collect()
    }
}
