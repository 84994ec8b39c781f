//! Changes of a type's number of shards (D6), with the leader's planner.

use std::{assert_matches, time::Duration};

use millet_core::{
    BootTime,
    offer::{BUILD_MARKER, FOLLOWS_SHARDS, Offer},
};

use super::*;
use crate::leader::Planner;

/// A node of this build whose code gives `Rank` so many shards.
fn join(rig: &mut Rig, id: u64, shards: u32) -> SessionId {
    let offer = Offer { versions: (1, FOLLOWS_SHARDS), ..Offer::default() };
    let mut types = realm();
    types[1].ownership = Ownership::Sharded { shards };
    types.extend(offer.declaration(&GrainType::new(BUILD_MARKER).unwrap()));
    let session = rig.open(id, types);
    rig.tick(rig.machine.time_ms(), &[session]);
    session
}

/// Two nodes that hold all shards.
fn two() -> Rig {
    let mut rig = Rig::new();
    rig.run(Command::FeatureLevel(RESHARD_LEVEL));
    join(&mut rig, 1, 8);
    join(&mut rig, 2, 8);
    lead(&mut rig);
    rig
}

/// One plan of a new leader, which has started from a snapshot.
fn lead(rig: &mut Rig) {
    rig.machine = again(&rig.machine);
    rig.decide(Planner::new().plan(&rig.machine, BootTime(0)));
}

fn to(rig: &Rig, shards: u32) -> Command {
    let generation = rig.machine.type_entry(ty("Rank")).unwrap().row().generation;
    Command::Reshard(Resharding { ty: ty("Rank"), generation, shards })
}

fn begin(rig: &mut Rig, shards: u32) {
    assert_eq!(rig.run(to(rig, shards)), Reply::Done);
    lead(rig);
}

fn answer(rig: &mut Rig, shards: std::ops::Range<u32>, given_up: bool) {
    for shard in shards {
        let ShardState::Revoking { session, grant, .. } = rig.rank_row(shard) else {
            panic!("{shard} stays")
        };
        rig.op(ack(shard, session, grant, given_up));
        lead(rig);
    }
}

/// How many shards `Rank` has, and how many are assigned.
fn table(rig: &Rig) -> (usize, usize) {
    let rows = rig.machine.type_entry(ty("Rank")).unwrap().shards();
    (rows.len(), rows.iter().filter(|row| matches!(row, ShardState::Assigned { .. })).count())
}

fn refusal(rig: &mut Rig, command: Command, words: &str) {
    let before = rig.machine.state.counts.clone();
    let reply = rig.run(command);
    assert_matches!(&reply, Reply::Refused(why) if why.contains(words));
    assert_eq!(rig.machine.state.counts, before);
}

#[test]
fn d6_the_number_changes_with_the_last_ack_and_each_step_may_have_a_new_leader() {
    let mut rig = two();
    let (other, first) = (rig.machine.type_entry(ty("Gm")).cloned(), to(&rig, 3));
    begin(&mut rig, 3);
    answer(&mut rig, 0..7, true);
    assert_eq!(table(&rig), (8, 0));
    assert_eq!(rig.run(first.clone()), Reply::Done, "a repeat");
    answer(&mut rig, 7..8, true);
    assert_eq!(table(&rig), (3, 3));
    begin(&mut rig, 8);
    let stored = postcard::to_vec(&rig.machine.state.counts).unwrap();
    let id = postcard::to_vec(&ty("Rank")).unwrap();
    assert_eq!(stored, [&[1][..], &id, &id, &[4, 8, 1], &id, &[1, 8]].concat(), "the bytes in snapshots");
    answer(&mut rig, 0..3, true);
    refusal(&mut rig, first, "has changed meanwhile");
    assert_eq!((table(&rig), rig.machine.type_entry(ty("Gm")).cloned()), ((8, 8), other));
}

#[test]
fn d6_no_hand_over_follows_the_change() {
    let mut rig = two();
    join(&mut rig, 3, 8);
    for shards in 2..=64 {
        let before = u32::try_from(table(&rig).0).unwrap();
        begin(&mut rig, shards);
        answer(&mut rig, 0..before, true);
        let mut planner = Planner::new();
        for now in [BootTime(0), BootTime(0).after(Duration::from_secs(60))] {
            assert_eq!(planner.plan(&rig.machine, now), [], "with {shards} shards");
        }
    }
}

#[test]
fn d6_a_change_outlasts_all_owners_and_a_program_may_name_any_number_that_the_type_has_had() {
    let mut rig = two();
    begin(&mut rig, 64);
    rig.outlive(&[]);
    assert_eq!(table(&rig), (64, 0));
    let mut restored = rig.clone();
    restored.machine = rig.machine.recovered(&recovery());
    restored.index = restored.machine.revision().0;
    for mut rig in [rig, restored] {
        let sessions = [join(&mut rig, 3, 8), join(&mut rig, 4, 64), join(&mut rig, 5, 16), rig.join(6)];
        let is_eligible = |id| rig.machine.is_eligible(rig.machine.session(id).unwrap(), ty("Rank"));
        assert_eq!(sessions.map(is_eligible), [true, true, false, false]);
    }
}

#[test]
fn d6_a_change_is_given_up_if_an_owner_refuses_or_is_silent_or_an_old_build_joins() {
    let refuses = |rig: &mut Rig| answer(rig, 7..8, false);
    let is_silent = |rig: &mut Rig| {
        let mut planner = Planner::new();
        for seconds in [0, 13] {
            rig.decide(planner.plan(&rig.machine, BootTime(0).after(Duration::from_secs(seconds))));
        }
        lead(rig);
    };
    let old_joins = |rig: &mut Rig| {
        rig.join(3);
        answer(rig, 7..8, true);
    };
    for trouble in [refuses, is_silent, old_joins] {
        let mut rig = two();
        begin(&mut rig, 64);
        answer(&mut rig, 0..7, true);
        trouble(&mut rig);
        assert_eq!((table(&rig), rig.machine.is_resharding(ty("Rank"))), ((8, 8), false));
    }
}

#[test]
fn d6_a_change_is_refused_beside_old_builds_pins_and_another_change() {
    let mut rig = two();
    let [none, too_many, fine] = [0, 65_537, 64].map(|shards| to(&rig, shards));
    refusal(&mut rig, none, "1 to 65536");
    refusal(&mut rig, too_many, "1 to 65536");
    refusal(
        &mut rig,
        Command::Reshard(Resharding { ty: ty("Player"), generation: 3, shards: 4 }),
        "is leased",
    );

    let mut old_members = Rig::new();
    old_members.run(Command::FeatureLevel(RESHARD_LEVEL - 1));
    join(&mut old_members, 1, 8);
    refusal(&mut old_members, fine.clone(), "metadata member");
    let session = rig.join(3);
    refusal(&mut rig, fine.clone(), "node node-3 runs a build");
    rig.op(Op::Close { session });

    let pin = |node| Command::Pin(Pinning { ty: ty("Rank"), shard: ShardId(2), node });
    rig.run(pin(Some("node-1".into())));
    refusal(&mut rig, fine.clone(), "Rank/2 is pinned");
    rig.run(pin(None));
    begin(&mut rig, 2);
    refusal(&mut rig, fine, "is changing to 2");
    refusal(&mut rig, pin(Some("node-1".into())), "is changing");
}
