//! Pinned views and the write buffer, compared with a map under random changes.

use millet_core::world::Disk as _;
use millet_store::engine::View;
use millet_testkit::SeededEntropy;

use super::*;
use crate::state::memtable::{first, scanned};

const KEYS: u64 = 300;

/// Applies random changes to both. Some calls only remove rows, and some remove none.
fn change_both(engine: &dyn Engine, rows: &mut Rows, dice: &SeededEntropy, largest: u64, index: u64) {
    let removed_share = dice.below(5);
    let puts = Vec::from_iter((0..dice.below(KEYS)).map(|_| {
        let number = dice.below(KEYS);
        if dice.below(4) < removed_share {
            (key(number), None)
        } else {
            put(number, index, dice.below(largest))
        }
    }));
    engine.apply(&puts, Some(&index.to_be_bytes())).unwrap();
    change(rows, puts);
}

/// Compares the next page with the rows that are left. Returns whether there was one.
fn read_page(view: &mut dyn View, left: &mut Rows) -> bool {
    let Some(page) = view.next_page().unwrap() else {
        assert!(left.is_empty(), "the view lacks rows");
        return false;
    };
    assert!(page.into_iter().all(|row| Some(row) == left.pop_first()), "the view has changed");
    true
}

#[test]
fn s3_views_keep_their_rows_through_changes_and_a_switch() {
    let (engine, dice) = (open(&SimDisk::new()).unwrap(), SeededEntropy::new(1));
    let (checkpoints, mut rows, mut views) = (engine.checkpoints().unwrap(), Rows::new(), Vec::new());
    for index in 1..=60_u64 {
        change_both(&*engine, &mut rows, &dice, 10_000, index);
        let bytes: usize = rows.iter().map(|(key, value)| key.len() + value.len()).sum();
        assert_eq!(checkpoints.bytes(), bytes as u64);
        if views.len() < 2 {
            let view = checkpoints.pin().unwrap();
            assert_eq!(view.mark().unwrap()[..], index.to_be_bytes());
            views.push((view, rows.clone()));
        }
        if index.is_multiple_of(25) {
            checkpoints.clone().stage().unwrap().switch(None).unwrap();
            rows.clear();
        }
        views.retain_mut(|(view, left)| dice.below(3) == 0 || read_page(&mut **view, left));
    }
    for (mut view, mut left) in views {
        while read_page(&mut *view, &mut left) {}
    }
}

#[test]
fn s3_old_values_are_swept_after_their_view_or_its_process_has_ended() {
    for is_killed in [false, true] {
        let mut disk = SimDisk::new();
        let mut engine = open(&disk).unwrap();
        for round in 0..60 {
            let _view = engine.checkpoints().unwrap().pin().unwrap();
            engine
                .apply(&Vec::from_iter((0..50).map(|number| put(number, round, 3000))), Some(b"mark"))
                .unwrap();
            if is_killed {
                disk = after(&disk, Cut::ProcessOnly);
                engine = open(&disk).unwrap();
            }
        }
        let bytes = disk.open(Path::new(PAGES)).unwrap().len().unwrap();
        assert!(bytes < 40 * 50 * 3000, "{bytes} bytes");
    }
}

#[test]
fn the_write_buffer_and_its_engine_are_one_map() {
    for (limit, largest) in [(0, 60), (0, 2000), (30_000, 60), (70_000, 60), (200_000, 60), (200_000, 2000)] {
        let (threads, dice) = (Arc::new(Queued::default()), SeededEntropy::new(limit as u64));
        let engine = engine::buffered(open(&SimDisk::new()).unwrap(), limit, threads.clone());
        let mut rows = Rows::new();
        for index in 1..=60 {
            change_both(&*engine, &mut rows, &dice, largest, index);
            assert_eq!(engine.mark().unwrap().unwrap()[..], index.to_be_bytes());
            match dice.below(20) {
                0 => {
                    engine.wipe().unwrap();
                    rows.clear();
                }
                1 => engine.guard().unwrap(),
                2..8 => threads.run_all(),
                _ => {}
            }
            for _ in 0..8 {
                let start = key(dice.below(KEYS));
                let (items, bytes) = (1 + dice.below(KEYS) as usize, 1 + dice.below(6000) as usize);
                assert_eq!(engine.get(&start).unwrap().as_ref(), rows.get(&start));
                assert_eq!(engine.scan(&start, items, bytes).unwrap(), scanned(&rows, &start, items, bytes));
                let below = first(rows.range(..start.clone()).rev(), items, bytes);
                assert_eq!(engine.scan_back(&start, items, bytes).unwrap(), below);
            }
        }
    }
}
