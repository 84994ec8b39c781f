//! Tables on the memory store, through the real loading and saving: against a `BTreeMap`, at their limits, under faults.

mod bench;
mod builds;

use std::{
    collections::BTreeMap,
    ops::{Bound, RangeBounds as _},
    sync::atomic::Ordering::Relaxed,
};

use millet_core::store::{StoreError, TableHeader};
use proptest::prelude::*;
use serde::{Deserialize, Serialize};

use self::bench::Bench;
use crate::fields::{RowKey as _, field::StateOrTable as _, key::encode};

type Key = (i8, String);

#[derive(Clone, Debug)]
enum Step {
    Insert(Key, u32),
    InsertAll(Vec<(Key, u32)>),
    Add(Key, u32),
    Remove(Key),
    /// Removes the row if it is there, and else adds it, without a read.
    Flip(Key),
    Get(Key),
    Range(Bound<Key>, Bound<Key>, usize),
    Clear,
    Save,
    /// The activation ends without a save.
    Crash,
}

fn step() -> impl Strategy<Value = Step> {
    let key = || (-1..2_i8, prop::sample::select(&["", "\0", "a"][..]).prop_map(String::from));
    let bound = || {
        prop_oneof![key().prop_map(Bound::Included), key().prop_map(Bound::Excluded), Just(Bound::Unbounded)]
    };
    prop_oneof![
        3 => (key(), 0..3_u32).prop_map(|(key, value)| Step::Insert(key, value)),
        2 => prop::collection::vec((key(), 0..3_u32), 0..6).prop_map(Step::InsertAll),
        3 => (key(), 0..2_u32).prop_map(|(key, value)| Step::Add(key, value)),
        4 => key().prop_map(Step::Remove),
        3 => key().prop_map(Step::Flip),
        4 => key().prop_map(Step::Get),
        4 => (bound(), bound(), 0..6_usize).prop_map(|(start, end, limit)| Step::Range(start, end, limit)),
        1 => Just(Step::Clear),
        5 => Just(Step::Save),
        1 => Just(Step::Crash),
    ]
}

async fn follow(steps: Vec<Step>, cache_bytes: usize) {
    let (one, other) = (Bench::with_pages_of(2), Bench::with_pages_of(2));
    let load = async || {
        (one.whole::<Key, u32>().await.unwrap(), other.paged::<Key, u32>().await.cache_bytes(cache_bytes))
    };
    let ((mut whole, mut paged), mut map, mut saved) = (load().await, BTreeMap::new(), BTreeMap::new());
    for step in steps {
        match step {
            Step::Insert(key, value) => {
                let old = [whole.insert(key.clone(), value), paged.insert(key.clone(), value).await.unwrap()];
                assert_eq!(old, [map.insert(key, value); 2]);
            }
            Step::Flip(key) if map.contains_key(&key) => {
                paged.remove_unread(&key);
                assert_eq!(whole.remove(&key), map.remove(&key));
            }
            Step::Flip(key) => {
                paged.insert_unread(key.clone(), 1);
                assert_eq!(whole.insert(key.clone(), 1), map.insert(key, 1));
            }
            Step::InsertAll(rows) => {
                whole.extend(rows.clone());
                paged.insert_all(rows.clone()).await.unwrap();
                map.extend(rows);
            }
            Step::Add(key, value) => {
                *whole.get_or_default(key.clone()) += value;
                *paged.get_or_default(key.clone()).await.unwrap() += value;
                *map.entry(key).or_default() += value;
            }
            Step::Remove(key) => {
                assert_eq!([whole.remove(&key), paged.remove(&key).await.unwrap()], [map.remove(&key); 2])
            }
            Step::Get(key) => {
                assert_eq!([whole.get(&key), paged.get(&key).await.unwrap().as_ref()], [map.get(&key); 2]);
            }
            Step::Range(start, end, limit) => {
                let keys = || (start.clone(), end.clone());
                let mut rows: Vec<_> =
                    map.clone().into_iter().filter(|(key, _)| keys().contains(key)).collect();
                assert_eq!(paged.range(keys(), limit).await.unwrap(), rows[..limit.min(rows.len())]);
                rows.reverse();
                assert_eq!(paged.range_rev(keys(), limit).await.unwrap(), rows[..limit.min(rows.len())]);
                assert!(whole.range(keys()).rev().map(|(key, value)| (key.clone(), *value)).eq(rows));
            }
            Step::Clear => _ = (whole.clear(), paged.clear().await.unwrap(), map.clear()),
            Step::Save => {
                assert_eq!((one.save(&mut whole).await, other.save(&mut paged).await), (Ok(()), Ok(())));
                assert!(other.whole::<Key, u32>().await.unwrap().iter().eq(&map));
                saved = map.clone();
            }
            Step::Crash => ((whole, paged), map) = (load().await, saved.clone()),
        }
        assert!(whole.iter().eq(&map));
        assert_eq!([whole.len(), paged.len()], [map.len(); 2]);
    }
}

proptest! {
    #[test]
    fn both_tables_behave_as_a_sorted_map(steps in prop::collection::vec(step(), 0..60), cache_bytes in 0..3000_usize) {
        tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(follow(steps, cache_bytes));
    }
}

#[track_caller]
fn assert_says<T: std::fmt::Debug>(result: Result<T, impl ToString>, words: &str) {
    let said = result.map_err(|error| error.to_string()).unwrap_err();
    assert!(said.contains(words), "{said}");
}

#[tokio::test]
async fn reads_and_writes_follow_what_a_turn_changes() {
    let bench = Bench::filled(3000).await;
    let mut table = bench.paged::<u32, u32>().await;
    for (value, reads_commits_rows) in [(1, [1, 1, 1]), (2, [0, 1, 1]), (2, [0, 0, 0])] {
        *table.get_mut(&7).await.unwrap().unwrap() = value;
        bench.save(&mut table).await.unwrap();
        assert_eq!(bench.take_counts(), reads_commits_rows);
    }
    table.insert_all((1500..4000).map(|key| (key, 0))).await.unwrap();
    bench.save(&mut table).await.unwrap();
    assert_eq!((table.len(), bench.take_counts()), (4000, [2, 1, 1000]));
    let mut whole = bench.whole::<u32, u32>().await.unwrap();
    whole.retain(|key, _| *key != 9);
    bench.save(&mut whole).await.unwrap();
    assert_eq!(bench.take_counts(), [4, 1, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_large_table_is_cleared_at_one_instant_and_its_rows_never_come_back() {
    let bench = Bench::filled(3500).await;
    let mut table = bench.paged::<u32, u32>().await;
    table.clear().await.unwrap();
    table.insert(1, 1).await.unwrap();
    assert_says(bench.save(&mut table).await, "add them in the next");

    let mut table = bench.paged::<u32, u32>().await;
    assert_eq!(table.len(), 3500);
    table.clear().await.unwrap();
    // The turn's commit passes, and so does the first read of the removal.
    bench.fail_after(2, 1, StoreError::Full("quota".into()));
    assert_eq!(bench.save(&mut table).await, Ok(()));
    assert_says(bench.purge(&mut table).await, "quota");

    let mut table = bench.paged::<u32, u32>().await;
    assert_eq!(bench.purge(&mut table).await, Ok(false), "an import may be under way");
    table.insert(1, 1).await.unwrap();
    bench.take_counts();
    *bench.lease_commits.lock() = Some(1);
    assert_says(bench.save(&mut table).await, "the lease has ended");
    assert_eq!(bench.take_counts(), [2, 1, 1024]);
    *bench.lease_commits.lock() = None;
    assert!(bench.whole::<u32, u32>().await.unwrap().is_empty());

    let mut table = bench.paged::<u32, u32>().await;
    assert_eq!((table.get(&3000).await, table.insert(3001, 1).await), (Ok(None), Ok(None)));
    bench.fail_after(2, 3, StoreError::Unavailable("no leader".into()));
    bench.save(&mut table).await.unwrap();
    assert_eq!(table.range(.., 9).await.unwrap(), [(3001, 1)]);
}

#[tokio::test]
async fn a_turn_over_a_limit_stores_nothing_and_says_why() {
    let bench = Bench::filled(0).await;
    let rows = |count: u32, bytes| (0..count).map(|key| (key.to_string(), "v".repeat(bytes))).collect();
    for (rows, why) in [
        (vec![("k".repeat(1023), String::new())], "a key of table \"items\" may have 1024 bytes"),
        (rows(10_001, 0), "was not saved: invalid commit: it has 10001 changed rows"),
        (rows(1, 4 << 20), "row [\"0\"]: a value of table \"items\" may have 4194304 bytes"),
        (rows(2, 3 << 20), "may have 6291456; spread them"),
    ] {
        let mut table = bench.whole::<String, String>().await.unwrap();
        table.extend(rows);
        assert_says(bench.save(&mut table).await, why);
        assert_eq!((bench.take_counts(), bench.is_unsettled.load(Relaxed)), ([0; 3], false));
    }
    bench.set_value(TableHeader::Rows(100_001).encode()).await;
    assert_says(bench.whole::<u32, u32>().await, "make it a `PagedTable`");
    assert_eq!(bench.paged::<String, u32>().await.contains_key(&*"k".repeat(5000)).await, Ok(false));
    bench.set_value("{}".into()).await;
    assert_says(bench.whole::<u32, u32>().await, "stored as a plain state");
}

#[tokio::test]
async fn rows_get_the_care_of_states() {
    #[derive(Serialize, Deserialize, Clone, Debug)]
    struct Old {
        weight: f64,
    }
    let bench = Bench::filled(0).await;
    let mut new = bench.whole::<u32, BTreeMap<String, f64>>().await.unwrap();
    new.insert(300, [("weight".into(), 1.0), ("worth".into(), 2.0)].into());
    bench.save(&mut new).await.unwrap();
    let mut old = bench.whole::<u32, Old>().await.unwrap();
    old.insert(300, Old { weight: f64::NAN });
    bench.save(&mut old).await.unwrap();
    let mut shown = |limit| old.as_state_or_table().show(limit).unwrap();
    assert_eq!(shown(99), r#"{"millet.rows":1,"[300]":{"weight":"NaN","worth":2.0}}"#);
    assert_eq!(shown(30), r#"{"millet.rows":1}"#);
    let removed = old.remove(&300).unwrap();
    old.insert(300, removed);
    bench.save(&mut old).await.unwrap();
    assert!(!old.as_state_or_table().show(99).unwrap().contains("worth"), "a new row inherits nothing");

    assert_says(bench.whole::<u8, Old>().await, "row [300]: the key in table \"items\" cannot be read as u8");
    assert_says(bench.paged::<u32, bool>().await.insert(300, true).await, "row [300]: stored state");
    let mut odd = bench.paged::<u32, BTreeMap<(u8, u8), u8>>().await;
    odd.insert(1, [((1, 2), 3)].into()).await.unwrap();
    assert_says(bench.save(&mut odd).await, "could not be loaded again");
}

#[tokio::test(start_paused = true)]
async fn an_outage_is_waited_for_and_a_failed_change_spoils_its_turn() {
    let bench = Bench::filled(5).await;
    let mut table = bench.paged::<u32, u32>().await;
    bench.fail_after(0, 5, StoreError::Unavailable("no leader".into()));
    assert_eq!(table.remove(&1).await, Ok(Some(0)));
    bench.fail_after(0, 2, StoreError::Unsupported("not yet".into()));
    bench.save(&mut table).await.unwrap();

    table.remove(&2).await.unwrap();
    bench.fail_after(0, 1000, StoreError::Unavailable("no leader".into()));
    assert_says(table.remove(&3).await, "no leader");
    bench.fail_after(0, 0, StoreError::Unavailable(String::new()));
    assert_says(bench.save(&mut table).await, "was not saved: table \"items\" cannot be read");

    for (error, words, is_unsettled) in [
        (StoreError::Full("quota".into()), "was not saved: no room: quota", false),
        (StoreError::Moved("there".into()), "was not saved: the cluster's state has moved to there", false),
        (StoreError::Unsupported("old members".into()), "old members", true),
    ] {
        let mut table = bench.whole::<u32, u32>().await.unwrap();
        assert_eq!(table.remove(&2), Some(0));
        bench.fail_after(0, if is_unsettled { 1000 } else { 1 }, error);
        assert_says(bench.save(&mut table).await, words);
        assert_eq!(bench.is_unsettled.load(Relaxed), is_unsettled);
    }
}

#[tokio::test]
async fn a_sharded_table_goes_on_when_its_empty_head_is_swept() {
    let bench = Bench::filled(1001).await;
    let mut whole = bench.whole::<u32, u32>().await.unwrap();
    whole.clear();
    bench.save(&mut whole).await.unwrap();
    assert_eq!([bench.purge(&mut whole).await, bench.purge(&mut whole).await], [Ok(true), Ok(false)]);
    let mut table = bench.paged::<u32, u32>().await;
    assert_eq!(bench.sweep(), 0);
    assert_eq!(table.insert(1, 1).await, Ok(None));
    bench.save(&mut table).await.unwrap();
    assert_eq!(table.range(.., 9).await.unwrap(), [(1, 1)]);
}

#[test]
fn a_struct_is_stored_as_the_tuple_of_its_fields() {
    #[derive(PartialEq, Debug)]
    struct Floor(i8);
    #[derive(PartialEq, Debug)]
    struct Room {
        number: u16,
        floor: Floor,
    }
    crate::row_key!(Floor);
    crate::row_key!(Room { floor, number });
    assert_eq!(Room::from_stored(&encode(&(-1, 7))), Some(Room { number: 7, floor: Floor(-1) }));
    assert_eq!(Room::from_stored(&encode(&(-1, 7, 0))), None);
}
