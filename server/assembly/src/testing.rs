//! For tests of grains: real nodes inside the test's runtime, crashes, and time that the test moves.
//!
//! A [`Cluster`] opens no port and writes no file. Under `#[tokio::test(start_paused = true)]` its clock jumps ahead
//! whenever all nodes are idle, so a failover or a timer takes no real time. docs/testing.md has examples.

mod calendar;
mod crashes;
mod deploy;
mod fault;
mod history;
#[cfg(feature = "cluster")]
mod job;
mod player;
#[cfg(feature = "postgres")]
mod postgres;
mod random;
mod reshard;
mod store;
mod task;
mod trap;

use std::{
    sync::Arc,
    time::{Duration, SystemTime},
};

pub use crashes::{CrashFailure, Crashes, Trial};
pub use fault::{CrashAt, StoreFault, Writes, grain_id};
use millet_core::{
    callee::{Addressable, IntoKey},
    store::StateStore,
};
pub use millet_edge::bot::{Failure, Heard};
use millet_runtime::Hosted;
use millet_world::{World, config::Config, in_process, in_process::RuntimeClock};
use player::Gateways;
pub use player::{Player, WatchedView};
use random::{Seeded, SplitMix};
pub use serde_json::json;
use store::{Backing, Faults, NodeStore};
pub use trap::{Trap, TrappedWrite};

use crate::{Memory, Node, NodeBuilder, StartError, node::Departure};

/// What [`Cluster::history`] and `Cluster::job` return. Programs import this module's parent with `*`, where these names
/// could clash with their own.
pub mod repairs {
    pub use super::history::{GrainHistory, Moment, RecordedChange};
    #[cfg(feature = "cluster")]
    pub use super::job::{Job, JobStatus};
}

/// What [`Cluster::task`] returns.
pub mod watched {
    pub use super::task::WatchedTask;
}

/// [`eventually`] looks so often.
const LOOK: Duration = Duration::from_millis(20);
/// And gives up after so long: many failovers, also on a busy machine.
const PATIENCE: Duration = Duration::from_secs(60);

/// Nodes that share their leases and states in memory. They are numbered from 0 in the order of their start, and a
/// number is never given again. Dropping the cluster ends them all.
pub struct Cluster {
    /// `None`: crashed or left. One that a fault has crashed stays, without its tasks.
    nodes: Vec<Option<Node>>,
    /// The nodes that host nothing.
    callers: Vec<usize>,
    gateways: Gateways,
    faults: Arc<Faults>,
    describe: Describe,
    memory: Memory,
    world: World,
    clock: Arc<RuntimeClock>,
    random: Arc<Seeded>,
    /// Dropped last, when the nodes are gone.
    _backing: Option<Backing>,
}

type Describe = Arc<dyn Fn(NodeBuilder) -> NodeBuilder + Send + Sync>;

impl Cluster {
    /// Starts `nodes` nodes and waits until they answer calls. `describe` gives each its grains and resources.
    ///
    /// # Errors
    /// As [`NodeBuilder::start`].
    pub async fn start(
        nodes: usize,
        describe: impl Fn(NodeBuilder) -> NodeBuilder + Send + Sync + 'static,
    ) -> Result<Self, StartError> {
        Self::start_in(in_process::shared(None), None, nodes, Arc::new(describe)).await
    }

    /// As [`start`](Self::start), with the nodes' wall clocks set to `date`.
    ///
    /// # Errors
    /// As [`NodeBuilder::start`].
    pub async fn start_at(
        date: SystemTime,
        nodes: usize,
        describe: impl Fn(NodeBuilder) -> NodeBuilder + Send + Sync + 'static,
    ) -> Result<Self, StartError> {
        let wall_ms = calendar::millis(date.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default());
        Self::start_in(in_process::shared(Some(wall_ms)), None, nodes, Arc::new(describe)).await
    }

    /// As [`start`](Self::start), with a seed that decides where grains run, Millet's ids and jitter, and
    /// `ctx.random_u64()`.
    ///
    /// # Errors
    /// As [`NodeBuilder::start`].
    pub async fn start_seeded(
        seed: u64,
        nodes: usize,
        describe: impl Fn(NodeBuilder) -> NodeBuilder + Send + Sync + 'static,
    ) -> Result<Self, StartError> {
        let cluster = Self::start_in(seeded_world(seed), None, nodes, Arc::new(describe)).await?;
        cluster.seed_random(seed);
        Ok(cluster)
    }

    /// As [`start`](Self::start), with all state in a new schema of this PostgreSQL database. Dropping the cluster drops
    /// the schema. A paused clock waits for the database.
    ///
    /// # Errors
    /// As [`NodeBuilder::start`], and also if the database is down.
    #[cfg(feature = "postgres")]
    pub async fn start_on_postgres(
        url: &str,
        nodes: usize,
        describe: impl Fn(NodeBuilder) -> NodeBuilder + Send + Sync + 'static,
    ) -> Result<Self, StartError> {
        let backing = postgres::new_schema(url).await?;
        Self::start_in(in_process::shared(None), Some(backing), nodes, Arc::new(describe)).await
    }

    async fn start_in(
        (world, clock): (World, Arc<RuntimeClock>),
        backing: Option<Backing>,
        nodes: usize,
        describe: Describe,
    ) -> Result<Self, StartError> {
        let random = Arc::new(Seeded::new(world.entropy.clone()));
        let world = World { entropy: random.clone(), ..world };
        let config = Config::default();
        let memory = Memory::start(&world, &config);
        let failover = 2 * Duration::from_millis(config.cluster.session_ttl_ms);
        let faults = Arc::new(Faults {
            store: backing.as_ref().map_or(&memory.store, |backing| &backing.store).clone(),
            tasks: world.io.clone(),
            failover,
            state: Default::default(),
        });
        let mut cluster = Self {
            nodes: Vec::new(),
            callers: Vec::new(),
            gateways: Gateways::default(),
            faults,
            describe,
            memory,
            world,
            clock,
            random,
            _backing: backing,
        };
        for _ in 0..nodes {
            cluster.add().await?;
        }
        Ok(cluster)
    }

    /// Starts one more node, and returns its number when it answers calls.
    ///
    /// # Errors
    /// As [`NodeBuilder::start`].
    pub async fn add(&mut self) -> Result<usize, StartError> {
        self.add_with(|node| node).await
    }

    /// As [`add`](Self::add), for a node that differs from the others: `more` gets what `describe` has made, and may give
    /// it settings or grains of its own.
    ///
    /// # Errors
    /// As [`NodeBuilder::start`].
    pub async fn add_with(
        &mut self,
        more: impl FnOnce(NodeBuilder) -> NodeBuilder,
    ) -> Result<usize, StartError> {
        let (world, life) = in_process::process(&self.world);
        let (number, mut memory) = (self.nodes.len(), self.memory.clone());
        memory.store = Arc::new(NodeStore { node: number, faults: self.faults.clone() });
        let builder = more((self.describe)(Node::builder())).sharing(memory).with_modules()?;
        let node = builder.gateway_for_its_clients().launch_in(world).await?;
        if let Err(refusal) = node.started().await {
            node.shutdown().await;
            return Err(refusal);
        }
        self.faults.state.lock().lives.insert(number, (life, Arc::downgrade(node.directory())));
        self.gateways.lock().extend(node.client_address());
        self.nodes.push(Some(node));
        Ok(number)
    }

    /// As [`add`](Self::add), for a gateway that hosts no grain. It writes nothing, so it outlives every writer's crash.
    ///
    /// # Errors
    /// As [`NodeBuilder::start`].
    pub async fn add_caller(&mut self) -> Result<usize, StartError> {
        self.add_with(NodeBuilder::only_gateway).await.inspect(|number| self.callers.push(*number))
    }

    /// Starts the sequence of `ctx.random_u64()`, which all grains share, from this seed. A new cluster has the seed 0.
    pub fn seed_random(&self, seed: u64) {
        self.random.seed(seed);
    }

    /// Whether the node with this number has started, and has neither crashed nor left.
    pub fn is_running(&self, number: usize) -> bool {
        self.faults.state.lock().lives.contains_key(&number)
    }

    /// The number of the node on which a grain is active, if it is.
    pub async fn node_of<S: Addressable>(&self, key: impl IntoKey<S>) -> Option<usize> {
        let grain = grain_id::<S>(key);
        for number in 0..self.nodes.len() {
            if self.is_running(number)
                && let Some(row) = self.node(number).runtime().report(&grain, None).await.row
                && row.grant.is_some()
            {
                return Some(number);
            }
        }
        None
    }

    /// The node with this number.
    ///
    /// # Panics
    /// If it does not run.
    #[track_caller]
    pub fn node(&self, number: usize) -> &Node {
        let node = self.nodes.get(number).and_then(Option::as_ref);
        node.filter(|_| self.is_running(number)).unwrap_or_else(|| gone(number))
    }

    /// A reference to a grain, from the first node that still runs. It fails once that node has gone.
    ///
    /// # Panics
    /// If no node runs.
    #[track_caller]
    pub fn get<S: Addressable<Interface: Hosted>>(
        &self,
        key: impl IntoKey<S>,
    ) -> <S::Interface as Hosted>::Ref {
        self.first_running().get::<S>(key)
    }

    /// As [`get`](Self::get), for an address.
    ///
    /// # Panics
    /// If no node runs.
    #[track_caller]
    pub fn at<S: crate::Addressee>(&self, address: &crate::Address<S>) -> S::Ref {
        self.first_running().at(address)
    }

    /// A player who connects to this node. If that goes, he resumes at another, also at one that was added later.
    ///
    /// # Panics
    /// If the node does not run, or none of its grains has a method for clients.
    #[track_caller]
    pub fn player(&self, number: usize) -> Player {
        let first =
            self.node(number).client_address().expect("a grain has a method that is marked #[client]");
        Player::new(&self.world, first, self.gateways.clone())
    }

    /// Ends a node as `kill -9` would: it saves nothing and tells nobody. Its grains start on other nodes when its
    /// session has expired.
    ///
    /// # Panics
    /// If it does not run.
    #[track_caller]
    pub fn crash(&mut self, number: usize) {
        let node = self.take(number);
        self.faults.crash(number);
        drop(node);
    }

    /// Lets a node leave in good order, as in a deploy: it saves its grains and hands its shards over.
    ///
    /// # Panics
    /// If it does not run.
    pub async fn leave(&mut self, number: usize) -> Departure {
        let node = self.take(number);
        let life = self.faults.state.lock().lives.remove(&number);
        let departure = node.shutdown().await;
        drop(life);
        departure
    }

    /// Lets these writes to the store "default" meet a fault, while the trap lives.
    pub fn inject(&self, writes: Writes, fault: StoreFault) -> Trap {
        let trap = Trap::new(writes, fault);
        self.faults.state.lock().traps.push(trap.0.clone());
        trap
    }

    /// From now on, every read and write of the store takes this long.
    pub fn slow_store(&self, delay: Duration) {
        self.faults.state.lock().delay = delay;
    }

    /// While the store is down, every read and write fails with `Unavailable`. Sessions and leases go on.
    pub fn store_down(&self, is_down: bool) {
        self.faults.state.lock().is_down = is_down;
    }

    /// The store "default", without any fault. [`grain_id`] names a grain in it.
    pub fn store(&self) -> Arc<dyn StateStore> {
        self.faults.store.clone()
    }

    #[track_caller]
    fn first_running(&self) -> &Node {
        self.running().next().expect("no node runs; add one")
    }

    fn running(&self) -> impl Iterator<Item = &Node> {
        self.nodes
            .iter()
            .enumerate()
            .filter_map(|(number, node)| node.as_ref().filter(|_| self.is_running(number)))
    }

    #[track_caller]
    fn take(&mut self, number: usize) -> Node {
        let node = self.nodes.get_mut(number).and_then(Option::take);
        node.filter(|_| self.is_running(number)).unwrap_or_else(|| gone(number))
    }
}

/// Ends the nodes' tasks first, so that they take no step while the nodes are dropped.
impl Drop for Cluster {
    fn drop(&mut self) {
        self.faults.state.lock().lives.clear();
    }
}

fn seeded_world(seed: u64) -> (World, Arc<RuntimeClock>) {
    let (world, clock) = in_process::shared(None);
    (World { entropy: Arc::new(SplitMix(seed.into())), ..world }, clock)
}

#[track_caller]
fn gone(number: usize) -> ! {
    panic!("node {number} does not run: it has crashed or left, or was never started")
}

/// Lets `time` pass, with every timer, reminder and renewal on the way. Under a paused clock that takes only the time
/// that they compute. `tokio::time::advance` jumps instead, so that all sessions expire as in a long pause.
pub async fn pass(time: Duration) {
    tokio::time::sleep(time).await;
}

/// Repeats `look` until it finds something: for what nobody answers, such as a tell, and for calls during a failover.
///
/// # Panics
/// If it has found nothing after a minute.
pub async fn eventually<T>(mut look: impl AsyncFnMut() -> Option<T>) -> T {
    let search = async {
        loop {
            if let Some(found) = look().await {
                return found;
            }
            tokio::time::sleep(LOOK).await;
        }
    };
    tokio::time::timeout(PATIENCE, search)
        .await
        .unwrap_or_else(|_| panic!("nothing was found within {PATIENCE:?}"))
}
