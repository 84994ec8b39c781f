//! Pinned shards: they are with their node whenever it may be chosen, and with another one otherwise.

use std::assert_matches;

use millet_core::{GrainType, SessionId, ShardId, model::ShardState};
use proptest::prelude::*;

use super::planner::{answer_revokes, at, owners, settle, three, wish};
use crate::{
    leader::Planner,
    machine::{
        Command, Decision, Op, Open, PINS_LEVEL, Reply, ShardSet,
        tests::{Rig, TTL, node, realm, ty},
    },
};

fn rank() -> GrainType {
    GrainType::new("Rank").unwrap()
}

fn set(rig: &mut Rig, planner: &mut Planner, shard: u32, to: Option<SessionId>) {
    let pinning = planner.pin(&rig.machine, (&rank(), ShardId(shard)), to).unwrap();
    assert_eq!(rig.run(Command::Pin(pinning.clone())), Reply::Done);
    planner.pinned(&pinning);
}

fn pinnable() -> (Rig, Planner, [SessionId; 3]) {
    let (mut rig, planner, sessions) = three();
    rig.run(Command::FeatureLevel(PINS_LEVEL));
    (rig, planner, sessions)
}

fn on(plan: &[Decision], shard: u32) -> Option<ShardSet> {
    plan.iter().find(|d| d.ty == ty("Rank") && d.shard.0 == shard).map(|d| d.set)
}

/// More shards than its share are pinned to one node. They go there and stay, also past every evening out and
/// under a new leader; they leave when the node drains, and come back when it is taken back, or starts anew.
#[test]
fn a_pinned_shard_is_with_its_node_whenever_that_may_be_chosen() {
    let (mut rig, mut planner, [a, b, c]) = pinnable();
    (0..6).for_each(|shard| set(&mut rig, &mut planner, shard, Some(a)));
    let with = |rig: &Rig, session| owners(rig)[..6].iter().filter(|o| **o == Some(session)).count();
    settle(&mut rig, &mut planner, at(1));
    assert_eq!(with(&rig, a), 6);
    let mut next = Planner::new();
    for n in 1..10 {
        settle(&mut rig, &mut planner, at(n * 11));
        settle(&mut rig, &mut next, at(n * 11));
        assert_eq!(with(&rig, a), 6, "after {} s", n * 11);
    }
    rig.op(Op::Drain { session: a });
    settle(&mut rig, &mut planner, at(200));
    assert!(owners(&rig).iter().all(|o| *o == Some(b) || *o == Some(c)), "{:?}", owners(&rig));
    rig.op(Op::Undrain { session: a });
    settle(&mut rig, &mut planner, at(201));
    assert_eq!(with(&rig, a), 6);
    rig.op(Op::Close { session: a });
    settle(&mut rig, &mut planner, at(202));
    assert!(owners(&rig).iter().all(|o| *o == Some(b) || *o == Some(c)), "{:?}", owners(&rig));
    let again = rig.join(1);
    settle(&mut rig, &mut planner, at(203));
    assert_eq!(with(&rig, again), 6);
    // Unpinned, they are evened out little by little.
    (0..6).for_each(|shard| set(&mut rig, &mut planner, shard, None));
    for n in 0..10 {
        settle(&mut rig, &mut planner, at(300 + n * 11));
    }
    assert!(with(&rig, again) <= 3, "{:?}", owners(&rig));
}

/// A hand-over under way that leads elsewhere is taken back or redirected.
#[test]
fn r8_a_hand_over_away_from_a_pins_node_is_redirected_or_taken_back() {
    let (mut rig, mut planner, [a, b, c]) = pinnable();
    let shard = (0..8).find(|n| rig.rank_row(*n).holder().unwrap().0 == a).unwrap();
    assert!(rig.rank(shard, ShardSet::Revoke { to: b }));
    let (mut same, mut other) = (rig.clone(), planner.clone());
    set(&mut same, &mut other, shard, Some(a));
    assert_eq!(on(&other.plan(&same.machine, at(1)), shard), Some(ShardSet::Cancel));
    set(&mut rig, &mut planner, shard, Some(c));
    let plan = planner.plan(&rig.machine, at(1));
    assert_eq!(on(&plan, shard), Some(ShardSet::Revoke { to: c }));
    assert!(rig.decide(plan).iter().all(|applied| *applied));
    assert_matches!(rig.rank_row(shard), ShardState::Revoking { session, to, .. } if session == a && to == c);
    answer_revokes(&mut rig);
    assert_eq!(rig.rank_row(shard).holder().unwrap().0, c);
}

/// Each attempt to get a pinned shard from an owner that keeps it costs the shard's callers time: they get rarer, and
/// begin anew when an administrator pins it again.
#[test]
fn r8_an_owner_that_keeps_a_pinned_shard_is_asked_ever_more_rarely() {
    let (mut rig, mut planner, [a, b, _]) = pinnable();
    let shard = (0..8).find(|n| rig.rank_row(*n).holder().unwrap().0 == a).unwrap();
    set(&mut rig, &mut planner, shard, Some(b));
    let ask = |rig: &mut Rig, planner: &mut Planner, now| {
        let plan = planner.plan(&rig.machine, at(now));
        if on(&plan, shard) != Some(ShardSet::Revoke { to: b }) {
            return false;
        }
        assert!(rig.rank(shard, ShardSet::Revoke { to: b }));
        planner.plan(&rig.machine, at(now));
        let (session, grant) = rig.rank_row(shard).holder().unwrap();
        rig.op(Op::AckShard { ty: ty("Rank"), shard: ShardId(shard), session, grant, given_up: false });
        planner.plan(&rig.machine, at(now));
        true
    };
    let asked: Vec<u64> = (0..15_000).step_by(10).filter(|now| ask(&mut rig, &mut planner, *now)).collect();
    let pauses: Vec<_> = asked.windows(2).map(|two| two[1] - two[0]).collect();
    assert_eq!(pauses, [30, 60, 120, 240, 480, 960, 1_920, 3_600, 3_600, 3_600]);
    set(&mut rig, &mut planner, shard, Some(b));
    assert!(ask(&mut rig, &mut planner, 15_001), "at once");
}

/// A move by hand that a pin would undo at once is refused; where the pin's node is away, it is not.
#[test]
fn a_pinned_shard_is_not_moved_by_hand_while_its_node_is_there() {
    let (mut rig, mut planner, [a, b, c]) = pinnable();
    set(&mut rig, &mut planner, 0, Some(a));
    settle(&mut rig, &mut planner, at(1));
    let why = planner.steer(&rig.machine, &wish(0, b), at(1)).unwrap_err();
    assert!(why.contains("pinned to another node"), "{why}");
    assert_eq!(planner.steer(&rig.machine, &wish(0, a), at(1)), Ok(None));
    rig.op(Op::Drain { session: a });
    settle(&mut rig, &mut planner, at(2));
    let other = if owners(&rig)[0] == Some(b) { c } else { b };
    assert!(planner.steer(&rig.machine, &wish(0, other), at(2)).unwrap().is_some());
}

/// A pin names its node, so the name must be one node's only; and the node must host the type.
#[test]
fn a_pin_that_means_no_one_node_is_refused() {
    let (mut rig, mut planner, [a, b, c]) = pinnable();
    let refused = |rig: &Rig, planner: &mut Planner, ty: &GrainType, shard, to| {
        planner.pin(&rig.machine, (ty, ShardId(shard)), to).unwrap_err()
    };
    let player = GrainType::new("Player").unwrap();
    assert!(refused(&rig, &mut planner, &player, 0, Some(a)).contains("leased"));
    assert!(refused(&rig, &mut planner, &rank(), 8, None).contains("0 to 7"));
    let mut twin = node(7, realm());
    twin.name = "node-1".into();
    let open = Open { incarnation: 77, attempt: 1, node: twin, ttl_ms: TTL };
    let Reply::Opened(twin) = rig.open_as(open) else { panic!("it is not opened") };
    rig.tick(rig.machine.time_ms(), &[a, b, c, twin.session]);
    let why = refused(&rig, &mut planner, &rank(), 0, Some(a));
    assert!(why.contains("two nodes are called node-1"), "{why}");
    rig.op(Op::Drain { session: b });
    assert!(refused(&rig, &mut planner, &rank(), 0, Some(b)).contains("draining"));
}

/// Evening out by hand moves at once what would take a while, never more than its bound, and no pinned shard.
#[test]
fn r27_evening_out_by_hand_keeps_its_bound_and_the_pins() {
    let mut rig = Rig::new();
    let (a, b) = (rig.join(1), rig.join(2));
    rig.run(Command::FeatureLevel(PINS_LEVEL));
    (0..8).for_each(|n| assert!(rig.rank(n, ShardSet::Assign { to: if n == 0 { b } else { a } })));
    let mut planner = Planner::new();
    assert_eq!(planner.rebalance(&rig.machine, 2, at(1)).len(), 2);
    let plan = planner.rebalance(&rig.machine, 100, at(1));
    assert!(plan.len() == 3 && plan.iter().all(|d| d.set == ShardSet::Revoke { to: b }), "{plan:?}");
    for decision in &plan {
        set(&mut rig, &mut planner, decision.shard.0, Some(a));
    }
    let others = planner.rebalance(&rig.machine, 100, at(1));
    assert!(others.len() == 3 && others.iter().all(|d| on(&plan, d.shard.0).is_none()), "{others:?}");
    assert!(rig.decide(others).iter().all(|applied| *applied));
    answer_revokes(&mut rig);
    assert_eq!(planner.rebalance(&rig.machine, 100, at(1)), []);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]

    /// Whatever joins, leaves, drains, is pinned or unpinned, also half-way through a hand-over: the planner comes
    /// to rest with every shard at a living member, and pinned ones at theirs, if it is there.
    #[test]
    fn r27_the_planner_comes_to_rest_with_pins(steps in prop::collection::vec((0u8..8, 0usize..8), 1..25)) {
        let (mut rig, mut planner) = (Rig::new(), Planner::new());
        rig.run(Command::FeatureLevel(PINS_LEVEL));
        let mut members = vec![rig.join(100)];
        let mut now = 0;
        for (n, (kind, who)) in steps.into_iter().enumerate() {
            now += 1;
            let (session, shard) = (members[n % members.len()], u32::try_from(who).unwrap());
            match kind {
                0 | 1 => members.push(rig.join(1 + n as u64 % 5)),
                2 if members.len() > 1 => {
                    rig.op(Op::Close { session });
                    members.retain(|m| *m != session);
                }
                3 if members.len() > 1 => {
                    rig.op(Op::Drain { session });
                    members.retain(|m| *m != session);
                }
                4 => {
                    let plan = planner.plan(&rig.machine, at(now));
                    rig.decide(plan);
                }
                5 | 6 => {
                    // Refused where a newer session of its node is there.
                    if let Ok(pinning) = planner.pin(&rig.machine, (&rank(), ShardId(shard)), Some(session)) {
                        rig.run(Command::Pin(pinning.clone()));
                        planner.pinned(&pinning);
                    }
                }
                7 => set(&mut rig, &mut planner, shard, None),
                _ => settle(&mut rig, &mut planner, at(now)),
            }
        }
        for wait in [60, 120, 180] {
            settle(&mut rig, &mut planner, at(now + wait));
        }
        let owners = owners(&rig);
        prop_assert!(owners.iter().all(|o| o.is_some_and(|s| members.contains(&s))), "{owners:?} {members:?}");
        for (_, shard, pin) in rig.machine.pins() {
            let named = rig.machine.sessions().filter(|s| s.may_be_chosen() && s.node.name == pin.node);
            if let Some(newest) = named.map(|s| s.id).max() {
                prop_assert_eq!(owners[shard.0 as usize], Some(newest), "shard {} of {:?}", shard.0, pin);
            }
        }
    }
}
