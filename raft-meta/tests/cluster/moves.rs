//! Members that come back elsewhere, and copies of their directories.

use std::{io::ErrorKind, path::Path, time::Duration};

use millet_proto::wire::{RaftMessage, Start, raft_client::RaftClient};
use millet_raft_meta::client::{ClientOptions, MetaClient};
use millet_testkit::{until_async, until_ok};

use crate::cluster::rig::{Cluster, LIMIT, Node, Settings, dial, open};

const TTL: Duration = Duration::from_secs(4);

/// As a backup of files does it: what goes while it is copied, under a member that runs, is not in it.
fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let (entry, to) = (entry.as_ref().unwrap().path(), to.join(entry.unwrap().file_name()));
        match entry.is_dir() {
            true => copy(&entry, &to),
            false => match std::fs::copy(&entry, &to) {
                Err(e) if e.kind() == ErrorKind::NotFound => {}
                copied => _ = copied.unwrap(),
            },
        }
    }
}

impl Cluster {
    /// Starts a member at an address where it has never been.
    async fn start_elsewhere(&mut self, n: usize) {
        let node = Node::start(self.dirs[n].path().to_owned(), "127.0.0.1:0", &self.settings).await;
        assert_ne!(self.addrs[n], node.addr);
        self.addrs[n] = node.addr.clone();
        self.nodes[n] = Some(node);
    }

    /// Waits until a member knows all others where they are, as written down, and is in touch with the leaders.
    async fn settles(&self, n: usize) {
        let wanted = || self.addrs.iter().zip(1..).map(|(addr, id)| (id, addr.clone())).collect::<Vec<_>>();
        let settled = async || {
            let status = self.member(n).status().unwrap();
            let known: Vec<_> = status.members.into_iter().map(|m| (m.id, m.addr)).collect();
            known == wanted() && self.member(n).waits_for().is_none()
        };
        until_async("everybody is known where it is", settled, LIMIT).await;
    }
}

/// Named by addresses, two of three come back at others, at once: their disks are whole, so the cluster is.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_of_three_members_that_return_elsewhere_are_found_again() {
    let mut cluster = Cluster::of(3, Settings::default()).await;
    let options = ClientOptions { members: vec![cluster.addrs[0].clone()], ..cluster.options() };
    let client = MetaClient::new(&options);
    cluster.stop(1).await;
    cluster.stop(2).await;
    cluster.start_elsewhere(1).await;
    cluster.start_elsewhere(2).await;
    for n in 0..3 {
        cluster.settles(n).await;
    }
    // A client that knows one member finds the rest, also when that one is gone.
    until_ok("an answer", async || client.status().await, LIMIT).await;
    cluster.kill(0).await;
    let answered = async || client.status().await.is_ok_and(|s| s.groups[0].leader > 1);
    until_async("the others answer, and one of them leads", answered, LIMIT).await;
    // What they have written down outlives a restart of all.
    cluster.stop(1).await;
    cluster.stop(2).await;
    for n in 0..3 {
        cluster.start(n).await;
    }
    cluster.settles(0).await;
    cluster.end().await;
}

/// As a pod whose new address the others do not know yet: a rollout must not take the next one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_the_leader_does_not_reach_is_not_ready() {
    let mut cluster = Cluster::of(3, Settings::default()).await;
    let follower = (cluster.leader().await + 1) % 3;
    cluster.nodes[follower].as_mut().unwrap().close_port();
    // It may first say that it catches up, if it has just heard of an entry.
    let misses_leader = async || cluster.member(follower).waits_for().is_some_and(|why| why.contains("lead"));
    until_async("it is not ready for want of a leader", misses_leader, LIMIT).await;
    cluster.end().await;
}

/// Two processes with one vote could elect two leaders.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn g2_a_copy_of_a_members_directory_never_takes_part() {
    let mut cluster = Cluster::of(3, Settings::default()).await;
    let copied = tempfile::tempdir().unwrap();
    cluster.stop(2).await;
    copy(cluster.dirs[2].path(), copied.path());
    cluster.start(2).await;
    cluster.settles(2).await;
    let start_copy = || Node::start(copied.path().to_owned(), "127.0.0.1:0", &cluster.settings);
    let second = start_copy().await;
    let why = tokio::time::timeout(LIMIT, second.member.failed()).await.expect("it is refused");
    assert!(why.contains("member 3"), "{why}");
    second.abandon().await;
    cluster.settles(2).await;
    // The original is gone for good: what the copy lacks is lost, and others have counted on it.
    cluster.kill(2).await;
    let late = Node::start(copied.path().to_owned(), "127.0.0.1:0", &cluster.settings).await;
    let why = tokio::time::timeout(LIMIT, late.member.failed()).await.expect("it is refused");
    assert!(why.contains("this data directory") && why.contains("with an empty directory"), "{why}");
    late.abandon().await;
    cluster.end().await;
}

/// Copied while the member ran, which then acknowledged more and was lost.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn g2_a_directory_that_lacks_what_its_member_has_acknowledged_never_takes_part() {
    let mut cluster = Cluster::of(3, Settings::default()).await;
    let copied = tempfile::tempdir().unwrap();
    cluster.stop(2).await;
    cluster.start(2).await;
    cluster.settles(2).await;
    copy(cluster.dirs[2].path(), copied.path());
    let keeper = cluster.keeper();
    open(&keeper, 7, TTL).await;
    let acknowledged = async || {
        let group = &cluster.groups(0).await.groups[0];
        group.nodes.iter().all(|node| node.matched == group.last_log)
    };
    until_async("it has acknowledged all of it", acknowledged, LIMIT).await;
    cluster.kill(2).await;
    let late = Node::start(copied.path().to_owned(), "127.0.0.1:0", &cluster.settings).await;
    let why = tokio::time::timeout(LIMIT, late.member.failed()).await.expect("it is refused");
    assert!(why.contains("older than what its member has done"), "{why}");
    late.abandon().await;
    cluster.end().await;
}

/// Every cluster that began with one member has had such a directory. It needs nobody to lead.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn g2_a_directory_from_when_its_member_was_alone_does_not_lead_alone() {
    let mut cluster = Cluster::of(1, Settings::default()).await;
    let copied = tempfile::tempdir().unwrap();
    cluster.stop(0).await;
    copy(cluster.dirs[0].path(), copied.path());
    cluster.start(0).await;
    for _ in 0..2 {
        let who = cluster.fresh().await;
        let added = async || cluster.add(0, who).await.is_ok_and(|added| added.done);
        until_async("it votes", added, LIMIT).await;
    }
    cluster.kill(0).await;
    cluster.settings.named = cluster.addrs.clone();
    let late = Node::start(copied.path().to_owned(), "127.0.0.1:0", &cluster.settings).await;
    let why = tokio::time::timeout(LIMIT, late.member.failed()).await.expect("it is refused");
    assert!(why.contains("this data directory"), "{why}");
    late.abandon().await;
    cluster.end().await;
}

/// Also one with a later number: a copy may be started last, and has been refused.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn g2_what_another_start_says_than_the_one_that_was_met_is_not_heard() {
    let cluster = Cluster::of(3, Settings::default()).await;
    let say = async |start, to_start| {
        let (cluster_id, road) = (cluster.id.clone(), dial().channel(&cluster.addrs[0]));
        let message =
            RaftMessage { cluster: cluster_id, from: 2, to: 1, start, to_start, ..RaftMessage::default() };
        RaftClient::new(road).vote(message).await.unwrap_err().message().to_owned()
    };
    let other = Some(Start { number: u64::MAX, mark: 7 });
    let refused = async || say(other, None).await.contains("has not been met");
    until_async("it has met the member itself", refused, LIMIT).await;
    let meant = say(None, other).await;
    assert!(meant.contains("another start of member 1"), "{meant}");
    let earlier = say(None, None).await;
    assert!(earlier.contains("raft: message"), "an earlier build is heard: {earlier}");
    cluster.end().await;
}
