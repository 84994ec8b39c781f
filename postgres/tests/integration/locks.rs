//! Statements that meet each other: the race for a floor, paused nodes, and groups with a bad member.

use std::{process::Stdio, sync::Arc};

use futures::future::join_all;
use millet_core::{
    limits,
    store::{Commit, Scan, StateStore as _, StoreError},
};
use millet_test_postgres::Server;
use millet_testkit::{
    process::{Process, piped},
    until, until_async, until_ok,
};

use crate::{rig::*, tap::Tap};

/// A session that keeps the locks of a query until it is dropped.
pub fn hold(server: &Server, query: &str) -> Process {
    let mut session = Process::start(piped(&mut server.psql()).stdin(Stdio::piped())).expect("psql runs");
    session.write(&format!("begin; {query};\n")).expect("it reads");
    session.line_within(PATIENCE).expect("it answers");
    session
}

/// Runs `body` in the server before each change of a value.
pub fn before_save(server: &Server, body: &str) {
    server.sql(&format!(
        "create function hook() returns trigger language plpgsql set lock_timeout = 0 as $$ begin {body}; return new; end $$;
         create trigger hook before insert or update of value on millet.heads for each row execute function hook()"
    ));
}

/// Shows G1a.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn p1_a_new_owner_waits_for_a_commit_that_has_passed_the_floor() {
    race_for_the_floor((1, 0), false).await;
    race_for_the_floor((0, 1), false).await;
    race_for_the_floor((0, 0), true).await;
}

/// From now on, no first change fits the short path.
fn force_general_path(server: &Server) {
    server.admin("update pg_proc set prosrc = 'begin return ''{}''; end' where proname = 'hold_heads'");
}

/// Two commits, on top of these versions: one has passed the floor when it is raised, and one comes behind that.
async fn race_for_the_floor((passed_version, behind_version): (u64, u64), is_general: bool) {
    let Some(server) = Server::start_with(&["default_transaction_isolation='repeatable read'"]) else {
        return;
    };
    let (old, new) = (store(&server.url()), store(&server.url()));
    let stored_key = if passed_version == 1 { 1 } else { 3 - behind_version };
    commit(&old, part(stored_key, 5, 0, "first")).await.expect("free");
    if is_general {
        force_general_path(&server);
    }
    new.connect().await.expect("it connects");
    before_save(&server, "perform pg_advisory_xact_lock(7)");
    let waiting = || server.sql("select count(*) from pg_locks where not granted");
    let save = |key, version| {
        let old = old.clone();
        tokio::spawn(async move { commit(&old, part(key, 5, version, "late")).await })
    };

    let gate = hold(&server, "select pg_advisory_xact_lock(7)");
    let passed = save(1, passed_version);
    until("the commit has passed the floor", || waiting() == "1", PATIENCE);
    let takeover = tokio::spawn(async move {
        while let Err(StoreError::Unavailable(_)) = open_shard(&new, 9).await {}
        new.load(&grain(1), "wallet", SHARD, token(9)).await.expect("the higher token")
    });
    until("the new owner waits", || takeover.is_finished() || waiting() == "2", PATIENCE);
    // This one begins before the floor is raised, and must see it all the same.
    let behind = save(2, behind_version);
    until(
        "another commit waits",
        || takeover.is_finished() || behind.is_finished() || waiting() == "3",
        PATIENCE,
    );
    drop(gate);
    assert_eq!(passed.await.expect("no panic"), Ok(()));
    assert_eq!(takeover.await.expect("no panic").value.expect("a value"), "late", "P1 is broken");
    let answer = behind.await.expect("no panic");
    // On a slow machine, the new owner's wait may have timed out and begun again behind it.
    if server
        .admin("select pg_read_file(current_setting('data_directory') || '/../log') like '%lock timeout%'")
        == "f"
    {
        refused(answer, "Fenced");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn p2_a_node_that_neither_ends_its_request_nor_reads_the_answer_holds_no_lock() {
    const SYNC_BYTES: usize = 5;
    let Some(server) = Server::start() else { return };
    let other = store(&server.url());
    for key in 1..=3 {
        commit(&other, part(key, 4, 0, vec![b'x'; limits::STATE_BYTES])).await.unwrap();
    }
    // One statement returns two of them.
    let values = join_all((1..=3).map(|key| value(&other, key))).await;
    assert!(values.iter().all(|value| value.len() == limits::STATE_BYTES));
    force_general_path(&server);

    for (procedure, owner) in [("read_states", 5), ("save_all", 7), ("commit_all", 9)] {
        let (tap, deps) = Tap::new(procedure, SYNC_BYTES);
        let paused = node(&server.url(), "one", &Arc::default(), deps);
        let request = tokio::spawn(async move {
            match owner {
                5 => paused.open(&grain(1), "wallet", token(owner)).await.map(drop),
                7 => commit(&paused, part(1, owner, 1, "paused")).await,
                _ => {
                    paused.commit(Commit::new(vec![part(1, owner, 2, "a"), part(4, owner, 0, "new")])?).await
                }
            }
        });
        let scan = Scan { wants_values: false, ..Scan::all(&ty(), "wallet") };
        let is_done = async || other.scan(scan.clone()).await.unwrap().items[0].floor == token(owner).epoch;
        until_async("the server has committed", is_done, PATIENCE).await;
        open_shard(&other, owner + 1).await.unwrap();
        other.open(&grain(1), "wallet", token(owner + 1)).await.unwrap();
        tap.pass(1);
        assert_eq!(request.await.unwrap(), Ok(()));
    }
}

#[tokio::test]
async fn p4_first_changes_and_their_checks_take_the_short_path() {
    let Some(server) = Server::start() else { return };
    let store = store(&server.url());
    commit(&store, part(0, 5, 0, "read")).await.unwrap();
    server.sql("drop procedure millet.commit_all");
    let before = store.stats().statements;
    let all = (1..40).map(|key| {
        let checks = [part(0, 5, 1, ""), part(99, 5, 0, "")].map(|part| part.to_check());
        store.commit(Commit::new([&[part(key, 5, 0, "new")], &checks[..]].concat()).unwrap())
    });
    assert_eq!(join_all(all).await, vec![Ok(()); 39]);
    assert!(store.stats().statements - before < 5, "{before}, then {:?}", store.stats());
    assert_eq!([value(&store, 0).await, value(&store, 39).await], ["read", "new"]);
    assert_eq!(
        store.scan(Scan::all(&ty(), "wallet")).await.unwrap().items.len(),
        40,
        "a check stores nothing"
    );
}

#[tokio::test]
async fn p4_a_group_stores_no_first_change_and_no_check_that_would_fail_alone() {
    let Some(server) = Server::start() else { return };
    let store = store(&server.url());
    for key in 0..3 {
        commit(&store, part(key, 6, 0, "old")).await.unwrap();
    }
    let check = |key, owner, version| part(key, owner, version, "").to_check();
    let stored_count = async |group: Vec<Vec<_>>| {
        let answers =
            join_all(group.into_iter().map(|parts| store.commit(Commit::new(parts).unwrap()))).await;
        answers.iter().flatten().count()
    };
    assert_eq!(stored_count(vec![vec![part(10, 6, 0, "a")], vec![part(10, 7, 0, "b")]]).await, 1);
    let skew = [(1, 2), (2, 1)].map(|(changed, read)| {
        vec![part(changed, 6, 1, "new"), check(read, 6, 1), part(30 + read, 6, 0, "first")]
    });
    assert_eq!(stored_count(skew.into()).await, 1);
    open_shard(&store, 5).await.unwrap();
    let unfit = [
        part(0, 6, 0, "not the first"),
        part(11, 6, 1, "no head"),
        part(12, 4, 0, "below the shard's floor"),
        check(0, 5, 1),
        check(0, 6, 0),
        check(13, 6, 1),
        check(14, 4, 0),
    ];
    for unfit in unfit {
        assert_eq!(stored_count(vec![vec![unfit.clone(), part(20, 6, 0, "beside")]]).await, 0, "{unfit:?}");
    }
    assert_eq!(value(&store, 20).await, "");
}

#[tokio::test]
async fn p4_commits_share_statements_and_each_has_its_own_outcome() {
    let Some(server) = Server::start() else { return };
    let (store, second) = (&store(&server.url()), &store(&server.url()));
    store.connect().await.unwrap();
    assert_eq!(join_all((0..40).map(|key| commit(store, part(key, 5, 0, "a")))).await, vec![Ok(()); 40]);
    assert!(store.stats().statements < 5, "{:?}", store.stats());

    // A value of five letters is the SQLSTATE to fail with. The first `40P01` is the only one.
    server.sql("create sequence deadlocks");
    before_save(
        &server,
        "if new.value = 'cut' then perform pg_terminate_backend(pg_backend_pid()), pg_sleep(9); end if;
         if length(new.value) = 5 and (new.value <> '40P01' or nextval('deadlocks') = 1) then
             raise 'no' using errcode = encode(new.value, 'escape');
         end if",
    );
    let row = hold(&server, "select 1 from millet.heads order by key limit 1 for update");
    let others = async {
        let odd = [part(1, 5, 1, "22P02"), part(2, 4, 1, "b"), part(3, 5, 7, "b"), part(4, 5, 1, "40P01")];
        let parts = odd.into_iter().chain((5..40).map(|key| part(key, 5, 1, "b")));
        let answers = join_all(parts.map(|part| commit(store, part))).await;
        drop(row);
        answers
    };
    let blocked = until_ok("the row is free", async || commit(store, part(0, 5, 1, "b")).await, PATIENCE);
    let ((), mut answers) = tokio::join!(blocked, others);
    assert_eq!(answers.split_off(3), vec![Ok(()); 36]);
    answers
        .into_iter()
        .zip(["Invalid", "Fenced", "Version"])
        .for_each(|(answer, kind)| refused(answer, kind));
    for (value, kind) in
        [("53100", "Full(\"the disk"), ("42501", "rights"), ("57014", "Unknown"), ("cut", "Unknown")]
    {
        refused(commit(store, part(1, 5, 1, value)).await, kind);
    }

    // Two nodes send the same commits, with their grains in opposite orders.
    for version in 0..10 {
        let pairs = (0..20).flat_map(|n| [(store, [100 + n, 199 - n]), (second, [199 - n, 100 + n])]);
        let all = pairs.map(|(node, keys)| {
            node.commit(Commit::new(keys.map(|key| part(key, 5, version, "c")).into()).unwrap())
        });
        assert_eq!(join_all(all).await, vec![Ok(()); 40]);
    }
    assert_eq!(server.sql("select sum(version) from millet.heads where value = 'c'"), "400");
}
