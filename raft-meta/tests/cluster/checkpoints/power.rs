//! Power cuts around checkpoints, purges and installs (S1, S3).

use millet_raft_meta::{EngineKind, engine, group::GroupMachine as _, state::StateGroup};
use millet_testkit::{Cut, until_async};

use super::{has_file, logged, purged_cluster, saves::until_alike, simulated, synced};
use crate::cluster::rig::{Cluster, LIMIT, machines::Work};

const FOLLOWER: usize = 2;

/// Each so-manieth write, or every one in the full storage proof.
fn writes(step: usize) -> impl Iterator<Item = u64> {
    let is_full = std::env::var_os("MILLET_STORAGE_FULL").is_some_and(|value| value == "1");
    (0..).step_by(if is_full { 1 } else { step })
}

/// Cuts a member's power, and returns the last entry on its disk. The disk is checked before the next start, which would
/// hide a loss by fetching a copy.
async fn cut_and_check(cluster: &mut Cluster, n: usize, cut: Cut) -> u64 {
    cluster.cut_power(n, cut).await;
    let dir = cluster.dirs[n].path().join("state");
    let engine = engine::open(EngineKind::Redb, synced(cluster, n), &dir, 1 << 20).unwrap();
    let (state, log) = (StateGroup::open(engine).unwrap(), logged(cluster, n));
    let index = state.applied().index;
    assert!(log.purged <= index, "{cut:?}: {log:?} is purged beyond the checkpoint at {index}");
    state.reader().fingerprint().expect("every row can be read");
    log.last.max(index)
}

/// Waits until the follower's power has gone or its log is purged beyond `index`. Then cuts the power in any case, and
/// lets it catch up. Returns whether the purge came first.
async fn interrupt(cluster: &mut Cluster, index: u64, seed: u64) -> bool {
    let disk = cluster.disk(FOLLOWER);
    let is_purged = || logged(cluster, FOLLOWER).purged > index;
    let has_ended = async || disk.has_begun() && (disk.sim.is_off() || is_purged());
    until_async("the power goes, or the work ends", has_ended, LIMIT).await;
    let is_done = !disk.sim.is_off();
    cut_and_check(cluster, FOLLOWER, Cut::KeepSome(seed)).await;
    cluster.start(FOLLOWER).await;
    until_alike(cluster).await;
    is_done
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn s1_a_power_cut_of_all_members_loses_nothing_without_snapshot_files() {
    let (mut cluster, saves) = purged_cluster(simulated(), 0).await;
    for n in 0..3 {
        cluster.disk(n).sim.power_off_after(0);
    }
    for n in 0..3 {
        cut_and_check(&mut cluster, n, Cut::DropUnsynced).await;
    }
    for n in 0..3 {
        cluster.start(n).await;
    }
    saves.check(&cluster).await;
    assert!(!(0..3).any(|n| has_file(&cluster, n)));
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn s1_a_follower_survives_a_power_cut_at_any_write_of_a_checkpoint_and_its_purge() {
    let (mut cluster, mut saves) = purged_cluster(simulated(), 0).await;
    for write in writes(13) {
        cluster.member(FOLLOWER).step_down().await;
        let (disk, purged) = (cluster.disk(FOLLOWER), logged(&cluster, FOLLOWER).purged);
        disk.power_off_in(Work::Checkpoint, write);
        tokio::select! {
            () = saves.add(u64::MAX) => {}
            () = until_async("a checkpoint begins", async || disk.has_begun(), LIMIT) => {}
        }
        if interrupt(&mut cluster, purged, write).await {
            break;
        }
    }
    saves.add(1).await;
    saves.check(&cluster).await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn s3_a_follower_survives_a_power_cut_at_any_write_of_an_install() {
    let (mut cluster, mut saves) = purged_cluster(simulated(), 0).await;
    for write in writes(23) {
        let last = cut_and_check(&mut cluster, FOLLOWER, Cut::DropUnsynced).await;
        let is_left_behind = || (0..FOLLOWER).all(|n| logged(&cluster, n).purged > last + 1);
        saves.add_until("the follower needs a snapshot", is_left_behind).await;
        cluster.disk(FOLLOWER).power_off_in(Work::Install, write);
        cluster.start(FOLLOWER).await;
        if interrupt(&mut cluster, last, write).await {
            break;
        }
    }
    saves.check(&cluster).await;
    cluster.end().await;
}
