//! The way from each node of a test to their store. It delays, fails and traps requests, and crashes nodes.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use millet_core::{
    BoxFuture, GrainId, GrainType, Grant, SessionId, ShardId,
    store::{
        Change, Commit, Incoming, MessageId, Page, Part, RowPage, RowRange, Scan, Scanned, StateStore,
        StoreError, Stored, Token, Version, Write,
        index::{IndexAnswer, IndexRequest},
    },
    world::Spawner,
};
use millet_directory::Directory;
use parking_lot::Mutex;
use tokio::{
    sync::oneshot,
    time::{sleep, timeout},
};
use tokio_util::sync::DropGuard;

use super::{
    fault::{CrashAt, StoreFault},
    trap::{Armed, TrappedWrite},
};

/// A store in place of the one in memory.
pub(super) struct Backing {
    pub(super) store: Arc<dyn StateStore>,
    /// Dropping it removes the store's data.
    pub(super) _guard: Box<dyn Send + Sync>,
}

/// What the nodes of a cluster share.
pub(super) struct Faults {
    pub(super) store: Arc<dyn StateStore>,
    /// Its tasks outlive every node.
    pub(super) tasks: Arc<dyn Spawner>,
    /// This long after a crash, other nodes have taken over.
    pub(super) failover: Duration,
    pub(super) state: Mutex<State>,
}

#[derive(Default)]
pub(super) struct State {
    /// The nodes that run, by number. The guard ends a node's tasks.
    pub(super) lives: BTreeMap<usize, (DropGuard, Weak<Directory>)>,
    pub(super) traps: Vec<Arc<Armed>>,
    pub(super) delay: Duration,
    pub(super) is_down: bool,
    /// The late writes of crashed nodes. Each goes on when its sender is dropped.
    late: Vec<(Vec<Part>, oneshot::Sender<()>)>,
}

/// The store as one node reaches it.
#[derive(Clone)]
pub(super) struct NodeStore {
    pub(super) node: usize,
    pub(super) faults: Arc<Faults>,
}

enum Request {
    One(Box<Part>),
    Commit(Commit),
}

impl Faults {
    /// Ends a node's tasks where they stand, if it runs.
    pub(super) fn crash(&self, node: usize) {
        let Some((_life, directory)) = self.state.lock().lives.remove(&node) else { return };
        // A test may still hold a reference from it, by which an idle grain would run on the test's own stack.
        directory.upgrade().and_then(|directory| directory.session()).inspect(|session| session.end());
    }

    /// The way of every request.
    async fn reach(&self) -> Result<(), StoreError> {
        let delay = self.state.lock().delay;
        if !delay.is_zero() {
            sleep(delay).await;
        }
        match self.state.lock().is_down {
            true => Err(StoreError::Unavailable("the test has taken the store down".into())),
            false => Ok(()),
        }
    }

    fn note_load(&self, grain: &GrainId, slot: &str) {
        let is_loaded = |part: &Part| part.write().grain == grain && part.write().slot == slot;
        self.state.lock().late.retain(|(parts, _)| !parts.iter().any(is_loaded));
    }
}

impl Request {
    fn parts(&self) -> &[Part] {
        match self {
            Self::One(part) => std::slice::from_ref(part),
            Self::Commit(commit) => commit.parts(),
        }
    }

    /// A commit has no version of its own, and gives 0.
    async fn apply(self, store: &dyn StateStore) -> Result<Version, StoreError> {
        match self {
            Self::One(part) => match part.value() {
                Some(value) => store.save(part.write(), value.clone()).await,
                None => store.clear(part.write()).await,
            },
            Self::Commit(commit) => store.commit(commit).await.map(|()| Version(0)),
        }
    }
}

impl NodeStore {
    async fn write(&self, request: Request) -> Result<Version, StoreError> {
        self.faults.reach().await?;
        let Some((trap, hit)) = self.find_trap(&request) else {
            return request.apply(&*self.faults.store).await;
        };
        let (answer, answered) = oneshot::channel();
        let (store, armed) = (self.clone(), trap.clone());
        self.faults.tasks.spawn(
            "trapped write",
            Box::pin(async move {
                let stored = store.deliver(&armed, request).await;
                armed.note_stored(hit, stored.clone().map(drop));
                drop(answer.send(stored));
            }),
        );
        if trap.fault == StoreFault::TimeOut {
            return Err(lost());
        }
        let stored = answered.await.unwrap_or_else(|_| Err(lost()));
        match trap.fault {
            StoreFault::LoseAnswer => return Err(lost()),
            StoreFault::HoldAnswer => trap.released.cancelled().await,
            StoreFault::Crash(CrashAt::After) => {
                let Self { node, faults } = self.clone();
                self.faults.tasks.spawn("crash", Box::pin(async move { faults.crash(node) }));
            }
            _ => {}
        }
        stored
    }

    /// The oldest trap that takes the request. Later ones do not count it.
    fn find_trap(&self, request: &Request) -> Option<(Arc<Armed>, usize)> {
        let mut grains: Vec<_> = request.parts().iter().map(|part| part.write().grain.clone()).collect();
        grains.sort();
        grains.dedup();
        let (write, mut state) = (TrappedWrite { node: self.node, grains }, self.faults.state.lock());
        state.traps.retain(|trap| !trap.released.is_cancelled());
        state.traps.iter().find_map(|trap| Some((trap.clone(), trap.catch(&write, request.parts())?)))
    }

    /// The way of a trapped write to the store.
    async fn deliver(&self, trap: &Armed, request: Request) -> Result<Version, StoreError> {
        let Self { node, faults } = self;
        match &trap.fault {
            StoreFault::Refuse(error) => return Err(error.clone()),
            StoreFault::LoseRequest => return Err(lost()),
            StoreFault::LoseAnswer | StoreFault::HoldAnswer | StoreFault::Crash(CrashAt::After) => {}
            StoreFault::Delay(time) => sleep(*time).await,
            StoreFault::Hold | StoreFault::TimeOut => trap.released.cancelled().await,
            StoreFault::Crash(CrashAt::Before) => {
                faults.crash(*node);
                return Err(lost());
            }
            StoreFault::Crash(CrashAt::During) => faults.crash(*node),
            StoreFault::Crash(CrashAt::Other(other)) => faults.crash(*other),
            StoreFault::Crash(CrashAt::Late) => {
                let (waits, loaded) = oneshot::channel();
                faults.state.lock().late.push((request.parts().to_vec(), waits));
                faults.crash(*node);
                let _loaded_or_not = timeout(faults.failover, loaded).await;
            }
        }
        request.apply(&*faults.store).await
    }
}

fn lost() -> StoreError {
    StoreError::Unknown("the test has cut the way to the store".into())
}

/// A method of `StateStore` that no trap takes.
macro_rules! untrapped {
    ($method:ident<$a:lifetime>($($name:ident: $ty:ty),*) -> $answer:ty $(, loads $grain:ident $slot:ident)?) => {
        fn $method<$a>(&$a self, $($name: $ty),*) -> BoxFuture<$a, Result<$answer, StoreError>> {
            Box::pin(async move {
                self.faults.reach().await?;
                self.faults.store.$method($($name),*).await $(.inspect(|_| self.faults.note_load($grain, $slot)))?
            })
        }
    };
}

#[deny(clippy::missing_trait_methods)]
impl StateStore for NodeStore {
    fn save<'a>(&'a self, write: Write<'a>, value: Bytes) -> BoxFuture<'a, Result<Version, StoreError>> {
        Box::pin(self.write(Request::One(Part::new(write, Change::Save(value)).into())))
    }

    fn save_listed<'a>(
        &'a self,
        write: Write<'a>,
        value: Bytes,
        entries: millet_core::store::listing::Brought,
    ) -> BoxFuture<'a, Result<Version, StoreError>> {
        let part = Part::new(write, Change::Save(value)).with_rows(vec![entries.into_row()]);
        Box::pin(async move { self.commit(Commit::new(vec![part])?).await.map(|()| write.version.next()) })
    }

    fn clear<'a>(&'a self, write: Write<'a>) -> BoxFuture<'a, Result<Version, StoreError>> {
        Box::pin(self.write(Request::One(Part::new(write, Change::Clear).into())))
    }

    fn commit(&self, commit: Commit) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async { self.write(Request::Commit(commit)).await.map(drop) })
    }

    fn basis(&self, write: Write<'_>) -> u64 {
        self.faults.store.basis(write)
    }

    fn has_tables(&self) -> bool {
        self.faults.store.has_tables()
    }

    /// They would bypass the test's faults.
    fn shortcuts(&self) -> Option<&dyn millet_core::store::start::Shortcuts> {
        None
    }

    untrapped!(open<'a>(grain: &'a GrainId, slot: &'a str, token: Token) -> Stored, loads grain slot);
    untrapped!(load<'a>(grain: &'a GrainId, slot: &'a str, shard: ShardId, token: Token) -> Stored, loads grain slot);
    untrapped!(open_shard<'a>(ty: &'a GrainType, shard: ShardId, grant: Grant, session: SessionId) -> ());
    untrapped!(look<'a>(grain: &'a GrainId, slot: &'a str) -> Stored);
    untrapped!(rows<'a>(range: RowRange) -> RowPage);
    untrapped!(inbox<'a>(grain: &'a GrainId, from: MessageId, limit: usize) -> Page<Incoming>);
    untrapped!(due<'a>(now_ms: u64, after: Option<&'a GrainId>, limit: usize) -> Page<GrainId>);
    untrapped!(parked<'a>(after: Option<&'a GrainId>, limit: usize) -> Page<GrainId>);
    untrapped!(slots<'a>(ty: &'a GrainType) -> Vec<String>);
    untrapped!(scan<'a>(scan: Scan) -> Page<Scanned>);
    untrapped!(index<'a>(request: IndexRequest) -> IndexAnswer);
}
