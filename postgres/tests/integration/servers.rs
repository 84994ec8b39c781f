//! The same data in a newly made server, and imitations of services that have storage of their own.

use millet_core::store::{Database as _, MessageId, Outgoing, Severity, StateStore as _};
use millet_postgres::PostgresStore;
use millet_test_postgres::{Replication, Server, url_of};
use millet_testkit::until_async;

use crate::rig::*;

async fn is_all_good(store: &PostgresStore) -> bool {
    store.status().await.findings.iter().all(|it| it.severity == Severity::Good)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn p6_a_server_that_does_not_show_its_log_serves_and_each_restart_counts_as_a_failover() {
    let Some(mut server) = released_server() else { return };
    server.admin(
        "alter function pg_current_wal_lsn rename to hidden; revoke execute on function pg_control_system from public;
        create function pg_catalog.pg_current_wal_lsn() returns pg_lsn language plpgsql as $$ begin raise sqlstate '55000'; end $$;
        create function pg_catalog.aurora_version() returns text return '15'",
    );
    let stores = [store(&server.url()), store(&new_schema(&url_of(&[&server, &server])))];
    for store in &stores {
        commit(store, part(1, 5, 0, "a")).await.unwrap();
        assert_eq!(verdict(store, "fsync").await, None);
    }
    server.restart();
    for store in &stores {
        assert_eq!((recovered(store).await, &*value(store, 1).await), ((1, 0), "a"));
    }
    server.admin("drop function aurora_version");
    assert_eq!(verdict(&stores[0], "fsync").await, Some(Severity::Error));
    server.admin("alter database millet set neon.timeline_id = 'a1'");
    until_async("Neon needs no fsync", async || is_all_good(&stores[0]).await, PATIENCE).await;
}

/// A restored dump has a new system identifier and timeline 1, as after `pg_upgrade`.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn p6_timelines_compare_only_within_one_system() {
    let Some((first, mut upgraded)) = Server::start().zip(Server::start()) else { return };
    store(&first.url()).connect().await.unwrap();
    let mut promoted = first.replica(Replication::Asynchronous);
    promoted.promote();
    let (store, lead_to) = store_by_name(&promoted);
    commit(&store, part(1, 5, 0, "a")).await.unwrap();
    upgraded.sql(&promoted.dump(&[]));
    lead_to(&upgraded);
    promoted.kill();
    assert_eq!(recovered(&store).await, (1, 0));
    commit(&store, part(1, 6, 1, "b")).await.unwrap();

    lead_to(&first);
    upgraded.kill();
    let is_refused = async || told(&store, "connection").await.contains("which 2 has replaced");
    until_async("the first primary stays refused", is_refused, PATIENCE).await;
    promoted.restart();
    lead_to(&promoted);
    assert_eq!(recovered(&store).await, (2, 1), "a rollback of the upgrade loses a write");
}

#[tokio::test]
async fn sends_keep_their_order_in_a_copy_that_lacks_the_sequence() {
    let Some(server) = Server::start() else { return };
    // As logical replication leaves it, and as a copy of the sequence that was taken too early does.
    let copies = [
        "",
        "alter sequence millet.message_numbers restart",
        "select setval('millet.message_numbers', 1::bigint << 62)",
    ];
    for (round, copy) in (0..).zip(copies) {
        server.sql(copy);
        let sent = (0..3).map(|n| Outgoing { to: grain(9), due_ms: 0, body: vec![round * 3 + n].into() });
        commit(&store(&server.url()), part(1, 5, round.into(), "a").with_sent(sent.collect())).await.unwrap();
    }
    let inbox = store(&server.url()).inbox(&grain(9), MessageId::default(), 99).await.unwrap();
    assert_eq!(inbox.items.iter().map(|it| it.body[0]).collect::<Vec<_>>(), Vec::from_iter(0..9));
    assert_eq!(
        server.sql("select sequencename from pg_sequences"),
        "message_numbers",
        "another needs the same"
    );

    // A role that may only draw numbers. A released schema that has had no message has an unused sequence too.
    server.sql(&format!("{}; revoke update on millet.message_numbers from millet", copies[1]));
    refused(store(&server.url()).connect().await, "sequence message_numbers");
    server.sql(&format!("{}; delete from millet.messages; delete from millet.inbox_sizes", copies[1]));
    store(&server.url()).connect().await.unwrap();
}
