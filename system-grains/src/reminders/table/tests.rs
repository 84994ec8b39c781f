//! Tests of the tree of pages, and of what one page stores.

use std::collections::BTreeMap;

use super::*;

pub fn id(grain: u64, name: u64) -> Id {
    Id { grain: GrainId::new(GrainType::new("Inn").unwrap(), grain), name: name.to_string() }
}

pub fn set(due_ms: u64) -> Change {
    let timing = Timing { due_ms, count: 1, repeat: Repeat::Never, missed: Missed::Once };
    Change::Set(Call { method: "pay".into(), args: String::new() }, timing)
}

#[derive(Default)]
struct Tree(BTreeMap<u64, Table>);

impl Tree {
    fn change(&mut self, id: &Id, activation: u32, change: &Change) -> Changed {
        let by = Epoch::of(Grant::default(), activation);
        let ask = |key| self.0.entry(key).or_default().change(key, id.clone(), by, change.clone(), 0);
        id.path().map(ask).find(|answer| *answer != Changed::Below).unwrap()
    }

    /// A grain's reminders, and how many pages were read for them.
    fn list(&self, grain: u64) -> (Vec<Row>, usize) {
        let (mut keys, mut rows, mut read) = (Vec::from_iter(id(grain, 0).path().next()), vec![], 0);
        while let Some(key) = keys.pop() {
            let (found, children) = self.0[&key].of_grain(key, id(grain, 0).grain);
            rows.extend(found);
            keys.extend(children);
            read += 1;
        }
        (rows, read)
    }
}

#[test]
fn every_reminder_lies_on_one_small_page_and_a_list_reads_one_path() {
    let mut tree = Tree::default();
    for (grains, change) in [(0..2_000, set(1)), (0..1_000, Change::Cancel), (1_000..2_000, set(2))] {
        grains.for_each(|grain| assert_eq!(tree.change(&id(grain, 0), 1, &change), Changed::Done));
    }
    for grain in 0..2_000 {
        let (rows, read) = tree.list(grain);
        let due: Vec<_> = rows.iter().map(|row| row.timing.due_ms).collect();
        assert!(due == [2][..usize::from(grain >= 1_000)] && read <= 2, "{grain}: {due:?}, {read} pages");
    }
    (0..3_000).for_each(|name| assert_eq!(tree.change(&id(7, name), 1, &set(3)), Changed::Done));
    assert_eq!(tree.list(7).0.len(), 3_000);
    assert!(tree.0.values().all(|table| table.rows.len() <= ROWS && table.children.len() <= 16));
}

#[test]
fn r14_a_reminder_that_is_set_again_begins_a_higher_series_on_whichever_page() {
    let (mut tree, mut last) = (Tree::default(), 0);
    for other in 1..100 {
        tree.change(&id(1, other), 1, &set(1));
        tree.change(&id(1, 0), 1, &set(1));
        let series = tree.list(1).0.iter().find(|row| row.id == id(1, 0)).unwrap().series;
        assert!(series > std::mem::replace(&mut last, series));
        tree.change(&id(1, 0), 1, &Change::Cancel);
    }
}

#[test]
fn r25_an_earlier_activation_changes_no_reminder_that_a_later_one_has_set() {
    let mut tree = Tree::default();
    tree.change(&id(1, 0), 9, &set(1));
    for change in [Change::Cancel, set(2)] {
        assert_eq!(tree.change(&id(1, 0), 5, &change), Changed::Fenced);
    }
    assert_eq!(tree.list(1).0[0].timing.due_ms, 1);
}

#[test]
fn a_reminder_that_is_set_during_its_call_stays() {
    let mut table = Table::default();
    table.change(0x10, id(1, 0), Epoch::default(), set(100), 0);
    let called = table.rows[0].series;
    table.change(0x10, id(1, 0), Epoch::default(), set(100), 0);
    table.advance(called, None);
    assert_eq!(table.rows.len(), 1);
}

#[test]
fn reminders_that_come_ever_earlier_seldom_make_the_parent_save() {
    let mut table = Table { children: vec![Child { key: 0x100, wake_ms: NEVER }], ..Table::default() };
    let mut saves = 0;
    for due_ms in (0..8_760).rev().map(|hour| hour * 3_600_000) {
        if let Some(child) = table.lowered(0x100, due_ms, 0) {
            table.put(child);
            saves += 1;
        }
        assert!(table.children[0].wake_ms <= due_ms);
    }
    assert!(saves < 16, "{saves}");
}

/// Stored tables depend on these.
#[test]
fn paths_stay_as_they_are() {
    assert_eq!(
        [id(1, 0), id(1, 1)].map(|id| id.path().last()),
        [Some(0x1de_5133_6fb0_858f), Some(0x1de_5133_73a6_f49e)]
    );
}

#[test]
fn t14_a_time_that_an_older_build_has_set_or_advanced_goes_by_position() {
    /// A page as 0.1.1 knows it.
    #[derive(Serialize, Deserialize)]
    struct Released {
        rows: Vec<Row>,
        children: Vec<Child>,
        series: u64,
        #[serde(flatten)]
        unknown: serde_json::Value,
    }
    let mut table = Table::default();
    for name in 0..3 {
        table.change(0x10, id(1, name), Epoch::default(), set(100), 0);
        table.by_callee.insert(table.rows[name as usize].time());
        table.suspects.begin(&id(1, name), 0);
    }
    let mut old: Released = serde_json::from_value(serde_json::to_value(table).unwrap()).unwrap();
    old.rows[1].timing.count += 1;
    old.rows[2].series += 1;
    let table: Table = serde_json::from_value(serde_json::to_value(old).unwrap()).unwrap();
    assert_eq!([0, 1, 2].map(|at| table.by_callee.contains(table.rows[at].time())), [true, false, false]);
}

#[test]
fn t14_only_a_time_that_is_not_due_changes_how_it_gets_its_ids() {
    for (was, has_old_nodes) in [(false, false), (true, true)] {
        assert_eq!(crate::reminders::nested::next_is_by_callee(was, true, has_old_nodes), was);
        assert_eq!(crate::reminders::nested::next_is_by_callee(was, false, has_old_nodes), !was);
    }
}
