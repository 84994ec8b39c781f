//! What tests of whole nodes share: two grain types, settings, clusters in this process.

mod steady;

use std::time::Duration;

use millet::{Node, NodeBuilder, config::Config, core::model::SessionState, grain, prelude::*, world::World};
use millet_testkit::{free_addresses, until_async, until_ok};

pub use steady::steady;

pub const LIMIT: Duration = Duration::from_secs(60);

/// Leased; counts in its stored state.
pub struct Counter {
    total: Persistent<u64>,
}

impl Grain for Counter {
    type Service = CounterService;
    millet::states!(total);
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { total: c.state("total") }
    }
}

#[grain(name = "test.Counter", key = int)]
impl Counter {
    /// Adds, saves, and says the total.
    async fn add(&mut self, _ctx: &Ctx<Self>, n: u64) -> u64 {
        *self.total += n;
        *self.total
    }
    /// Says the stored total.
    async fn total(&self, _ctx: &Ctx<Self>) -> u64 {
        *self.total
    }
}

/// Leased, without state: its memory tells activations apart.
pub struct Bumper {
    memory: u64,
}

impl Grain for Bumper {
    type Service = BumperService;
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self { memory: 0 }
    }
}

#[grain(name = "test.Bumper", key = int)]
impl Bumper {
    /// Counts in memory, and says which session runs it.
    async fn bump(&mut self, ctx: &Ctx<Self>) -> (u64, u64) {
        self.memory += 1;
        (self.memory, ctx.session().0)
    }
}

/// Sharded; says who runs it.
pub struct Board {
    posts: u64,
}

impl Grain for Board {
    type Service = BoardService;
    fn options() -> GrainOptions {
        GrainOptions::sharded(8)
    }
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self { posts: 0 }
    }
}

#[grain(name = "test.Board", key = text)]
impl Board {
    /// Counts in memory, and says which session runs it.
    async fn post(&mut self, ctx: &Ctx<Self>) -> (u64, u64) {
        self.posts += 1;
        (self.posts, ctx.session().0)
    }
}

pub fn builder(config: Config) -> NodeBuilder {
    Node::builder().config(config).grain::<Counter>().grain::<Bumper>().grain::<Board>()
}

/// Addresses that nothing listens on.
pub fn free_ports<const N: usize>() -> [String; N] {
    free_addresses(N).try_into().expect("as many as asked for")
}

/// For a test that waits for the end of a crashed node's session.
pub fn default_timing(mut config: Config) -> Config {
    config.cluster = Config::default().cluster;
    config
}

/// Settings with [`steady`] timing.
pub fn settings(dir: &std::path::Path, peer: &str, members: &[String]) -> Config {
    let mut config = steady();
    config.node.data_dir = dir.display().to_string();
    config.node.peer_listen = peer.to_owned();
    config.node.api_listen = String::new();
    config.node.admin_listen = "127.0.0.1:0".into();
    config.node.members = members.to_vec();
    config
}

/// Nodes of one cluster, each a metadata member and a worker.
pub struct Cluster {
    pub nodes: Vec<Node>,
    pub members: [String; 3],
    pub dirs: Vec<tempfile::TempDir>,
}

impl Cluster {
    pub async fn start() -> Self {
        Self::of(builder).await
    }

    /// With the default timing, for a test that crashes a node and waits for the failover.
    pub async fn with_default_timing() -> Self {
        Self::of(|config| builder(default_timing(config))).await
    }

    /// Of nodes that `build` puts together.
    pub async fn of(build: impl Fn(Config) -> NodeBuilder) -> Self {
        let members: [String; 3] = free_ports();
        let dirs: Vec<_> = members.iter().map(|_| tempfile::tempdir().expect("a folder")).collect();
        let configs = members.iter().zip(&dirs).map(|(addr, dir)| settings(dir.path(), addr, &members));
        let launches = configs.map(|config| build(config).start());
        let (nodes, _) = tokio::join!(futures::future::join_all(launches), init(&members));
        let nodes: Vec<_> = nodes.into_iter().map(|n| n.expect("starts")).collect();
        all_ready(&nodes).await;
        Self { nodes, members, dirs }
    }

    /// Waits until the log may hold what this build knows: pins, drains that are taken back.
    pub async fn levelled(&self) {
        let level = format!("level={}", millet_raft_meta::machine::FEATURE_LEVEL);
        let is_noted = |dir: &tempfile::TempDir| {
            std::fs::read_to_string(dir.path().join("identity")).is_ok_and(|text| text.contains(&level))
        };
        let all = async || self.dirs[..self.members.len()].iter().all(is_noted);
        until_async("every member has noted the feature level", all, LIMIT).await;
    }

    /// Adds a node that is no metadata member.
    pub async fn join(&mut self) {
        let dir = tempfile::tempdir().expect("a folder");
        self.nodes.push(self.worker(dir.path()).await);
        self.dirs.push(dir);
        all_ready(&self.nodes).await;
    }

    /// Starts a node that is no metadata member, also once more in the folder of one that has ended.
    pub async fn worker(&self, dir: &std::path::Path) -> Node {
        let mut config = settings(dir, "127.0.0.1:0", &self.members);
        config.cluster = self.nodes[0].config().cluster.clone();
        config.node.roles = vec!["worker".into()];
        builder(config).start().await.expect("joins")
    }

    /// Ends every node without waiting for drains: the test is over.
    pub async fn end(self) {
        drop(self.nodes);
    }
}

/// Runs `init` until the first member listens.
pub async fn init(members: &[String]) -> String {
    until_ok("the cluster is made", async || millet::node::init_cluster(&World::here(), members).await, LIMIT)
        .await
}

/// Waits until every node is ready and sees every other as alive. A node's own start waits for neither.
pub async fn all_ready(nodes: &[Node]) {
    let ready = futures::future::join_all(nodes.iter().map(Node::ready));
    tokio::time::timeout(LIMIT, ready).await.expect("every node becomes ready");
    let knows_all = |node: &Node| {
        let view = node.directory().view();
        let state = |other: &Node| Some(view.session(other.directory().living_session()?)?.state);
        nodes.iter().all(|other| state(other) == Some(SessionState::Alive))
    };
    until_async("every node knows the others", async || nodes.iter().all(knows_all), LIMIT).await;
}
