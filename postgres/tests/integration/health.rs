//! Servers that answer, but refuse writes, warn, or cannot vacuum.

use millet_core::store::{Severity, StateStore as _};
use millet_test_postgres::{Replication, Server};
use millet_testkit::{until, until_ok};

use crate::{
    locks::{before_save, hold},
    rig::*,
};

/// Ends the store's connections but the oldest, which watches the server.
fn cut_pool(server: &Server) {
    server.admin(
        "select pg_terminate_backend(pid, 60000) from (select pid from pg_stat_activity where usename = 'millet' \
         order by backend_start offset 1) pool",
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn p7_refused_writes_are_reported_and_end_with_their_cause() {
    let Some(server) = Server::start() else { return };
    let spells = [
        ("set default_transaction_read_only = on", "reset all", "read-only"),
        ("nologin", "login", "not permitted to log in"),
    ];
    for (key, (begin, end, reason)) in (1..).zip(spells) {
        // Only the watching connection is older than the spell.
        let store = store(&server.url());
        store.connect().await.unwrap();
        server.admin(&format!("alter role millet {begin}"));
        refused(commit(&store, part(key, 5, 0, "a")).await, reason);
        assert!(!store.stats().is_up && told(&store, "writes").await.contains(reason));
        server.admin(&format!("alter role millet {end}"));
        until("an idle node notices the end", || store.stats().is_up, PATIENCE);
        commit(&store, part(key, 5, 0, "a")).await.unwrap();
    }

    let store = store(&server.url());
    store.connect().await.unwrap();
    server.set("default_transaction_read_only", "on");
    until("an idle node notices", || !store.stats().is_up, PATIENCE);
    assert_eq!((&*value(&store, 1).await, verdict(&store, "writes").await), ("a", Some(Severity::Error)));
    server.set("default_transaction_read_only", "off");
    until("it notices the end", || store.stats().is_up, PATIENCE);

    server.admin("alter role millet set synchronous_commit = off");
    assert_eq!(verdict(&store, "synchronous_commit").await, Some(Severity::Error));

    before_save(&server, "if new.value = 'large' then raise disk_full; end if");
    refused(commit(&store, part(1, 5, 1, "large")).await, "Full");
    commit(&store, part(1, 5, 1, "small")).await.unwrap();
    assert!(!store.stats().is_up && told(&store, "writes").await.contains("is full"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn p7_no_connection_stays_with_a_server_that_the_name_has_left() {
    let Some(primary) = Server::start() else { return };
    let (store, lead_to) = store_by_name(&primary);
    store.connect().await.unwrap();
    let replica = primary.replica(Replication::Synchronous);
    lead_to(&replica);
    refused(commit(&store, part(1, 5, 0, "a")).await, "Unavailable");
    assert!(!store.stats().is_up && store.stats().failures > 0, "{:?}", store.stats());
    lead_to(&primary);
    store.connect().await.unwrap();
    commit(&store, part(1, 5, 0, "a")).await.unwrap();

    // Now the watching connection is the one on the wrong server.
    replica.promote();
    lead_to(&replica);
    cut_pool(&primary);
    let read = async || store.look(&grain(1), "wallet").await;
    until_ok("it follows the name", read, PATIENCE).await;
    assert_eq!(recovered(&store).await, (1, 0));
}

#[tokio::test]
async fn p10_the_warning_of_a_wraparound_stops_nothing_and_its_refusal_is_reported() {
    let Some(mut server) = Server::start_with(&["wal_level=logical"]) else { return };
    let store = store(&server.url());
    store.connect().await.unwrap();
    server.admin("select pg_create_logical_replication_slot('forgotten', 'pgoutput')");
    server.skip_to_transaction(2012 << 20);
    recovered(&store).await;
    for version in 0..3 {
        commit(&store, part(1, 5, version, "a")).await.unwrap();
    }
    let warnings = told(&store, "warning").await;
    assert!(warnings.contains("must be vacuumed within") && warnings.lines().count() < 3, "{warnings}");
    assert_eq!((store.stats().is_up, verdict(&store, "wraparound").await), (true, Some(Severity::Warning)));

    server.skip_to_transaction(2046 << 20);
    recovered(&store).await;
    for _ in 0..3 {
        refused(commit(&store, part(1, 5, 3, "b")).await, "Unavailable");
    }
    assert_eq!((store.stats().is_up, verdict(&store, "wraparound").await), (false, Some(Severity::Error)));
}

#[tokio::test]
async fn what_holds_back_vacuum_is_named() {
    let Some(server) = Server::start_with(&["max_prepared_transactions=1", "autovacuum=off"]) else { return };
    let store = store(&server.url());
    let age = || {
        server
            .sql("do $$ begin for i in 1 .. 5000 loop perform pg_current_xact_id(); commit; end loop; end $$")
    };
    let dump = hold(
        &server,
        "set transaction isolation level repeatable read; set application_name = dump; select 1",
    );
    assert_eq!(told(&store, "snapshot").await, "");
    age();
    assert!(told(&store, "snapshot").await.contains("of millet (dump)"));
    drop(dump);
    server.until("select count(*) = 0 from pg_stat_activity where application_name = 'dump'");
    assert_eq!(told(&store, "snapshot").await, "");
    server.admin("begin; prepare transaction 'forgotten'");
    age();
    assert!(told(&store, "snapshot").await.contains("prepared transaction forgotten"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn statements_share_the_connections_that_the_server_allows() {
    let Some(server) = Server::start() else { return };
    let store = store(&server.url());
    store.connect().await.unwrap();
    commit(&store, part(1, 5, 0, "a")).await.unwrap();
    server.admin("alter role millet connection limit 2");
    let ty = ty();
    let answers = futures::future::join_all((0..40).map(|_| store.slots(&ty))).await;
    assert!(answers.iter().all(Result::is_ok), "{answers:?}");
    assert_eq!(store.stats().failures, 0);
}
