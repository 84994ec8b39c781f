//! Which engine a start chooses, and how much of it the start and the first calls read.

use std::{
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
    time::Instant,
};

use millet_core::world::{Disk, DiskFile};

use super::*;

#[test]
fn a_folder_keeps_the_engine_that_it_has() {
    for (files, found) in [
        ("", None),
        ("db/conf", Some(EngineKind::Sled)),
        ("life state.redb", Some(EngineKind::Redb)),
        ("rows-2.redb", Some(EngineKind::Redb)),
        ("rows-2.redb db/conf", Some(EngineKind::Redb)),
        ("state.redb db/conf", None),
    ] {
        let (disk, dir) = (SimDisk::new(), Path::new(DIR));
        for path in files.split_whitespace().map(|file| dir.join(file)) {
            disk.create_dir(path.parent().unwrap()).unwrap();
            disk.create(&path, 0).unwrap();
        }
        for setting in [EngineKind::Sled, EngineKind::Redb] {
            assert_eq!(setting.or_found(&disk, dir).unwrap(), found.unwrap_or(setting), "{files}");
        }
    }
}

#[test]
fn a_start_removes_the_engine_that_a_rollback_has_left() {
    let (disk, old) = (SimDisk::new(), Path::new(DIR).join("state.redb"));
    apply(&*open(&disk).unwrap(), 1).unwrap();
    disk.create(&old, 0).unwrap();
    assert!(open(&disk).unwrap().mark().unwrap().is_some());
    assert!(!disk.paths().contains(&old));
}

/// With its debug assertions redb reads every page at a start, so the `dev` profile turns them off.
#[test]
fn a_start_after_a_kill_reads_about_as_much_at_ten_times_the_size() {
    let [small, large] = [200, 2000].map(|row_count| {
        let disk = SimDisk::new();
        let engine = open(&disk).unwrap();
        let mut second = engine.checkpoints().unwrap().stage().unwrap();
        second.put(&Vec::from_iter((0..row_count).map(|number| put(number, 1, 3000)))).unwrap();
        second.switch(Some(b"installed")).unwrap();
        let after_install = bytes_of_start(&disk);
        apply(&*engine, 1).unwrap();
        after_install.max(bytes_of_start(&disk))
    });
    assert!(small > 0 && large <= 2 * small, "{large} bytes against {small}");
}

fn bytes_of_start(disk: &SimDisk) -> usize {
    let disk = Arc::new(Counted(after(disk, Cut::ProcessOnly), Arc::default()));
    let engine = engine::open(EngineKind::Redb, disk.clone(), Path::new(DIR), 1 << 20).unwrap();
    assert!(engine.mark().unwrap().is_some());
    disk.1.load(Relaxed)
}

#[test]
fn rows_that_were_read_ahead_need_no_disk_and_the_threads_end_with_the_engine() {
    let disk = SimDisk::new();
    let rows = Vec::from_iter((0..300).map(|number| put(number, 1, 3000)));
    open(&disk).unwrap().apply(&rows, Some(b"mark")).unwrap();
    let read_bytes = Arc::new(AtomicUsize::new(0));
    let start = || {
        let disk = Arc::new(Counted(disk.fork(), read_bytes.clone()));
        engine::open(EngineKind::Redb, disk, Path::new(DIR), 16 << 20).unwrap()
    };
    let keys = || (0..300).step_by(21).map(key);
    let read_all = |engine: &dyn Engine| keys().for_each(|key| assert!(engine.get(&key).unwrap().is_some()));
    let twin = start();
    read_all(&*twin);
    let all_bytes = read_bytes.swap(0, Relaxed);

    let (below, threads) = (start(), Arc::new(Queued::default()));
    let engine = engine::buffered(below.clone(), 1000, threads.clone());
    engine.get(&key(0)).unwrap();
    engine.read_ahead(&mut keys());
    let running = std::thread::spawn(move || threads.run_all());
    let begun = Instant::now();
    while read_bytes.load(Relaxed) < all_bytes {
        assert!(begun.elapsed().as_secs() < 60, "the rows are not read");
        std::thread::yield_now();
    }
    drop(engine);
    running.join().unwrap();
    read_all(&*below);
    assert_eq!(read_bytes.load(Relaxed), all_bytes);
}

#[test]
fn a_value_comes_from_the_disk_with_its_head() {
    let disk = SimDisk::new();
    let engine = open(&disk).unwrap();
    // Heads first, as in an install.
    for (numbers, bytes) in [(7..14, 66), (0..7, 3000)] {
        engine.apply(&Vec::from_iter(numbers.map(|number| put(number, 1, bytes))), Some(b"mark")).unwrap();
    }
    let disk = Arc::new(Counted(disk.fork(), Arc::default()));
    let engine = engine::open(EngineKind::Redb, disk.clone(), Path::new(DIR), 1 << 20).unwrap();
    assert_eq!(engine.get(&key(10)).unwrap(), put(10, 1, 66).1);
    disk.1.store(0, Relaxed);
    assert_eq!(engine.get(&key(3)).unwrap(), put(3, 1, 3000).1);
    assert_eq!(disk.1.load(Relaxed), 0);
}

/// A disk or a file, and the bytes read from it.
struct Counted<T>(T, Arc<AtomicUsize>);

impl Disk for Counted<SimDisk> {
    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(Counted(self.0.open(path)?, self.1.clone())))
    }
    fn create(&self, path: &Path, bytes: u64) -> io::Result<Box<dyn DiskFile>> {
        self.0.create(path, bytes)
    }
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let bytes = self.0.read(path)?;
        self.1.fetch_add(bytes.len(), Relaxed);
        Ok(bytes)
    }
    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.0.list(dir)
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.0.rename(from, to)
    }
    fn remove(&self, path: &Path) -> io::Result<()> {
        self.0.remove(path)
    }
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        self.0.create_dir(dir)
    }
    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.0.sync_dir(dir)
    }
    fn sync_file_system(&self, dir: &Path) -> io::Result<()> {
        self.0.sync_file_system(dir)
    }
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send + Sync>> {
        self.0.lock(path)
    }
}

impl DiskFile for Counted<Box<dyn DiskFile>> {
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write_at(offset, bytes)
    }
    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        self.1.fetch_add(into.len(), Relaxed);
        self.0.read_at(offset, into)
    }
    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }
    fn set_len(&self, bytes: u64) -> io::Result<()> {
        self.0.set_len(bytes)
    }
    fn sync_data(&self) -> io::Result<()> {
        self.0.sync_data()
    }
}
