//! The budget of timed messages, and the lift of a released schema that brings it.

use std::sync::Arc;

use millet_core::{
    limits::{INBOX_MESSAGES, INBOX_TIMED_MESSAGES},
    store::{Outgoing, StoreError},
};
use millet_postgres::PostgresStore;
use millet_test_postgres::Server;

use crate::{inboxes::messages_read, locks::hold, rig::*};

/// A grain's first commit takes the long path, and its later ones the short path.
async fn send(
    store: &Arc<PostgresStore>,
    from: (u64, u64),
    due_ms: u64,
    count: usize,
) -> Result<(), StoreError> {
    let message = Outgoing { to: grain(9), due_ms, body: "m".into() };
    commit(store, part(from.0, 5, from.1, "a").with_sent(vec![message; count])).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_timed_budget_ends_and_a_send_reads_few_timed_messages() {
    let Some(server) = Server::start_with(&["autovacuum=off"]) else { return };
    let store = store(&format!("{}?pool_size=1", server.url()));
    send(&store, (1, 0), 7, 2_000).await.unwrap();
    server.sql(&format!("update millet.inbox_sizes set count = {}", INBOX_TIMED_MESSAGES - 1));
    send(&store, (2, 0), 0, 1).await.unwrap();
    send(&store, (1, 1), 7, 1).await.unwrap();
    for from in [(1, 2), (3, 0)] {
        assert_eq!(send(&store, from, 7, 1).await, Err(StoreError::full_of_timed(&grain(9))));
    }
    server.sql("drop procedure millet.commit_all");
    send(&store, (2, 1), 0, 1).await.expect("it stays on the short path");
    drop(store);
    let read = messages_read(&server);
    assert!((1..100).contains(&read), "{read}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_released_schema_is_lifted_under_a_running_node_once_its_owner_connects() {
    const STAMP: &str = "select millet.stamp(o) from millet.owner o";
    let Some(server) = released_server() else { return };
    server.admin("alter procedure millet.commit_all owner to current_user");
    let (stamp, running) = (server.sql(STAMP), store(&server.url()));
    for version in 0..4 {
        send(&running, (1, version), 7, INBOX_MESSAGES / 4).await.unwrap();
    }
    assert_eq!(send(&running, (1, 4), 0, 1).await, Err(StoreError::full_inbox(&grain(9))));

    server.admin("alter procedure millet.commit_all owner to millet");
    let report = hold(&server, "select count(*) from millet.states");
    assert!(told(&store(&server.url()), "schema").await.contains("earlier release"));
    drop(report);
    server.until("select count(*) = 0 from pg_locks where relation = 'millet.states'::regclass");
    let (one, other) = (store(&server.url()), store(&server.url()));
    tokio::try_join!(one.connect(), other.connect()).unwrap();
    send(&running, (1, 4), 0, 1).await.unwrap();
    assert_eq!(server.sql(STAMP), stamp, "released nodes notice nothing");

    store(&format!("{}?schema=fresh", server.url())).connect().await.unwrap();
    let routines = |schema: &str| {
        server.sql(&format!(
            "select proname, proargnames, md5(replace(prosrc, '\"{schema}\"', '')) from pg_proc \
            where pronamespace = '{schema}'::regnamespace order by 1, 2"
        ))
    };
    assert_eq!(routines("millet"), routines("fresh"), "a changed routine is missing in the lift");
    let views = "select definition from pg_views where schemaname = current_schema order by viewname";
    let views = |schema| server.sql(&format!("set search_path = {schema}; {views}"));
    assert_eq!(views("millet"), views("fresh"));
    assert_eq!(told(&running, "schema").await, "");
}
