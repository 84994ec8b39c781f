//! A cluster grows from one voter to three without a moment at which it needs a newcomer.

use millet_proto::wire::{AddMemberRequest, CancelChangeRequest, MemberChanged};
use tonic::Status;

use super::*;

fn request(cluster: &Cluster, who: usize, standby: bool) -> AddMemberRequest {
    let (id, addr) = (cluster.id.clone(), cluster.addrs[who].clone());
    AddMemberRequest { cluster: id, addr, limit_ms: 60_000, standby, ..Default::default() }
}

/// Starts a member and has it stand by; its position.
async fn standing_by(cluster: &mut Cluster) -> usize {
    let who = cluster.fresh().await;
    // A new cluster raises its feature level within a second.
    let added = async || cluster.admin(0).add(request(cluster, who, true)).await.ok();
    let added = until_some("it is added", added, LIMIT).await.into_inner();
    assert!(added.done && added.text.contains("it stands by"), "{added:?}");
    who
}

type Asked = JoinHandle<Result<MemberChanged, Status>>;

fn adding(cluster: &Cluster, who: usize) -> Asked {
    let (mut admin, ask) = (cluster.admin(0), request(cluster, who, false));
    tokio::spawn(async move { admin.add(ask).await.map(tonic::Response::into_inner) })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r34_a_member_that_stands_by_gets_its_vote_together_with_the_next_one() {
    let mut cluster = Cluster::of(1, Settings::default()).await;
    let session = lasting(cluster.keeper(), 1).await;
    let writer = Writer::start(cluster.state(), session, 20, 100);
    let second = standing_by(&mut cluster).await;
    assert_eq!(cluster.voters(0).await, [[1], [1]]);
    let again = cluster.admin(0).add(request(&cluster, second, true)).await.unwrap().into_inner();
    assert_eq!((again.member, again.done), (2, true), "the same wish again");

    // The voter needs nobody to start again, and remembers who stands by.
    cluster.kill(second).await;
    cluster.kill(0).await;
    cluster.start(0).await;
    assert_eq!(cluster.voters(0).await, [[1], [1]]);
    cluster.start(second).await;

    let third = cluster.fresh().await;
    let plan =
        cluster.plan(0, wire::plan_request::Write::Add(request(&cluster, third, false))).await.unwrap();
    assert!(plan.iter().any(|step| step.contains("with members 2 and 3 it has 3")), "{plan:?}");
    let asked = adding(&cluster, third);
    let grown = async || {
        let groups = cluster.groups(0).await.groups;
        let voters: Vec<_> = groups.iter().map(|g| g.nodes.iter().filter(|n| n.voter).count()).collect();
        assert!(!voters.contains(&2), "{groups:?}");
        voters == [3, 3]
    };
    until_async("three vote", grown, LIMIT).await;
    assert!(asked.await.unwrap().unwrap().done);
    assert!(writer.check(&cluster.state(), session).await > 0);
    cluster.end().await;
}

/// With a vote of its own, the loss of the first newcomer would end the cluster.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r34_a_cluster_of_one_outlives_a_member_that_stands_by() {
    let mut cluster = Cluster::of(1, Settings::default()).await;
    let session = lasting(cluster.keeper(), 1).await;
    let lost = standing_by(&mut cluster).await;
    cluster.kill(lost).await;
    let (store, grain) = (cluster.state(), player(1));
    let saved = async || {
        let Ok(found) = store.open(&grain, "main", token(session)).await else { return false };
        let write =
            Write { grain: &grain, slot: "main", shard: None, token: token(session), version: found.version };
        store.save(write, Bytes::from_static(b"gold")).await.is_ok()
    };
    until_async("it still saves", saved, LIMIT).await;

    let third = cluster.fresh().await;
    let asked = adding(&cluster, third);
    let waits = async || cluster.groups(0).await.stage.contains("member 2 stands by and is silent");
    until_async("the change says what it waits for", waits, LIMIT).await;
    let cancel = CancelChangeRequest { cluster: cluster.id.clone(), limit_ms: 20_000, ..Default::default() };
    let cancelled = cluster.admin(0).cancel(cancel).await.unwrap().into_inner();
    assert!(cancelled.done && cancelled.text.contains("was given up"), "{cancelled:?}");
    assert_eq!(asked.await.unwrap().unwrap_err().code(), Code::Aborted);
    assert!(cluster.remove(0, 2, "").await.unwrap().done);

    standing_by(&mut cluster).await;
    let last = cluster.fresh().await;
    assert!(cluster.add(0, last).await.unwrap().done);
    assert_eq!(cluster.voters(0).await, [[1, 4, 5], [1, 4, 5]]);
    cluster.end().await;
}

/// Without `standby` the cluster needs the newcomer from its first vote on.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r34_a_second_voter_that_dies_while_it_joins_stops_the_cluster_only_until_it_returns() {
    let mut cluster = Cluster::of(1, Settings::default()).await;
    let session = lasting(cluster.keeper(), 1).await;
    let writer = Writer::start(cluster.state(), session, 20, 100);
    let second = cluster.fresh().await;
    let asked = adding(&cluster, second);
    let votes = async || {
        let meta = &cluster.groups(0).await.groups[0];
        !meta.joint && meta.nodes.iter().any(|n| n.id == 2 && n.voter)
    };
    until_async("it votes in the first group", votes, LIMIT).await;
    cluster.kill(second).await;
    asked.abort();
    // After a restart the first member leads no more, however far the change has come.
    cluster.kill(0).await;
    cluster.start(0).await;
    let cancel = CancelChangeRequest { cluster: cluster.id.clone(), ..Default::default() };
    let names_the_ways_out = async || {
        let refusal = cluster.admin(0).cancel(cancel.clone()).await.unwrap_err();
        ["start them again", "force-new-cluster"].iter().all(|way| refusal.message().contains(way))
    };
    until_async("the refusal says what to do", names_the_ways_out, LIMIT).await;

    cluster.start(second).await;
    until_async("the change ends", async || cluster.groups(0).await.change.is_none(), LIMIT).await;
    assert_eq!(cluster.voters(0).await, [[1, 2], [1, 2]]);
    assert!(writer.check(&cluster.state(), session).await > 0);
    cluster.end().await;
}
