//! Servers that crash, and replicas that take over.

use std::assert_matches;

use millet_core::store::{Severity, StateStore as _, StoreError};
use millet_postgres::check;
use millet_test_postgres::{Replication, Server, url_of};
use millet_testkit::until;

use crate::rig::*;

/// Shows G2d.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn p10_only_what_the_replica_has_is_acknowledged_and_a_failover_keeps_it() {
    let Some(mut primary) = Server::start_with(&["client_min_messages=error"]) else { return };
    let mut replica = primary.replica(Replication::Synchronous);
    let store = store(&url_of(&[&replica, &primary]));
    commit(&store, part(1, 5, 0, "a")).await.unwrap();
    assert_eq!(verdict(&store, "replication").await, Some(Severity::Good));

    replica.kill();
    // A retry finds its row, which no replica has.
    for end in ["cancel", "cancel", "terminate"] {
        let store = store.clone();
        let save = tokio::spawn(async move { commit(&store, part(1, 5, 1, "b")).await });
        primary.until(&format!("select pg_{end}_backend(pid) from pg_stat_activity where wait_event = 'SyncRep' and usename = 'millet'"));
        assert_matches!(save.await.unwrap(), Err(StoreError::Unknown(_)), "P10 is broken");
    }
    assert!(!store.stats().is_up, "no write is confirmed");
    assert_eq!(verdict(&store, "replication").await, Some(Severity::Error));
    replica.restart();
    commit(&store, part(1, 5, 1, "b")).await.unwrap();
    assert!(store.stats().is_up);

    primary.kill();
    assert!(!store.connect().await.unwrap_err().is_fatal());
    refused(commit(&store, part(1, 5, 2, "c")).await, "Unavailable");
    primary.restart();
    assert_eq!(recovered(&store).await, (0, 0), "a restart ends nothing");
    commit(&store, part(1, 5, 2, "c")).await.unwrap();

    primary.kill();
    replica.promote();
    assert_eq!(recovered(&store).await, (1, 0));
    assert_eq!((&*value(&store, 1).await, verdict(&store, "loss").await), ("c", None));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn p6_an_asynchronous_failover_is_told_and_ends_what_was_open() {
    let Some(mut primary) = Server::start() else { return };
    commit(&store(&primary.url()), part(1, 5, 0, "kept")).await.unwrap();
    let mut replica = primary.replica(Replication::Asynchronous);
    refused(check(&settings(&replica.url()), &deps()).await, "Replica");
    let url = url_of(&[&primary, &replica]);
    let owner = store(&url);
    assert_eq!(verdict(&owner, "replication").await, Some(Severity::Warning));
    assert_eq!(verdict(&owner, "fsync").await, Some(Severity::Error));
    replica.stop_following();
    open_shard(&owner, 9).await.unwrap();
    commit(&owner, part(1, 9, 1, "lost")).await.unwrap();
    // Another node commits for the owner, whose activation numbers say nothing about its own.
    let (coordinator, handed) = (store(&url), |key, token| part(key, token, 0, "t").handed_over(&*owner));
    coordinator.open(&grain(8), "wallet", token(20)).await.unwrap();
    commit(&coordinator, handed(5, 30)).await.unwrap();
    let handed_before = handed(6, 9);

    primary.kill();
    replica.promote();
    until("an idle node notices", || *owner.resets().borrow() > 0, PATIENCE);
    assert_eq!(recovered(&owner).await, (1, 1));
    assert_eq!(verdict(&owner, "loss").await, Some(Severity::Error));
    // An activation of before, and the shard's last owner, whose fence the replica never got.
    for answer in [commit(&owner, part(2, 9, 0, "x")).await, commit(&store(&url), part(1, 5, 1, "x")).await] {
        assert_matches!(answer, Err(StoreError::Fenced { .. }), "P6 is broken: {answer:?}");
    }
    assert_eq!(owner.load(&grain(1), "wallet", SHARD, token(10)).await.unwrap().value.unwrap(), "kept");
    commit(&owner, part(1, 10, 1, "new")).await.unwrap();
    assert_eq!(recovered(&coordinator).await, (1, 1));
    // Their tokens and versions fit what is stored.
    for stale in [handed_before.to_check(), handed_before, handed(6, 9)] {
        refused(commit(&store(&url), stale).await, "Fenced");
    }
    commit(&coordinator, handed(6, 10)).await.expect("a new activation of the owner");
    commit(&coordinator, part(7, 21, 0, "own")).await.expect("a new one of its own");

    // As after a crash behind a pooler: the connection lives, and its next write brings the count back.
    let pooled = store(&format!("{url}?pool_size=1"));
    commit(&pooled, part(3, 10, 0, "a")).await.unwrap();
    replica.sql("update millet.marks set count = count - 1 where at = (select max(at) from millet.marks)");
    commit(&pooled, part(4, 10, 0, "b")).await.unwrap_err();
    assert_eq!(recovered(&pooled).await, (1, 1));

    replica.kill();
    primary.restart();
    refused(owner.connect().await, "which 2 has replaced");
}
