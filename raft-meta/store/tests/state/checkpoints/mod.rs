//! redb's checkpoints on the simulated disk (S1–S3): a fixed history, and the control of each rule.

mod crashes;
mod damage;
mod reads;
mod starts;

use std::{collections::BTreeMap, io, path::Path, sync::Arc};

use bytes::Bytes;
use millet_core::{BoxFuture, world::Threads};
use millet_store::engine::{self, Engine, EngineKind, Put};
use millet_testkit::{Cut, SimDisk};
use parking_lot::Mutex;

const DIR: &str = "/data/state";
const PAGES: &str = "/data/state/rows-1.redb";
const SUMS: &str = "/data/state/rows-1.sums";
const CHECKPOINT: &str = "/data/state/checkpoint";

type Rows = BTreeMap<Bytes, Bytes>;
type Body = Box<dyn FnOnce() + Send>;

/// Threads that run only when the test says so.
#[derive(Default)]
pub struct Queued(Mutex<Vec<Body>>);

impl Queued {
    fn run_all(&self) {
        self.0.lock().drain(..).for_each(|body| body());
    }
}

impl Threads for Queued {
    fn spawn(&self, _: &str, body: Body) -> io::Result<()> {
        self.0.lock().push(body);
        Ok(())
    }
    fn drive(&self, _: &str, _: BoxFuture<'static, ()>) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    fn run(&self, _: &str, _: BoxFuture<'static, ()>, _: Body) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    fn cores(&self) -> usize {
        1
    }
}

/// The cache is so small that redb writes pages before their commit.
fn open(disk: &SimDisk) -> io::Result<Arc<dyn Engine>> {
    engine::open(EngineKind::Redb, Arc::new(disk.clone()), Path::new(DIR), 64 << 10)
}

/// A copy of the disk after a cut.
fn after(disk: &SimDisk, cut: Cut) -> SimDisk {
    let disk = disk.fork();
    disk.power_cut(cut);
    disk
}

/// Seven keys of values, those of their heads, seven others, and so on. The engine may store a head with its value.
fn key(number: u64) -> Bytes {
    let (kind, name) = (b"vhr"[(number / 7 % 3) as usize], number / 21 * 7 + number % 7);
    [&[kind][..], &name.to_be_bytes()].concat().into()
}

fn put(number: u64, fill: u64, bytes: u64) -> Put {
    (key(number), Some(vec![fill as u8; bytes as usize].into()))
}

/// Every entry changes three rows, so half of one would show.
fn entry(index: u64) -> [Put; 3] {
    [put(index % 7, index, index * 2711 % 9000), put(7 + index % 5, index, 40), (key((index + 2) % 7), None)]
}

fn apply(engine: &dyn Engine, index: u64) -> io::Result<()> {
    engine.apply(&entry(index), Some(&index.to_be_bytes()))
}

fn change(rows: &mut Rows, puts: impl IntoIterator<Item = Put>) {
    for (key, value) in puts {
        match value {
            Some(value) => rows.insert(key, value),
            None => rows.remove(&key),
        };
    }
}

fn rows_at(index: u64) -> Rows {
    let mut rows = Rows::new();
    change(&mut rows, (1..=index).flat_map(entry));
    rows
}

/// The disk of a process that was killed after this entry.
fn disk_at(index: u64) -> SimDisk {
    let disk = SimDisk::new();
    let engine = open(&disk).unwrap();
    (1..=index).for_each(|index| apply(&*engine, index).unwrap());
    disk.fork()
}

/// The index in the engine's mark. Panics unless the rows are exactly those of that entry.
fn verified_index(engine: &dyn Engine) -> io::Result<u64> {
    let index = engine.mark()?.map_or(0, |mark| u64::from_be_bytes(mark[..].try_into().unwrap()));
    let rows = engine.scan(b"", usize::MAX, usize::MAX)?;
    assert!(rows.into_iter().eq(rows_at(index)), "the rows are not those of entry {index}");
    Ok(index)
}

fn index_after_power_cut(disk: &SimDisk) -> u64 {
    verified_index(&*open(&after(disk, Cut::DropUnsynced)).unwrap()).unwrap()
}

#[cfg(debug_assertions)]
#[test]
fn without_its_rule_each_test_fails() {
    for (rule, test) in [
        ("S1", "s1_a_checkpoint_survives_a_power_cut_at_every_write"),
        ("S2", "s2_a_damaged_copy_serves_nothing_and_stays_until_it_is_replaced"),
        ("S3", "s3_views_keep_their_rows_through_changes_and_a_switch"),
        ("S3Switch", "s3_an_install_leaves_the_old_or_the_new_engine_after_any_fault"),
    ] {
        let mut command = std::process::Command::new(std::env::current_exe().unwrap());
        let output = command.arg(test).env("MILLET_RULE_OFF", rule).output().unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(
            printed.contains("0 passed; 1 failed") && !printed.contains("names no rule"),
            "{rule}: {printed}"
        );
    }
}
