//! Stores on real sockets, and short ways to write to them.

use std::{
    fmt::Debug,
    hash::{BuildHasher as _, RandomState},
    process::Command,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use millet_core::{
    BootTime, Clock, Epoch, GrainId, GrainType, Grant, MemoryStore, SessionId, ShardId,
    store::{Change, Commit, Database as _, Part, Severity, StateStore, StoreError, Token, Version, Write},
};
use millet_postgres::{Deps, PostgresStore, Settings, Socket, drop_schema};
use millet_test_postgres::Server;
use millet_testkit::{SeededEntropy, SimDisk, TokioSpawner, process::said, skip, until_ok};

pub const PATIENCE: Duration = Duration::from_secs(90);
pub const SHARD: ShardId = ShardId(3);

struct RealClock(Instant);

impl Clock for RealClock {
    fn boottime(&self) -> BootTime {
        BootTime(0).after(self.monotonic())
    }
    fn monotonic(&self) -> Duration {
        self.0.elapsed()
    }
    fn wall_ms(&self) -> u64 {
        0
    }
}

/// The server of `MILLET_TEST_POSTGRES`, or a new one.
pub struct AnyServer {
    url: String,
    own: Option<Server>,
    schemas: Mutex<Vec<String>>,
}

impl AnyServer {
    pub fn find() -> Option<Self> {
        let (url, own) = match std::env::var("MILLET_TEST_POSTGRES") {
            Ok(url) => (url, None),
            Err(_) => Server::start().map(|server| (server.url(), Some(server)))?,
        };
        Some(Self { url, own, schemas: Mutex::default() })
    }

    pub fn new_schema(&self) -> String {
        let url = new_schema(&self.url);
        self.schemas.lock().expect("no panic").push(url.clone());
        url
    }

    pub async fn clean(self) {
        for url in self.schemas.into_inner().expect("no panic").iter().filter(|_| self.own.is_none()) {
            drop_schema(&settings(url), &deps()).await.expect("it is ours");
        }
    }
}

pub fn new_schema(url: &str) -> String {
    format!(
        "{url}{}schema=test_{:x}",
        if url.contains('?') { '&' } else { '?' },
        RandomState::new().hash_one(0)
    )
}

pub fn settings(url: &str) -> Settings {
    Settings::parse(url).expect("a good URL")
}

pub fn deps() -> Deps {
    Deps {
        dial: Arc::new(|address| {
            Box::pin(async move {
                let socket = tokio::net::TcpStream::connect(address).await?;
                socket.set_nodelay(true)?;
                Ok(Box::new(socket) as Box<dyn Socket>)
            })
        }),
        disk: Arc::new(SimDisk::new()),
        spawner: Arc::new(TokioSpawner::current()),
        clock: Arc::new(RealClock(Instant::now())),
        entropy: Arc::new(SeededEntropy::new(RandomState::new().hash_one(0))),
    }
}

/// A cluster whose name begins with "one" has the generation of [`token`]. Others are younger.
pub fn node(url: &str, cluster: &str, built_in: &Arc<MemoryStore>, deps: Deps) -> Arc<PostgresStore> {
    let store = PostgresStore::new(settings(url), deps, built_in.clone());
    store.set_cluster(cluster);
    let generation = if cluster.starts_with("one") { 1 } else { 2 };
    store.set_generation(move || Some(generation));
    store
}

/// A node of the cluster "one", whose built-in store is empty.
pub fn store(url: &str) -> Arc<PostgresStore> {
    node(url, "one", &Arc::default(), deps())
}

pub fn ty() -> GrainType {
    GrainType::new("game.Player").expect("a good name")
}

pub fn grain(key: u64) -> GrainId {
    GrainId::new(ty(), key)
}

/// Grant, session and activation all have this number.
pub fn token(number: u32) -> Token {
    let grant = Grant { generation: 1, index: number.into() };
    Token { epoch: Epoch { grant, activation: number }, session: SessionId(number.into()) }
}

pub fn write(grain: &GrainId, owner: u32, version: u64) -> Write<'_> {
    Write { grain, slot: "wallet", shard: Some(SHARD), token: token(owner), version: Version(version) }
}

pub fn part(key: u64, owner: u32, version: u64, value: impl AsRef<[u8]>) -> Part {
    Part::new(write(&grain(key), owner, version), Change::Save(value.as_ref().to_vec().into()))
}

pub async fn commit(store: &Arc<impl StateStore>, part: Part) -> Result<(), StoreError> {
    store.commit(Commit::new(vec![part])?).await
}

pub async fn open_shard(store: &Arc<impl StateStore>, owner: u32) -> Result<(), StoreError> {
    store.open_shard(&ty(), SHARD, token(owner).epoch.grant, token(owner).session).await
}

/// The stored text; empty if there is none.
pub async fn value(store: &Arc<impl StateStore>, key: u64) -> String {
    let stored = store.look(&grain(key), "wallet").await.expect("readable");
    String::from_utf8_lossy(&stored.value.unwrap_or_default()).into()
}

/// Asserts that the answer is an error whose debug form has this text.
#[track_caller]
pub fn refused(answer: Result<impl Debug, impl Debug>, text: &str) {
    assert!(answer.is_err() && format!("{answer:?}").contains(text), "expected {text}, got {answer:?}");
}

pub async fn verdict(store: &PostgresStore, subject: &str) -> Option<Severity> {
    store.status().await.findings.iter().find(|it| it.subject == subject).map(|it| it.severity)
}

/// The texts of all findings on a subject, a line for each.
pub async fn told(store: &PostgresStore, subject: &str) -> String {
    store
        .status()
        .await
        .findings
        .into_iter()
        .filter(|it| it.subject == subject)
        .map(|it| it.text + "\n")
        .collect()
}

/// Waits until the store serves. Returns its counts of resets and losses.
pub async fn recovered(store: &PostgresStore) -> (u64, u64) {
    until_ok("the store serves", async || store.connect().await, PATIENCE).await;
    (*store.resets().borrow(), store.stats().losses)
}

/// A node behind a name, and a function that leads the name's new connections to another server.
pub fn store_by_name(server: &Server) -> (Arc<PostgresStore>, impl Fn(&Server) + use<>) {
    let address = Arc::new(Mutex::new(server.address().to_owned()));
    let (dial, named) = (deps().dial, address.clone());
    let deps = Deps { dial: Arc::new(move |_| dial(named.lock().expect("no panic").clone())), ..deps() };
    let lead_to = move |server: &Server| *address.lock().expect("no panic") = server.address().into();
    (node(&server.url(), "one", &Arc::default(), deps), lead_to)
}

/// A server with the schema that the release 6bfb1ff8 has written, as that of the cluster "one".
pub fn released_server() -> Option<Server> {
    const ARCHIVE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../compat/released/6bfb1ff8-kit.tar.xz");
    let server = Server::start()?;
    let Ok(dump) = said(Command::new("tar").args(["-xJOf", ARCHIVE, "kit/postgres.sql"])) else {
        skip("a test of the released schema", "tar and xz");
        return None;
    };
    server.sql(&dump);
    server.sql("update millet.owner set cluster = 'one', oldest_session = 0");
    Some(server)
}
