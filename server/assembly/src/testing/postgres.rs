//! A test's own schema in PostgreSQL.
//!
//! The store runs on a thread with real time and real sockets. A paused clock stands still while a request is under
//! way, so a slow database ends no session and no deadline.

use std::sync::{Arc, Weak, mpsc};

use bytes::Bytes;
use millet_core::{
    BoxFuture, GrainId, GrainType, Grant, MemoryStore, SessionId, ShardId,
    store::{
        Change, Commit, Incoming, MessageId, Page, Part, RowPage, RowRange, Scan, Scanned, StateStore,
        StoreError, Stored, Token, Version, Write,
        index::{IndexAnswer, IndexRequest},
    },
    world::Spawner,
};
use millet_postgres::{Error, PostgresStore, Settings};
use millet_world::{World, in_process};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::store::Backing;
use crate::{
    StartError,
    node::database::postgres::{deps, refused},
};

/// Dropping the schema can deadlock with a statement that the server still runs.
const DROP_ATTEMPTS: usize = 3;

type Answer<'a, T> = BoxFuture<'a, Result<T, StoreError>>;

/// Makes a schema with a new name, whatever schema the URL names.
pub(super) async fn new_schema(url: &str) -> Result<Backing, StartError> {
    let world = World::here();
    let schema = format!("millet_test_{:016x}", world.entropy.next_u64());
    let settings =
        Settings::parse(url).and_then(|settings| settings.with_schema(&schema)).map_err(refused)?;
    let brake = ClockBrake { tasks: world.io.clone(), held: Mutex::default() };
    let _held = brake.hold();

    let (stop, (opened, opening), (running, ended)) =
        (CancellationToken::new(), oneshot::channel(), mpsc::channel());
    let serving = Box::pin(serve(settings, brake, opened, stop.clone()));
    let thread = world.threads.run("millet-database", serving, Box::new(move || drop(running)));
    thread.map_err(|source| StartError::System { what: "the database's thread", source })?;
    let guard = Box::new(SchemaGuard { stop, ended: Mutex::new(ended) });
    let store = opening.await.expect("the thread answers before it ends").map_err(refused)?;
    Ok(Backing { store: Arc::new(store), _guard: guard })
}

/// Owns the store until `stop`, and then drops the schema.
async fn serve(
    settings: Settings,
    brake: ClockBrake,
    opened: oneshot::Sender<Result<ThreadStore, Error>>,
    stop: CancellationToken,
) {
    let world = World::here();
    if let Err(error) = millet_postgres::check(&settings, &deps(&world)).await {
        return drop(opened.send(Err(error)));
    }
    let (process, life) = in_process::process(&world);
    let store = PostgresStore::new(settings.clone(), deps(&process), Arc::new(MemoryStore::new()));
    store.set_cluster("test");
    let handle = ThreadStore { store: Arc::downgrade(&store), tasks: process.io, brake };
    let connected = store.connect().await;
    drop(opened.send(connected.map(|_| handle)));

    stop.cancelled().await;
    drop((life, store));
    for attempt in 1..=DROP_ATTEMPTS {
        let Err(error) = millet_postgres::drop_schema(&settings, &deps(&world)).await else { return };
        tracing::warn!(database = settings.name(), attempt, %error, "a test's schema was not dropped");
    }
}

/// Dropping it blocks until the schema is dropped, because the test's process may end next.
struct SchemaGuard {
    stop: CancellationToken,
    ended: Mutex<mpsc::Receiver<()>>,
}

impl Drop for SchemaGuard {
    fn drop(&mut self) {
        self.stop.cancel();
        let _disconnected = self.ended.get_mut().recv();
    }
}

/// Tokio does not advance a paused clock while a blocking task runs. All holders share one such task.
struct ClockBrake {
    /// The test's runtime.
    tasks: Arc<dyn Spawner>,
    held: Mutex<Weak<mpsc::Sender<()>>>,
}

impl ClockBrake {
    /// The clock stands still until the result is dropped.
    fn hold(&self) -> Arc<mpsc::Sender<()>> {
        let mut held = self.held.lock();
        held.upgrade().unwrap_or_else(|| {
            let (sender, released) = mpsc::channel();
            self.tasks.spawn_blocking("clock brake", Box::new(move || released.recv().unwrap_or(())));
            let sender = Arc::new(sender);
            *held = Arc::downgrade(&sender);
            sender
        })
    }
}

/// Passes requests to the store's thread. A request goes on when its node crashes, as one on the wire would.
struct ThreadStore {
    /// Weak, so that a reference that outlives the cluster keeps no connection open.
    store: Weak<PostgresStore>,
    tasks: Arc<dyn Spawner>,
    brake: ClockBrake,
}

impl ThreadStore {
    fn run<T, F>(&self, request: impl FnOnce(Arc<PostgresStore>) -> F + Send + 'static) -> Answer<'_, T>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, StoreError>> + Send + 'static,
    {
        Box::pin(async move {
            let gone = || StoreError::Unavailable("the test's cluster has dropped its schema".into());
            let request = request(self.store.upgrade().ok_or_else(gone)?);
            let (held, (answer, answered)) = (self.brake.hold(), oneshot::channel());
            let task = async move {
                drop(answer.send(request.await));
                drop(held);
            };
            self.tasks.spawn("database request", Box::pin(task));
            answered.await.map_err(|_| gone())?
        })
    }
}

impl StateStore for ThreadStore {
    fn open<'a>(&'a self, grain: &'a GrainId, slot: &'a str, token: Token) -> Answer<'a, Stored> {
        let (grain, slot) = (grain.clone(), slot.to_owned());
        self.run(move |store| async move { store.open(&grain, &slot, token).await })
    }

    fn open_shard<'a>(
        &'a self,
        ty: &'a GrainType,
        shard: ShardId,
        grant: Grant,
        session: SessionId,
    ) -> Answer<'a, ()> {
        let ty = ty.clone();
        self.run(move |store| async move { store.open_shard(&ty, shard, grant, session).await })
    }

    fn load<'a>(
        &'a self,
        grain: &'a GrainId,
        slot: &'a str,
        shard: ShardId,
        token: Token,
    ) -> Answer<'a, Stored> {
        let (grain, slot) = (grain.clone(), slot.to_owned());
        self.run(move |store| async move { store.load(&grain, &slot, shard, token).await })
    }

    fn save<'a>(&'a self, write: Write<'a>, value: Bytes) -> Answer<'a, Version> {
        let part = Part::new(write, Change::Save(value.clone()));
        self.run(move |store| async move { store.save(part.write(), value).await })
    }

    fn clear<'a>(&'a self, write: Write<'a>) -> Answer<'a, Version> {
        let part = Part::new(write, Change::Clear);
        self.run(move |store| async move { store.clear(part.write()).await })
    }

    fn commit(&self, commit: Commit) -> Answer<'_, ()> {
        self.run(move |store| async move { store.commit(commit).await })
    }

    fn basis(&self, write: Write<'_>) -> u64 {
        self.store.upgrade().map_or(0, |store| store.basis(write))
    }

    fn has_tables(&self) -> bool {
        true
    }

    fn rows(&self, range: RowRange) -> Answer<'_, RowPage> {
        self.run(move |store| async move { store.rows(range).await })
    }

    fn inbox<'a>(&'a self, grain: &'a GrainId, from: MessageId, limit: usize) -> Answer<'a, Page<Incoming>> {
        let grain = grain.clone();
        self.run(move |store| async move { store.inbox(&grain, from, limit).await })
    }

    fn due<'a>(&'a self, now_ms: u64, after: Option<&'a GrainId>, limit: usize) -> Answer<'a, Page<GrainId>> {
        let after = after.cloned();
        self.run(move |store| async move { store.due(now_ms, after.as_ref(), limit).await })
    }

    fn parked<'a>(&'a self, after: Option<&'a GrainId>, limit: usize) -> Answer<'a, Page<GrainId>> {
        let after = after.cloned();
        self.run(move |store| async move { store.parked(after.as_ref(), limit).await })
    }

    fn slots<'a>(&'a self, ty: &'a GrainType) -> Answer<'a, Vec<String>> {
        let ty = ty.clone();
        self.run(move |store| async move { store.slots(&ty).await })
    }

    fn scan(&self, scan: Scan) -> Answer<'_, Page<Scanned>> {
        self.run(move |store| async move { store.scan(scan).await })
    }

    fn index(&self, request: IndexRequest) -> Answer<'_, IndexAnswer> {
        self.run(move |store| async move { store.index(request).await })
    }
}
