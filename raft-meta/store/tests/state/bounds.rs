//! What one step of the machine may hold or look at, and what it takes for a mark.

use std::{assert_matches, sync::atomic::Ordering};

use super::{
    map::{next, opened},
    *,
};

fn large(n: u64) -> Op {
    save(n, token(5), 0, Some(Bytes::from(vec![7; 1 << 20])))
}

/// One entry may open hundreds of grains, and every member applies it: what its reply holds is bounded.
#[test]
fn g6_a_reply_has_as_many_values_as_fit_and_whoever_waits_asks_for_the_rest() {
    let (mut group, _) = opened(0, None);
    next(&mut group, (0..3).map(large));
    assert_eq!(next(&mut group, (0..3).map(|n| open(n, token(6)))).len(), 2);
    let late = next(&mut group, [save(2, token(5), 1, None)]);
    assert_matches!(late[0], Err(StoreError::Fenced { .. }), "all were opened: {late:?}");
    let silent = ApplyEntry { wanted: false, ..entry(5, &StateCommand::Batch(vec![open(1, token(7))])) };
    assert_eq!(group.apply(vec![silent]).unwrap(), [Bytes::new()]);
}

#[test]
fn g6_a_snapshot_goes_into_the_engine_four_mebibytes_at_a_time() {
    let (mut group, map) = opened(0, None);
    next(&mut group, (0..5).map(large));
    let snapshot = io::Cursor::new(content(&mut group));
    map.batches.lock().clear();
    group.restore(group.applied(), Box::new(snapshot)).unwrap();
    assert_eq!(
        *map.batches.lock(),
        [1 + 5 + 4, 1],
        "the type's floor, five heads and four values; then the last"
    );
}

#[test]
fn r2_a_sweep_goes_on_behind_floors_that_stay() {
    let (mut group, _) = opened(300, None);
    next(&mut group, [open(300, token(4))]);
    for (index, left) in [(3, 301), (4, 300)] {
        group.apply(vec![entry(index, &StateCommand::OldestLiving(SessionId(5)))]).unwrap();
        assert_eq!(keys(&content(&mut group)).iter().filter(|key| key[0] == b'h').count(), left);
    }
}

#[test]
fn a_fingerprint_tells_rows_apart_and_reads_them_in_pages() {
    let of = |grains| {
        let (group, map) = opened(grains, None);
        let print = group.reader().fingerprint().unwrap().expect("nothing changes");
        assert_eq!((print.0, map.scans.load(Ordering::Relaxed)), (1, 2));
        print
    };
    assert!(of(2) == of(2) && of(2) != of(3));
}

#[test]
fn r19_a_mark_is_read_as_it_was_written_and_a_short_or_later_one_is_refused() {
    for (log_id, membership) in [("", ""), ("id", ""), ("id", "members")] {
        let (mut group, map) = opened(0, None);
        let blank = entry(2, &StateCommand::Batch(Vec::new()));
        group
            .apply(vec![ApplyEntry { log_id: log_id.into(), membership: Some(membership.into()), ..blank }])
            .unwrap();
        assert_eq!(StateGroup::open(map.clone()).unwrap().applied(), group.applied());
        let mark = map.mark().unwrap().unwrap();
        for bad in [&mark[..mark.len() - membership.len() - 1], &[&[2], &mark[1..]].concat()] {
            map.apply(&[], Some(bad)).unwrap();
            assert!(StateGroup::open(map.clone()).is_err(), "{bad:?}");
        }
    }
}
