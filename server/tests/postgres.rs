//! Whole nodes with `node.state_store`, on real PostgreSQL servers.

use std::{
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use millet::{NodeBuilder, config::Config, core::MemoryStore, grain, prelude::*, reminders::Schedule};
use millet_test_postgres::{PASSWORD, Replication, Server, url_of};
use millet_testkit::{until, until_async, until_ok, until_some};

use crate::{
    cluster::{BoardService, CounterService, LIMIT, builder, settings},
    observe::scrape,
    state::{Ledger, LedgerService},
};

/// Sharded, with a state that is saved only at its end.
struct Vault {
    gold: Persistent<u64>,
    has_rung: bool,
}

impl Grain for Vault {
    type Service = VaultService;
    millet::states!(gold);
    fn options() -> GrainOptions {
        GrainOptions::sharded(4)
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { gold: c.state::<u64>("gold").write_behind(LIMIT * 10), has_rung: false }
    }
}

#[grain(name = "test.Vault", key = int)]
impl Vault {
    async fn add(&mut self, _: &Ctx<Self>, n: u64) -> (u64, bool) {
        *self.gold += n;
        (*self.gold, self.has_rung)
    }

    async fn set_alarm(&self, ctx: &Ctx<Self>) {
        let often = Schedule::after(Duration::from_secs(1)).every(Duration::from_secs(1));
        ctx.remind::<vault::Ring>("alarm", vault::RingArgs {}, often).await.expect("set");
    }

    async fn ring(&mut self, _: &Ctx<Self>) {
        self.has_rung = true;
    }
}

fn config(dir: &Path, url: &str) -> Config {
    let mut config = settings(dir, "127.0.0.1:0", &[]);
    config.node.state_store = url.into();
    config
}

/// `Ledger` has its state in a store of its own, and `Board` has none.
fn node(config: Config) -> NodeBuilder {
    builder(config).grain::<Vault>().grain::<Ledger>().store("books", Arc::new(MemoryStore::new()))
}

/// The last node of this folder lets go of it a moment after its end.
async fn start(node: impl Fn() -> NodeBuilder) -> Node {
    until_ok("the node starts", async || node().start().await, LIMIT).await
}

async fn refusal(node: NodeBuilder) -> String {
    node.start().await.err().expect("refused").to_string()
}

async fn total(node: &Node, key: u64) -> u64 {
    until_ok("the store serves", async || node.get::<CounterService>(key).total().await, LIMIT).await
}

async fn serves_state(node: &Node) -> bool {
    let counter = (*node.get::<CounterService>(1)).clone().with_deadline(Duration::from_millis(300));
    crate::cluster::CounterRef::from(counter).total().await.is_ok()
}

/// Calls the sharded grains that do not need the default store. Returns how often the board's activation was called.
async fn call_the_others(node: &Node) -> u64 {
    node.get::<LedgerService>(1).add(1).await.expect("its store is up");
    node.get::<BoardService>(Key::text("news").expect("a key")).post().await.expect("it needs no store").0
}

/// Shows G2d.
#[tokio::test(flavor = "multi_thread")]
async fn p5_after_the_loss_of_all_disks_a_new_cluster_adopts_every_state_and_reminder() {
    let Some(server) = Server::start() else { return };
    let dir = tempfile::tempdir().expect("a folder");
    let password = dir.path().join("password");
    std::fs::write(&password, format!("{PASSWORD}\n")).expect("written");
    let on_disk = |disk: &str| {
        let mut config = config(&dir.path().join(disk), &server.url().replace(&format!(":{PASSWORD}"), ""));
        config.cluster.id = "game".into();
        config.node.state_store_password_file = password.display().to_string();
        node(config).reminders()
    };
    let began = Instant::now();
    let old = start(|| on_disk("old")).await;
    // On a busy machine the node may have given up its check of the database.
    let may_have_given_up = began.elapsed() >= Duration::from_secs(5);
    assert!(old.stats().database().expect("set").is_up || may_have_given_up, "ready before it has connected");
    let formed = Instant::now();
    for key in 1..=8 {
        assert_eq!(total(&old, key).await, 0);
        old.get::<CounterService>(key).add(key).await.expect("saved");
    }
    old.get::<VaultService>(1).add(7).await.expect("answered");
    old.get::<VaultService>(1).set_alarm().await.expect("stored");
    old.shutdown().await;

    let without_setting = start(|| node(config(&dir.path().join("old"), ""))).await;
    let leased = without_setting.get::<CounterService>(1).add(1).await.expect_err("it would split the state");
    let sharded = without_setting.get::<VaultService>(1).add(1).await.expect_err("it would split the state");
    assert!(
        [leased.to_string(), sharded.to_string()].iter().all(|said| said.contains("set `node.state_store`"))
    );
    call_the_others(&without_setting).await;
    drop(without_setting);

    until("a new cluster gets a higher generation", || formed.elapsed().as_secs() > 0, LIMIT);
    let new = start(|| on_disk("new")).await;
    let database = new.database().expect("set");
    let advised = async || {
        let status = database.status().await;
        let command = format!("milletctl store adopt {}", status.owner);
        status.findings.iter().any(|finding| finding.text.contains(&command)).then_some(status.owner)
    };
    let owner = until_some("the node names the command", advised, LIMIT).await;
    assert!(!serves_state(&new).await && new.is_ready());
    assert_eq!(scrape(&new).await["millet_database_up"], 0.0);
    database.adopt(&owner).await.expect("adopted");
    for key in 1..=8 {
        assert_eq!(total(&new, key).await, key);
        assert_eq!(new.get::<CounterService>(key).add(1).await, Ok(key + 1));
    }
    until_async(
        "the reminder rings",
        async || new.get::<VaultService>(1).add(0).await == Ok((7, true)),
        LIMIT,
    )
    .await;
}

/// As docs/operate/cluster-is-gone.md advises.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_adopts_a_database_that_is_recovered_to_a_time() {
    let Some(server) = Server::start_archiving() else { return };
    let dir = tempfile::tempdir().expect("a folder");
    let on = |disk: &str, server: &Server| node(config(&dir.path().join(disk), &server.url()));
    let old = start(|| on("old", &server)).await;
    let formed = Instant::now();
    let add = async |node: &Node, key: u64, n: u64| {
        total(node, key).await;
        node.get::<CounterService>(key).add(n).await.expect("saved")
    };
    add(&old, 1, 1).await;
    let backup = server.base_backup();
    add(&old, 1, 2).await;
    let target = server.admin("select clock_timestamp()");
    assert_eq!([add(&old, 1, 4).await, add(&old, 2, 8).await], [7, 8]);
    old.shutdown().await;

    let recovered = server.recover(backup, &target);
    until("a new cluster gets a higher generation", || formed.elapsed().as_secs() > 0, LIMIT);
    let new = start(|| on("new", &recovered)).await;
    let database = new.database().expect("set");
    until_ok("it adopts", async || database.adopt(&database.status().await.owner).await, LIMIT).await;
    assert_eq!([total(&new, 1).await, total(&new, 2).await], [3, 0]);
    assert_eq!(add(&new, 1, 16).await, 19);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mistake_stops_the_start_and_a_database_that_is_down_stops_only_its_own_grains() {
    let Some(mut server) = Server::start() else { return };
    let (dir, url) = (tempfile::tempdir().expect("a folder"), server.url());
    let with = |url: &str| node(config(dir.path(), url));
    for (wrong, reason) in [
        (with(&url.replace(PASSWORD, "hush")), "password"),
        (with(&format!("{url}?sslmod=require")), "parameter 1"),
        (with(&format!("{url}?sslmode=require")), "TLS"),
        (with(&url).in_memory(), "in memory"),
        (with(&url).store("default", Arc::new(MemoryStore::new())), "\"default\""),
    ] {
        let said = refusal(wrong).await;
        assert!(said.contains(reason) && !said.contains("hush") && !said.contains(PASSWORD), "{said}");
    }

    server.kill();
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(config(dir.path(), &url)).start().await.expect("starts without its database");
    call_the_others(&node).await;
    assert!(!serves_state(&node).await);
    server.restart();
    assert_eq!(total(&node, 1).await, 0);
    until_ok("its shard opens", async || node.get::<VaultService>(1).add(1).await, LIMIT).await;
    let session = node.directory().living_session().expect("ready").0.to_string();
    until(
        "the database knows the oldest session",
        || server.sql("select oldest_session from millet.owner") == session,
        LIMIT,
    );
}

/// Shows G2d.
#[tokio::test(flavor = "multi_thread")]
async fn p6_after_a_failover_an_idle_node_drops_the_stores_activations_and_raises_its_floors_again() {
    let Some(mut primary) = Server::start() else { return };
    let replica = primary.replica(Replication::Asynchronous);
    let (dir, url) = (tempfile::tempdir().expect("a folder"), url_of(&[&primary, &replica]));
    let on = |disk: &str, url: &str| node(config(&dir.path().join(disk), url));
    let first = start(|| on("member", &url)).await;
    total(&first, 1).await;
    first.get::<CounterService>(1).add(1).await.expect("saved");
    first.shutdown().await;
    let written = primary.admin("select pg_current_wal_lsn()");
    replica.until(&format!("select pg_last_wal_replay_lsn() >= '{written}'"));
    replica.stop_following();

    assert!(refusal(on("fresh", &replica.url())).await.contains("replica"));
    // In a failover all servers may be replicas, and the quorum needs its members.
    start(|| on("member", &replica.url())).await.shutdown().await;

    let node = start(|| on("member", &url)).await;
    total(&node, 1).await;
    assert_eq!(node.get::<CounterService>(1).add(1).await, Ok(2));
    assert_eq!(node.get::<VaultService>(1).add(5).await, Ok((5, false)));
    assert_eq!(call_the_others(&node).await, 1);
    let floors = |server: &Server| {
        server
            .sql("select shard, floor from millet.floors where type = 'test.Vault' and shard >= 0 order by 1")
    };
    let lost = floors(&replica);
    until(
        "every floor is raised",
        || floors(&primary).lines().filter(|new| !lost.contains(new)).count() == 4,
        LIMIT,
    );
    let raised = floors(&primary);
    primary.kill();
    replica.promote();

    until("only the other grains are active", || node.stats().now().activations == 2, LIMIT);
    until("the floors are raised again", || floors(&replica) == raised, LIMIT);
    assert_eq!(total(&node, 1).await, 1, "what the new primary has");
    assert_eq!(node.get::<VaultService>(1).add(0).await, Ok((0, false)), "stale memory was saved");
    assert_eq!(call_the_others(&node).await, 2);
    assert_eq!(scrape(&node).await["millet_database_losses_total"], 1.0);
}
