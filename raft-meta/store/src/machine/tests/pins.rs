//! Pins as apply keeps them.

use std::assert_matches;

use super::*;

fn pin(shard: u32, node: Option<&str>) -> Command {
    Command::Pin(Pinning { ty: ty("Rank"), shard: ShardId(shard), node: node.map(str::to_owned) })
}

/// Where every pinned shard is to be, and since which entry.
fn pins(machine: &Machine) -> Vec<(u32, &str, u64)> {
    machine.pins_of(ty("Rank")).map(|(shard, pin)| (shard.0, pin.node.as_str(), pin.since.0)).collect()
}

fn rig() -> Rig {
    let mut rig = Rig::new();
    rig.join(1);
    assert_eq!(rig.run(Command::FeatureLevel(PINS_LEVEL)), Reply::Done);
    rig
}

/// Below its level a pin changes nothing: a build that does not know pins has the same state.
#[test]
fn r24_a_pin_waits_for_its_feature_level() {
    let mut rig = Rig::new();
    rig.join(1);
    rig.run(Command::FeatureLevel(PINS_LEVEL - 1));
    assert_matches!(rig.run(pin(3, Some("n1"))), Reply::Refused(why) if why.contains("feature level 5"));
    assert_eq!(pins(&rig.machine), []);
}

/// A pin is known since the entry that set it, also when the same is asked for again; of those that came off,
/// the last entry is known.
#[test]
fn a_pin_says_since_when() {
    let mut rig = rig();
    assert_eq!(rig.run(pin(3, Some("n1"))), Reply::Done);
    let first = rig.index;
    rig.run(pin(3, Some("n1")));
    assert_eq!(pins(&rig.machine), [(3, "n1", first)]);
    rig.run(pin(3, Some("n2")));
    assert_eq!(pins(&rig.machine), [(3, "n2", first + 2)]);
    assert_eq!(rig.machine.unpinned(), Revision(0));
    rig.run(pin(3, None));
    rig.run(pin(3, None));
    assert_eq!((pins(&rig.machine), rig.machine.unpinned()), (vec![], Revision(first + 3)));
}

/// One above the limit is refused; one that only names another node is not.
#[test]
fn pins_are_bounded() {
    let mut rig = rig();
    let many = || vec![decl("Many", Ownership::Sharded { shards: 2_000 })];
    rig.open(2, many());
    let many = |shard| {
        Command::Pin(Pinning { ty: ty("Many"), shard: ShardId(shard), node: Some(format!("n{shard}")) })
    };
    let count = u32::try_from(PINS).unwrap();
    (0..count).for_each(|shard| assert_eq!(rig.run(many(shard)), Reply::Done));
    assert_matches!(rig.run(many(count)), Reply::Refused(why) if why.contains("the limit"));
    let other = Pinning { ty: ty("Many"), shard: ShardId(0), node: Some("other".into()) };
    assert_eq!(rig.run(Command::Pin(other)), Reply::Done);
    assert_eq!(rig.machine.pins().count(), PINS);
}

/// With another number of shards, a shard's number means other keys: its pin goes. What is no shard has none.
#[test]
fn r11_a_new_shard_count_ends_the_pins_of_its_type() {
    let mut rig = rig();
    assert_matches!(rig.run(pin(8, Some("n1"))), Reply::Refused(_), "they are 0 to 7");
    rig.run(pin(3, Some("n1")));
    let set = |shards| Command::TypeSet {
        ty: GrainType::new("Rank").unwrap(),
        ownership: Ownership::Sharded { shards },
    };
    rig.run(set(8));
    assert_eq!(pins(&rig.machine).len(), 1, "nothing has changed");
    rig.run(set(16));
    assert_eq!((pins(&rig.machine), rig.machine.unpinned()), (vec![], Revision(rig.index)));
}

/// Pins outlive a snapshot, and a recovery: names of nodes mean the same in the new cluster.
#[test]
fn pins_are_in_snapshots_and_outlive_a_recovery() {
    let mut rig = rig();
    rig.run(pin(3, Some("n1")));
    let (known, restored) = (pins(&rig.machine), again(&rig.machine));
    assert_eq!(known.len(), 1);
    assert_eq!((&restored, pins(&restored)), (&rig.machine, known.clone()));
    assert_eq!(pins(&rig.machine.recovered(&recovery())), known);
}
