//! Labels of nodes, on whole nodes.

use std::collections::HashMap;

use millet_proto::admin::{
    GetNodeRequest, LabelChange, LabelNodeRequest, ListNodesRequest, WriteOptions, WriteResult,
    node_service_client::NodeServiceClient,
};
use millet_testkit::until_async;
use tonic::{Code, Status, transport::Channel};

use crate::admin::{admin, dry, once};
use crate::cluster::{Cluster, LIMIT};

type Client = NodeServiceClient<Channel>;

async fn label(
    client: &mut Client,
    node: &str,
    changes: &[(&str, Option<&str>)],
    options: Option<WriteOptions>,
) -> Result<WriteResult, Status> {
    let change = |(key, value): &(&str, Option<&str>)| LabelChange {
        key: (*key).into(),
        value: value.map(Into::into),
    };
    let ask = LabelNodeRequest { node: node.into(), changes: changes.iter().map(change).collect(), options };
    Ok(client.label_node(ask).await?.into_inner().result.expect("a result"))
}

/// The labels of a node in the list; `None`: it is not there.
async fn listed(client: &Client, node: &str) -> Option<HashMap<String, String>> {
    let list = client.clone().list_nodes(ListNodesRequest {}).await.expect("answered").into_inner();
    assert_eq!(list.notes, Vec::<String>::new());
    list.nodes.into_iter().find(|state| state.name == node).map(|state| state.labels)
}

fn labels(all: &[(&str, &str)]) -> Option<HashMap<String, String>> {
    Some(all.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect())
}

/// A node is labelled, stops, loses a label while it is away, and has the other one when it is back.
#[tokio::test(flavor = "multi_thread")]
async fn labels_stay_with_a_nodes_name() {
    let mut cluster = Cluster::start().await;
    cluster.join().await;
    let mut client = NodeServiceClient::new(admin(&cluster.nodes[1]).await);
    let home = cluster.nodes.pop().expect("four");
    let name = home.id().to_string();
    until_async("it is listed", async || listed(&client, &name).await.is_some(), LIMIT).await;

    let both = [("zone", Some("a")), ("gpu", Some(""))];
    // The feature level of a new cluster rises once all members have said that they know it.
    let known = async || label(&mut client.clone(), &name, &both, dry()).await.is_ok();
    until_async("labels are known", known, LIMIT).await;
    let plan = label(&mut client, &name, &both, dry()).await.expect("a plan");
    assert_eq!((plan.done, plan.steps[0].as_str()), (false, format!("{name} has zone=a").as_str()));
    assert_eq!(listed(&client, &name).await, labels(&[]), "only a plan");
    let bad = label(&mut client, &name, &[("zone", Some("a b"))], dry()).await.expect_err("no value");
    assert!(bad.message().contains("as in Kubernetes"), "{bad}");
    assert!(label(&mut client, &name, &both, once("l-1")).await.expect("labelled").done);
    assert_eq!(listed(&client, &name).await, labels(&[("zone", "a"), ("gpu", "")]));
    let shown = client.get_node(GetNodeRequest { node: name.clone() }).await.expect("answered").into_inner();
    assert_eq!(shown.node.map(|state| state.labels), labels(&[("zone", "a"), ("gpu", "")]));

    let old = || Some(WriteOptions { if_revision: 1, ..WriteOptions::default() });
    let late = label(&mut client, &name, &[("zone", Some("b"))], old()).await;
    assert_eq!(late.expect_err("changed since").code(), Code::Aborted);
    label(&mut client, &name, &both, old()).await.expect("it is so already");

    home.shutdown().await;
    until_async("it is gone", async || listed(&client, &name).await.is_none(), LIMIT).await;
    let done = label(&mut client, &name, &[("gpu", None)], once("l-2")).await.expect("by its name");
    assert_eq!(done.steps, [format!("{name} has gpu= no longer")]);
    let home = cluster.worker(cluster.dirs[3].path()).await;
    let back = async || listed(&client, &name).await == labels(&[("zone", "a")]);
    until_async("it is back with its label", back, LIMIT).await;
    drop(home);
    cluster.end().await;
}
