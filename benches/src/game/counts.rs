//! What each call of the game causes on its node: writes and reads of the store, activations, turns and tasks.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use anyhow::Result;
use bytes::Bytes;
use millet::{Node, world::World};
use millet_core::{
    BoxFuture, GrainId, GrainType, Grant, MemoryStore, SessionId, ShardId,
    store::{
        Commit, Incoming, MessageId, Page, RowPage, RowRange, Scan, Scanned, StateStore, StoreError, Stored,
        Token, Version, Write,
    },
    world::Spawner,
};

use super::{Backend as _, millet::Millet, node::Store, script};
use crate::{edge::client::Client, row::Size};

/// The columns, in the order of [`Counters::read`].
const NAMES: [&str; 6] = ["commits", "opens", "reads", "activations", "turns", "tasks"];

/// Plays the game, and returns the counts for one call of each kind.
pub fn run(size: Size) -> Result<String> {
    let mut millet = Millet::start(Store::Counted)?;
    let (address, mut table) = (millet.address(), String::new());
    let mut read = || anyhow::Ok(serde_json::from_str::<[u64; NAMES.len()]>(&millet.node.ask("counts")?)?);
    let mut before = read()?;
    script::play::<Client>(address, size, |figure, calls| {
        let after = read()?;
        let each =
            (0..NAMES.len()).map(|at| ((after[at] - before[at]) as f64 * 10.0 / calls as f64).round() / 10.0);
        let counts = serde_json::to_string(&BTreeMap::from_iter(NAMES.into_iter().zip(each)))?;
        table += &format!("{:14}{counts}\n", figure.trim_end_matches("_us"));
        before = after;
        Ok(())
    })?;
    Ok(table)
}

/// The store in memory, and the counts since the node's start.
#[derive(Default)]
pub struct Counters {
    store: MemoryStore,
    commits: AtomicU64,
    opens: AtomicU64,
    reads: AtomicU64,
    tasks: AtomicU64,
}

impl Counters {
    /// Counts the tasks that the node starts on its grains' threads.
    pub fn count_tasks(self: Arc<Self>, world: &mut World) {
        world.spawner = Arc::new(CountedTasks(world.spawner.clone(), self));
    }

    /// The counts so far.
    pub fn read(&self, node: &Node) -> [u64; NAMES.len()] {
        let [commits, opens, reads, tasks] =
            [&self.commits, &self.opens, &self.reads, &self.tasks].map(|count| count.load(Relaxed));
        let stats = node.runtime().stats();
        [commits, opens, reads, stats.activated, stats.turns, tasks]
    }
}

macro_rules! counted {
    ($count:ident: $method:ident $(<$a:lifetime>)? ($($name:ident: $ty:ty),*) -> $life:lifetime $answer:ty) => {
        fn $method $(<$a>)? (&$($a)? self, $($name: $ty),*) -> BoxFuture<$life, Result<$answer, StoreError>> {
            self.$count.fetch_add(1, Relaxed);
            self.store.$method($($name),*)
        }
    };
}

impl StateStore for Counters {
    counted!(commits: save<'a>(write: Write<'a>, value: Bytes) -> 'a Version);
    counted!(commits: clear<'a>(write: Write<'a>) -> 'a Version);
    counted!(commits: commit(commit: Commit) -> '_ ());
    counted!(opens: open<'a>(grain: &'a GrainId, slot: &'a str, token: Token) -> 'a Stored);
    counted!(opens: open_shard<'a>(ty: &'a GrainType, shard: ShardId, grant: Grant, by: SessionId) -> 'a ());
    counted!(reads: load<'a>(grain: &'a GrainId, slot: &'a str, shard: ShardId, token: Token) -> 'a Stored);
    counted!(reads: look<'a>(grain: &'a GrainId, slot: &'a str) -> 'a Stored);
    counted!(reads: rows(range: RowRange) -> '_ RowPage);
    counted!(reads: inbox<'a>(grain: &'a GrainId, from: MessageId, limit: usize) -> 'a Page<Incoming>);
    counted!(reads: due<'a>(now_ms: u64, after: Option<&'a GrainId>, limit: usize) -> 'a Page<GrainId>);
    counted!(reads: slots<'a>(ty: &'a GrainType) -> 'a Vec<String>);
    counted!(reads: scan(scan: Scan) -> '_ Page<Scanned>);

    fn has_tables(&self) -> bool {
        true
    }
}

struct CountedTasks(Arc<dyn Spawner>, Arc<Counters>);

impl Spawner for CountedTasks {
    fn spawn(&self, name: &'static str, task: BoxFuture<'static, ()>) {
        self.1.tasks.fetch_add(1, Relaxed);
        self.0.spawn(name, task);
    }

    fn spawn_blocking(&self, name: &'static str, work: Box<dyn FnOnce() + Send>) {
        self.1.tasks.fetch_add(1, Relaxed);
        self.0.spawn_blocking(name, work);
    }

    fn is_elsewhere(&self) -> bool {
        self.0.is_elsewhere()
    }

    fn within(&self, work: &mut dyn FnMut()) {
        self.0.within(work);
    }
}
