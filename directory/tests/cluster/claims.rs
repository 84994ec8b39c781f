//! When the right to run a grain is given out, and when it ends.

use std::{
    assert_matches,
    pin::pin,
    sync::{Arc, atomic::Ordering},
    task::Poll,
    time::Duration,
};

use millet_core::{
    Clock as _, Epoch, ErrorKind, Grant, NodeId, SessionLease, ShardId,
    store::{StateStore as _, StoreError, Token},
};
use millet_directory::{Claim, HandedTo, KeeperEvent, Meta as _, Owners as _, owners::ShardClaim};
use millet_testkit::until_async;

use crate::cluster::{
    SOON,
    world::{TTL, World, gm, hashed, pass, player, rank},
};

/// Node 1 hears that its session is ready, and the view names its shards already: they are opening.
fn reopen_shards(world: &World) {
    let session = Arc::new(SessionLease::opened(world.node(1).session(), TTL));
    session.renewed(world.clock.boottime());
    world.node(1).directory.on_keeper_event(KeeperEvent::Ready { session, worker: None });
}

#[tokio::test(start_paused = true)]
async fn r2_whoever_has_a_shard_has_fenced_its_earlier_owners() {
    let world = World::new(1).await;
    let claim = world.node(1).directory.claim_now(&gm()).expect("the only node");
    let grant = Grant { index: claim.grant.index - 1, ..claim.grant };
    let earlier = Token { epoch: Epoch { grant, activation: 1 }, session: claim.session.id() };
    let loaded = world.shard_store.load(&gm(), "main", ShardId(0), earlier).await;
    assert_matches!(loaded, Err(StoreError::Fenced { .. }));
}

#[tokio::test(start_paused = true)]
async fn r2_no_grain_of_a_shard_is_claimed_before_the_store_has_opened_it() {
    let world = World::new(1).await;
    let (node, grain) = (world.node(1), gm());
    reopen_shards(&world);
    let mut claim = pin!(node.directory.claim(&grain));
    assert!(futures::poll!(&mut claim).is_pending());
    claim.await.expect("opened by now");
}

#[tokio::test(start_paused = true)]
async fn a_claim_in_one_step_is_the_claim_of_two_steps() {
    let world = World::new(2).await;
    let here = world.node(1).directory.clone();
    let parts = |claim: Claim| (claim.session.id(), claim.grant, claim.shard);
    let claimed_of_64 = |now| {
        let claims = (0..64).map(rank).filter_map(|grain| {
            let one = match here.claim_if_here(&grain, now) {
                ShardClaim::Here(claim) => Some(parts(claim)),
                ShardClaim::NotHere => None,
                ShardClaim::Undecided => panic!("{grain} is sharded"),
            };
            assert_eq!(
                one,
                here.claim_at(&grain, now).filter(|_| here.prefers_here_at(&grain, now)).map(parts)
            );
            one
        });
        claims.count()
    };
    let is_shared = async || (1..64).contains(&claimed_of_64(world.clock.boottime()));
    until_async("node 1 has some shards", is_shared, Duration::from_secs(30)).await;
    let now = world.clock.boottime();
    assert_matches!(here.claim_if_here(&player(1), now), ShardClaim::Undecided);
    assert_eq!(claimed_of_64(now.after(TTL)), 0, "frozen by then");
    reopen_shards(&world);
    assert_eq!(claimed_of_64(now), 0, "not open yet");
}

#[tokio::test(start_paused = true)]
async fn r12_claims_are_dead_as_soon_as_the_directory_hears_of_their_sessions_end() {
    let world = World::new(1).await;
    let node = world.node(1);
    let claim = node.directory.claim_now(&gm()).expect("the only node");
    node.directory.on_keeper_event(KeeperEvent::Ended(node.session()));
    assert!(claim.session.is_dead());
    let refused = node.directory.claim(&player(1)).await.expect_err("no session").to_string();
    assert!(refused.contains("no valid session") && refused.contains("/readyz"), "{refused}");
}

#[tokio::test(start_paused = true)]
async fn g5_a_claim_waits_five_seconds_for_its_shard_to_open() {
    let world = World::new(1).await;
    let (node, grain) = (world.node(1), gm());
    reopen_shards(&world);
    let mut claim = pin!(node.directory.claim(&grain));
    assert!(futures::poll!(&mut claim).is_pending());
    pass(Duration::from_secs(5)).await;
    reopen_shards(&world);
    let Poll::Ready(Err(refused)) = futures::poll!(claim) else { panic!("it waits on") };
    assert!(refused.to_string().contains("could not be opened"), "{refused}");
}

#[tokio::test(start_paused = true)]
async fn a_node_without_the_shard_names_its_holder() {
    let world = World::new(2).await;
    let holder = World::by(&world.call(1, &gm()).await);
    let (session, other) = (world.node(holder).session(), world.node(3 - holder).directory.clone());
    let owner = other.owner(&gm()).await.expect("answered").expect("held");
    assert_eq!(owner.session, session);
    let moved =
        ErrorKind::Moved { holder: Some(session), node: Some(NodeId(holder)), grant: Some(owner.grant) };
    assert_eq!(other.claim(&gm()).await.err(), Some(moved));
}

#[tokio::test(start_paused = true)]
async fn routes_follow_claims_and_moves_where_placement_would_lead_elsewhere() {
    let world = World::new(2).await;
    let here = world.node(1).directory.clone();
    let away = (0..100).map(hashed).find(|grain| !here.prefers_here(grain)).expect("one of node 2");
    here.claim(&away).await.expect("free");
    assert!(here.prefers_here(&away));

    let claim = here.claim(&player(1)).await.expect("free");
    assert_eq!(here.own_session().map(|session| session.id()), Some(claim.session.id()));
    here.move_to(&player(1), &claim, world.node(2).session()).await;
    assert!(!here.prefers_here(&player(1)));
}

#[tokio::test(start_paused = true)]
async fn r30_a_leaving_node_gives_back_a_lease_that_it_never_heard_of() {
    let world = World::new(1).await;
    let (node, grain) = (world.node(1), player(1));
    node.link.acquire(&grain, node.session()).await.expect("granted");
    node.directory.depart();
    assert_matches!(node.directory.claim(&grain).await, Err(ErrorKind::Moved { .. }));
    until_async("it is free", async || matches!(node.directory.owner(&grain).await, Ok(None)), SOON).await;
}

#[tokio::test(start_paused = true)]
async fn a_move_is_repeated_ever_more_slowly_until_its_session_ends() {
    let world = World::new(2).await;
    let (node, grain) = (world.node(1), player(1));
    let claim = node.directory.claim(&grain).await.expect("free");
    world.store.set_quorum(false);
    let moved = node.directory.move_to(&grain, &claim, world.node(2).session());
    pass(Duration::from_secs(20)).await;
    // A try takes 0.2 s: without pauses there would be a hundred.
    let tries = node.link.moves.load(Ordering::Relaxed);
    assert!((40..70).contains(&tries), "{tries}");
    node.directory.on_keeper_event(KeeperEvent::Ended(node.session()));
    assert_matches!(moved.await, HandedTo::Unknown(why) if why.contains("session ended"));
}

/// A grant that was given up is barred while an older acquire may be answered. One that was dropped never will be.
#[tokio::test(start_paused = true)]
async fn r30_a_lease_whose_release_was_refused_is_adopted_also_after_a_dropped_claim() {
    let world = World::new(1).await;
    let (node, grain) = (world.node(1), player(1));
    assert!(futures::poll!(node.directory.claim(&grain)).is_pending());
    let claim = node.directory.claim(&grain).await.expect("free");
    node.link.refuses_releases.store(true, Ordering::Relaxed);
    node.directory.give_up(&grain, &claim);
    assert_eq!(node.directory.claim(&grain).await.expect("adopted").grant, claim.grant);
}
