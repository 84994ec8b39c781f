//! Purged segments are reused: what that saves, how many wait, and when their bytes leave the disk.

use std::{
    ops::RangeInclusive,
    sync::{Barrier, atomic::AtomicU64},
};

use millet_core::world::DiskFile;

use super::*;

const BLOCK: u64 = 4096;
const SEGMENT: u64 = 16 * BLOCK;

fn options() -> WalOptions {
    WalOptions { first_segment_bytes: SEGMENT, segment_bytes: SEGMENT, cache_bytes: 0, ..small() }
}

#[derive(Default)]
struct Probe {
    /// Bytes written, in whole blocks as a disk gets them.
    written: AtomicU64,
    free_bytes: Option<u64>,
    /// The next read waits here twice.
    read_gate: Mutex<Option<Arc<Barrier>>>,
}

/// A disk or a file that reports to a probe.
struct Probed<T>(T, Arc<Probe>);

impl Disk for Probed<SimDisk> {
    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(Probed(self.0.open(path)?, self.1.clone())))
    }
    fn create(&self, path: &Path, bytes: u64) -> io::Result<Box<dyn DiskFile>> {
        self.1.written.fetch_add(bytes, Ordering::Relaxed);
        Ok(Box::new(Probed(self.0.create(path, bytes)?, self.1.clone())))
    }
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.0.read(path)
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
    fn free_bytes(&self, _: &Path) -> Option<u64> {
        self.1.free_bytes
    }
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send + Sync>> {
        self.0.lock(path)
    }
}

impl DiskFile for Probed<Box<dyn DiskFile>> {
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let blocks = (offset + bytes.len() as u64).div_ceil(BLOCK) - offset / BLOCK;
        self.1.written.fetch_add(blocks * BLOCK, Ordering::Relaxed);
        self.0.write_at(offset, bytes)
    }
    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        let gate = self.1.read_gate.lock().take();
        if let Some(gate) = gate {
            gate.wait();
            gate.wait();
        }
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

fn probed(disk: &SimDisk, probe: &Arc<Probe>) -> Wal {
    open_in(Arc::new(Probed(disk.clone(), probe.clone())), dir(), options())
}

/// With a word of six letters, two such entries fill a segment.
fn large(index: u64, word: &str) -> LogEntry {
    entry(index, &word.repeat(5_300))
}

fn fill(wal: &Wal, range: RangeInclusive<u64>, word: &str) {
    for index in range {
        wait(|d| wal.append(META, vec![large(index, word)], d)).unwrap();
    }
}

/// Returns once the segments are reclaimed, which the writer does before its next batch.
fn purge(wal: &Wal, upto: u64) {
    wait(|d| wal.purge(META, upto, Bytes::new(), d)).unwrap();
    wait(|d| wal.append(META, Vec::new(), d)).unwrap();
}

fn spare_count(disk: &SimDisk) -> usize {
    disk.paths().len() - segments(disk).len()
}

fn files_with_secret(disk: &SimDisk) -> usize {
    let files = disk.paths().into_iter().map(|path| disk.read(&path).unwrap());
    files.filter(|bytes| bytes.windows(6).any(|part| part == b"secret")).count()
}

#[test]
fn segments_are_written_once_unless_the_disk_has_no_room_for_spares() {
    let written_percent = |free_bytes: Option<u64>| {
        let probe = Arc::new(Probe { free_bytes, ..Probe::default() });
        let wal = probed(&SimDisk::new(), &probe);
        for round in 0..25 {
            fill(&wal, round * 8 + 1..=round * 8 + 8, "public");
            purge(&wal, round * 8 + 8);
        }
        probe.written.load(Ordering::Relaxed) * 100 / (200 * large(1, "public").payload.len() as u64)
    };
    let (reused, zeroed) = (written_percent(None), written_percent(Some(100 << 20)));
    assert!(reused < 135 && zeroed > 200, "{reused} % and {zeroed} % of the payloads");
}

#[test]
fn spares_are_limited_and_a_closed_log_leaves_none() {
    let disk = SimDisk::new();
    let wal = probed(&disk, &Arc::default());
    fill(&wal, 1..=60, "public");
    purge(&wal, 60);
    assert_eq!(spare_count(&disk), 16);
    drop(wal);
    assert_eq!(spare_count(&disk), 0);
}

/// Leaves secrets in two spares, in entries 7 and 8, and behind entry 9 in a reused file.
fn with_secrets(disk: &SimDisk) -> Wal {
    let wal = probed(disk, &Arc::default());
    fill(&wal, 1..=8, "secret");
    purge(&wal, 6);
    fill(&wal, 9..=9, "public");
    assert_eq!((spare_count(disk), files_with_secret(disk)), (2, 4));
    wal
}

#[test]
fn purged_bytes_leave_spares_and_reused_files_after_a_roll() {
    let disk = SimDisk::new();
    let wal = with_secrets(&disk);
    wait(|d| wal.roll(d)).unwrap();
    purge(&wal, 8);
    disk.power_cut(Cut::DropUnsynced);
    assert_eq!(files_with_secret(&disk), 0);
}

#[test]
fn purged_bytes_leave_spares_and_reused_files_after_a_kill() {
    let disk = SimDisk::new();
    let _killed = with_secrets(&disk);
    let disk = disk.fork();
    let wal = probed(&disk, &Arc::default());
    assert_eq!(wal.torn_tail(), None, "old records are no torn tail");
    assert_eq!(indexes(&wal, META), [7, 8, 9]);
    purge(&wal, 8);
    assert_eq!(files_with_secret(&disk), 0);
}

#[test]
fn a_purged_segment_is_not_reused_while_it_is_read() {
    let (probe, gate) = (Arc::new(Probe::default()), Arc::new(Barrier::new(2)));
    let wal = Arc::new(probed(&SimDisk::new(), &probe));
    fill(&wal, 1..=4, "before");
    *probe.read_gate.lock() = Some(gate.clone());
    let log = wal.clone();
    let reader = std::thread::spawn(move || log.read(META, 1..2));
    gate.wait();
    purge(&wal, 4);
    fill(&wal, 5..=10, "behind");
    gate.wait();
    assert_eq!(reader.join().unwrap().unwrap(), [large(1, "before")]);
}
