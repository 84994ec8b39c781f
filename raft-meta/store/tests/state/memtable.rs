//! Changes in memory before an engine: whoever reads sees one map, wherever a row is.

use std::collections::BTreeMap;

use millet_store::engine::Put;
use proptest::{collection::vec, prelude::*};

use super::*;

const KEYS: u8 = 40;

#[derive(Clone, Debug)]
enum Step {
    Apply(Vec<(u8, Option<u16>)>),
    Scan { from: u8, items: usize, bytes: usize },
    Guard,
    Wipe,
    Reopen,
}

fn step() -> impl Strategy<Value = Step> {
    let put = (0..KEYS, proptest::option::weighted(0.7, 0..3000u16));
    prop_oneof![
        12 => vec(put, 0..12).prop_map(Step::Apply),
        6 => (0..=KEYS, 1..50usize, 1..6000usize)
            .prop_map(|(from, items, bytes)| Step::Scan { from, items, bytes }),
        1 => Just(Step::Guard),
        1 => Just(Step::Wipe),
        1 => Just(Step::Reopen),
    ]
}

fn key(n: u8) -> Bytes {
    Bytes::from(vec![n; usize::from(n % 3) + 1])
}

/// What a scan of one map gives.
pub fn scanned(
    rows: &BTreeMap<Bytes, Bytes>,
    from: &[u8],
    items: usize,
    bytes: usize,
) -> Vec<(Bytes, Bytes)> {
    first(rows.range(Bytes::copy_from_slice(from)..), items, bytes)
}

pub fn first<'a>(
    rows: impl Iterator<Item = (&'a Bytes, &'a Bytes)>,
    items: usize,
    bytes: usize,
) -> Vec<(Bytes, Bytes)> {
    let mut size = 0;
    let mut go_on = |(key, value): &(&Bytes, &Bytes)| {
        let more = size < bytes;
        size += key.len() + value.len();
        more
    };
    let rows = rows.take(items).take_while(&mut go_on);
    rows.map(|(key, value)| (key.clone(), value.clone())).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 150, ..Default::default() })]

    #[test]
    fn a_memtable_and_its_engine_are_one_map(steps in vec(step(), 1..60), limit in 0..20_000usize) {
        let disk = SimDisk::new();
        let open = || Memtable::over(redb_engine(&disk), limit);
        let (mut engine, mut rows, mut mark) = (open(), BTreeMap::new(), None);
        for (n, step) in steps.into_iter().enumerate() {
            match step {
                Step::Apply(puts) => {
                    let puts: BTreeMap<u8, _> = puts.into_iter().collect();
                    let put = |(k, len): (u8, Option<u16>)| (key(k), len.map(|len| Bytes::from(vec![k; len.into()])));
                    let puts: Vec<Put> = puts.into_iter().map(put).collect();
                    let marked = (n % 3 != 0).then(|| n.to_string());
                    engine.apply(&puts, marked.as_deref().map(str::as_bytes)).unwrap();
                    mark = marked.or(mark);
                    for (key, value) in puts {
                        match value {
                            Some(value) => rows.insert(key, value),
                            None => rows.remove(&key),
                        };
                    }
                }
                Step::Scan { from, items, bytes } => {
                    let found = engine.scan(&[from], items, bytes).unwrap();
                    prop_assert_eq!(found, scanned(&rows, &[from], items, bytes));
                    let below = rows.range(..Bytes::from(vec![from])).rev();
                    prop_assert_eq!(engine.scan_back(&[from], items, bytes).unwrap(), first(below, items, bytes));
                }
                Step::Guard => engine.guard().unwrap(),
                Step::Wipe => {
                    engine.wipe().unwrap();
                    (rows, mark) = (BTreeMap::new(), None);
                }
                Step::Reopen => {
                    engine.close().unwrap();
                    prop_assert!(engine.get(b"x").is_err() && engine.mark().is_err(), "closed");
                    engine = open();
                }
            }
            prop_assert_eq!(engine.mark().unwrap(), mark.clone().map(Bytes::from));
            for n in 0..KEYS {
                prop_assert_eq!(engine.get(&key(n)).unwrap(), rows.get(&key(n)).cloned());
            }
        }
    }
}

/// The engine may have some of the rows by then, and no mark that fits them.
#[test]
fn r19_what_was_not_closed_is_not_used_again() {
    let temp = tempfile::tempdir().unwrap();
    let open = || StateGroup::open(buffered(recovery::sled(temp.path()), 500)).unwrap();
    let mut group = open();
    apply_history(&mut group, 60);
    assert!(content(&mut group) == expected(60).1);
    drop(group);
    let mut group = open();
    assert_eq!(group.applied(), Applied::default());
    apply_history(&mut group, 60);
    group.engine().close().unwrap();
    drop(group);
    let mut group = open();
    assert_eq!(group.applied().index, 60);
    assert!(content(&mut group) == expected(60).1);
}

/// The member stops then.
#[test]
fn a_change_that_finds_no_room_on_a_disk_that_failed_is_refused_and_so_is_the_close() {
    let disk = SimDisk::new();
    let engine = Memtable::over(redb_engine(&disk), 0);
    let put = |n: u8| [(key(n), Some(Bytes::from(vec![n; 3000])))];
    engine.apply(&put(1), None).unwrap();
    engine.guard().unwrap();
    disk.fail_sync_after(0);
    engine.apply(&put(2), None).unwrap();
    assert!(engine.apply(&put(3), None).is_err());
    assert!(engine.get(&key(2)).unwrap().is_some() && engine.get(&key(3)).is_err());
    assert!(engine.close().is_err(), "it is not noted as clean");
}

/// Small negative numbers have such keys. The map has the trait's default.
#[test]
fn every_engine_scans_back_over_keys_with_runs_of_0xff() {
    let temp = tempfile::tempdir().unwrap();
    let sled = engine::open(EngineKind::Sled, real(), temp.path(), CACHE).unwrap();
    let keys = (0..20).flat_map(|group| (0..41).map(move |n| vec![group, 255, 255, 255, 255, 255, n]));
    let rows: BTreeMap<Bytes, Bytes> = keys.map(|key| (key.clone().into(), key.into())).collect();
    let puts: Vec<Put> = rows.iter().map(|(key, value)| (key.clone(), Some(value.clone()))).collect();
    for engine in [sled, redb_engine(&SimDisk::new()), Arc::new(map::Map::default())] {
        engine.apply(&puts, Some(b"mark")).unwrap();
        for below in rows.keys().step_by(41).cloned().chain(["".into(), "z".into()]) {
            for (items, bytes) in [(1, 100), (1000, 100), (1000, usize::MAX)] {
                let expected = first(rows.range(..below.clone()).rev(), items, bytes);
                assert!(engine.scan_back(&below, items, bytes).unwrap() == expected, "{}", engine.name());
            }
        }
    }
}

#[test]
fn the_removed_rows_of_a_queue_are_passed_once() {
    let map = Arc::new(map::Map::default());
    let engine = Memtable::over(map.clone(), usize::MAX);
    map.apply(&Vec::from_iter((0..=200).map(|n| (key(n), Some(key(n))))), None).unwrap();
    engine.apply(&Vec::from_iter((0..200).map(|n| (key(n), None))), None).unwrap();
    for scans in [8, 1] {
        assert_eq!(engine.scan(b"", 1, usize::MAX).unwrap(), [(key(200), key(200))]);
        assert_eq!(map.scans.swap(0, std::sync::atomic::Ordering::Relaxed), scans);
    }
}
