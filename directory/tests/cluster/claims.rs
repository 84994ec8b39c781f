//! When the right to run a grain is given out, and when it ends.

use std::{pin::pin, sync::Arc};

use millet_core::{
    Clock as _, Epoch, Grant, SessionLease, ShardId,
    store::{StateStore as _, StoreError, Token},
};
use millet_directory::{KeeperEvent, Owners as _};

use crate::world::{TTL, World, gm};

#[tokio::test(start_paused = true)]
async fn r2_whoever_has_a_shard_has_fenced_its_earlier_owners() {
    let world = World::new(1).await;
    let claim = world.node(1).directory.claim_now(&gm()).expect("the only node");
    let grant = Grant { index: claim.grant.index - 1, ..claim.grant };
    let earlier = Token { epoch: Epoch { grant, activation: 1 }, session: claim.session.id() };
    let loaded = world.shard_store.load(&gm(), "main", ShardId(0), earlier).await;
    assert!(matches!(loaded, Err(StoreError::Fenced { .. })), "{loaded:?}");
}

/// The view names the session's shards before the keeper says that it is ready.
#[tokio::test(start_paused = true)]
async fn r2_no_grain_of_a_shard_is_claimed_before_the_store_has_opened_it() {
    let world = World::new(1).await;
    let (node, grain) = (world.node(1), gm());
    let session = Arc::new(SessionLease::opened(node.session(), TTL));
    session.renewed(world.clock.boottime());
    node.directory.on_keeper_event(KeeperEvent::Ready { session, worker: None });
    let mut claim = pin!(node.directory.claim(&grain));
    assert!(futures::poll!(&mut claim).is_pending());
    claim.await.expect("opened by now");
}

#[tokio::test(start_paused = true)]
async fn r12_claims_are_dead_as_soon_as_the_directory_hears_of_their_sessions_end() {
    let world = World::new(1).await;
    let node = world.node(1);
    let claim = node.directory.claim_now(&gm()).expect("the only node");
    node.directory.on_keeper_event(KeeperEvent::Ended(node.session()));
    assert!(claim.session.is_dead());
}
