//! Damaged files yield the right rows, an error or an empty engine (S2).

use millet_core::world::Disk as _;
use millet_testkit::SeededEntropy;

use super::*;

/// Whether a start or a read finds damage. If not, the engine must be whole at `index`.
fn is_noticed(disk: &SimDisk, index: u64) -> bool {
    let engine = open(disk).unwrap();
    match verified_index(&*engine) {
        Ok(found) if found == index => return false,
        Ok(found) => assert_eq!(found, 0, "it serves another checkpoint"),
        Err(error) => assert_eq!(error.kind(), io::ErrorKind::InvalidData, "{error}"),
    }
    assert_eq!(index_after_power_cut(disk), 0, "the next start uses the damaged copy");
    true
}

#[test]
fn s2_a_flipped_bit_in_any_file_is_noticed_or_changes_nothing() {
    let (whole, dice) = (disk_at(9), SeededEntropy::new(7));
    // Pages that are free, and their checksums, are never read.
    for (file, least) in [(CHECKPOINT, 100), (SUMS, 5), (PAGES, 5)] {
        let bytes = whole.read(Path::new(file)).unwrap();
        let used = Vec::from_iter((0..bytes.len()).filter(|at| bytes[*at] != 0));
        let mut noticed = 0;
        for _ in 0..100 {
            let (disk, at) = (whole.fork(), used[dice.below(used.len() as u64) as usize]);
            println!("byte {at} of {file}");
            disk.flip_bit(Path::new(file), at as u64, dice.below(8) as u8);
            noticed += u32::from(is_noticed(&disk, 9));
        }
        assert!(noticed >= least, "{file}: {noticed}");
    }
}

#[test]
fn s2_a_damaged_copy_serves_nothing_and_stays_until_it_is_replaced() {
    let disk = disk_at(3);
    let below = engine::open(EngineKind::Redb, Arc::new(disk.clone()), Path::new(DIR), 0).unwrap();
    let engine = engine::buffered(below, usize::MAX, Arc::new(Queued::default()));
    apply(&*engine, 4).unwrap();
    let mut view = engine.checkpoints().unwrap().pin().unwrap();
    let bytes = disk.read(Path::new(PAGES)).unwrap();
    for at in (0..bytes.len()).step_by(512).filter(|at| bytes[*at..].starts_with(&[3; 512])) {
        disk.flip_bit(Path::new(PAGES), at as u64, 4);
    }
    let error = engine.get(&key(3)).map(drop).expect_err("a damaged value is served").to_string();
    assert!(error.contains("damaged") && error.contains(DIR), "{error}");
    assert!(engine.get(&key(4)).is_err() && view.next_page().is_err());
    assert!(apply(&*engine, 5).is_err() && engine.close().is_err());

    let disk = after(&disk, Cut::DropUnsynced);
    let engine = open(&disk).unwrap();
    assert_eq!(verified_index(&*engine).unwrap(), 0);
    assert!(disk.open(Path::new(PAGES)).is_ok());
    apply(&*engine, 1).unwrap();
    assert!(disk.open(Path::new(PAGES)).is_err());
    assert_eq!(index_after_power_cut(&disk), 1);
}

#[test]
fn s2_a_file_from_another_time_is_noticed() {
    let old = disk_at(6);
    let new = old.fork();
    let engine = open(&new).unwrap();
    (7..=30).for_each(|index| apply(&*engine, index).unwrap());
    for file in [CHECKPOINT, SUMS, PAGES].map(Path::new) {
        for (disk, index, other) in [(old.fork(), 6, &new), (new.fork(), 30, &old)] {
            disk.remove(file).unwrap();
            disk.create(file, 0).unwrap().write_at(0, &other.read(file).unwrap()).unwrap();
            disk.sync_file_system(Path::new(DIR)).unwrap();
            assert!(is_noticed(&disk, index), "{file:?} among the files of entry {index}");
        }
    }
}

#[test]
fn s2_a_short_or_missing_file_is_noticed() {
    for file in [CHECKPOINT, SUMS, PAGES].map(Path::new) {
        let (short, missing) = (disk_at(3), disk_at(3));
        short.open(file).unwrap().set_len(12).unwrap();
        missing.remove(file).unwrap();
        for disk in [short, missing] {
            disk.sync_file_system(Path::new(DIR)).unwrap();
            assert!(is_noticed(&disk, 3), "{file:?}");
        }
    }
}
