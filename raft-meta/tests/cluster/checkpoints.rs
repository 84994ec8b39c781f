//! Members whose log is purged up to their engine's checkpoint (S1–S5).

mod copies;
mod damage;
mod power;
mod saves;

use std::{process::Command, sync::Arc};

use bytes::Bytes;
use millet_core::world::Disk;
use millet_raft_meta::log::{GroupId, LogStore as _, Wal, WalOptions};
use millet_testkit::{Cut, StdThreads};

use self::saves::Saves;
use crate::{
    cluster::rig::{Cluster, Settings, machines::Machines},
    real::RealDisk,
};

/// Enough entries that every checkpoint is followed by a purge.
const EVERY: u64 = 90;

fn on_real_disks() -> Settings {
    Settings { cluster: Some("realm".into()), snapshot_every: EVERY, ..Settings::default() }
}

fn simulated() -> Settings {
    Settings { machines: Some(Machines::default()), ..on_real_disks() }
}

fn disk_of(cluster: &Cluster, n: usize) -> Arc<dyn Disk> {
    if cluster.settings.machines.is_some() { Arc::new(cluster.disk(n)) } else { Arc::new(RealDisk) }
}

/// Whether the member has a snapshot file of `state`.
fn has_file(cluster: &Cluster, n: usize) -> bool {
    let names = disk_of(cluster, n).list(&cluster.dirs[n].path().join("snapshots")).unwrap();
    names.iter().any(|name| name.starts_with("snapshot-1-"))
}

/// A copy of what is synced on a member's simulated disk.
fn synced(cluster: &Cluster, n: usize) -> Arc<dyn Disk> {
    let disk = cluster.disk(n).sim.fork();
    disk.power_cut(Cut::DropUnsynced);
    Arc::new(disk)
}

/// The synced log of `state`.
#[derive(PartialEq, Debug)]
struct Logged {
    purged: u64,
    last: u64,
    vote: Option<Bytes>,
}

fn logged(cluster: &Cluster, n: usize) -> Logged {
    let options = WalOptions {
        first_segment_bytes: 1 << 16,
        segment_bytes: 1 << 16,
        prepare_ahead: false,
        ..WalOptions::new(1)
    };
    let wal = Wal::open(synced(cluster, n), &StdThreads, &cluster.dirs[n].path().join("log"), options);
    let state = wal.unwrap().state(GroupId(1));
    let purged = state.purged.map_or(0, |(index, _)| index);
    Logged { purged, last: state.last.map_or(purged, |entry| entry.index), vote: state.vote }
}

/// Three members on simulated disks, whose first saves are only in their engines.
async fn purged_cluster(settings: Settings, large_count: u64) -> (Cluster, Saves) {
    let cluster = Cluster::of(3, settings).await;
    let mut saves = Saves::begin(&cluster, large_count).await;
    let is_purged = |n| logged(&cluster, n).purged > 0 && !has_file(&cluster, n);
    saves.add_until("the logs are purged without a file", || (0..3).all(is_purged)).await;
    (cluster, saves)
}

#[test]
fn without_its_rule_each_test_fails() {
    for (rule, test, why) in [
        ("S1Purge", "s1_a_power_cut_of_all_", "is purged beyond the checkpoint"),
        ("S4", "s4_a_lone_member_", "has no second copy"),
        ("S5", "s5_snapshot_files_stay_", "an earlier build would find no file"),
    ] {
        let mut command = Command::new(std::env::current_exe().unwrap());
        let output = command.args([test, "--nocapture"]).env("MILLET_RULE_OFF", rule).output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && said.contains(why), "{rule}: {said}");
    }
}
