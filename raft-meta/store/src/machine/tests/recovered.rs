//! A cluster that starts anew from the state of an old one (R16).

use super::*;

/// Generation 9 of a cluster that had a grain and a shard out.
fn recovered(recovery: &Recovery) -> Rig {
    let mut old = Rig::new();
    let a = old.join(1);
    old.granted(1, a);
    assert!(old.rank(0, ShardSet::Assign { to: a }));
    let machine = old.machine.recovered(recovery);
    Rig { index: machine.revision().0, machine, ..old }
}

#[test]
fn r16_nothing_is_granted_for_one_ttl_and_then_in_a_higher_generation() {
    let mut rig = recovered(&recovery());
    assert_eq!((rig.machine.oldest_session(), rig.rank_row(0)), (None, ShardState::Free));
    let b = rig.join(2);
    rig.tick(TTL - 1, &[b]);
    assert!(rig.machine.is_quiet() && !rig.rank(0, ShardSet::Assign { to: b }));
    assert_eq!(rig.acquire(1, b), OpResult::Retry);
    rig.tick(TTL, &[b]);
    assert_eq!((rig.granted(1, b).generation, rig.machine.generation()), (9, 9));
    assert!(rig.rank(0, ShardSet::Assign { to: b }));
}

#[test]
fn r16_sessions_members_and_snowflakes_begin_above_the_old_ones() {
    let rig = recovered(&Recovery { member: 7, wall_ms: 5, oldest: SessionId(500), ..recovery() });
    let machine = rig.machine;
    assert_eq!((machine.revision().0, machine.last_member_id(), machine.reserved_ms()), (501, 7, 60_005));
    assert_eq!(machine.events_since(Revision(500)), None, "a watch of the old cluster starts over");
}
