//! A node leaves: no call fails, and its session is closed only when nothing of it runs any more.

use std::{sync::atomic::Ordering, time::Duration};

use millet_core::{Clock, ErrorKind};
use millet_testkit::until_async;

use crate::cluster::{
    SOON, kind,
    world::{World, hashed, pass, player, rank},
};

/// A leaving node: no call fails while it goes, its session is closed at once, shards and grains live on.
/// Shows G3c.
#[tokio::test(start_paused = true)]
async fn r18_a_graceful_leave_fails_no_call_and_closes_the_session() {
    let world = World::new(3).await;
    for n in 0..10 {
        world.call(1, &player(n)).await.expect("placed on 1");
    }
    let (node, session) = (world.node(1), world.node(1).session());
    *node.link.fenced_at_close.lock() = node.directory.session();
    let stop = std::sync::atomic::AtomicBool::new(false);
    let traffic = async {
        let mut calls = 0;
        while !stop.load(Ordering::Acquire) {
            for n in 0..10 {
                world.call(2, &player(n)).await.expect("leased");
                world.call(3, &rank(n)).await.expect("sharded");
                world.call(3, &hashed(n)).await.expect("hashed");
                calls += 3;
            }
        }
        calls
    };
    let leave = async {
        pass(Duration::from_millis(500)).await;
        let left = node.directory.leave(world.clock.boottime().after(Duration::from_secs(10))).await;
        assert!(left.closed && left.activations == 0 && left.shards == 0, "{left:?}");
        assert!(world.store.is_dead(session), "closed, not expired");
        node.crash();
        pass(Duration::from_secs(1)).await;
        stop.store(true, Ordering::Release);
    };
    let start = world.clock.boottime();
    let (calls, ()) = futures::join!(traffic, leave);
    assert!(calls > 100, "{calls}");
    let took = world.clock.boottime().since(start);
    assert!(took < Duration::from_secs(6), "{took:?}: nobody had to wait for a lease to expire");
}

/// A grant that arrives while the node is leaving is released, not used: the call goes elsewhere.
#[tokio::test(start_paused = true)]
async fn r30_a_grant_that_comes_while_leaving_is_released() {
    let world = World::new(2).await;
    let (node, grain) = (world.node(1), player(7));
    let call = world.call(1, &grain);
    let leave = async {
        pass(Duration::from_millis(1)).await; // the acquire is applied, its answer on its way
        node.directory.drain(world.clock.boottime().after(SOON)).await
    };
    let (outcome, left) = futures::join!(call, leave);
    assert_eq!(World::by(&outcome), 2);
    assert_eq!((left.activations, node.residents.claim_of(&grain).is_none()), (0, true));
}

/// While the releases of a leaver are slow, the others are told that it still holds its grains, and say
/// so to a call that came in at the leaver: that call waits, it does not use up its resends.
#[tokio::test(start_paused = true)]
async fn g3_a_call_through_a_leaver_waits_for_its_slow_releases() {
    let world = World::new(3).await;
    let (node, grain) = (world.node(1), player(7));
    assert_eq!(World::by(&world.call(1, &grain).await), 1);
    node.link.release_ms.store(1_000, Ordering::Release);
    let call = async {
        pass(Duration::from_millis(20)).await;
        World::by(&world.call(1, &grain).await)
    };
    let (by, left) = futures::join!(call, node.directory.drain(world.clock.boottime().after(SOON)));
    assert_ne!(by, 1, "{left:?}");
}

/// What a grain calls at its own end, on the last node: nobody may host it any more, which is said at once. While another
/// node is there, or the drain may be taken back, the call waits.
#[tokio::test(start_paused = true)]
async fn the_last_node_refuses_new_grains_while_it_stops() {
    let world = World::new(1).await;
    let node = world.node(1);
    world.call(1, &rank(1)).await.expect("sharded, and held here");
    let began = world.clock.boottime();
    node.directory.depart();
    for grain in [player(1), player(2), player(3)] {
        let ErrorKind::Unavailable { what } = kind(world.call(1, &grain).await) else { panic!("typed") };
        assert!(what.contains("this node is stopping, and no other hosts"), "{what}");
    }
    assert_eq!(world.clock.boottime(), began, "nothing was waited for");
    world.call(1, &rank(1)).await.expect("its shard is still here");
}

/// With activations that do not end, the session is not closed: it expires (R18).
#[tokio::test(start_paused = true)]
async fn r18_a_session_with_running_turns_is_not_closed() {
    let world = World::new(1).await;
    let node = world.node(1);
    let session = node.session();
    let left = millet_directory::Left { activations: 3, shards: 0, closed: false };
    let left = node.directory.close(left, world.clock.boottime().after(SOON)).await;
    assert!(!left.closed);
    assert!(!world.store.is_dead(session), "still alive in the store");
    until_async("expired", async || world.store.is_dead(session), Duration::from_secs(6)).await;
}
