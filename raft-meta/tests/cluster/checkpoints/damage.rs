//! A damaged engine is replaced from another member (S2), or from a lone member's snapshot file (S4).

use millet_core::world::Disk as _;
use millet_raft_meta::{Member, engine::EngineKind};
use millet_testkit::{Cut, until_async, until_ok};

use super::{
    EVERY, has_file, logged, on_real_disks, purged_cluster,
    saves::{LARGE_BYTES, Saves, until_alike},
    simulated,
};
use crate::cluster::rig::{
    Cluster, LIMIT, Settings, bind,
    machines::{Machines, has_pages},
    options,
};

/// Starts a member that nobody can reach, so that only its start changes its disk.
async fn start_unreachable(cluster: &Cluster, n: usize) -> Result<Member, String> {
    let options = options(cluster.dirs[n].path().to_owned(), &cluster.addrs[n], &cluster.settings);
    Member::start(options).await.map_err(|error| error.to_string())
}

async fn damage_checkpoint(cluster: &mut Cluster, n: usize) {
    cluster.cut_power(n, Cut::DropUnsynced).await;
    cluster.disk(n).sim.flip_bit(&cluster.dirs[n].path().join("state/checkpoint"), 100, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn s2_a_damaged_member_stops_and_fetches_a_copy_and_keeps_its_id_vote_and_log() {
    // The engine's cache holds a sixth of the values.
    let machines = Some(Machines { memory: Some(4 << 20), ..Machines::default() });
    let (mut cluster, saves) = purged_cluster(Settings { machines, ..simulated() }, 24).await;
    cluster.member(2).step_down().await;
    until_alike(&cluster).await;
    let (id, disk) = (cluster.id_of(2), cluster.disk(2).sim);
    let term = cluster.member(2).status().unwrap().groups[1].term;
    let pages = disk.paths().into_iter().find(|path| has_pages(path)).unwrap();
    for byte in (0..24 * LARGE_BYTES).step_by(32 << 10) {
        disk.flip_bit(&pages, byte, 0);
    }
    assert_eq!(cluster.member(2).state_rows(), None);
    let why = tokio::time::timeout(LIMIT, cluster.member(2).failed()).await.unwrap();
    assert!(why.contains("damaged"), "{why}");
    cluster.cut_power(2, Cut::DropUnsynced).await;

    let before = logged(&cluster, 2);
    let member = until_ok("it starts", async || start_unreachable(&cluster, 2).await, LIMIT).await;
    let (after, (index, _)) = (logged(&cluster, 2), member.state_rows().unwrap());
    assert_eq!(member.membership().unwrap().member, id);
    assert!(index >= before.purged && after.last >= before.last && after.vote.is_some(), "{after:?}");
    // After an election, the copy may be newer than vote and log.
    let has_elected = member.status().unwrap().groups[1].term > term;
    assert!(after == before || index > before.last || has_elected, "{before:?} became {after:?}");
    assert!(!cluster.disk(2).sim.paths().contains(&pages), "the damaged file stays");
    member.abandon().await;
    drop(member);
    cluster.start(2).await;
    saves.check(&cluster).await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn s2_without_a_peer_a_damaged_member_refuses_to_start_and_keeps_its_files() {
    let (mut cluster, saves) = purged_cluster(simulated(), 0).await;
    until_alike(&cluster).await;
    damage_checkpoint(&mut cluster, 2).await;
    // Their ports stay bound, so that no other test gets them meanwhile.
    for n in 0..2 {
        cluster.member(n).abandon().await;
    }
    let (disk, log) = (cluster.disk(2).sim, logged(&cluster, 2));
    let pages = disk.paths().into_iter().find(|path| has_pages(path)).unwrap();
    let paths = [pages.with_extension("sums"), pages.with_file_name("checkpoint"), pages];
    let read = || paths.each_ref().map(|path| disk.read(path).unwrap());
    let (before, port) = (read(), bind(&cluster.addrs[2]).await);
    let why = start_unreachable(&cluster, 2).await.map(drop).unwrap_err();
    assert!(why.contains("no other member gave a copy") && why.contains("restore a backup"), "{why}");
    assert!(read() == before, "the damaged files have changed");
    assert_eq!(logged(&cluster, 2), log);
    drop(port);
    // A refused start ends its process.
    disk.power_cut(Cut::ProcessOnly);
    for n in 0..2 {
        cluster.cut_power(n, Cut::ProcessOnly).await;
        cluster.start(n).await;
    }
    cluster.start(2).await;
    saves.check(&cluster).await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_engine_of_another_cluster_is_refused() {
    for engine in [EngineKind::Sled, EngineKind::Redb] {
        let start = || Cluster::of(1, Settings { engine, ..on_real_disks() });
        let (mut cluster, mut other) = (start().await, start().await);
        let mut saves = Saves::begin(&cluster, 0).await;
        saves.add(3).await;
        cluster.stop(0).await;
        other.stop(0).await;
        let [own, foreign] = [&cluster, &other].map(|of| of.dirs[0].path().join("state"));
        let swap = || {
            let away = foreign.with_extension("away");
            for (from, to) in [(&own, &away), (&foreign, &own), (&away, &foreign)] {
                std::fs::rename(from, to).unwrap();
            }
        };
        swap();
        // The stopped member may still hold its lock.
        let is_refused = async || {
            start_unreachable(&cluster, 0).await.map(drop).unwrap_err().contains("from another cluster")
        };
        until_async("it is refused", is_refused, LIMIT).await;
        swap();
        cluster.start(0).await;
        saves.check(&cluster).await;
        cluster.end().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn s4_a_lone_member_keeps_a_file_and_survives_a_damaged_engine() {
    let mut cluster = Cluster::of(1, simulated()).await;
    let mut saves = Saves::begin(&cluster, 0).await;
    saves.add_until("the log is purged", || logged(&cluster, 0).purged > EVERY).await;
    assert!(has_file(&cluster, 0), "it has no second copy");
    // The stop leaves a checkpoint.
    cluster.member(0).stop().await.unwrap();
    damage_checkpoint(&mut cluster, 0).await;
    cluster.start(0).await;
    saves.check(&cluster).await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn s4_the_last_of_three_members_writes_a_file_again() {
    let (mut cluster, saves) = purged_cluster(simulated(), 0).await;
    for n in [2, 1] {
        let id = cluster.id_of(n);
        let is_removed = async || match cluster.remove(0, id, "realm").await {
            Ok(removal) => removal.done,
            Err(refusal) => refusal.message().contains(&format!("no member {id}")),
        };
        until_async("it is removed", is_removed, LIMIT).await;
        cluster.kill(n).await;
    }
    until_async("it has a file", async || cluster.member(0).sizes()[1].snapshot_bytes > 0, LIMIT).await;
    damage_checkpoint(&mut cluster, 0).await;
    cluster.start(0).await;
    saves.check(&cluster).await;
    cluster.end().await;
}
