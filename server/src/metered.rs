//! Progress of the commands that work on files: a [`Disk`] that counts bytes, and reports them on standard error.

use std::{
    io::{self, Write as _},
    path::Path,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use millet::world::World;
use millet_core::{
    Clock,
    world::{Disk, DiskFile},
};

/// A command that ends within this time reports nothing.
const QUIET: Duration = Duration::from_secs(15);
const REPORT_EVERY: Duration = Duration::from_secs(5);
const MIB: u64 = 1024 * 1024;

/// The world's disk, for a command that reads `file` so many times.
pub fn reading(world: &World, file: &Path, passes: u64) -> Arc<dyn Disk> {
    // The command itself reports a file that cannot be opened.
    let bytes = world.disk.open(file).and_then(|file| file.len()).unwrap_or(0);
    disk(world, bytes.saturating_mul(passes))
}

/// The world's disk, for a command that reads about `expected_bytes`; 0 if that is not known.
pub fn disk(world: &World, expected_bytes: u64) -> Arc<dyn Disk> {
    let report = |line: String| drop(writeln!(io::stderr(), "{line}"));
    let meter = Arc::new(Meter::new(world.clock.clone(), expected_bytes, Box::new(report)));
    Arc::new(MeteredDisk { inner: world.disk.clone(), meter })
}

type Report = Box<dyn Fn(String) + Send + Sync>;

struct Meter {
    clock: Arc<dyn Clock>,
    expected_bytes: u64,
    report: Report,
    counts: Mutex<ByteCounts>,
}

struct ByteCounts {
    read: u64,
    written: u64,
    report_at: Duration,
}

impl Meter {
    fn new(clock: Arc<dyn Clock>, expected_bytes: u64, report: Report) -> Self {
        let counts = Mutex::new(ByteCounts { read: 0, written: 0, report_at: clock.monotonic() + QUIET });
        Self { clock, expected_bytes, report, counts }
    }

    fn add(&self, read_bytes: usize, written_bytes: usize) {
        let now = self.clock.monotonic();
        let mut counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        counts.read += read_bytes as u64;
        counts.written += written_bytes as u64;
        if now < counts.report_at {
            return;
        }
        counts.report_at = now + REPORT_EVERY;
        let (read, written) = (counts.read, counts.written);
        drop(counts);
        let percent = (read * 100).checked_div(self.expected_bytes);
        let share = percent.map_or_else(String::new, |percent| format!("{} %: ", percent.min(99)));
        (self.report)(format!("{share}{} MiB read, {} MiB written", read / MIB, written / MIB));
    }
}

struct MeteredDisk {
    inner: Arc<dyn Disk>,
    meter: Arc<Meter>,
}

impl Disk for MeteredDisk {
    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(MeteredFile { inner: self.inner.open(path)?, meter: self.meter.clone() }))
    }
    fn create(&self, path: &Path, bytes: u64) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(MeteredFile { inner: self.inner.create(path, bytes)?, meter: self.meter.clone() }))
    }
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.inner.read(path).inspect(|bytes| self.meter.add(bytes.len(), 0))
    }
    fn read_at_most(&self, path: &Path, most: usize) -> io::Result<Vec<u8>> {
        self.inner.read_at_most(path, most)
    }
    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.inner.list(dir)
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.inner.rename(from, to)
    }
    fn remove(&self, path: &Path) -> io::Result<()> {
        self.inner.remove(path)
    }
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        self.inner.create_dir(dir)
    }
    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.inner.sync_dir(dir)
    }
    fn sync_file_system(&self, dir: &Path) -> io::Result<()> {
        self.inner.sync_file_system(dir)
    }
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send + Sync>> {
        self.inner.lock(path)
    }
    fn free_bytes(&self, dir: &Path) -> Option<u64> {
        self.inner.free_bytes(dir)
    }
}

struct MeteredFile {
    inner: Box<dyn DiskFile>,
    meter: Arc<Meter>,
}

impl DiskFile for MeteredFile {
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.inner.write_at(offset, bytes)?;
        self.meter.add(0, bytes.len());
        Ok(())
    }
    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        self.inner.read_at(offset, into)?;
        self.meter.add(into.len(), 0);
        Ok(())
    }
    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }
    fn set_len(&self, bytes: u64) -> io::Result<()> {
        self.inner.set_len(bytes)
    }
    fn sync_data(&self) -> io::Result<()> {
        self.inner.sync_data()
    }
}

#[cfg(test)]
mod tests {
    use millet_testkit::TestClock;

    use super::*;

    #[tokio::test]
    async fn progress_is_reported_late_and_seldom() {
        let (clock, dir) = (Arc::new(TestClock::new()), tempfile::tempdir().unwrap());
        let (to, lines) = std::sync::mpsc::channel();
        let report = move |line: String| to.send(line).unwrap();
        let meter = Arc::new(Meter::new(clock.clone(), 3 * MIB, Box::new(report)));
        let disk = MeteredDisk { inner: World::here().disk.clone(), meter };
        let (path, mut bytes) = (dir.path().join("backup"), vec![0_u8; MIB as usize]);
        disk.create(&path, MIB).unwrap().write_at(0, &bytes).unwrap();
        let file = disk.open(&path).unwrap();
        for pause in [Duration::ZERO, QUIET, Duration::ZERO, REPORT_EVERY] {
            clock.advance(pause);
            file.read_at(0, &mut bytes).unwrap();
        }
        assert_eq!(
            Vec::from_iter(lines.try_iter()),
            ["66 %: 2 MiB read, 1 MiB written", "99 %: 4 MiB read, 1 MiB written"]
        );
    }
}
