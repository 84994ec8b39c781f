//! Copies of the state: what they cost while it changes, and what a recovery makes of one (R16).

use std::{assert_matches, sync::atomic::Ordering};

use millet_store::{
    group::SnapshotSource,
    state::{StateSurvey, recover, survey},
};

use super::{
    map::{next, opened},
    *,
};

/// Writes a copy out. `meanwhile` runs when its first page of 512 rows has been read.
fn written(mut copy: Box<dyn SnapshotSource>, meanwhile: impl FnOnce()) -> io::Result<Vec<u8>> {
    struct To<F>(Vec<u8>, Option<F>);
    impl<F: FnOnce()> io::Write for To<F> {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            if let Some(meanwhile) = self.1.take() {
                meanwhile();
            }
            self.0.write(bytes)
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let mut to = To(Vec::new(), Some(meanwhile));
    copy.write_to(&mut to).map(|()| to.0)
}

/// A member with little memory gives a snapshot up, and tries again, before it is killed.
#[test]
fn old_values_that_a_snapshot_needs_take_a_quarter_of_the_memory_and_no_more() {
    let copied = |bytes: u64| {
        let (mut group, _) = opened(520, Some(4 * bytes));
        let (before, copy) = (content(&mut group), group.snapshot().unwrap());
        let mut change =
            |grains: [u64; 3], grant| drop(next(&mut group, grains.map(|n| open(n, token(grant)))));
        change([515, 516, 517], 6);
        let copy = written(copy, || {
            change([517, 518, 519], 7);
            change([1, 518, 519], 8);
        });
        copy.map(|copy| sorted(&copy) == sorted(&before))
    };
    // Five heads of 70 bytes changed before they were copied; the keys of the first three are remembered.
    let needed = 5 * 70 + 3 * 128;
    assert!(copied(needed).unwrap());
    assert!(copied(needed - 1).unwrap_err().to_string().contains("too much changed"));
}

#[test]
fn a_copy_has_its_last_row_though_that_was_cleared_meanwhile() {
    let (mut group, _) = opened(511, None);
    next(&mut group, [save(0, token(5), 0, Some("x".into()))]);
    let (before, copy) = (content(&mut group), group.snapshot().unwrap());
    assert!(written(copy, || drop(next(&mut group, [save(0, token(5), 1, None)]))).unwrap() == before);
}

#[test]
fn two_copies_are_each_of_their_own_instant_and_cost_nothing_once_dropped() {
    let (mut group, map) = opened(1, None);
    let reads = |group: &mut StateGroup, grant| {
        map.reads.store(0, Ordering::Relaxed);
        next(group, [open(0, token(grant))]);
        map.reads.load(Ordering::Relaxed)
    };
    let plain = reads(&mut group, 6);
    let copies = [7, 8].map(|grant| {
        let now = (group.applied(), content(&mut group), group.snapshot().unwrap());
        reads(&mut group, grant);
        now
    });
    for (applied, content, copy) in copies {
        assert_eq!((copy.applied(), written(copy, || ()).unwrap()), (applied, content));
    }
    drop(group.snapshot());
    assert_eq!(reads(&mut group, 9), plain);
}

#[test]
fn a_snapshot_under_way_fails_when_the_state_is_replaced() {
    let (mut group, _) = opened(1, None);
    let (old, snapshot) = (group.snapshot().unwrap(), content(&mut opened(2, None).0));
    group.restore(group.applied(), Box::new(io::Cursor::new(snapshot))).unwrap();
    assert!(written(old, || ()).unwrap_err().to_string().contains("replaced"));
}

#[test]
fn r16_a_recovered_state_has_the_values_and_takes_no_token_of_the_old_cluster() {
    let (mut group, _) = opened(1, None);
    next(&mut group, [save(0, token(5), 0, Some("x".into()))]);
    group.apply(vec![entry(3, &StateCommand::OldestLiving(SessionId(2)))]).unwrap();
    let mut new = Vec::new();
    recover(&mut &content(&mut group)[..], &mut new, 9, SessionId(4)).unwrap();
    let bytes = rows(&new).iter().map(|(key, value)| (key.len() + value.len()) as u64).sum();
    let expected =
        StateSurvey { rows: 4, values: 1, bytes, generation: 9, oldest: SessionId(4), ..Default::default() };
    assert_eq!(survey(&mut &new[..]).unwrap(), expected);

    group.restore(group.applied(), Box::new(io::Cursor::new(new))).unwrap();
    let mut newer = token(4);
    newer.epoch.grant.generation = 9;
    let got = next(&mut group, [open(7, token(900)), open(0, newer)]);
    assert_matches!(got[0], Err(StoreError::Fenced { .. }), "{got:?}");
    assert_eq!(got[1], Ok(Done::Stored(Stored { version: Version(1), value: Some("x".into()) })));
}
