//! `if_revision` is checked with its write: of the writes that race with one revision, one succeeds.

use futures::future::join_all;
use millet::world::{Dial, World};
use millet_proto::{
    admin::{
        GetOwnerRequest, GrainName, LabelChange, LabelNodeRequest, ListShardsRequest, MoveShardRequest,
        PinShardRequest, WriteOptions, node_service_client::NodeServiceClient,
    },
    wire::{
        InspectActRequest, InspectRequest,
        bootstrap_client::BootstrapClient,
        inspect_act_request::{Act, Deactivate},
        inspect_client::InspectClient,
    },
};
use millet_raft_meta::client::conditional;
use tonic::{Code, Request};

use crate::admin::{
    admin,
    placement::{placement, settled},
};
use crate::cluster::{Cluster, CounterService};

const TYPE: &str = "test.Board";

/// Options with the newest revision that any node knows.
async fn now(cluster: &Cluster) -> Option<WriteOptions> {
    let mut if_revision = 0;
    for node in &cluster.nodes {
        let list = placement(node).await.list_shards(ListShardsRequest { r#type: TYPE.into() }).await;
        if_revision = if_revision.max(list.expect("answered").into_inner().revision);
    }
    Some(WriteOptions { if_revision, timeout_ms: 20_000, ..WriteOptions::default() })
}

fn assert_one_succeeds(codes: &[Result<(), Code>]) {
    let refused = codes.iter().filter(|code| **code == Err(Code::Aborted)).count();
    assert!(codes.contains(&Ok(())) && refused + 1 == codes.len(), "{codes:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn of_pins_and_labels_that_race_with_one_revision_one_succeeds() {
    let cluster = Cluster::start().await;
    cluster.levelled().await;
    settled(&mut placement(&cluster.nodes[0]).await, 3).await;
    let options = &now(&cluster).await;
    for shard in 0..4 {
        let pins = cluster.nodes.iter().map(|node| async move {
            let (to, options) = (node.id().to_string(), options.clone());
            let ask = PinShardRequest { r#type: TYPE.into(), shard, to, options };
            placement(node).await.pin_shard(ask).await.map(drop).map_err(|e| e.code())
        });
        assert_one_succeeds(&join_all(pins).await);
    }
    for labelled in &cluster.nodes {
        let labels = cluster.nodes.iter().map(|node| async move {
            let changes = vec![LabelChange { key: "by".into(), value: Some(node.id().0.to_string()) }];
            let ask = LabelNodeRequest { node: labelled.id().to_string(), changes, options: options.clone() };
            NodeServiceClient::new(admin(node).await).label_node(ask).await.map(drop).map_err(|e| e.code())
        });
        assert_one_succeeds(&join_all(labels).await);
    }
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn of_moves_that_race_with_one_revision_one_succeeds() {
    let cluster = Cluster::start().await;
    let owners = settled(&mut placement(&cluster.nodes[0]).await, 3).await;
    let (options, owner) = (&now(&cluster).await, owners[&0]);
    let moves = cluster.nodes.iter().filter(|node| node.id().0 != owner).map(|node| async move {
        let (to, options) = (node.id().to_string(), options.clone());
        let ask = MoveShardRequest { r#type: TYPE.into(), shard: 0, to, options };
        placement(node).await.move_shard(ask).await.map(drop).map_err(|e| e.code())
    });
    assert_one_succeeds(&join_all(moves).await);
    cluster.end().await;
}

/// The request is what another node sends after its own check, if the lease has been granted again since.
#[tokio::test(flavor = "multi_thread")]
async fn a_grains_owner_checks_the_revision_against_its_activation() {
    let cluster = Cluster::start().await;
    cluster.nodes[0].get::<CounterService>(1).total().await.expect("answered");
    let name = Some(GrainName { r#type: "test.Counter".into(), key: "1".into() });
    let owner = placement(&cluster.nodes[0]).await.get_owner(GetOwnerRequest { name: name.clone() }).await;
    let owner = owner.expect("answered").into_inner().owner.expect("held");
    let node = cluster.nodes.iter().find(|node| node.id().0 == owner.node).expect("one of them");
    let peer = node.addresses().peer.expect("listens").to_string();
    let channel = Dial::new(World::here().net).connect(&peer).await.expect("connects");
    let member = BootstrapClient::new(channel.clone()).inspect(InspectRequest {}).await.expect("answered");
    let mut client = InspectClient::new(channel);
    let ask = InspectActRequest {
        cluster: member.into_inner().cluster,
        session: owner.session,
        timeout_ms: 20_000,
        act: Some(Act::Deactivate(Deactivate { name, force: false })),
    };
    let refused = client.act(conditional(Request::new(ask.clone()), 1)).await;
    assert_eq!(refused.expect_err("granted since").code(), Code::Aborted);
    let done = client.act(conditional(Request::new(ask), u64::MAX)).await.expect("unchanged").into_inner();
    assert_eq!(done.text, "its activation has ended");
    cluster.end().await;
}
