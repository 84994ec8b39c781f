//! Leases, shards, events: who holds what, what happened, and what an administrator has the leader do.

use std::{
    assert_matches,
    collections::BTreeMap,
    time::{Duration, Instant},
};

use futures::StreamExt;
use millet::Node;
use millet_proto::admin::{
    CheckLeasesRequest, Event, EventKind, EvictNodeRequest, GetLeaseHistoryRequest, GetOwnerRequest,
    GetStateHashesRequest, GrainName, ListLeasesRequest, ListNodesRequest, ListShardsRequest,
    MoveShardRequest, Owner, PlanRingRequest, ShardInfo, WatchEventsRequest,
    cluster_service_client::ClusterServiceClient, node_service_client::NodeServiceClient,
    placement_service_client::PlacementServiceClient,
};
use millet_testkit::{until_async, until_some};
use tonic::{Code, transport::Channel};

use crate::admin::{admin, dry, once};
use crate::cluster::{BoardService, BumperService, Cluster, LIMIT};

fn bumper(n: u64) -> Option<GrainName> {
    Some(GrainName { r#type: "test.Bumper".into(), key: n.to_string() })
}

pub async fn placement(node: &Node) -> PlacementServiceClient<Channel> {
    PlacementServiceClient::new(admin(node).await)
}

async fn owner(client: &mut PlacementServiceClient<Channel>, n: u64) -> Option<Owner> {
    client.get_owner(GetOwnerRequest { name: bumper(n) }).await.expect("answered").into_inner().owner
}

pub(super) async fn shards(client: &mut PlacementServiceClient<Channel>) -> Vec<ShardInfo> {
    let ask = ListShardsRequest { r#type: "test.Board".into() };
    client.list_shards(ask).await.expect("answered").into_inner().shards
}

async fn events(node: &Node, request: WatchEventsRequest) -> Vec<Event> {
    let mut client = ClusterServiceClient::new(admin(node).await);
    let request = WatchEventsRequest { once: true, ..request };
    let told = client.watch_events(request).await.expect("a stream").into_inner();
    told.map(|item| item.expect("told").event.expect("an event")).collect().await
}

/// A grain of a node that crashes: its owner, its lease among the counts, its way to another node in the
/// history of every member, and the same state at all of them.
#[tokio::test(flavor = "multi_thread")]
async fn a_lost_nodes_grain_is_told_from_its_grant_to_the_next() {
    let mut cluster = Cluster::with_default_timing().await;
    let lost = cluster.nodes.pop().expect("three");
    for key in 0..5 {
        lost.get::<BumperService>(key).bump().await.expect("answered");
    }
    let mut client = placement(&cluster.nodes[0]).await;
    let was = owner(&mut client, 3).await.expect("held");
    assert_eq!((was.node, was.node_name.as_str()), (lost.id().0, lost.id().to_string().as_str()));
    let counts = client.list_leases(ListLeasesRequest {}).await.expect("answered").into_inner().counts;
    let its = counts.iter().find(|c| c.node == lost.id().0).expect("counted");
    assert_eq!((its.r#type.as_str(), its.leases, its.session), ("test.Bumper", 5, was.session));

    let mut hashes = ClusterServiceClient::new(admin(&cluster.nodes[1]).await);
    let same = hashes.get_state_hashes(GetStateHashesRequest {}).await.expect("answered").into_inner();
    assert!(same.agree && same.members.len() == 3 && same.members.iter().all(|m| m.answers), "{same:?}");
    drop(lost);
    cluster.nodes[1].get::<BumperService>(3).bump().await.expect("answered by another");
    let now = owner(&mut client, 3).await.expect("held");
    assert_eq!(now.node, cluster.nodes[1].id().0);
    for node in &cluster.nodes {
        let mut client = placement(node).await;
        let ask = GetLeaseHistoryRequest { name: bumper(3) };
        let history = client.get_lease_history(ask).await.expect("answered").into_inner();
        let told: Vec<_> =
            history.events.iter().map(|e| (e.what.as_str(), e.session, e.grant, e.node)).collect();
        let wanted = [
            ("granted", was.session, was.grant, was.node),
            ("expired", was.session, was.grant, was.node),
            ("granted", now.session, now.grant, now.node),
        ];
        assert_eq!(told, wanted);
        assert!(history.known_from == 1 && history.events.iter().all(|e| e.time_ms > 0), "{history:?}");
        assert!(history.events[1].why.contains("not renewed"), "{history:?}");
        let ask = WatchEventsRequest {
            backlog: 1_000,
            kinds: vec![EventKind::Session.into()],
            ..WatchEventsRequest::default()
        };
        let has_end = |told: &Vec<Event>| told.iter().any(|e| e.session == was.session && e.what == "ended");
        let applied = async || Some(events(node, ask.clone()).await).filter(has_end);
        let told = until_some("this member has applied the session's end", applied, LIMIT).await;
        let its: Vec<_> = told.iter().filter(|e| e.session == was.session).map(|e| e.what.as_str()).collect();
        assert_eq!(its, ["opened", "alive", "ended"]);
        // Taken up at another member, behind each of them.
        let places = |all: &[Event]| all.iter().map(|e| (e.revision, e.index)).collect::<Vec<_>>();
        for (n, event) in told.iter().enumerate() {
            let (after, after_index) = (event.revision, event.index);
            let kinds = vec![EventKind::Session.into()];
            let ask = WatchEventsRequest { after, after_index, kinds, ..WatchEventsRequest::default() };
            assert_eq!(places(&events(&cluster.nodes[0], ask).await), places(&told[n + 1..]));
        }
    }
    let stub = Some(GrainName { r#type: "test.Board".into(), key: "x".into() });
    let refused =
        client.get_lease_history(GetLeaseHistoryRequest { name: stub }).await.expect_err("no lease");
    assert!(
        refused.code() == Code::FailedPrecondition && refused.message().contains("in shard"),
        "{refused}"
    );
    let silent = hashes.get_state_hashes(GetStateHashesRequest {}).await.expect("answered").into_inner();
    assert_eq!(silent.members.iter().filter(|m| m.answers).count(), 2);
    cluster.end().await;
}

/// R18: a node is evicted through another one: its session ends when its time to live is over, not before;
/// what it held goes on elsewhere, and it comes back with a session of its own making.
#[tokio::test(flavor = "multi_thread")]
async fn r18_an_evicted_nodes_session_ends_when_its_time_is_over() {
    let cluster = Cluster::with_default_timing().await;
    let (asked, out) = (&cluster.nodes[0], &cluster.nodes[2]);
    let name = out.id().to_string();
    for key in 0..5 {
        out.get::<BumperService>(key).bump().await.expect("answered");
    }
    let mut leases = placement(asked).await;
    let was = owner(&mut leases, 3).await.expect("held");
    let mut client = NodeServiceClient::new(admin(asked).await);
    let plan = EvictNodeRequest { node: name.clone(), options: dry() };
    let plan = client.evict_node(plan).await.expect("a plan").into_inner().result.expect("a result");
    assert!(!plan.done && plan.steps[0].contains("renewed no more: within 4 s"), "{plan:?}");

    let mut follow = ClusterServiceClient::new(admin(asked).await)
        .watch_events(WatchEventsRequest { kinds: vec![EventKind::Session.into()], ..Default::default() })
        .await
        .expect("a stream")
        .into_inner();
    let (start, valid_for) = (Instant::now(), out.directory().session_figures().valid_for);
    let evict = EvictNodeRequest { node: name, options: once("evict-1") };
    let done =
        client.evict_node(evict.clone()).await.expect("evicted").into_inner().result.expect("a result");
    assert!(done.done, "{done:?}");
    // Its last renewal may have been late. The time to live ends 800 ms after the validity that it gave (R9).
    assert!(start.elapsed() > valid_for + Duration::from_millis(300), "after {:?}", start.elapsed());
    let again = client.evict_node(evict).await.expect("known").into_inner().result.expect("a result");
    assert_eq!(again, done, "the same write is done once: its next session is left alone");
    let ended = async {
        loop {
            let event = follow.next().await.expect("more").expect("told").event.expect("an event");
            if event.what == "ended" {
                return event;
            }
        }
    };
    let ended = tokio::time::timeout(LIMIT, ended).await.expect("told of");
    assert_eq!((ended.session, ended.node), (was.session, was.node));
    asked.get::<BumperService>(3).bump().await.expect("answered by another");
    assert_eq!(owner(&mut leases, 3).await.expect("held").node, asked.id().0);
    let back = async || {
        let nodes =
            client.clone().list_nodes(ListNodesRequest {}).await.expect("answered").into_inner().nodes;
        nodes.iter().any(|n| n.id == was.node && n.session > was.session && n.state == "alive")
    };
    until_async("it opens a new session", back, LIMIT).await;
    cluster.end().await;
}

/// Which node each shard is with, once all are with one and nothing more is due.
pub async fn settled(client: &mut PlacementServiceClient<Channel>, nodes: usize) -> BTreeMap<u32, u64> {
    let rows = async || {
        let rows = shards(&mut client.clone()).await;
        let ask = PlanRingRequest::default();
        let plan = client.clone().plan_ring(ask).await.ok()?.into_inner();
        let due =
            plan.notes.iter().any(|n| n.contains("test.Board")) || plan.plans.iter().any(|p| p.moves > 0);
        // The plan is about these rows only if no shard has moved between the requests.
        let all = rows.iter().all(|row| row.state == "assigned") && rows == shards(&mut client.clone()).await;
        let rows: BTreeMap<_, _> = rows.into_iter().map(|row| (row.shard, row.node)).collect();
        let hosts: std::collections::BTreeSet<_> = rows.values().collect();
        (all && !due && hosts.len() == nodes).then_some(rows)
    };
    until_some("every shard has its place", rows, LIMIT).await
}

/// A shard goes where an administrator wants it, calls to it go on, and what cannot be is refused.
#[tokio::test(flavor = "multi_thread")]
async fn a_shard_is_moved_by_hand_and_its_calls_go_on() {
    let cluster = Cluster::start().await;
    let mut client = placement(&cluster.nodes[1]).await;
    let before = settled(&mut client, 3).await;
    let board =
        |n: u32| cluster.nodes[0].get::<BoardService>(millet::Key::text(&format!("b{n}")).expect("a key"));
    for n in 0..16 {
        board(n).post().await.expect("answered");
    }
    let (shard, from) = before.iter().next().map(|(shard, node)| (*shard, *node)).expect("eight");
    let target = cluster.nodes.iter().find(|n| n.id().0 != from).expect("another");
    let wish = |shard, to: &str, options| MoveShardRequest {
        r#type: "test.Board".into(),
        shard,
        to: to.into(),
        options,
    };
    let to = target.id().to_string();
    let plan = client.move_shard(wish(shard, &to, dry())).await.expect("a plan").into_inner();
    assert!(!plan.result.as_ref().is_some_and(|r| r.done), "{plan:?}");
    assert_eq!(shards(&mut client).await[shard as usize].node, from, "only a plan");
    let done = client.move_shard(wish(shard, &to, once("move-1"))).await.expect("moved").into_inner();
    assert!(done.result.as_ref().is_some_and(|r| r.done && r.steps.len() == 3), "{done:?}");
    let row = shards(&mut client).await.swap_remove(shard as usize);
    assert_eq!((row.node, row.state.as_str(), row.node_name), (target.id().0, "assigned", to.clone()));
    for n in 0..16 {
        board(n).post().await.expect("answered");
    }
    let again = client.move_shard(wish(shard, &to, once("move-2"))).await.expect("it is there").into_inner();
    assert!(again.result.as_ref().is_some_and(|r| r.done), "{again:?}");
    for (wish, code, text) in [
        (wish(99, &to, dry()), Code::FailedPrecondition, "0 to 7"),
        (wish(shard, "nobody", dry()), Code::NotFound, "no living node"),
        (
            MoveShardRequest { r#type: "test.Bumper".into(), ..wish(0, &to, dry()) },
            Code::FailedPrecondition,
            "leased",
        ),
        (
            MoveShardRequest { r#type: "test.None".into(), ..wish(0, &to, dry()) },
            Code::NotFound,
            "test.Board",
        ),
    ] {
        let refused = client.move_shard(wish).await.expect_err(text);
        assert!(refused.code() == code && refused.message().contains(text), "{refused}");
    }
    let ask = WatchEventsRequest { backlog: 100, kinds: vec![EventKind::Shard.into()], ..Default::default() };
    let subject = format!("test.Board/{shard}");
    let applied = async || {
        let mut told = events(&cluster.nodes[0], ask.clone()).await;
        told.retain(|e| e.subject == subject);
        (told.last()?.node == target.id().0).then_some(told)
    };
    let told = until_some("another member has applied the move", applied, LIMIT).await;
    let way: Vec<_> = told.iter().map(|e| e.what.as_str()).collect();
    assert!(way.ends_with(&["revoking", "free", "assigned"]), "{way:?}");
    cluster.end().await;
}

/// What a ring plan says of a node that leaves is what moves when it does.
#[tokio::test(flavor = "multi_thread")]
async fn a_ring_plan_is_what_then_moves() {
    let mut cluster = Cluster::start().await;
    cluster.join().await;
    let mut client = placement(&cluster.nodes[0]).await;
    let before = settled(&mut client, 4).await;
    let leaving = cluster.nodes.pop().expect("four");
    for key in 0..7 {
        leaving.get::<BumperService>(key).bump().await.expect("answered");
    }
    let ask = PlanRingRequest { remove: vec![leaving.id().to_string()], add: 0 };
    let plan = client.plan_ring(ask).await.expect("a plan").into_inner();
    let of = |ty: &str| plan.plans.iter().find(|p| p.r#type == ty).expect("planned");
    let board = of("test.Board");
    assert_eq!((of("test.Bumper").leases, board.shards), (7, 8), "{plan:?}");
    assert!(plan.notes.iter().any(|n| n.contains("7 leases are granted anew")), "{plan:?}");
    let member = PlanRingRequest { remove: vec![cluster.nodes[0].id().to_string()], add: 1 };
    let notes = client.plan_ring(member).await.expect("a plan").into_inner().notes;
    assert!(notes.iter().any(|n| n.contains("replace it before its node goes")), "{notes:?}");
    let id = leaving.id().0;
    leaving.shutdown().await;
    let after = async || {
        let rows = shards(&mut client.clone()).await;
        let all = rows.iter().all(|row| row.state == "assigned" && row.node != id);
        all.then(|| rows.into_iter().map(|row| (row.shard, row.node)).collect::<BTreeMap<_, _>>())
    };
    let after = until_some("its shards are with others", after, LIMIT).await;
    let moved = before.iter().filter(|(shard, node)| after[shard] != **node).count();
    assert_eq!(
        (board.moves as usize, board.least as usize),
        (moved, moved),
        "{plan:?}: {before:?} {after:?}"
    );
    assert!(moved > 0);
    cluster.end().await;
}

/// The table and what nodes have active agree; a node that cannot be asked is named.
#[tokio::test(flavor = "multi_thread")]
async fn a_check_of_leases_finds_no_stranger_and_names_who_is_silent() {
    let mut cluster = Cluster::start().await;
    for (n, node) in (0..).zip(&cluster.nodes) {
        for key in n * 100..n * 100 + 10 {
            node.get::<BumperService>(key).bump().await.expect("answered");
        }
        // Sharded grains have no leases.
        let key = millet::Key::text(&format!("b{n}")).expect("a key");
        node.get::<BoardService>(key).post().await.expect("answered");
    }
    let mut client = placement(&cluster.nodes[0]).await;
    let told = client.check_leases(CheckLeasesRequest {}).await.expect("checked").into_inner();
    assert_eq!((told.checked, told.unused, told.strangers, told.missing), (30, 0, vec![], vec![]));
    let lost = cluster.nodes.pop().expect("three");
    let name = lost.id().to_string();
    drop(lost);
    let told = client.check_leases(CheckLeasesRequest {}).await.expect("checked").into_inner();
    assert_eq!((told.checked, told.strangers.len()), (20, 0));
    assert_matches!(&told.missing[..], [why] if why.contains(&name), "{:?}", told.missing);
    cluster.end().await;
}
