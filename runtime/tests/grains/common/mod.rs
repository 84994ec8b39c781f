//! What the runtime's tests share: a hand-written service as `stub-gen` would write it, a grain whose
//! turns are closures, a directory in memory, a clock that runs and can be pushed forward.
#![allow(dead_code, unused_imports, reason = "each test binary uses a part of it")]

mod kinds;
mod owners;
mod probe;
mod store;

use std::{
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicU64, Ordering},
        mpsc,
    },
    time::Duration,
};

use bytes::Bytes;
use millet_core::{BootTime, Chain, Clock, Envelope, GrainId, GrainType, MethodId, RequestId};
use millet_runtime::{GrainFilter, GrainPhase, Runtime, RuntimeBuilder, RuntimeDeps};
use millet_testkit::{SeededEntropy, TokioSpawner, until_async};
use tokio::{sync::Notify, task::JoinHandle, time::Instant};

pub use kinds::{A, B, Kept, Stub};
pub use owners::{FakeOwners, TTL};
pub use probe::{
    Add, Do, Get, Heard, Hooks, Kind, Look, Msg, Probe, ProbeRef, Relay, Service, States, boxed, kind,
};
pub use store::FlakyStore;

/// Longer than anything here takes when it works.
pub const LONG: Duration = Duration::from_secs(10);

/// A clock that runs, and jumps when told. It follows tokio's clock, so a test that depends on a short deadline or
/// interval uses `start_paused`: time then passes only while every task waits.
pub struct LiveClock {
    start: Instant,
    skipped_ns: AtomicU64,
    stopped_after: OnceLock<Duration>,
    pub reads: AtomicU64,
}

impl LiveClock {
    pub fn new() -> Arc<Self> {
        Arc::new(Self {
            start: Instant::now(),
            skipped_ns: AtomicU64::new(1_000_000_000_000),
            stopped_after: OnceLock::new(),
            reads: AtomicU64::new(0),
        })
    }
    /// From now on it only jumps, so every turn is short however busy the machine is.
    pub fn stop(&self) {
        self.stopped_after.get_or_init(|| self.start.elapsed());
    }
    pub fn skip(&self, d: Duration) {
        self.skipped_ns.fetch_add(u64::try_from(d.as_nanos()).expect("short"), Ordering::SeqCst);
    }
}

impl Clock for LiveClock {
    fn boottime(&self) -> BootTime {
        self.reads.fetch_add(1, Ordering::Relaxed);
        let ran = self.stopped_after.get().copied().unwrap_or_else(|| self.start.elapsed());
        let ran = u64::try_from(ran.as_nanos()).expect("short");
        BootTime(self.skipped_ns.load(Ordering::SeqCst) + ran)
    }
    fn monotonic(&self) -> Duration {
        Duration::from_nanos(self.boottime().0)
    }
    fn wall_ms(&self) -> u64 {
        1_793_500_000_000
    }
}

/// Code that a test has run once, in the middle of a synchronous step.
#[derive(Default)]
pub struct Interlude(parking_lot::Mutex<Option<Box<dyn FnOnce() + Send>>>);

impl Interlude {
    pub fn set(&self, code: impl FnOnce() + Send + 'static) {
        *self.0.lock() = Some(Box::new(code));
    }
    pub fn run(&self) {
        let code = self.0.lock().take();
        code.into_iter().for_each(|code| code());
    }
}

/// A runtime, and everything that a test pushes.
pub struct Bench {
    pub clock: Arc<LiveClock>,
    pub owners: Arc<FakeOwners>,
    pub store: Arc<FlakyStore>,
    pub hooks: Arc<Hooks>,
    pub runtime: Arc<Runtime>,
}

impl Bench {
    /// Hosts the grains that `add` registers.
    pub fn new(add: impl FnOnce(RuntimeBuilder) -> RuntimeBuilder) -> Self {
        Self::with_store(Arc::new(FlakyStore::default()), add)
    }

    pub fn with_store(store: Arc<FlakyStore>, add: impl FnOnce(RuntimeBuilder) -> RuntimeBuilder) -> Self {
        let clock = LiveClock::new();
        let owners = FakeOwners::new(clock.clone());
        let hooks = Arc::new(Hooks::default());
        let deps = RuntimeDeps {
            clock: clock.clone(),
            spawner: Arc::new(TokioSpawner::current()),
            entropy: Arc::new(SeededEntropy::new(7)),
        };
        let builder = RuntimeBuilder::new(deps).resource(hooks.clone()).store("default", store.clone());
        let runtime = add(builder).build(owners.clone()).expect("a good set of grains");
        owners.serve(&runtime);
        Self { clock, owners, store, hooks, runtime }
    }

    pub fn of<K: Kind>() -> Self {
        Self::new(|b| b.grain::<Probe<K>>())
    }

    pub fn get<K: Kind>(&self, key: u64) -> ProbeRef<K> {
        self.runtime.get::<Service<K>>(key)
    }
}

/// So many short turns let a method run on its caller's stack.
pub const SHORT_TURNS: u64 = 64;

pub fn grain<K: Kind>(key: u64) -> GrainId {
    GrainId::new(GrainType::new(K::NAME).expect("a good name"), key)
}

/// A turn of grain 1 that tells when it has begun (the first notify), and waits to be released (the second).
pub fn waiting<K: Kind>(
    bench: &Bench,
) -> (Arc<Notify>, Arc<Notify>, impl Future<Output = Heard> + Send + use<K>) {
    let (entered, release) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let (e, r) = (entered.clone(), release.clone());
    // The caller may first look at its deadline after a freeze has moved the clock.
    let turn = bench.get::<K>(1).with_deadline(TTL + LONG).run(move |_, _| {
        boxed(async move {
            e.notify_one();
            r.notified().await;
            Ok(0)
        })
    });
    (entered, release, turn)
}

/// Starts one, and returns when it has begun.
pub async fn hold<K: Kind>(bench: &Bench) -> (Arc<Notify>, JoinHandle<Heard>) {
    let (entered, release, turn) = waiting::<K>(bench);
    let turn = tokio::spawn(turn);
    entered.notified().await;
    (release, turn)
}

/// Grain 1 begins blocking work, which lasts until it is told to end.
pub async fn begin_blocking<K: Kind>(bench: &Bench) -> mpsc::Sender<()> {
    let (release, blocked) = mpsc::channel();
    let blocked = Mutex::new(blocked);
    let starts = bench.get::<K>(1).run(move |_, ctx| {
        let work = move || blocked.lock().expect("no panic").recv().is_ok();
        let began = ctx.spawn_blocking(work, |_, _, _| ());
        boxed(async move { Ok(i64::from(began)) })
    });
    assert_eq!(starts.await, Ok(1));
    release
}

/// The one activation ends, and waits for its work.
pub async fn until_it_ends(bench: &Bench) {
    let ending = async || {
        let rows = bench.runtime.page(&GrainFilter::default(), None, 10).await.rows;
        rows.first().is_some_and(|row| row.phase == GrainPhase::Draining)
    };
    until_async("it waits for its work", ending, LONG).await;
}

/// A call in wire form, with an integer argument.
pub fn envelope<K: Kind>(key: u64, method: &str, arg: i64) -> Envelope {
    Envelope {
        target: grain::<K>(key),
        method: MethodId::of(method),
        args: Bytes::copy_from_slice(&arg.to_le_bytes()),
        request: RequestId(77),
        deadline: BootTime::NEVER,
        chain: Chain(None),
        sender: None,
        grant: None,
        one_way: false,
        context: Arc::default(),
    }
}
