//! Turns that block their threads. Each test has a process of its own, because a node that hangs aborts it (R26).

use std::{
    os::unix::process::ExitStatusExt as _,
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use millet::{NodeBuilder, config::Config, prelude::*};
use millet_core::limits::WATCHDOG;
use millet_testkit::{
    process::{Process, piped},
    until_async, until_ok,
};
use parking_lot::{Condvar, Mutex};

use crate::cluster::{Cluster, CounterService, LIMIT, builder, counter, settings};

static DRIVER_HANGS: Mutex<bool> = Mutex::new(true);
static DRIVER_RETURNS: Condvar = Condvar::new();
static QUERIES: AtomicUsize = AtomicUsize::new(0);

/// Stands for a synchronous database driver.
fn query() {
    // The task that is next on a node's first thread would stay held up with it, and may be a connection. That is a known
    // limit (docs/operate/stuck-turn.md), so an empty task takes that place.
    drop(tokio::spawn(async {}));
    QUERIES.fetch_add(1, Ordering::Relaxed);
    DRIVER_RETURNS.wait_while(&mut DRIVER_HANGS.lock(), |hangs| *hangs);
}

struct Ledger;

impl Grain for Ledger {
    type Service = LedgerService;
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "test.Ledger", key = int)]
impl Ledger {
    async fn open(&self, _ctx: &Ctx<Self>) {}

    /// Queries at once, after an await, in a timer, or in spawned work.
    async fn book(&mut self, ctx: &Ctx<Self>, way: u64) {
        match way % 4 {
            0 => query(),
            1 => {
                tokio::task::yield_now().await;
                query();
            }
            2 => _ = ctx.timer(Duration::ZERO, None, |_, _| Box::pin(async { query() })),
            _ => _ = ctx.spawn(async { query() }, |_, _, ()| {}),
        }
    }

    /// Queries in tasks that Millet has not started, and cannot isolate.
    async fn book_in_own_tasks(&mut self, _ctx: &Ctx<Self>) {
        (0..8).for_each(|_| drop(tokio::spawn(async { query() })));
    }
}

fn with_one_thread(mut config: Config) -> NodeBuilder {
    config.node.worker_threads = 1;
    builder(config).grain::<Ledger>()
}

#[tokio::test]
async fn a_driver_that_hangs_in_many_grains_ends_no_node_and_stops_no_other_type() {
    const GRAINS: u64 = 120;
    // On each node the one worker, and the threads of one type.
    const THREADS: usize = 3 * (1 + 16);
    if millet_testkit::ran_in_own_process() {
        return;
    }
    let cluster = Cluster::of(with_one_thread).await;
    let nodes = &cluster.nodes;
    let sessions = || nodes.iter().map(|node| node.directory().living_session()).collect::<Vec<_>>();
    let (before, ledger) = (sessions(), |key| nodes[0].get::<LedgerService>(key));
    let open = async |key| {
        // A grain is activated at its first caller.
        for node in [&nodes[key as usize % 3], &nodes[0]] {
            until_ok("it is active", async || node.get::<LedgerService>(key).open().await, LIMIT).await;
        }
    };
    futures::future::join_all((0..GRAINS).map(open)).await;
    for key in 0..GRAINS {
        ledger(key).tell::<ledger::Book>(ledger::BookArgs { way: key }).expect("sent");
    }
    let queries = || QUERIES.load(Ordering::Relaxed);
    until_async("the driver hangs on every node", async || queries() >= THREADS, LIMIT).await;

    // Messages expire also where the turn before them has no thread yet (G6). That outlasts the watchdog.
    for way in (0..GRAINS).step_by(4) {
        let grain = (*ledger(way)).clone().with_deadline(WATCHDOG);
        grain.tell::<ledger::Book>(ledger::BookArgs { way }).expect("sent");
    }
    let expired = || nodes.iter().map(|node| node.runtime().stats().expired).sum::<u64>();
    until_async("they have expired", async || expired() >= GRAINS / 4, LIMIT).await;

    // Each counter is activated on another node, and called from all.
    for first in 0..3 {
        for n in 0..3 {
            let counter = nodes[(first + n) % 3].get::<CounterService>(first as u64);
            let patient = (*counter).clone().with_deadline(LIMIT);
            assert_eq!(patient.call::<counter::Add>(counter::AddArgs { n: 1 }).await, Ok(n as u64 + 1));
        }
    }
    assert_eq!((queries(), sessions()), (THREADS, before));

    *DRIVER_HANGS.lock() = false;
    DRIVER_RETURNS.notify_all();
    for key in 0..GRAINS {
        until_ok("the grain answers again", async || ledger(key).book(0).await, LIMIT).await;
    }
    cluster.end().await;
}

#[tokio::test]
async fn r26_a_node_whose_spare_hangs_too_follows_the_watch_until_it_aborts() {
    const DIR: &str = "HANGING_NODE_DIR";
    const SIGABRT: i32 = 6;
    if let Some(dir) = std::env::var_os(DIR) {
        tracing_subscriber::fmt().init();
        let node = with_one_thread(settings(dir.as_ref(), "127.0.0.1:0", &[])).start().await.expect("starts");
        let ledger = node.get::<LedgerService>(0);
        until_ok("it is active", async || ledger.open().await, LIMIT).await;
        ledger.tell::<ledger::BookInOwnTasks>(ledger::BookInOwnTasksArgs {}).expect("sent");
        until_async("the spare hangs", async || QUERIES.load(Ordering::Relaxed) == 2, LIMIT).await;
        // Otherwise a flood of the grains' threads would end the session (R17).
        let revision = || node.directory().view().revision();
        let before = revision();
        until_async("the watch goes on", async || revision() > before, LIMIT).await;
        tracing::info!("the watch goes on");
        return std::future::pending().await;
    }
    let dir = tempfile::tempdir().expect("a folder");
    let mut command = millet_testkit::test_command(&millet_testkit::test_name());
    let mut node = Process::start(piped(command.env(DIR, dir.path()))).expect("starts");
    let ended = node.wait(2 * LIMIT).expect("it ends");
    let log = node.output().concat();
    assert_eq!(ended.signal(), Some(SIGABRT), "{log}");
    for line in ["runs on its spare", "the watch goes on", "has not run its probe task"] {
        assert!(log.contains(line), "{line}: {log}");
    }
}
