//! Data directories of every format that was ever shipped, as they were left on disk: today's code opens
//! a copy of each and finds exactly what was written. How to add one: `tests/golden-data/README.md`.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use millet_core::{
    GrainType, KeyKind, ShardId,
    model::{Ownership, TypeDecl},
};
use millet_raft_meta::{EngineKind, engine, log::Wal};
use millet_testkit::{StdThreads, until_async};

use crate::real::RealDisk;
use crate::{
    book::{Book, Event},
    flips::files_below,
    log_crash::{Groups, Step, carry_out, found, script, small},
    member::{LIMIT, One, Setup, Started, node},
    member_crash::on_runtime,
};

/// What was told, in the folder beside `data`.
const TOLD: &str = "told";
/// The lengths of the files, whose zeros at the end are cut off.
const LENGTHS: &str = "lengths";
const ENGINES: [(&str, EngineKind); 2] = [("sled", EngineKind::Sled), ("redb", EngineKind::Redb)];

fn home() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden-data")
}

fn setup(dir: &Path, engine: EngineKind) -> Setup {
    Setup { snapshot_every: 15, ..Setup::new(Arc::new(RealDisk), dir, engine) }
}

/// A member's directory: leases, saves of several sizes, snapshots, stopped in order.
fn write_member(dir: &Path, engine: EngineKind) -> String {
    on_runtime(async {
        let one = One::start(&setup(dir, engine), &Started::default()).await.unwrap();
        let mut lines = vec![who(&one)];
        let sizes = [1, 128, 700, 9, 40, 33, 20_000, 2, 3, 4, 5, 6, 7, 8, 11, 12, 13];
        one.work(1, &Book::default(), &sizes, &mut |event| lines.push(event.line())).await;
        one.stop().await.unwrap();
        lines.join("\n") + "\n"
    })
}

fn who(one: &One) -> String {
    let place = one.member.membership().unwrap();
    format!("node {} is member {} of {}", one.member.node().0, place.member, place.cluster)
}

fn read_member(dir: &Path, engine: EngineKind, told: &str) {
    let mut book = Book::default();
    told.lines().filter_map(Event::of).for_each(|event| book.note(event));
    assert!(book.answered > 15, "{}: nothing was told", dir.display());
    on_runtime(async {
        let one = One::start(&setup(dir, engine), &Started::default()).await.unwrap();
        assert_eq!(who(&one), told.lines().next().unwrap());
        one.check(2, &mut book).await.unwrap();
        let known = book.clone();
        one.work(2, &known, &[50, 60], &mut |event| book.note(event)).await;
        // R24: all members are of this build now, so the log may hold what it knows, and earlier ones refuse it.
        let level = format!("level={}", millet_raft_meta::machine::FEATURE_LEVEL);
        let raised = async || std::fs::read_to_string(dir.join("identity")).is_ok_and(|t| t.contains(&level));
        until_async("the feature level is in force, and noted", raised, LIMIT).await;
        one.stop().await.unwrap();
    });
}

/// Whether the engine is used as it was left: one of an older format is rebuilt.
fn holds_something(dir: &Path, engine: EngineKind) -> bool {
    let engine = engine::open(engine, Arc::new(RealDisk), &dir.join("state"), 1 << 20).unwrap();
    engine.mark().unwrap().is_some()
}

/// A log with every kind of record over several segments.
fn write_log(dir: &Path) -> String {
    let mut steps = script(&[1, 40, 130, 300]);
    steps.extend(
        (0..12).flat_map(|_| [Step::Append(2, vec![300, 300]), Step::Purge(2, 1), Step::Committed(2)]),
    );
    steps.push(Step::Truncate(2, 1));
    let (wal, mut groups) = (open_log(dir), Groups::new());
    for (n, step) in (1..).zip(&steps) {
        carry_out(&wal, &mut groups, step, n).unwrap();
    }
    format!("{groups:#?}\n")
}

fn open_log(dir: &Path) -> Wal {
    Wal::open(Arc::new(RealDisk), &StdThreads, dir, small()).unwrap()
}

/// Keeps a copy of a data directory under its golden name.
fn keep(name: &str, data: &Path, told: &str) {
    let (to, mut lengths) = (home().join(name), String::new());
    assert!(!to.exists(), "{name} is there already: formats that were shipped do not change");
    for (file, bytes) in files_below(data).into_iter().filter(|(file, _)| !file.ends_with("lock")) {
        let used = bytes.iter().rposition(|b| *b != 0).map_or(0, |at| at + 1);
        let path = to.join("data").join(&file);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, &bytes[..used]).unwrap();
        lengths += &format!("{} {file}\n", bytes.len());
    }
    std::fs::write(to.join(LENGTHS), lengths).unwrap();
    std::fs::write(to.join(TOLD), told).unwrap();
}

/// A copy of a golden directory to work on, and what was told.
fn copy(name: &str, to: &Path) -> String {
    let from = home().join(name);
    for line in std::fs::read_to_string(from.join(LENGTHS)).unwrap().lines() {
        let (length, file) = line.split_once(' ').unwrap();
        let mut bytes = std::fs::read(from.join("data").join(file)).unwrap();
        bytes.resize(length.parse().unwrap(), 0);
        let path = to.join(file);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, bytes).unwrap();
    }
    std::fs::read_to_string(from.join(TOLD)).unwrap()
}

#[test]
fn data_directories_of_every_version_open_with_exactly_what_was_written() {
    if let Some(version) = millet_testkit::blessed_data_version() {
        add_version(&version);
    }
    let mut names: Vec<String> = std::fs::read_dir(home())
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .filter(|name| name != "README.md")
        .collect();
    names.sort();
    for name in &names {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path().join("data");
        let told = copy(name, &dir);
        let (_, what) = name.split_once('-').unwrap();
        match ENGINES.iter().find(|(engine, _)| *engine == what) {
            Some((_, engine)) => {
                let state = temp.path().join("copy");
                copy(name, &state);
                let is_rebuilt = name.starts_with("v1-") || name.starts_with("v2-") || name == "v3-redb";
                assert_eq!(holds_something(&state, *engine), !is_rebuilt, "{name}");
                read_member(&dir, *engine, &told);
            }
            None => assert_eq!(format!("{:#?}\n", found(&open_log(&dir)).unwrap()), told, "{name}"),
        }
    }
    assert!(
        [
            "v1-log", "v1-redb", "v1-sled", "v2-redb", "v2-sled", "v3-log", "v3-redb", "v3-sled", "v4-log",
            "v4-redb", "v4-sled"
        ]
        .iter()
        .all(|v| names.iter().any(|n| n == v)),
        "{names:?}"
    );
}

/// A cluster of an older version takes a pin once its level has risen to what pins need.
#[test]
fn r24_an_older_cluster_takes_pins_once_its_members_know_them() {
    let temp = tempfile::tempdir().unwrap();
    let dir = temp.path().join("data");
    copy("v2-redb", &dir);
    on_runtime(async {
        let one = One::start(&setup(&dir, EngineKind::Redb), &Started::default()).await.unwrap();
        let rank = GrainType::new("realm.Rank").unwrap();
        let ranks =
            TypeDecl { ty: rank.clone(), ownership: Ownership::Sharded { shards: 2 }, keys: KeyKind::Int };
        let mut node = node();
        node.types.push(ranks);
        let session = one.session_of(2, node).await;
        let pinned = || {
            let told = one.member.pins().unwrap();
            told.pins.into_iter().map(|(_, shard, pin)| (shard.0, pin.node)).collect::<Vec<_>>()
        };
        one.steer.pin(&rank, ShardId(1), None, false).await.expect("there is nothing to take off");
        assert_eq!(pinned(), []);
        let pin = async || one.steer.pin(&rank, ShardId(1), Some(session), false).await.is_ok();
        until_async("pins are known", pin, LIMIT).await;
        assert_eq!(pinned(), [(1, "node-7".to_owned())]);
        one.stop().await.unwrap();
    });
}

/// Adds the directories of today's formats.
fn add_version(version: &str) {
    assert!(
        !home().join(format!("{version}-sled")).exists(),
        "{version} is there and stays; name a new version"
    );
    for (what, engine) in ENGINES {
        let temp = tempfile::tempdir().unwrap();
        let told = write_member(&temp.path().join("data"), engine);
        keep(&format!("{version}-{what}"), &temp.path().join("data"), &told);
    }
    let temp = tempfile::tempdir().unwrap();
    let told = write_log(&temp.path().join("data"));
    keep(&format!("{version}-log"), &temp.path().join("data"), &told);
}
