//! What comes half-way: a batch that sled cannot finish. sled carries a batch out key by key, and leaves what it
//! has done when a key fails.

use std::{
    io,
    mem::ManuallyDrop,
    path::{Path, PathBuf},
    sync::{Arc, mpsc},
    time::Duration,
};

use bytes::Bytes;
use millet_core::{SessionId, world::Disk};
use millet_raft_meta::{
    EngineKind,
    engine::{Engine, Put, RedbEngine, SledEngine},
};
use millet_testkit::{Cut, SimDisk, until_async};
use parking_lot::Mutex;

use crate::real::{self, RealDisk};
use crate::{
    book::Book,
    disks::Odd,
    engine_crash::{CACHE, mark, reached},
    flips::files_below,
    member::{LIMIT, One, Setup, Started},
    member_crash::on_runtime,
};

const ROWS: u64 = 40;

fn open(dir: &Path) -> SledEngine {
    SledEngine::open(Arc::new(RealDisk), dir, CACHE).unwrap()
}

/// All rows, and one whose key sled keeps in a file of its own. No two batches share a value: sled would skip it.
fn batch(value: &'static str) -> Vec<Put> {
    let rows = (0..ROWS).map(|n| (format!("row {n:04}").into(), Some(value.into())));
    rows.chain([("large".repeat(300 << 8).into(), Some(value.into()))]).collect()
}

/// sled finds no room for files of their own any more, after it has taken the small rows of a batch.
fn break_blobs(state: &Path) {
    std::fs::remove_dir_all(state.join("db/blobs")).unwrap();
}

#[test]
fn g1a_a_batch_that_sled_did_not_finish_is_neither_served_nor_closed() {
    let temp = real::temporary();
    let dir = temp.path().join("state");
    // sled would wait for the write that failed.
    let db = Arc::new(ManuallyDrop::new(open(&dir)));
    db.apply(&batch("before"), Some(&mark(1))).unwrap();
    db.guard().unwrap();
    break_blobs(&dir);
    let error = db.apply(&batch("after"), Some(&mark(2))).expect_err("no room");
    assert!(error.to_string().contains(dir.to_str().unwrap()), "{error}");
    for (key, _) in batch("") {
        let found = db.get(&key);
        assert!(found.is_err(), "{key:?} is served: {:?}", found.map(|f| f.map(|f| f.len())));
    }
    assert!(db.scan(b"", 1, 1).is_err() && db.mark().is_err());
    assert!(db.apply(&[], Some(&mark(3))).is_err() && db.guard().is_err() && db.wipe().is_err());
    let (ended, end) = mpsc::channel::<io::Result<()>>();
    let closing = Arc::clone(&db);
    std::thread::spawn(move || ended.send(closing.close()));
    assert!(end.recv_timeout(Duration::from_secs(20)).expect("it does not wait").is_err());

    // The next process finds what is there now.
    let next = temp.path().join("next");
    for (name, bytes) in files_below(&dir) {
        std::fs::create_dir_all(next.join(&name).parent().unwrap()).unwrap();
        std::fs::write(next.join(&name), bytes).unwrap();
    }
    let next = open(&next);
    assert_eq!((reached(&next).unwrap(), next.scan(b"", 1, 1).unwrap()), (0, Vec::new()), "it is rebuilt");
}

/// The stop comes before anybody has looked whether the group still runs.
#[test]
fn g2_a_member_that_stops_while_its_state_group_fails_says_so_and_is_rebuilt() {
    let temp = real::temporary();
    let dir = temp.path().join("data");
    let setup = Setup::new(Arc::new(RealDisk), &dir, EngineKind::Sled);
    on_runtime(async {
        let one = One::start(&setup, &Started::default()).await.unwrap();
        one.work(1, &Book::default(), &[100; 12], &mut |_| {}).await;
        // The file of large values cannot be created.
        std::fs::create_dir(dir.join("state/db/values")).unwrap();
        one.save_until_unanswered().await;
        let stopped = tokio::time::timeout(LIMIT, one.stop()).await.expect("it does not wait for sled");
        assert!(stopped.is_err(), "the group has failed");
    });
    assert!(!dir.join("state/life").exists(), "what was applied half-way counts as closed");
}

/// What a member of one has on disk after an orderly stop, snapshots of both groups among it.
fn stopped() -> (SimDisk, Mutex<Book>) {
    let (disk, book) = (SimDisk::new(), Mutex::new(Book::default()));
    on_runtime(async {
        let one = One::start(&simulated(&disk), &Started::default()).await.unwrap();
        one.work(1, &Book::default(), &[100; 30], &mut |event| book.lock().note(event)).await;
        // Until this group's log has been purged for sure, 64 entries at once.
        let index = |path: &PathBuf| path.to_str()?.split_once("snapshot-0-")?.1.parse::<u64>().ok();
        let purged = async || {
            // An entry that changes nothing: there is no such session.
            let _refused = one.meta.undrain(SessionId(0)).await;
            disk.paths().iter().filter_map(index).any(|index| index > 150)
        };
        until_async("the log is purged", purged, LIMIT).await;
        one.stop().await.unwrap();
    });
    disk.power_cut(Cut::ProcessOnly);
    (disk, book)
}

fn simulated(disk: &SimDisk) -> Setup {
    Setup { snapshot_every: 10, ..Setup::new(Arc::new(disk.clone()), Path::new("/data"), EngineKind::Redb) }
}

/// The mark of redb's checkpoint. Leaves the disk as it is.
fn checkpoint_mark(disk: &SimDisk) -> Option<Bytes> {
    RedbEngine::open(Arc::new(disk.fork()), Path::new("/data/state"), CACHE).unwrap().mark().unwrap()
}

/// The engine may be the only whole copy: a start that fails must keep it. Nothing is gone
/// then, and what was wrong can be mended.
#[test]
fn g2_a_start_that_fails_leaves_the_engine_that_was_closed() {
    let (disk, book) = stopped();
    let named = |part: &str| {
        let mut paths = disk.paths().into_iter();
        paths.find(|p| p.to_str().is_some_and(|p| p.contains(part))).expect("both groups have snapshots")
    };
    let (checkpoint, meta) = (named("state/checkpoint"), named("snapshot-0-"));
    let before = disk.read(&checkpoint).unwrap();
    // Whether it is damaged; else it is missing, which is found out only after the engine was opened.
    for (path, flipped) in [(&meta, true), (&meta, false)] {
        let (bad, what) = (disk.fork(), format!("{}, flipped: {flipped}", path.display()));
        if flipped {
            bad.flip_bit(path, 40, 3);
        } else {
            bad.remove(path).unwrap();
        }
        on_runtime(async {
            let started = Started::default();
            assert!(One::start(&simulated(&bad), &started).await.is_err(), "{what}");
            started.abandon().await;
        });
        let now = bad.read(&checkpoint).unwrap_or_else(|e| panic!("{what}: the checkpoint is gone: {e}"));
        assert!(checkpoint_mark(&bad).is_some(), "{what}: the engine is empty");
        assert!(now == before || !flipped, "{what}: the engine was opened");
    }
    on_runtime(async {
        let one = One::start(&simulated(&disk), &Started::default()).await.unwrap();
        one.check(2, &mut book.into_inner()).await.unwrap();
        one.stop().await.unwrap();
    });
}

/// The engine has all that the snapshot held: it writes a new one, and the next start needs no engine. Where
/// it has no checkpoint, nobody has those rows, and nothing is removed.
#[test]
fn g2_a_damaged_snapshot_beside_an_engine_that_was_closed_is_written_anew() {
    let (disk, book) = stopped();
    let named = |disk: &SimDisk, part: &str| {
        disk.paths().into_iter().find(|p| p.to_str().is_some_and(|p| p.contains(part)))
    };
    let (checkpoint, snapshot) =
        (named(&disk, "state/checkpoint").unwrap(), named(&disk, "snapshot-1-").unwrap());
    disk.flip_bit(&snapshot, 40, 3);
    let lost = disk.fork();
    lost.remove(&checkpoint).unwrap();
    // The log is opened first.
    let kept = || lost.paths().into_iter().filter(|p| !p.starts_with("/data/log")).collect::<Vec<_>>();
    let before = kept();
    on_runtime(async {
        let started = Started::default();
        let refused = One::start(&simulated(&lost), &started).await.err().expect("refused").to_string();
        assert!(refused.contains("snapshot-1-") && refused.contains("damaged"), "{refused}");
        started.abandon().await;
    });
    assert!(before.iter().all(|path| kept().contains(path)), "{:?} of {before:?}", kept());
    let mut book = book.into_inner();
    on_runtime(async {
        let one = One::start(&simulated(&disk), &Started::default()).await.unwrap();
        one.check(2, &mut book).await.unwrap();
        // As a crash would leave it.
        one.member.abandon().await;
    });
    disk.power_cut(Cut::ProcessOnly);
    // The next start has the snapshot and the log only.
    disk.remove(&checkpoint).unwrap();
    on_runtime(async {
        let one = One::start(&simulated(&disk), &Started::default()).await.unwrap();
        one.check(3, &mut book).await.unwrap();
        one.stop().await.unwrap();
    });
}

/// The engine is the only whole copy until the new snapshot is durable: whenever the process ends before, its mark
/// is as it was.
#[test]
fn g2_a_process_that_ends_while_a_damaged_snapshot_is_written_anew_loses_no_copy() {
    let (disk, book) = stopped();
    let named = |disk: &SimDisk, part: &str| {
        let mut paths = disk.paths().into_iter();
        paths.find(|p| p.to_str().is_some_and(|p| p.contains(part))).expect("it is there")
    };
    let snapshot = named(&disk, "snapshot-1-");
    disk.flip_bit(&snapshot, 40, 3);
    let (kept, damaged) = (checkpoint_mark(&disk).unwrap(), disk.read(&snapshot).unwrap());
    let killed = |changes| {
        let disk = disk.fork();
        disk.power_off_after(changes);
        on_runtime(async {
            let started = Started::default();
            let one = tokio::time::timeout(LIMIT, One::start(&simulated(&disk), &started)).await;
            assert!(one.is_ok_and(|one| one.is_err()), "the power goes at change {changes}");
            started.abandon().await;
        });
        let disk = disk.fork();
        disk.power_cut(Cut::ProcessOnly);
        disk
    };
    let is_whole = |disk: &SimDisk| {
        let snapshots =
            disk.paths().into_iter().filter(|p| p.to_str().is_some_and(|p| p.contains("/snapshot-1-")));
        snapshots.map(|path| disk.read(&path).unwrap()).any(|bytes| bytes != damaged)
    };
    let mut last = disk.fork();
    for changes in 0.. {
        let next = killed(changes);
        if is_whole(&next) {
            assert!(changes > 10, "{changes} changes: nothing was tried");
            break;
        }
        assert_eq!(checkpoint_mark(&next).as_ref(), Some(&kept), "after {changes} changes");
        last = next;
    }
    let mut book = book.into_inner();
    on_runtime(async {
        let one = One::start(&simulated(&last), &Started::default()).await.unwrap();
        one.check(2, &mut book).await.unwrap();
        one.stop().await.unwrap();
    });
}

/// sled has its files in folders of their own, and is copied with them.
#[test]
fn g2_a_damaged_snapshot_beside_a_closed_sled_is_written_anew() {
    let temp = real::temporary();
    let dir = temp.path().join("data");
    let setup = Setup { snapshot_every: 10, ..Setup::new(Arc::new(RealDisk), &dir, EngineKind::Sled) };
    let mut book = Book::default();
    on_runtime(async {
        let one = One::start(&setup, &Started::default()).await.unwrap();
        one.work(1, &Book::default(), &[100; 30], &mut |event| book.note(event)).await;
        one.stop().await.unwrap();
    });
    let mut snapshots = files_below(&dir.join("snapshots")).into_iter();
    let (name, mut bytes) = snapshots.find(|(name, _)| name.contains("snapshot-1-")).expect("it has one");
    bytes[40] ^= 8;
    std::fs::write(dir.join("snapshots").join(name), bytes).unwrap();
    on_runtime(async {
        let one = One::start(&setup, &Started::default()).await.unwrap();
        one.check(2, &mut book).await.unwrap();
        one.stop().await.unwrap();
    });
}

/// What keeps sled from opening its files (here: a folder that cannot be made) says nothing of the rows in
/// them, so they stay, and so does the seal.
#[test]
fn r19_a_disk_error_while_a_closed_sled_is_opened_is_an_error_and_removes_nothing() {
    let temp = real::temporary();
    let dir = temp.path().join("state");
    let db = open(&dir);
    db.apply(&batch("kept")[..ROWS as usize], Some(&mark(4))).unwrap();
    db.close().unwrap();
    drop(db);
    let (closed, blobs) = (files_below(&dir), dir.join("db/blobs"));
    std::fs::remove_dir(&blobs).unwrap();
    std::os::unix::fs::symlink(temp.path().join("nowhere"), &blobs).unwrap();
    let error = SledEngine::open(Arc::new(RealDisk), &dir, CACHE).err().expect("it does not open");
    assert!(error.to_string().contains(dir.to_str().unwrap()), "{error}");
    std::fs::remove_file(&blobs).unwrap();
    std::fs::create_dir(&blobs).unwrap();
    assert!(files_below(&dir) == closed, "the files and the seal are as they were");
}

/// Its files are removed one by one as the disk lists them; here it lists none.
#[test]
fn r19_a_sled_that_was_to_begin_empty_and_has_rows_is_an_error() {
    let temp = real::temporary();
    let dir = temp.path().join("state");
    let db = open(&dir);
    db.apply(&batch("of before"), Some(&mark(4))).unwrap();
    db.guard().unwrap();
    drop(db); // not closed
    let error = SledEngine::open(Odd::blind(RealDisk), &dir, CACHE).err().expect("it has rows");
    assert!(error.to_string().contains("not empty"), "{error}");
}

#[test]
fn r19_a_closed_sled_keeps_its_rows_while_programs_start() {
    let temp = real::temporary();
    let dir = temp.path().join("state");
    let mut round = 0;
    real::while_programs_start(|| {
        let db = open(&dir);
        assert_eq!(reached(&db).unwrap(), round, "its rows were given up");
        round += 1;
        db.apply(&batch("kept"), Some(&mark(round))).unwrap();
        db.close().unwrap();
    });
}
