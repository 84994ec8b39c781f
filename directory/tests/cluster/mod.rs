//! Whole directories against the real metadata state machine: finding, following, failing over, freezing,
//! handing over, leaving. The oracle in `world` checks G1 at every turn.

mod chaos;
mod claims;
mod leaving;
mod world;

use std::{assert_matches, sync::atomic::Ordering, time::Duration};

use millet_core::{Clock, ErrorKind, GrainId, Outcome, SessionId};
use millet_directory::{HandedTo, KeeperEvent, Meta, Owners};
use millet_raft_meta::machine::{Command, Op};
use millet_testkit::until_async;
use world::{Behaviour, TTL, World, gm, hashed, pass, player, rank};

const SOON: Duration = Duration::from_secs(5);

fn kind(outcome: Outcome) -> ErrorKind {
    match outcome.expect_err("an error") {
        millet_core::CallError::Platform(error) => {
            assert!(error.grain().is_some(), "every error names a grain");
            error.kind().clone()
        }
        app @ millet_core::CallError::App(_) => panic!("{app}"),
    }
}

/// A grain near its first caller is reached from everywhere; a hashed one is on the same node for all.
#[tokio::test(start_paused = true)]
async fn a_call_finds_its_grain_from_every_node() {
    let world = World::new(3).await;
    for n in 0..20 {
        let home = World::by(&world.call(n % 3 + 1, &player(n)).await);
        assert_eq!(home, n % 3 + 1, "prefer-local");
        for from in 1..=3 {
            assert_eq!(World::by(&world.call(from, &player(n)).await), home);
        }
        let home = World::by(&world.call(1, &hashed(n)).await);
        for from in 1..=3 {
            assert_eq!(World::by(&world.call(from, &hashed(n)).await), home);
        }
    }
}

/// A crashed node's grains answer elsewhere within TTL + 1 s, each call once.
/// Shows G3a.
#[tokio::test(start_paused = true)]
async fn r26_calls_to_a_crashed_nodes_grains_are_answered_within_ttl_and_a_second() {
    let world = World::new(3).await;
    for n in 0..10 {
        assert_eq!(World::by(&world.call(1, &player(n)).await), 1);
        world.call(2, &player(n)).await.expect("node 2 knows the route");
    }
    world.node(1).crash();
    let start = world.clock.boottime();
    let calls = (0..10).flat_map(|n| [(2, n), (3, n)]).map(|(from, n)| {
        let world = &world;
        async move { world.call(from, &player(n)).await.map(|by| by[0]) }
    });
    for outcome in futures::future::join_all(calls).await {
        assert_ne!(outcome.expect("answered"), 1);
    }
    let took = world.clock.boottime().since(start);
    assert!(took <= TTL + Duration::from_secs(1), "{took:?}");
    assert!(took >= Duration::from_secs(3), "{took:?}: the lease was respected");
}

/// While a holder is unreachable its callers wait with a backoff: no spinning.
#[tokio::test(start_paused = true)]
async fn an_unreachable_holder_is_tried_with_a_bounded_backoff() {
    let world = World::new(2).await;
    world.call(1, &player(1)).await.expect("placed on 1");
    world.call(2, &player(1)).await.expect("route known on 2");
    world.node(1).isolated.store(true, Ordering::Release); // its session stays alive
    let start = world.clock.boottime();
    let outcome = world.call_within(2, &player(1), Duration::from_secs(3)).await;
    let took = world.clock.boottime().since(start);
    assert!(took <= Duration::from_millis(3_500), "{took:?}: the deadline holds (G5)");
    let ErrorKind::Unavailable { what } = kind(outcome) else { panic!("typed") };
    assert!(what.contains("unreachable") && what.contains("n1"), "{what}");
}

/// Shards: reached from everywhere, more of them than nodes, and after a crash at the survivors.
#[tokio::test(start_paused = true)]
async fn sharded_grains_are_reached_from_every_node_and_survive_a_crash() {
    let world = World::new(3).await;
    let mut homes = std::collections::BTreeSet::new();
    for n in 0..64 {
        let home = World::by(&world.call(1, &rank(n)).await);
        homes.insert(home);
        assert_eq!(World::by(&world.call(2, &rank(n)).await), home);
    }
    assert_eq!(homes.len(), 3, "eight shards on three nodes");
    let victim = World::by(&world.call(1, &gm()).await);
    let from = victim % 3 + 1;
    world.node(victim).crash();
    let start = world.clock.boottime();
    for n in 0..64 {
        assert_ne!(World::by(&world.call(from, &rank(n)).await), victim);
    }
    assert_ne!(World::by(&world.call(from, &gm()).await), victim);
    let took = world.clock.boottime().since(start);
    assert!(took <= TTL + Duration::from_secs(1), "{took:?}");
}

/// Nobody owns the shard until the deadline: a typed error that names it.
/// Shows G5a.
#[tokio::test(start_paused = true)]
async fn an_ownerless_shard_ends_at_the_deadline_with_its_name() {
    let world = World::new(1).await;
    // The holder dies and nobody comes; a caller that hosts nothing asks.
    let ghost = GrainId::new(gm().ty, millet_core::Key::text("x").unwrap());
    let other = world.add(2);
    until_async("node 2 serves", async || other.directory.valid_session().is_some(), SOON).await;
    let holder = World::by(&world.call(1, &ghost).await);
    let from = holder % 2 + 1;
    world.node(holder).crash();
    let outcome = world.call_within(from, &ghost, Duration::from_secs(1)).await;
    let ErrorKind::Unavailable { what } = kind(outcome) else { panic!("typed") };
    assert!(what.contains("unreachable") || what.contains("shard"), "{what}");
    world.store.set_quorum(true);
    let outcome = world.call_within(from, &ghost, Duration::from_secs(8)).await;
    assert_eq!(World::by(&outcome), from, "and with more time it waits for the new owner");
}

/// No quorum for longer than the validity: frozen, calls answer Unavailable; when it returns, everything
/// goes on with the same grants.
/// Shows G4c.
#[tokio::test(start_paused = true)]
async fn r4_a_node_freezes_without_quorum_and_thaws_with_its_activations() {
    let world = World::new(2).await;
    world.call(1, &player(1)).await.expect("placed");
    let (before, session) = (world.node(1).residents.claim_of(&player(1)).unwrap(), world.node(1).session());
    world.store.set_quorum(false);
    let frozen = async || world.node(1).directory.valid_session().is_none();
    until_async("frozen", frozen, SOON).await;
    assert!(!before.session.is_dead(), "frozen, not dropped");
    let told = async || *world.node(1).residents.frozen.lock() == [session];
    until_async("the runtime hears of it", told, SOON).await;
    let ErrorKind::Unavailable { .. } = kind(world.call(1, &player(1)).await) else { panic!("refuses (G7)") };
    world.store.set_quorum(true);
    assert_eq!(World::by(&world.call(1, &player(1)).await), 1);
    let after = world.node(1).residents.claim_of(&player(1)).unwrap();
    assert_eq!((after.grant, after.session.id()), (before.grant, session), "the same activation");
}

/// `until_valid` ends with the thaw, with the death of the session, or at its limit.
#[tokio::test(start_paused = true)]
async fn r4_until_valid_waits_for_thaw_death_or_limit() {
    let world = World::new(1).await;
    let node = world.node(1);
    let lease = node.directory.session().unwrap();
    world.store.set_quorum(false);
    until_async("frozen", async || node.directory.valid_session().is_none(), SOON).await;
    let now = world.clock.boottime();
    assert!(!node.directory.until_valid(&lease, now.after(Duration::from_millis(300))).await, "limit");
    let thaw = node.directory.until_valid(&lease, now.after(Duration::from_secs(30)));
    world.store.set_quorum(true);
    assert!(thaw.await, "thawed");
    node.partition(true);
    until_async("frozen again", async || node.directory.valid_session().is_none(), SOON).await;
    let death = node.directory.until_valid(&lease, world.clock.boottime().after(Duration::from_secs(60)));
    until_async("dead in the store", async || world.store.is_dead(lease.id()), SOON).await;
    node.partition(false);
    assert!(!death.await, "dead");
    assert!(lease.is_dead());
}

/// Cut off from everything, a node freezes before others take its grains over (the oracle checks every
/// turn), and returns with a new session and nothing of the old one.
/// Shows G7.
#[tokio::test(start_paused = true)]
async fn r12_a_partitioned_node_stops_before_its_grains_run_elsewhere() {
    let world = World::new(3).await;
    for n in 0..5 {
        world.call(1, &player(n)).await.expect("placed on 1");
    }
    let old = world.node(1).session();
    world.node(1).partition(true);
    let mut moved = std::collections::BTreeSet::new();
    let end = world.clock.boottime().after(Duration::from_secs(8));
    while world.clock.boottime() < end {
        for n in 0..5 {
            let (short, grain) = (Duration::from_millis(50), player(n));
            let (inside, outside) =
                futures::join!(world.call_within(1, &grain, short), world.call_within(2, &grain, short));
            assert!(inside.is_err() || outside.is_err(), "both sides answered");
            if let Ok(by) = outside {
                moved.insert((n, by[0]));
            }
        }
    }
    assert_eq!(moved.len(), 5, "taken over: {moved:?}");
    world.node(1).partition(false);
    let back = async || world.node(1).directory.session().is_some_and(|s| s.id() != old);
    until_async("a new session", back, SOON).await;
    for n in 0..5 {
        assert_ne!(World::by(&world.call(1, &player(n)).await), 1);
    }
}

/// R12: a call that waits for its callee is an output of its sender still. It ends with the sender's session
/// and is not delivered when the callee is there again, under whatever session this node has by then.
#[tokio::test(start_paused = true)]
async fn r12_a_waiting_call_ends_with_the_session_of_its_sender() {
    let world = World::new(2).await;
    assert_eq!(World::by(&world.call(2, &player(1)).await), 2);
    world.call(1, &player(1)).await.expect("node 1 knows the route");
    let grain = player(1);
    let mine = world.node(1).session();
    world.node(2).crash();
    let start = world.clock.boottime();
    let (outcome, ()) =
        futures::join!(world.call_as(1, &grain, Duration::from_secs(30), Some(mine)), async {
            pass(Duration::from_millis(500)).await;
            world.store.apply(Command::Batch(vec![Op::Close { session: mine }]));
        });
    assert_matches!(kind(outcome), ErrorKind::Unavailable { .. });
    assert!(world.clock.boottime().since(start) < TTL, "it does not wait for the other node's end");
    until_async(
        "node 1 has its next session",
        async || world.node(1).directory.session().is_some_and(|s| s.id() != mine),
        SOON,
    )
    .await;
    let late = world.call_as(1, &player(2), SOON, Some(mine)).await;
    assert_matches!(kind(late), ErrorKind::Unavailable { .. }, "its turn would run for a dead sender");
}

/// Requests arrive, answers do not: the node must freeze, and the store must end its session (R22).
#[tokio::test(start_paused = true)]
async fn r22_a_deaf_node_loses_its_session() {
    let world = World::new(2).await;
    world.call(1, &player(1)).await.expect("placed on 1");
    let session = world.node(1).session();
    world.node(1).link.deaf.store(true, Ordering::Release);
    until_async("ended", async || world.store.is_dead(session), Duration::from_secs(8)).await;
    assert!(world.node(1).directory.valid_session().is_none(), "froze before");
}

/// R17: a watch whose first word is long in coming is not begun anew at every keepalive's answer that asks for
/// it: it would never come, and the node would be left behind.
#[tokio::test(start_paused = true)]
async fn r17_a_slow_first_word_is_waited_for_however_often_a_restart_is_asked_for() {
    let world = World::new(1).await;
    let node = world.node(1);
    node.link.first_word_ms.store(1_200, Ordering::Release);
    let (session, before) = (node.session(), node.directory.view().revision());
    for _ in 0..40 {
        node.directory.on_keeper_event(KeeperEvent::Resync);
        pass(Duration::from_millis(300)).await;
    }
    assert!(node.directory.view().revision() > before, "nothing was heard for 12 s");
    assert_eq!(node.session(), session, "left behind");
}

/// An idle grain's grant is dead from the moment its release is queued: the next activation has another.
#[tokio::test(start_paused = true)]
async fn r1_an_activation_after_an_idle_one_has_a_new_grant() {
    let world = World::new(2).await;
    world.call(1, &player(1)).await.expect("placed");
    let first = world.node(1).residents.claim_of(&player(1)).unwrap().grant;
    world.node(1).residents.idle(&player(1));
    world.call(1, &player(1)).await.expect("again"); // overtakes or follows the release
    let second = world.node(1).residents.claim_of(&player(1)).unwrap().grant;
    assert!(second > first, "{second} after {first}");
    world.node(1).residents.idle(&player(1));
    let free = async || world.node(2).link.lookup(&player(1)).await == Ok(None);
    until_async("the release is applied", free, SOON).await;
    assert_eq!(World::by(&world.call(2, &player(1)).await), 2, "free for others");
}

/// A moved lease is dead where it was from the first moment, however long the store takes, and calls from
/// everywhere follow it, those to the node that had it as well (R1, R23).
#[tokio::test(start_paused = true)]
async fn r23_a_moved_lease_is_given_up_like_a_released_one_and_calls_follow_it() {
    let world = World::new(3).await;
    for from in 1..=3 {
        assert_eq!(World::by(&world.call(1, &player(1)).await), 1);
        assert_eq!(World::by(&world.call(from, &player(1)).await), 1, "the route is known");
    }
    let old = world.node(1).residents.claim_of(&player(1)).expect("active").grant;
    world.node(1).link.release_ms.store(300, Ordering::Release);
    let to = world.node(2).session();
    let handed = world.node(1).residents.hand(&player(1), to);
    let calls = [1, 2, 3, 1].map(|from| {
        let world = world.clone();
        tokio::spawn(async move { World::by(&world.call(from, &player(1)).await) })
    });
    let HandedTo::Holder(holder) = handed.await else { panic!("the store has answered") };
    assert_eq!(holder.session, to);
    assert!(holder.grant > old, "{} {old}", holder.grant);
    for call in calls {
        assert_eq!(call.await.expect("no panic"), 2);
    }
    let claim = world.node(2).residents.claim_of(&player(1)).expect("active");
    assert_eq!(claim.grant, holder.grant, "the receiver adopts the grant of the move (R30)");
    assert!(world.node(1).residents.claim_of(&player(1)).is_none());
}

/// A session that may not receive a grain does not: the grain is free, and the next call places it. A second
/// hand-back of the same grant says so instead of being sent.
#[tokio::test(start_paused = true)]
async fn r23_a_lease_moved_to_a_dead_session_is_free() {
    let world = World::new(2).await;
    assert_eq!(World::by(&world.call(1, &player(1)).await), 1);
    let claim = world.node(1).residents.claim_of(&player(1)).expect("active");
    let handed = world.node(1).residents.hand(&player(1), SessionId(999_999));
    let again = world.node(1).directory.move_to(&player(1), &claim, world.node(2).session());
    assert_matches!(again.await, HandedTo::Unknown(_));
    assert_eq!(handed.await, HandedTo::Nobody);
    assert_eq!(World::by(&world.call(2, &player(1)).await), 2);
}

/// A joiner gets its share of shards by live hand-over; no call fails meanwhile (R8).
/// Shows G4d.
#[tokio::test(start_paused = true)]
async fn r8_shards_move_to_a_joiner_without_failing_a_call() {
    let world = World::new(1).await;
    world.add(2);
    let moved = async || {
        for n in 0..16 {
            world.call_within(1, &rank(n), Duration::from_secs(2)).await.expect("served throughout");
        }
        (0..64).any(|n| world.node(2).directory.claim_now(&rank(n)).is_some())
    };
    until_async("node 2 has a shard", moved, Duration::from_secs(30)).await;
}

/// Moved for ever: followed twice, then once after asking the store, and no further.
#[tokio::test(start_paused = true)]
async fn r13_moved_is_followed_twice_and_once_more_after_asking() {
    let world = World::new(2).await;
    world.call(1, &player(1)).await.expect("placed on 1");
    let (holder, grant) = {
        let claim = world.node(1).residents.claim_of(&player(1)).unwrap();
        (Some(claim.session.id()), Some(claim.grant))
    };
    let moved = ErrorKind::Moved { holder, node: None, grant };
    *world.node(1).residents.behaviour.lock() = Behaviour::Answer(moved);
    world.node(1).residents.dispatched.store(0, Ordering::Relaxed);
    let outcome = world.call(2, &player(1)).await;
    let ErrorKind::Unavailable { what } = kind(outcome) else { panic!("typed") };
    assert!(what.contains("moving"), "{what}");
    let tries = world.node(1).residents.dispatched.load(Ordering::Relaxed);
    assert!((2..=3).contains(&tries), "{tries} tries");
}

#[tokio::test(start_paused = true)]
async fn g3c_a_call_follows_its_grain_through_any_number_of_moves() {
    let (world, grain) = (World::new(3).await, player(1));
    let behave = |behaviour: Behaviour| {
        (1..=2).for_each(|n| *world.node(n).residents.behaviour.lock() = behaviour.clone());
    };
    let usual = world.node(1).residents.behaviour.lock().clone();
    world.node(1).directory.claim(&grain).await.expect("free");
    behave(Behaviour::Answer(ErrorKind::Fenced));
    let moves = async {
        for (from, to) in [(1, 2), (2, 1)].repeat(30) {
            let claim = world.node(from).directory.claim(&grain).await.expect("it holds the lease");
            world.node(from).directory.move_to(&grain, &claim, world.node(to).session()).await;
        }
        behave(usual);
    };
    let (outcome, ()) = futures::join!(world.call(3, &grain), moves);
    assert_eq!(World::by(&outcome), 1);
}

/// What may have run is never sent again, and what is the caller's to decide comes back at once.
#[tokio::test(start_paused = true)]
async fn r13_only_what_surely_did_not_run_is_sent_again() {
    let world = World::new(2).await;
    world.call(1, &player(1)).await.expect("placed on 1");
    let node = world.node(1);
    let returned = [
        Behaviour::Answer(ErrorKind::Overloaded {
            retry_after: Duration::from_secs(1),
            what: "mailbox".into(),
        }),
        Behaviour::Answer(ErrorKind::Unknown { why: "fenced at exit".into() }),
        // The turn ran; a call inside it failed in a way that is followed elsewhere.
        Behaviour::FailInside(ErrorKind::Unavailable { what: "store".into() }, player(99)),
        Behaviour::FailInside(ErrorKind::Fenced, player(99)),
    ];
    for behaviour in returned {
        *node.residents.behaviour.lock() = behaviour.clone();
        node.residents.dispatched.store(0, Ordering::Relaxed);
        for from in [1, 2] {
            let got = kind(world.call(from, &player(1)).await);
            let (Behaviour::Answer(sent) | Behaviour::FailInside(sent, _)) = &behaviour else {
                unreachable!()
            };
            assert_eq!(got, *sent);
        }
        assert_eq!(node.residents.dispatched.load(Ordering::Relaxed), 2, "{behaviour:?}");
    }
}

/// A deadline in the past starts nothing; unknown types and wrong keys are refused with the reason.
#[tokio::test(start_paused = true)]
async fn bad_calls_are_refused_with_a_reason() {
    let world = World::new(1).await;
    let late = world.call_within(1, &player(1), Duration::ZERO).await;
    assert_matches!(kind(late), ErrorKind::DeadlineExceeded { .. });
    assert_eq!(world.node(1).residents.dispatched.load(Ordering::Relaxed), 0);
    let nobody = GrainId::new(millet_core::GrainType::new("t.Nobody").unwrap(), 1u64);
    let ErrorKind::NoSuchGrain { known, .. } = kind(world.call(1, &nobody).await) else { panic!("typed") };
    assert!(known.contains("t.Player"), "{known}");
    let text = GrainId::new(player(1).ty, millet_core::Key::text("42").unwrap());
    assert_matches!(kind(world.call(1, &text).await), ErrorKind::BadKey { .. }, "R32");
}

/// G1c: an ended session is refused at once, a living one accepted, one that is news is waited for.
/// Shows G1c.
#[tokio::test(start_paused = true)]
async fn r17_a_receiver_refuses_ended_sessions_and_waits_for_newer_ones() {
    let world = World::new(2).await;
    let (one, two) = (world.node(1), world.node(2));
    assert!(one.directory.accepts_from(two.session()).await);
    let dead = two.session();
    two.crash();
    until_async("ended", async || !one.directory.accepts_from(dead).await, Duration::from_secs(8)).await;
    // A session that opens a moment after the question was asked.
    let next = SessionId(one.directory.view().revision().0 + 1_000_000);
    let start = world.clock.boottime();
    assert!(!one.directory.accepts_from(next).await, "never heard of");
    assert!(world.clock.boottime().since(start) >= Duration::from_secs(1), "but waited for");
}

/// Ids of several nodes never meet (R33).
#[tokio::test(start_paused = true)]
async fn r33_ids_of_all_nodes_are_unique() {
    let world = World::new(3).await;
    let reserved = async || (1..=3).all(|n| world.node(n).directory.next_id().is_ok());
    until_async("reservations are committed", reserved, SOON).await;
    let ids: Vec<u64> =
        (0..3_000).map(|i| world.node(i % 3 + 1).directory.next_id().expect("an id")).collect();
    let unique: std::collections::HashSet<_> = ids.iter().collect();
    assert_eq!(unique.len(), ids.len());
}
