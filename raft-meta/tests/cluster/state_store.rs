//! The state store over the wire: the conformance suite, the quota, older clients, and what a lost quorum
//! answers.

use std::{assert_matches, time::Duration};

use bytes::Bytes;
use millet_core::{
    Epoch, Grant, SessionId, ShardId, limits,
    store::{
        Change, Commit, MessageId, MoveSource, Outgoing, Part, RowRange, StateStore, StoreError, Token,
        Version, Write, start::Shortcuts as _,
    },
};
use millet_proto::{
    state::{Op, Query, result_from_wire},
    wire::{StateBatchRequest, StateReadRequest, state_client::StateClient},
};
use millet_raft_meta::{EngineKind, Timing};
use millet_testkit::{store_suite, until_async};

use crate::cluster::rig::{Cluster, LIMIT, Settings, dial, open, player};

/// Every rule of `StateStore`, through the client, a member, Raft and the engine.
#[test]
fn the_conformance_suite_passes_over_the_wire() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    runtime.block_on(async {
        let last = tokio::sync::Mutex::new(None::<Cluster>);
        let make = async || {
            let cluster = Cluster::of(1, Settings::default()).await;
            let store = cluster.state();
            if let Some(used) = last.lock().await.replace(cluster) {
                used.end().await;
            }
            store
        };
        store_suite::run(&make).await;
        // A new cluster is about to raise its level: it makes the first commit wait, and does not refuse it.
        store_suite::run_commits(&make).await;
        store_suite::run_tables(&make).await;
        store_suite::run_budgets(&make).await;
        store_suite::run_indexes(&make).await;
        store_suite::run_move_source(&make).await;
        last.into_inner().unwrap().end().await;
    });
}

pub fn token(session: SessionId, index: u64) -> Token {
    Token { epoch: Epoch { grant: Grant { generation: 1, index }, activation: 1 }, session }
}

/// A saved value outlives the leader, and all members at once; a value of 1 MiB too.
/// Shows G2a.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn saved_state_outlives_the_leader_and_a_restart_of_all_on_sled() {
    saved_state_outlives_the_leader_and_a_restart_of_all(EngineKind::Sled).await;
}

/// The same on the second engine.
/// Shows G2a.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn saved_state_outlives_the_leader_and_a_restart_of_all_on_redb() {
    saved_state_outlives_the_leader_and_a_restart_of_all(EngineKind::Redb).await;
}

async fn saved_state_outlives_the_leader_and_a_restart_of_all(engine: EngineKind) {
    let mut cluster = Cluster::of(3, Settings { snapshot_every: 50, engine, ..Settings::default() }).await;
    let session = open(&cluster.keeper(), 1, Duration::from_secs(60)).await.session;
    let store = cluster.state();
    let (grain, token) = (player(1), token(session, 5));
    let big = Bytes::from(vec![7; 1 << 20]);
    let mut version = store.open(&grain, "main", token).await.unwrap().version;
    for _ in 0..60 {
        let write = Write { grain: &grain, slot: "main", shard: None, token, version };
        version = store.save(write, Bytes::from_static(b"gold")).await.unwrap();
    }
    let write = Write { grain: &grain, slot: "main", shard: None, token, version };
    version = store.save(write, big.clone()).await.unwrap();
    let leader = cluster.leader().await;
    cluster.stop(leader).await;
    let found = store.open(&grain, "main", token).await.unwrap();
    assert_eq!((found.version, found.value), (version, Some(big.clone())));
    for n in (0..3).filter(|n| *n != leader) {
        cluster.stop(n).await;
    }
    for n in 0..3 {
        cluster.start(n).await;
    }
    let found = store.open(&grain, "main", token).await.unwrap();
    assert_eq!((found.version, found.value), (version, Some(big)));
    assert_eq!(version, Version(61));
    let has_quota = async || cluster.member(0).state_usage().quota_bytes < u64::MAX;
    until_async("the default quota follows the disk", has_quota, LIMIT).await;
    cluster.end().await;
}

/// R2: once a session has ended and a younger one is the oldest, the store refuses the ended one's writes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r2_the_store_learns_of_the_oldest_living_session() {
    let cluster = Cluster::of(3, Settings::default()).await;
    let (keeper, meta, store) = (cluster.keeper(), cluster.meta(), cluster.state());
    let old = open(&keeper, 1, Duration::from_secs(60)).await.session;
    let young = open(&keeper, 2, Duration::from_secs(60)).await.session;
    store.open(&player(1), "main", token(old, 5)).await.unwrap();
    meta.close(old).await.unwrap();
    let mut n = 5;
    let refused = async || {
        n += 1;
        matches!(store.open(&player(1), "main", token(old, n)).await, Err(StoreError::SessionEnded(s)) if s == old)
    };
    until_async("the ended session is refused", refused, LIMIT).await;
    store.open(&player(1), "main", token(young, 1_000)).await.unwrap();
    cluster.end().await;
}

/// For all that it knows, the others have a new leader and newer states. A table may be made anew there, with the same version.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r24_a_leader_that_reaches_no_majority_answers_only_what_an_owner_knows_to_be_current() {
    // It does not find out that it is alone.
    let timing = Timing { quorum_probe: LIMIT, ..Timing::default() };
    let mut cluster = Cluster::of(3, Settings { timing, ..Settings::default() }).await;
    let session = open(&cluster.keeper(), 1, Duration::from_secs(60)).await.session;
    let (store, grain) = (cluster.state(), player(1));
    let write =
        Write { grain: &grain, slot: "main", shard: None, token: token(session, 5), version: Version(0) };
    let table = Part::new(write, Change::Save("t".into())).with_rows(vec![("k".into(), Some("v".into()))]);
    let message = Outgoing { to: grain.clone(), due_ms: 0, body: "m".into() };
    let table = Commit::new(vec![table.with_sent(vec![message])]).unwrap();
    millet_testkit::until_ok("the level is raised", async || store.commit(table.clone()).await, LIMIT).await;
    // Each refusal gets a client of its own, whose query waits behind no other.
    let (stranger, [loader, early_rows, early_inbox, plain_inbox]) =
        (cluster.state(), [(); 4].map(|()| cluster.state()));
    for client in [&store, &loader, &early_rows, &early_inbox, &plain_inbox] {
        client.load(&grain, "main", ShardId(0), token(session, 5)).await.unwrap();
    }
    let leader = cluster.groups(0).await.groups[1].leader;
    let at = (0..3).find(|n| cluster.id_of(*n) == leader).unwrap();
    for n in (0..3).filter(|n| *n != at) {
        cluster.kill(n).await;
    }

    let range = |known| RowRange { known: Some(Version(known)), ..RowRange::all(&grain, "main") };
    let from = MessageId::default();
    assert_eq!(store.rows(range(1)).await.unwrap().rows.items, [("k".into(), "v".into())]);
    assert_eq!(store.own_inbox(&grain, Version(0), from, 9).await.unwrap().items.len(), 1);
    let of_a_later_leader = StateReadRequest {
        cluster: cluster.id.clone(),
        queries: vec![Query::Rows(range(1)).into()],
        seen_index: Some(1_000_000),
        forwarded: false,
    };
    let mut wire = StateClient::new(dial().channel(&cluster.addrs[at]));
    let answered = tokio::join!(
        is_answered(loader.load(&grain, "main", ShardId(0), token(session, 5))),
        is_answered(early_rows.rows(range(2))),
        is_answered(early_inbox.own_inbox(&grain, Version(1), from, 9)),
        is_answered(plain_inbox.inbox(&grain, from, 9)),
        is_answered(stranger.rows(range(1))),
        is_answered(wire.read(of_a_later_leader)),
    );
    assert_eq!(<[bool; 6]>::from(answered), [false; 6]);
    cluster.end().await;
}

async fn is_answered<T, E>(request: impl Future<Output = Result<T, E>>) -> bool {
    matches!(tokio::time::timeout(Duration::from_secs(2), request).await, Ok(Ok(_)))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_or_sealed_store_refuses_new_and_old_clients_for_certain() {
    let cluster = Cluster::of(1, Settings { state_quota_bytes: 400, ..Settings::default() }).await;
    let (store, token) = (cluster.state(), token(SessionId(5), 5));
    store.commit(Commit::new(Vec::new()).unwrap()).await.expect("the level is raised");
    let write = Write { grain: &player(1), slot: "main", shard: None, token, version: Version(0) };
    let refused = store.save(write, vec![7; 400].into()).await.unwrap_err();
    assert!(
        refused.to_string().contains("no room: the built-in store has reached its quota of 400"),
        "{refused}"
    );
    store.save(write, vec![7; 4_000].into()).await.expect("it is compressed");
    let usage = || cluster.member(0).state_usage();
    until_async("the store is measured", async || usage().stored_bytes > 0, LIMIT).await;
    assert!(usage().quota_bytes == 400 && usage().refusal_count > 0, "{:?}", usage());

    let old_client = async |values: &[Option<Bytes>]| {
        let op = |(key, value)| {
            Op::Write {
                grain: player(key),
                slot: "main".into(),
                shard: None,
                token,
                version: Version(0),
                value,
                entries: None,
            }
            .into()
        };
        let ops = (2..).zip(values.iter().cloned()).map(op).collect();
        let request = StateBatchRequest { cluster: cluster.id.clone(), ops, ..Default::default() };
        let answer = StateClient::new(dial().channel(&cluster.addrs[0])).batch(request).await;
        let answer = answer.map_err(|status| (status.code(), status.message().to_owned()));
        answer.map(|a| {
            a.into_inner().results.into_iter().map(|r| result_from_wire(r).unwrap()).collect::<Vec<_>>()
        })
    };
    let (values, certain) = ([Some(vec![7; 400].into()), None], tonic::Code::FailedPrecondition);
    let (code, text) = old_client(&values[..1]).await.unwrap_err();
    assert!(code == certain && text.contains("node.state_quota_bytes"), "{code}: {text}");
    let mixed = old_client(&values).await.unwrap();
    assert_matches!(mixed[..], [Err(StoreError::Version { .. }), Ok(_)], "{mixed:?}");
    store.seal("", false).await.expect_err("it names no database");
    store.seal("db", false).await.unwrap();
    assert_eq!(old_client(&values).await, Err((certain, StoreError::Moved("db".into()).to_string())));
    cluster.end().await;
}

/// By their bytes alone these commits would share one request, which the codec refuses for its many elements.
#[tokio::test]
async fn commits_of_many_tiny_rows_are_spread_over_requests() {
    let cluster = Cluster::of(1, Settings::default()).await;
    let (store, token) = (cluster.state(), token(SessionId(5), 5));
    let rows: Vec<_> =
        (0..limits::COMMIT_ROWS).map(|key| (key.to_be_bytes().to_vec().into(), None)).collect();
    // The wrong version spares the member the work.
    let write = Write { grain: &player(1), slot: "main", shard: None, token, version: Version(1) };
    let commit = Commit::new(vec![Part::new(write, Change::Clear).with_rows(rows)]).unwrap();
    for answer in futures::future::join_all((0..7).map(|_| store.commit(commit.clone()))).await {
        assert!(answer.as_ref().is_err_and(|e| e.to_string().contains("was given")), "{answer:?}");
    }
    cluster.end().await;
}
