//! Space that an engine gives back.

use std::{path::Path, sync::Arc};

use bytes::Bytes;
use millet_core::world::Disk;
use millet_store::engine::{Engine, RedbEngine, SledEngine};
use millet_testkit::SimDisk;

/// Its file would stay as long as it has ever been.
#[test]
fn redb_gives_space_back_at_a_start_when_most_of_its_file_is_free() {
    const VALUES: u32 = 48;
    let (disk, dir) = (SimDisk::new(), Path::new("/state"));
    let open = || RedbEngine::open(Arc::new(disk.clone()), dir, 1 << 20).unwrap();
    let bytes = || disk.open(&dir.join("rows-1.redb")).unwrap().len().unwrap();
    let key = |n: u32| Bytes::copy_from_slice(&n.to_be_bytes());
    let engine = open();
    for n in 0..VALUES {
        engine.apply(&[(key(n), Some(vec![7; 1 << 20].into()))], Some(b"mark")).unwrap();
    }
    engine.close().unwrap();
    drop(engine);
    let full = bytes();
    let engine = open();
    assert!(bytes() >= u64::from(VALUES) << 20, "all of it is needed");
    let gone: Vec<_> = (1..VALUES).map(|n| (key(n), None)).collect();
    engine.apply(&gone, Some(b"later")).unwrap();
    engine.close().unwrap();
    drop(engine);
    let engine = open();
    assert!(bytes() < full / 4, "{} of {full} bytes", bytes());
    assert_eq!(engine.get(&key(0)).unwrap(), Some(vec![7; 1 << 20].into()));
    assert_eq!(engine.mark().unwrap().as_deref(), Some(&b"later"[..]));
}

#[test]
fn sled_reuses_the_space_of_large_values_across_starts_and_serves_no_damaged_one() {
    let temp = tempfile::tempdir().unwrap();
    let open = || SledEngine::open(super::real(), temp.path(), 1 << 20).unwrap();
    let file = || super::real().open(&temp.path().join("db/values")).unwrap();
    let mut rows = std::collections::BTreeMap::new();
    for round in 0..4_u8 {
        let engine = open();
        for n in (0..=255_u8).filter(|n| n % 4 != round) {
            let (key, len) = (Bytes::from(vec![n % 16]), usize::from(n) * 977 % 5000);
            rows.insert(key.clone(), Bytes::from(vec![n ^ round; len]));
            engine.apply(&[(key.clone(), rows.get(&key).cloned())], None).unwrap();
        }
        assert!(engine.scan(b"", 99, usize::MAX).unwrap() == Vec::from_iter(rows.clone()));
        engine.close().unwrap();
        assert!(file().len().unwrap() < 20 * 5000);
    }
    let engine = open();
    engine.apply(&Vec::from_iter(rows.into_keys().map(|key| (key, None))), None).unwrap();
    engine.apply(&[("last".into(), Some(vec![1; 2048].into()))], None).unwrap();
    engine.guard().unwrap();
    assert_eq!(file().len().unwrap(), 2048);
    file().write_at(2000, &[0]).unwrap();
    assert!(engine.get(b"last").unwrap_err().to_string().contains("not what was written"));
}
