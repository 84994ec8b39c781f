//! Rows that another build has stored: where their unknown fields go, and their versions.

use std::{cell::Cell, sync::Arc};

use proptest::prelude::*;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::bench::Bench;
use crate::{
    fields::{
        Rows, Table,
        field::StateOrTable as _,
        moved_rows::{Carried, MovedRows},
        slots::Slot,
        stored::RowValue,
    },
    wire,
};

#[derive(Clone, Serialize, Deserialize)]
struct Item {
    id: u8,
    wear: u8,
}

/// A row without an id.
#[derive(Serialize, Deserialize)]
struct Stack {
    count: u8,
    kind: u8,
}

/// Stores `rows` under the keys from 0, each with its key as the unknown field `gem`. Returns the rows after a turn of
/// the older build, and the number of drops.
async fn after<V: RowValue>(rows: Vec<Value>, turn: &dyn Fn(&mut Table<u8, V>)) -> (Vec<(u8, Value)>, u64) {
    let bench = Bench::with_pages_of(100);
    let mut newer = bench.whole::<u8, Value>().await.unwrap();
    for (key, mut row) in (0..).zip(rows) {
        row["gem"] = key.into();
        newer.insert(key, row);
    }
    bench.save(&mut newer).await.unwrap();
    let mut older = bench.whole().await.unwrap();
    turn(&mut older);
    bench.save(&mut older).await.unwrap();
    let newer = bench.whole::<u8, Value>().await.unwrap();
    (newer.iter().map(|(key, row)| (*key, row.clone())).collect(), older.rows.slot.drops().count())
}

fn shuffle(bag: &mut Table<u8, Item>, steps: &[(u8, u8, u8)]) {
    for (fresh, &(step, a, b)) in (100..).zip(steps) {
        let (fresh, copy) = (Item { id: fresh, wear: 0 }, bag.get(&a).cloned());
        match (step, copy) {
            (0, Some(_)) => bag.get_mut(&a).unwrap().wear += 1,
            (1, Some(_)) => *bag.get_mut(&a).unwrap() = fresh,
            (2, Some(item)) => _ = bag.insert(a, Item { wear: 50, ..item }),
            (3, Some(item)) => _ = (bag.remove(&a), bag.insert(b, item)),
            (4, Some(item)) => {
                bag.remove(&a);
                bag.insert(b, item).and_then(|other| bag.insert(a, other));
            }
            (5, _) => {
                let all = Vec::from_iter(bag.iter().rev().map(|(_, item)| item.clone()));
                bag.clear();
                bag.extend((0..).zip(all));
            }
            _ => _ = bag.insert(a, fresh),
        }
    }
}

proptest! {
    #[test]
    fn a_row_with_an_id_has_its_own_unknown_fields_and_each_loss_is_counted(
        steps in prop::collection::vec((0..7_u8, 0..5_u8, 0..5_u8), 1..7),
    ) {
        let rows = (0..4).map(|id| json!({ "id": id, "wear": 0 })).collect();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let (rows, drops) = runtime.block_on(after(rows, &|bag| shuffle(bag, &steps)));
        for (_, row) in &rows {
            prop_assert_eq!(row["gem"].as_u64(), row["id"].as_u64().filter(|id| *id < 100));
        }
        prop_assert_eq!(drops as usize, 4 - rows.iter().filter(|(_, row)| row["gem"].is_u64()).count());
    }
}

#[tokio::test]
async fn a_row_without_an_id_keeps_its_unknown_fields_unless_it_may_be_another() {
    type Turn = fn(&mut Table<u8, Stack>);
    fn of(count: u8) -> Stack {
        Stack { count, kind: 0 }
    }
    let cases: [(&str, Turn, &str, u64); 11] = [
        ("changed in place", |t| t.get_mut(&0).unwrap().kind = 7, "0:0 1:1 2:2", 0),
        ("updated", |t| _ = t.insert(0, of(9)), "0:0 1:1 2:2", 0),
        ("rewritten", |t| _ = t.insert(0, of(1)), "0:0 1:1 2:2", 0),
        (
            "all raised",
            |t| t.extend([(0, of(2)), (1, of(3)), (2, of(4)), (3, of(1))]),
            "0:0 1:1 2:2 3:null",
            0,
        ),
        ("two lowered", |t| _ = (t.remove(&0), t.insert(1, of(1))), "1:1 2:2", 1),
        ("replaced", |t| _ = t.insert(0, Stack { kind: 7, ..of(1) }), "0:null 1:1 2:2", 1),
        ("swapped", |t| t.extend([(0, of(2)), (1, of(1)), (2, of(1))]), "0:null 1:null 2:2", 2),
        (
            "taken and swapped",
            |t| _ = (t.remove(&0), t.insert(1, of(1)), t.insert(0, of(2))),
            "0:null 1:null 2:2",
            2,
        ),
        ("rotated", |t| t.extend([(0, of(2)), (1, of(3)), (2, of(1))]), "0:null 1:null 2:null", 3),
        ("alike under another key", |t| _ = (t.remove(&0), t.insert(3, of(1))), "1:1 2:2 3:null", 1),
        ("cleared", |t| t.clear(), "", 3),
    ];
    for (name, turn, gems, dropped) in cases {
        let (rows, drops) = after((1..=3).map(|count| json!(of(count))).collect(), &turn).await;
        let found = Vec::from_iter(rows.iter().map(|(key, row)| format!("{key}:{}", row["gem"])));
        assert_eq!((found.join(" ").as_str(), drops), (gems, dropped), "{name}");
    }
}

#[tokio::test]
async fn a_row_that_may_have_inherited_unknown_fields_is_counted() {
    async fn inherited<V: RowValue>(turn: fn(&mut Table<u8, V>), row: Value) -> u64 {
        let slot = Cell::new(None);
        after(vec![row], &|table| _ = (turn(table), slot.set(Some(table.rows.slot.clone())))).await;
        slot.take().unwrap().drops().inherited_count()
    }
    const OTHER: Stack = Stack { count: 2, kind: 0 };
    let stack = |count| json!(Stack { count, kind: 0 });
    assert_eq!(inherited(|t| _ = t.insert(0, OTHER), stack(1)).await, 1);
    assert_eq!(inherited(|t| *t.get_mut(&0).unwrap() = OTHER, stack(1)).await, 1);
    assert_eq!(inherited(|t| _ = t.insert(0, OTHER), stack(2)).await, 0);
    assert_eq!(inherited(|t| _ = (t.remove(&0), t.insert(0, OTHER)), stack(1)).await, 0);
    assert_eq!(
        inherited(|t| _ = t.insert(0, Item { id: 1, wear: 1 }), json!({ "id": 1, "wear": 0 })).await,
        0
    );
}

#[tokio::test]
async fn clearing_a_paged_table_counts_the_unknown_fields_that_do_not_come_back() {
    for (count, dropped) in [(3, 2), (1001, 1)] {
        let bench = Bench::with_pages_of(1000);
        let mut newer = bench.paged::<u32, Value>().await;
        newer
            .insert_all((0..count).map(|key| (key, json!({ "id": key % 3, "wear": 0, "gem": key }))))
            .await
            .unwrap();
        bench.save(&mut newer).await.unwrap();
        let mut older = bench.paged::<u32, Item>().await;
        let item = older.get(&1).await.unwrap().filter(|_| count == 3);
        older.clear().await.unwrap();
        older.insert_all(item.clone().map(|item| (7, item))).await.unwrap();
        bench.save(&mut older).await.unwrap();
        assert_eq!(older.as_state_or_table().slot().drops().count(), dropped);
        let moved = bench.paged::<u32, Value>().await.get(&7).await.unwrap();
        assert_eq!(moved, item.map(|_| json!({ "id": 1, "wear": 0, "gem": 1 })));
    }
}

#[tokio::test]
async fn an_id_that_two_rows_have_moves_no_unknown_fields() {
    const TWIN: Item = Item { id: 1, wear: 0 };
    let one_of_two =
        after(vec![json!(TWIN); 2], &|t| _ = (t.remove(&0), t.remove(&1), t.insert(2, TWIN))).await;
    assert_eq!(one_of_two, (vec![(2, json!(TWIN))], 2));
    let doubled =
        after(vec![json!(TWIN)], &|t| _ = (t.remove(&0), t.insert(1, TWIN), t.insert(2, TWIN))).await;
    assert_eq!(doubled, (vec![(1, json!(TWIN)), (2, json!(TWIN))], 1));
}

#[tokio::test]
async fn a_transaction_carries_no_row_that_is_cleared_or_secret_or_has_no_id() {
    type Turn = fn(&mut Table<u8, Value>);
    let cases: [(Turn, usize); 4] = [
        (|t| _ = t.remove(&0), 1),
        (|t| _ = t.remove(&1), 0),
        (|t| t.clear(), 0),
        (|t| _ = (t.rows.slot.make_secret(), t.remove(&0)), 0),
    ];
    for (number, (turn, carried)) in cases.into_iter().enumerate() {
        let moved_rows = Arc::<MovedRows>::default();
        moved_rows.around(after(vec![json!({ "id": 1 }), json!({ "owner": { "id": 1 } })], &turn)).await;
        assert_eq!(moved_rows.contents().rows.len(), carried, "case {number}");
    }
}

#[test]
fn removing_all_rows_parses_only_those_with_unknown_fields() {
    thread_local!(static READS: Cell<u32> = const { Cell::new(0) });
    #[derive(Serialize, Deserialize)]
    struct Counted {
        #[serde(default = "count")]
        reads: u32,
    }
    fn count() -> u32 {
        READS.set(READS.get() + 1);
        0
    }
    let turns: [fn(&mut Table<u8, Counted>); 2] = [Table::clear, |table| table.retain(|_, _| false)];
    for turn in turns {
        let mut table = Table::in_slot(slot());
        for key in 0..100_u8 {
            let json = if key == 0 { r#"{"reads":0,"gem":1}"# } else { "{}" };
            table.rows.hold(crate::fields::key::encode(&key), json.into()).unwrap();
        }
        assert_eq!(READS.take(), 99);
        turn(&mut table);
        table.rows.mark_unchanged();
        assert_eq!((READS.get(), table.rows.slot.drops().count()), (0, 1));
    }
}

fn slot() -> Arc<Slot> {
    Slot::new("purse", Bench::with_pages_of(1))
}

#[test]
fn upgrades_run_from_the_stored_version_and_count_what_they_drop() {
    let slot = slot();
    slot.add_upgrade(3, |wear: u8| wear * 10);
    let too_old = slot.decode::<u8>(b"1").err().unwrap();
    assert!(too_old.contains("reads versions 2 to 3") && too_old.contains(".upgrade(2,"), "{too_old}");
    slot.add_upgrade(2, |item: Item| item.wear);
    for stored in [
        r#"{"id":1,"wear":4,"gem":1}"#,
        r#"[[true,[[-0.5]]],"millet.version",2,4]"#,
        r#"[[true,[[-0.5]]],"millet.version",3,40]"#,
    ] {
        let loaded = slot.decode::<u8>(stored.as_bytes()).unwrap();
        assert_eq!(
            slot.encode(&loaded.value, loaded.kept.as_ref()).unwrap().0,
            r#"[[true,[[-0.5]]],"millet.version",3,40]"#
        );
        assert_eq!(slot.drops().count(), 1);
    }
    assert!(
        slot.decode::<u8>(br#"[[true,[[-0.5]]],"millet.version",4,1]"#)
            .err()
            .unwrap()
            .contains("has version 4")
    );
    slot.make_secret();
    assert!(!slot.decode::<u8>(br#""hush""#).err().unwrap().contains("hush"));
}

#[test]
fn versions_that_do_not_fit_together_save_nothing() {
    type Declare = fn(&Slot);
    let cases: [(Declare, &str); 6] = [
        (|slot| slot.add_upgrade(1, |n: u8| n), "begins at version 1"),
        (|slot| slot.add_upgrade(2, |id: u8| Item { id, wear: 0 }), "must return u8"),
        (|slot| [2, 4].into_iter().for_each(|to| slot.add_upgrade(to, |n: u8| n)), "add `.upgrade(3,"),
        (|slot| slot.add_downgrade(|n: u8| n), "needs an `.upgrade"),
        (
            |slot| {
                slot.add_upgrade(2, |n: u8| n);
                slot.add_upgrade(2, |n: u8| n + 1)
            },
            "in one place",
        ),
        (
            |slot| {
                slot.add_upgrade(2, |item: Item| item.id);
                slot.add_downgrade(|n: u8| n)
            },
            "Item, not u8",
        ),
    ];
    for (declare, says) in cases {
        let slot = slot();
        let saved = crate::fields::stored::panic_as_error(|| {
            declare(&slot);
            slot.encode(&1_u8, None).map(drop)
        });
        assert!(saved.as_ref().is_err_and(|why| why.contains(says)), "{says}: {saved:?}");
    }
    assert!(slot().encode(&json!([[true, [[-0.5]]], "millet.version", 2, 1]), None).is_err());
}

/// Millions of idle grains have one.
#[test]
fn a_table_takes_176_bytes() {
    assert_eq!(size_of::<Rows>(), 176);
}

#[test]
fn a_build_that_carries_no_rows_reads_the_value_before_them() {
    let moved_rows = MovedRows::default();
    moved_rows.add(Carried { ty: 5, stored: "{}".into(), unknown: None, is_taken: false });
    let rows = moved_rows.contents().rows.clone();
    let bytes = wire::Answer { returned: None, members: Default::default(), rows }.encode().unwrap();
    let (alone, rest) = bytes.split_at(7);
    assert_eq!(alone, b"\x92\xc0\x94\x90\x90\xc0\xc2", "as 0.1.1 has it");
    assert_eq!(rest, b"\x81\x92\x93\0\0\0\0\x94\x05\xc4\x02{}\xc0\xc2\x92\x90\xa5Write");
    assert_eq!(wire::decode(&bytes), Ok(((), crate::rules::members::Members::default())));
    assert_eq!([alone, &bytes].map(|bytes| wire::Answer::decode(bytes).unwrap().rows.len()), [0, 1]);
}
