//! Copies of a state that has no snapshot file: for a new member, a recovery or another engine (S3, S5).

use std::path::PathBuf;

use millet_core::{
    SessionId,
    store::{StateStore, Version, Write},
    world::Disk as _,
};
use millet_raft_meta::{
    EngineKind,
    backup::{force_new_cluster, restore},
};
use millet_testkit::{until_async, until_ok};

use super::{
    has_file, logged, on_real_disks, purged_cluster,
    saves::{Saves, until_alike},
    simulated,
};
use crate::cluster::{
    backups::{backup, new_member, now_ms},
    rig::{Cluster, LIMIT, Settings, player},
    state_store::token,
};

/// Saves until every member has made two more checkpoints, and has no file.
async fn outgrow_files(cluster: &Cluster, saves: &mut Saves) {
    let count = |n: usize| cluster.member(n).sizes()[1].snapshots;
    let before = [0, 1, 2].map(count);
    let is_done = || (0..3).all(|n| count(n) >= before[n] + 2 && !has_file(cluster, n));
    saves.add_until("only the engines have the first saves", is_done).await;
    until_alike(cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn s3_a_member_joins_from_a_stream_of_several_chunks_while_saves_go_on() {
    let (mut cluster, mut saves) = purged_cluster(simulated(), 16).await;
    let (new, has_joined) = (cluster.fresh().await, std::cell::Cell::new(false));
    let join = async {
        assert!(cluster.add(0, new).await.unwrap().done);
        has_joined.set(true);
    };
    tokio::join!(join, saves.add_until("it has joined", || has_joined.get()));
    saves.check(&cluster).await;
    assert!(logged(&cluster, new).purged > 0 && !(0..3).any(|n| has_file(&cluster, n)));
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn s3_one_slow_copy_is_enough_on_a_disk_without_room_for_snapshot_files() {
    let settings = Settings { state_quota_bytes: u64::MAX, ..simulated() };
    let (mut cluster, mut saves) = purged_cluster(settings, 0).await;
    (0..3).for_each(|n| *cluster.disk(n).free_bytes.lock() = Some((128 << 20) + 1));
    let (new, (hold, gate)) = (cluster.fresh().await, std::sync::mpsc::channel());
    let disk = cluster.disk(new);
    *disk.install_gate.lock() = Some(gate);
    let save = async {
        until_async("the copy arrives", async || disk.install_gate.lock().is_none(), LIMIT).await;
        let count = |n: usize| cluster.member(n).sizes()[1].snapshots;
        let before = [0, 1, 2].map(count);
        saves.add_until("followers cut their logs", || (0..3).any(|n| count(n) >= before[n] + 3)).await;
        drop(hold);
    };
    assert!(tokio::join!(cluster.add(0, new), save).0.unwrap().done);
    saves.check(&cluster).await;
    assert!(disk.sim.paths().iter().any(|path| path.ends_with("rows-2.redb")), "it has needed another copy");
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn s5_a_backup_and_force_new_cluster_read_the_engine() {
    let mut cluster = Cluster::of(3, on_real_disks()).await;
    let mut saves = Saves::begin(&cluster, 6).await;
    outgrow_files(&cluster, &mut saves).await;
    let (home, file) = backup(&cluster, 1).await;
    let new = |name: &str| new_member(&home.path().join(name), "127.0.0.1:1", now_ms());
    assert_eq!(restore(&file, &new("restored")).unwrap().values, saves.player_count());
    saves.add(3).await;
    until_alike(&cluster).await;
    for n in 0..3 {
        cluster.kill(n).await;
        assert!(!has_file(&cluster, n));
    }
    let force = async || force_new_cluster(cluster.dirs[2].path(), "realm", &new("forced"));
    assert_eq!(until_ok("the directory is free", force, LIMIT).await.values, saves.player_count());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_keeps_its_engine_and_members_change_engines_one_by_one() {
    let (mut cluster, away) = (Cluster::of(3, on_real_disks()).await, tempfile::tempdir().unwrap());
    let mut saves = Saves::begin(&cluster, 0).await;
    outgrow_files(&cluster, &mut saves).await;
    let dirs = [0, 1, 2].map(|n: usize| cluster.dirs[n].path().join("state"));
    let found = |n: usize| (dirs[n].join("db").exists(), dirs[n].join("checkpoint").exists());
    for (engine, is_sled) in [(EngineKind::Sled, true), (EngineKind::Redb, false)] {
        cluster.settings.engine = engine;
        cluster.stop(0).await;
        cluster.start(0).await;
        until_alike(&cluster).await;
        assert_eq!(found(0), (!is_sled, is_sled), "the setting alone changes nothing");
        for (n, dir) in dirs.iter().enumerate() {
            cluster.stop(n).await;
            std::fs::rename(dir, away.path().join(format!("{engine:?}-{n}"))).unwrap();
            cluster.start(n).await;
            saves.add(3).await;
            until_alike(&cluster).await;
            assert_eq!(found(n), (is_sled, !is_sled));
            assert!(has_file(&cluster, n) || !is_sled, "sled needs a file (R19)");
        }
    }
    outgrow_files(&cluster, &mut saves).await;
    saves.check(&cluster).await;
    cluster.end().await;
}

/// Not here: the log's spare files, which the timed cut removes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn s5_erased_bytes_leave_log_and_snapshots() {
    let cluster = Cluster::of(3, simulated()).await;
    let has_secret = |n: usize| {
        let disk = cluster.disk(n).sim.fork();
        let counts = |path: &PathBuf| {
            let name = path.file_name().unwrap().to_string_lossy();
            ["wal-", "snapshot-", "writing-"].iter().any(|prefix| name.starts_with(prefix))
        };
        let mut files = disk.paths().into_iter().filter(counts).map(|path| disk.read(&path).unwrap());
        files.any(|bytes| String::from_utf8_lossy(&bytes).contains("my address"))
    };
    let (store, grain, token) = (cluster.state(), player(1 << 40), token(SessionId(5), 5));
    let write = Write { grain: &grain, slot: "main", shard: None, token, version: Version(0) };
    let version = until_ok("a save", async || store.save(write, "my address".into()).await, LIMIT).await;
    assert!((0..3).any(has_secret));
    until_ok("it is erased", async || store.clear(Write { version, ..write }).await, LIMIT).await;
    // The large values fill the first segment, which goes once both groups have purged it.
    let (mut saves, meta) = (Saves::begin(&cluster, 20).await, cluster.meta());
    for _ in 0..2 * super::EVERY {
        // An entry that changes nothing: there is no such session.
        let _refused = meta.undrain(SessionId(0)).await;
        saves.add(1).await;
    }
    saves.add_until("no file has the bytes", || !(0..3).any(has_secret)).await;
    cluster.end().await;
}
