//! Compression, the count of stored bytes, and the quota.

use millet_core::store::{Change, Outgoing, RowRange, TableHeader, erase};
use millet_store::state::is_over_quota;

use super::{
    conformance::OneReplica,
    map::opened,
    tables::{commit, part, replica},
    *,
};

fn long(bytes: usize) -> Option<Bytes> {
    Some(vec![7; bytes].into())
}

fn stored_bytes(store: &OneReplica) -> u64 {
    store.reader.stored_bytes().unwrap()
}

#[tokio::test]
async fn large_values_and_rows_are_small_in_log_and_snapshot_and_come_back_whole() {
    let (store, value) = (replica(), long(20_000));
    let rows = vec![("a".into(), None), ("b".into(), long(9)), ("c".into(), value.clone())];
    let table = commit([part(3, 0, Change::Check), part(2, 0, Change::Save("t".into())).with_rows(rows)]);
    let ops = vec![save(1, token(5), 0, value.clone()).into(), table.into()];
    let command = StateCommand::Packed { ops, quota_bytes: 1_000, timed_limit: None };
    assert_eq!(store.apply(&command), [Ok(Done::Written(Version(1))), Ok(Done::Committed)]);
    assert!(command.encode().len() < 1_000 && content(&mut store.group.lock()).len() < 1_000);
    assert_eq!(store.open(&grain(1), "s", token(6)).await.unwrap().value, value);
    assert_eq!(store.look(&grain(1), "s").await.unwrap().value, value);
    let rows = store.rows(RowRange::all(&grain(2), "s")).await.unwrap().rows.items;
    assert_eq!(rows, [("b".into(), long(9).unwrap()), ("c".into(), value.unwrap())]);
}

#[tokio::test]
async fn a_store_over_its_quota_refuses_growth_and_nothing_else() {
    let mut store = replica();
    let table = |version| part(2, version, Change::Save(TableHeader::Rows(1).encode()));
    let message = || vec![Outgoing { to: grain(2), due_ms: 0, body: "m".into() }];
    let first = commit([table(0).with_rows(vec![("a".into(), long(600))]).with_sent(message())]);
    store.carry_out(first.clone()).unwrap();
    store.carry_out(save(1, token(5), 0, long(600))).unwrap();
    store.quota_bytes = Some(1);
    let before = content(&mut store.group.lock());
    for growth in [
        save(1, token(5), 1, long(601)),
        save(1, token(5), 1, Some((0..300_u16).flat_map(u16::to_be_bytes).collect())),
        save(3, token(5), 0, long(0)),
        commit([part(3, 0, Change::Save(TableHeader::Void.encode()))]),
        commit([table(1).with_rows(vec![("b".into(), long(0))])]),
        commit([table(1).with_sent(message())]),
    ] {
        assert!(is_over_quota(&store.carry_out(growth).unwrap_err()));
    }
    assert_eq!(content(&mut store.group.lock()), before);
    let compresses_worse = Some((0..=255).cycle().take(600).collect());
    let swap = commit([table(1).with_rows(vec![("a".into(), None), ("b".into(), long(600))])]);
    let void = part(2, 2, Change::Save(TableHeader::Void.encode()));
    let new_season = commit([void, part(1, 2, Change::Save(long(601).unwrap()))]);
    for op in [first, open(4, token(5)), save(1, token(5), 1, compresses_worse), swap, new_season] {
        store.carry_out(op).unwrap();
    }
    for key in [1, 2] {
        erase(&store, &grain(key), None, token(6)).await.unwrap();
    }
    assert_eq!(stored_bytes(&store), 0);
}

/// A leader that lags behind the level writes old entries between the new ones.
#[test]
fn r24_old_values_are_counted_in_steps_and_alike_however_entries_are_batched() {
    let saves = |keys: std::ops::Range<u64>, version, bytes| {
        keys.map(move |n| save(n, token(5), version, long(bytes)))
    };
    let packed = |keys| StateCommand::Packed {
        timed_limit: None,
        ops: saves(keys, 1, 20).map(Into::into).collect(),
        quota_bytes: u64::MAX,
    };
    let log = [
        StateCommand::Batch(saves(0..300, 0, 10).collect()),
        packed(0..0),
        StateCommand::Batch(saves(120..130, 1, 20).collect()),
        packed(250..260),
        packed(0..0),
    ];
    let store = replica();
    let counted = log.each_ref().map(|command| {
        store.apply(command);
        stored_bytes(&store)
    });
    // Two keys, a head and a value.
    let each = 2 * 20 + 66 + 10;
    assert_eq!([counted[0], counted[1], counted[4]], [0, 128 * each, 300 * each + 20 * 10]);
    let (mut at_once, _) = opened(0, None);
    at_once.apply((2..).zip(&log).map(|(index, command)| entry(index, command)).collect()).unwrap();
    assert_eq!(content(&mut at_once), content(&mut store.group.lock()));
}
