//! The requests that save an activation rounds: all states and first rows at once, also together with the lease.

use std::{assert_matches, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::future::join_all;
use millet_core::{
    Epoch, GrainId, SessionId, ShardId, limits,
    store::{
        Change, Commit, Part, StateStore, StoreError, TableHeader, Token, Version, Write,
        start::{Access, Shortcuts, Start, Wanted},
    },
};
use millet_raft_meta::{
    Dial,
    client::{Acquired, MetaClient, StateClient},
};
use millet_testkit::{free_addresses, until_ok};

use crate::cluster::{
    rig::{Cluster, LIMIT, Settings, dial, lasting, player},
    state_store::token,
};

/// A state, a table that is wanted whole, and a paged one.
fn start(grain: &GrainId, access: Access) -> Start {
    let states = [("gold", false), ("bag", true), ("log", false)];
    let states = states.map(|(slot, wants_rows)| Wanted { slot: slot.into(), wants_rows });
    Start { grain: grain.clone(), states: states.into(), access }
}

fn row(number: usize) -> (Bytes, Bytes) {
    (number.to_be_bytes().to_vec().into(), "{}".into())
}

async fn fill(store: &StateClient, grain: &GrainId, token: Token, gold: Bytes, row_count: usize) {
    let write = |slot| Write { grain, slot, shard: None, token, version: Version(0) };
    let table = |slot| {
        let rows = (0..row_count).map(row).map(|(key, value)| (key, Some(value)));
        Part::new(write(slot), Change::Save(TableHeader::Rows(row_count as u64).encode()))
            .with_rows(rows.collect())
    };
    let commit = Commit::new(vec![Part::new(write("gold"), Change::Save(gold)), table("bag"), table("log")]);
    let commit = commit.unwrap();
    until_ok("the level is raised", async || store.commit(commit.clone()).await, LIMIT).await;
}

async fn save(
    store: &StateClient,
    grain: &GrainId,
    token: Token,
    version: u64,
) -> Result<Version, StoreError> {
    store.save(Write { grain, slot: "gold", shard: None, token, version: Version(version) }, "1".into()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r2_a_start_fences_as_its_opens_do_and_brings_the_first_page_of_each_whole_table() {
    let cluster = Cluster::of(1, Settings::default()).await;
    let (store, grain, session) = (cluster.state(), player(1), SessionId(5));
    fill(&store, &grain, token(session, 5), "7".into(), limits::PAGE_ITEMS + 1).await;
    let (load, open) = (Access::Load(ShardId(0), token(session, 6)), Access::Open(token(session, 6)));
    for (access, version) in [(load, 1), (open, 2)] {
        let states = store.start(start(&grain, access)).await.unwrap().states;
        let versions = Vec::from_iter(states.iter().map(|state| state.stored.version.0));
        assert_eq!(versions, [version, 1, 1]);
        let page = states[1].rows.as_ref().expect("the table is wanted whole");
        assert_eq!((&page.items, page.has_more), (&Vec::from_iter((0..limits::PAGE_ITEMS).map(row)), true));
        assert_eq!((&states[0].rows, &states[2].rows), (&None, &None));
        let is_fenced =
            matches!(save(&store, &grain, token(session, 5), version).await, Err(StoreError::Fenced { .. }));
        assert_eq!(is_fenced, access == open);
    }
    store.open(&grain, "bag", token(session, 9)).await.unwrap();
    let states = store.start(start(&grain, Access::Open(token(session, 7)))).await.unwrap().states;
    assert_eq!(states.len(), 1, "the answer ends at the first refusal");
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn starts_that_fill_several_answers_each_get_their_own_states() {
    let cluster = Cluster::of(1, Settings::default()).await;
    let (store, token) = (cluster.state(), token(SessionId(5), 5));
    let gold = |key: u64| Bytes::from(vec![b'0' + key as u8; limits::STATE_BYTES / 2]);
    for key in 0..8 {
        fill(&store, &player(key), token, gold(key), key as usize).await;
    }
    for access in [Access::Load(ShardId(0), token), Access::Open(token)] {
        let all = join_all((0..8).map(|key| store.start(start(&player(key), access)))).await;
        for (key, started) in (0..).zip(all) {
            let values = [gold(key), TableHeader::Rows(key).encode(), TableHeader::Rows(key).encode()];
            let states = started.unwrap().states;
            assert!(!states.is_empty());
            assert!(states.iter().zip(values).all(|(state, value)| state.stored.value == Some(value)));
        }
    }
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r2_opens_that_go_with_a_lease_use_its_grant_and_fence_no_other_holder() {
    let cluster = Cluster::of(3, Settings::default()).await;
    let (meta, store) = (cluster.meta(), cluster.state());
    let (holder, other) = (lasting(cluster.keeper(), 1).await, lasting(cluster.keeper(), 2).await);
    let early = async |grain: &GrainId, session, activation| {
        store.start(start(grain, Access::OpenWhenLeased { session, activation })).await.unwrap()
    };
    assert_eq!(early(&player(0), holder, 3).await.states, [], "nobody has asked for the lease");

    // On a busy machine, a lease may come later than the opens wait for it.
    let mut keys = 1..;
    let together = async || {
        let grain = player(keys.next().unwrap());
        let lease = async {
            // tidy: sleep: lets the opens arrive first
            tokio::time::sleep(Duration::from_millis(20)).await;
            meta.acquire(&grain, holder).await
        };
        match tokio::join!(early(&grain, holder, 3), lease) {
            (started, Ok(Acquired::Granted(grant))) if started.states.len() == 3 => {
                Ok((grain, started.grant, grant))
            }
            both => Err(format!("{both:?}")),
        }
    };
    let (grain, used, grant) = until_ok("the opens have waited for their lease", together, LIMIT).await;
    assert_eq!(used, grant);
    let token = |activation| Token { epoch: Epoch { grant, activation }, session: holder };
    assert_matches!(save(&store, &grain, token(2), 0).await, Err(StoreError::Fenced { .. }));

    assert_eq!(early(&grain, other, 9).await.states, []);
    assert_eq!(save(&store, &grain, token(3), 0).await, Ok(Version(1)));
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_beside_the_leader_needs_no_connection() {
    let cluster = Cluster::of(1, Settings::default()).await;
    let (session, own) = (lasting(cluster.keeper(), 1).await, Some(Arc::new(cluster.member(0).as_own())));
    let (mut options, closed_port) = (cluster.options(), free_addresses(1).remove(0));
    options.dial = Dial::new(move |_| dial().channel(&closed_port));
    let (meta, store) = (MetaClient::beside(&options, own.clone()), StateClient::beside(&options, own));
    assert_matches!(meta.acquire(&player(1), session).await, Ok(Acquired::Granted(_)));
    assert_eq!(save(&store, &player(1), token(session, 5), 0).await, Ok(Version(1)));
    cluster.end().await;
}
