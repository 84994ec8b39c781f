//! Patches in the log: they give what whole values give, also when their base is gone or damaged.

use millet_core::store::Change;
use millet_store::state::{PackedOp, needs_whole_values};
use proptest::{collection::vec, prelude::any};

use super::{
    map::opened,
    tables::{commit, part},
    *,
};

/// About 10 KB of JSON with 300 counts, of which these are set.
fn player(counts: &[(u64, u64)]) -> Bytes {
    let item = |n: u64| {
        let count = counts.iter().rfind(|(at, _)| *at == n).map_or(n % 7, |(_, count)| *count);
        format!(r#"{{"item":"{:012x}","count":{count}}}"#, n.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 16)
    };
    format!("[{}]", (0..300).map(item).collect::<Vec<_>>().join(",")).into()
}

fn command(ops: impl Iterator<Item = PackedOp>) -> StateCommand {
    StateCommand::Packed { ops: ops.collect(), quota_bytes: u64::MAX, timed_limit: Some(9) }
}

fn whole(ops: &[Op]) -> StateCommand {
    command(ops.iter().cloned().map(Into::into))
}

fn patched(group: &StateGroup, ops: &[Op]) -> StateCommand {
    let patches = group.reader().patches(ops).unwrap();
    command(patches.into_iter().zip(ops).map(|(patches, op)| patches.pack(op.clone())))
}

fn run(group: &mut StateGroup, command: &StateCommand) -> Vec<StateResult> {
    let next = entry(group.applied().index + 1, command);
    StateReply::decode(&group.apply(vec![next]).unwrap()[0]).unwrap().0
}

/// A machine in which grain 1 has this value at version 1.
fn holding(value: Bytes) -> StateGroup {
    let (mut group, _) = opened(0, None);
    run(&mut group, &whole(&[save(1, token(5), 0, Some(value))]));
    group
}

fn stored(group: &StateGroup, n: u64) -> Stored {
    match group.reader().load(&grain(n), "s", ShardId(0), Token::ABOVE_ALL).unwrap() {
        Ok(Done::Stored(stored)) => stored,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_patch_is_not_applied_to_another_value_of_the_same_version() {
    let mut group = holding(player(&[]));
    let late = patched(&group, &[open(2, token(9)), save(1, token(9), 1, Some(player(&[(7, 99)])))]);
    run(&mut group, &whole(&[save(1, token(5), 1, None)]));
    run(&mut group, &StateCommand::OldestLiving(SessionId(8)));
    let anew = whole(&[save(1, token(8), 0, Some(player(&[(200, 1)])))]);
    assert_eq!(run(&mut group, &anew), [Ok(Done::Written(Version(1)))]);
    let before = content(&mut group);
    let results = run(&mut group, &late);
    assert!(content(&mut group) == before, "a stale patch has changed the store");
    assert!(needs_whole_values(&results));
}

#[cfg(debug_assertions)]
#[test]
fn without_the_check_of_its_base_a_stale_patch_is_stored() {
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["a_patch_is_not_applied_to_another_value_of_the_same_version", "--nocapture"])
        .env("MILLET_RULE_OFF", "PatchBase")
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stderr);
    assert!(printed.contains("a stale patch has changed the store"), "{printed}");
}

#[test]
fn r3_a_repeat_whose_patch_is_stale_succeeds_whole() {
    let mut group = holding(player(&[]));
    let ops = [save(1, token(5), 1, Some(player(&[(7, 99), (250, 1234)])))];
    let command = patched(&group, &ops);
    assert!(command.encode().len() < 100);
    assert_eq!(run(&mut group, &command), [Ok(Done::Written(Version(2)))]);
    assert!(needs_whole_values(&run(&mut group, &command)));
    assert_eq!(patched(&group, &ops), whole(&ops));
    assert_eq!(run(&mut group, &whole(&ops)), [Ok(Done::Written(Version(2)))]);
}

#[test]
fn a_damaged_patch_stops_the_member() {
    let mut group = holding(player(&[]));
    let command = patched(&group, &[save(1, token(5), 1, Some(player(&[(7, 987_654)])))]);
    let mut bytes = command.encode().to_vec();
    let at = bytes.windows(6).position(|window| window == b"987654").unwrap();
    bytes[at] ^= 1;
    let damaged = ApplyEntry { command: Some(bytes.into()), ..entry(3, &command) };
    let error = group.apply(vec![damaged]).unwrap_err().to_string();
    assert!(error.contains("does not fit"), "{error}");
    assert_eq!(stored(&group, 1).value, Some(player(&[])));
}

#[test]
fn s5_what_a_patch_removes_is_in_no_later_snapshot() {
    let has_secret = |group: &mut StateGroup| content(group).windows(6).any(|window| window == b"SECRET");
    let noise: Bytes =
        (0..500_u64).flat_map(|n| xxhash_rust::xxh3::xxh3_64(&n.to_le_bytes()).to_le_bytes()).collect();
    for value in [player(&[]), noise] {
        let mut group = holding([&b"SECRET"[..], &value[..]].concat().into());
        assert!(has_secret(&mut group));
        let command = patched(&group, &[save(1, token(5), 1, Some(value.clone()))]);
        assert!(command.encode().len() < 100);
        run(&mut group, &command);
        assert!(!has_secret(&mut group));
        assert_eq!(stored(&group, 1).value, Some(value));
    }
}

#[test]
fn a_state_that_grows_by_patches_stays_compressed_and_counted() {
    let mut value = player(&[]);
    let mut group = holding(value.clone());
    let stored_bytes = |group: &StateGroup| group.reader().stored_bytes().unwrap();
    for version in 1..60 {
        value = [&value[..], &[b'x'; 100][..]].concat().into();
        let command = patched(&group, &[save(1, token(5), version, Some(value.clone()))]);
        assert_eq!(run(&mut group, &command), [Ok(Done::Written(Version(version + 1)))]);
    }
    assert!(stored_bytes(&group) < stored_bytes(&holding(value)) * 3 / 2);
    run(&mut group, &whole(&[save(1, token(5), 60, None)]));
    assert_eq!(stored_bytes(&group), 0);
}

proptest::proptest! {
    #![proptest_config(proptest::prelude::ProptestConfig { cases: 48, ..Default::default() })]

    /// The batches of a round are in flight together, so their patches are made before any is applied.
    #[test]
    fn patches_give_what_whole_values_give(
        rounds in vec(vec((0..8_u8, 0..300_u64, any::<u64>(), 0..64_u32), 1..3), 1..12),
    ) {
        let [mut leader, mut follower, mut plain] = [(); 3].map(|()| holding(player(&[])));
        let (mut counts, mut log) = (Vec::new(), Vec::new());
        for round in rounds {
            let [first, second] = [1, 2].map(|n| stored(&plain, n).version.0);
            let mut in_flight = Vec::new();
            for (kind, at, count, shift) in round {
                counts.push((at, count >> shift));
                let value = player(&counts);
                let saved = |n, version| part(n, version, Change::Save(value.clone()));
                let write = |version| save(1, token(5), version, Some(value.clone()));
                let table = vec![("a".into(), None), ("b".into(), Some("small".into()))];
                let ops = match kind {
                    0 => vec![save(1, token(5), first, None), write(first)],
                    1 => vec![write(first), open(1, token(5)), write(first + 1)],
                    2..=4 => vec![write(first)],
                    _ => vec![commit([part(3, 0, Change::Check), saved(2, second).with_rows(table), saved(1, first)])],
                };
                in_flight.push((patched(&leader, &ops), whole(&ops)));
            }
            for (short, long) in in_flight {
                let expected = run(&mut plain, &long);
                let mut results = run(&mut leader, &short);
                log.push(short);
                if needs_whole_values(&results) {
                    results = run(&mut leader, &long);
                    log.push(long);
                }
                assert_eq!(results, expected);
                assert_eq!([1, 2].map(|n| stored(&leader, n)), [1, 2].map(|n| stored(&plain, n)));
            }
        }
        follower.apply((3..).zip(&log).map(|(index, command)| entry(index, command)).collect()).unwrap();
        assert!(content(&mut follower) == content(&mut leader));
    }
}
