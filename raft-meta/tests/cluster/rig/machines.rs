//! Simulated machines for members: a disk that can lose its power at a chosen write, and little memory.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::{Arc, mpsc},
};

use millet_core::{
    BoxFuture,
    world::{Disk, DiskFile, Threads},
};
use millet_raft_meta::MemberOptions;
use millet_testkit::{Cut, SimDisk, StdThreads};
use parking_lot::Mutex;

use super::Cluster;

/// The disk of each data directory, and the memory of every machine.
#[derive(Default)]
pub struct Machines {
    pub disks: Mutex<BTreeMap<PathBuf, TimedDisk>>,
    pub memory: Option<u64>,
}

impl Machines {
    pub(super) fn equip(&self, options: &mut MemberOptions) {
        options.disk = Arc::new(self.disks.lock().entry(options.dir.clone()).or_default().clone());
        options.threads = Arc::new(WithMemory(self.memory));
        options.log_segment_bytes = 128 << 10;
    }
}

impl Cluster {
    pub fn disk(&self, n: usize) -> TimedDisk {
        self.settings.machines.as_ref().unwrap().disks.lock()[self.dirs[n].path()].clone()
    }

    /// Ends a member by a power cut. Its remaining threads cannot reach the disk of its next start.
    pub async fn cut_power(&mut self, n: usize, cut: Cut) {
        let old = self.disk(n).sim;
        old.power_off_after(0);
        self.kill(n).await;
        let disk = TimedDisk { sim: old.fork(), ..TimedDisk::default() };
        disk.sim.power_cut(cut);
        self.settings.machines.as_ref().unwrap().disks.lock().insert(self.dirs[n].path().to_owned(), disk);
    }
}

/// Work of the engine, as its disk sees it begin.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Work {
    /// A file of pages is written.
    Checkpoint,
    /// One is created.
    Install,
}

/// A disk whose power can go a number of changes after some work begins.
#[derive(Clone, Default)]
pub struct TimedDisk {
    pub sim: SimDisk,
    plan: Arc<Mutex<Option<(Work, u64)>>>,
    /// What it reports as free.
    pub free_bytes: Arc<Mutex<Option<u64>>>,
    /// The first install takes this, and waits until its sender is dropped.
    pub install_gate: Arc<Mutex<Option<mpsc::Receiver<()>>>>,
}

impl TimedDisk {
    pub fn power_off_in(&self, work: Work, changes: u64) {
        *self.plan.lock() = Some((work, changes));
    }

    pub fn has_begun(&self) -> bool {
        self.plan.lock().is_none()
    }

    fn note(&self, work: Work, path: &Path) {
        let mut plan = self.plan.lock();
        if let Some((_, changes)) = plan.take_if(|plan| plan.0 == work && has_pages(path)) {
            self.sim.power_off_after(changes);
        }
    }
}

pub fn has_pages(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "redb")
}

impl Disk for TimedDisk {
    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(File { file: self.sim.open(path)?, disk: self.clone(), path: path.to_owned() }))
    }
    fn create(&self, path: &Path, bytes: u64) -> io::Result<Box<dyn DiskFile>> {
        self.note(Work::Install, path);
        let gate = self.install_gate.lock().take_if(|_| path.ends_with("rows-2.redb"));
        gate.into_iter().flatten().for_each(drop);
        Ok(Box::new(File { file: self.sim.create(path, bytes)?, disk: self.clone(), path: path.to_owned() }))
    }
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.sim.read(path)
    }
    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.sim.list(dir)
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.sim.rename(from, to)
    }
    fn remove(&self, path: &Path) -> io::Result<()> {
        self.sim.remove(path)
    }
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        self.sim.create_dir(dir)
    }
    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.sim.sync_dir(dir)
    }
    fn sync_file_system(&self, dir: &Path) -> io::Result<()> {
        self.sim.sync_file_system(dir)
    }
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send + Sync>> {
        self.sim.lock(path)
    }
    fn free_bytes(&self, _: &Path) -> Option<u64> {
        *self.free_bytes.lock()
    }
}

struct File {
    file: Box<dyn DiskFile>,
    disk: TimedDisk,
    path: PathBuf,
}

impl DiskFile for File {
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.disk.note(Work::Checkpoint, &self.path);
        self.file.write_at(offset, bytes)
    }
    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        self.file.read_at(offset, into)
    }
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }
    fn set_len(&self, bytes: u64) -> io::Result<()> {
        self.file.set_len(bytes)
    }
    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }
}

struct WithMemory(Option<u64>);

impl Threads for WithMemory {
    fn spawn(&self, name: &str, body: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        StdThreads.spawn(name, body)
    }
    fn drive(&self, name: &str, task: BoxFuture<'static, ()>) -> io::Result<()> {
        StdThreads.drive(name, task)
    }
    fn run(
        &self,
        name: &str,
        task: BoxFuture<'static, ()>,
        gone: Box<dyn FnOnce() + Send>,
    ) -> io::Result<()> {
        StdThreads.run(name, task, gone)
    }
    fn cores(&self) -> usize {
        StdThreads.cores()
    }
    fn memory(&self) -> Option<u64> {
        self.0
    }
}
