//! Writes on the members of the metadata store: each happens once, and is in the record with the others.

use millet_proto::{
    admin::{ListOperationsRequest, cluster_service_client::ClusterServiceClient},
    wire::{
        CancelChangeRequest, MembersRequest, PlanRequest, RemoveMemberRequest, TransferLeadershipRequest,
        TransferredLeadership, members_client::MembersClient, plan_request::Write,
    },
};
use millet_testkit::until_async;
use tonic::{Code, transport::Channel};

use crate::admin::admin;
use crate::cluster::{Cluster, LIMIT};

/// Who leads the first group, as a member sees it.
async fn leader(client: &MembersClient<Channel>) -> u64 {
    let status = client.clone().status(MembersRequest::default()).await.expect("a read");
    status.into_inner().groups.first().map_or(0, |group| group.leader)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_transfer_of_leadership_is_answered_and_moves_nothing() {
    let cluster = Cluster::start().await;
    let channel = admin(&cluster.nodes[0]).await;
    let client = MembersClient::new(channel.clone());
    let transfer = async |to, id: &str| -> Result<TransferredLeadership, tonic::Status> {
        let operation_id = id.to_owned();
        let ask = TransferLeadershipRequest { group: Some(0), to, operation_id, ..Default::default() };
        client.clone().transfer(ask).await.map(tonic::Response::into_inner)
    };
    // Refused while an election is under way, or while a member is behind: the same write again.
    until_async("member 2 leads", async || transfer(2, "to-2").await.is_ok(), LIMIT).await;
    let first = transfer(2, "to-2").await.expect("known");
    assert_eq!((first.leaders[0].leader, first.operation_id.as_str()), (2, "to-2"));
    until_async("member 3 leads", async || transfer(3, "to-3").await.is_ok(), LIMIT).await;
    until_async("it is known here", async || leader(&client).await == 3, LIMIT).await;

    assert_eq!(transfer(2, "to-2").await.expect("known"), first);
    assert_eq!(leader(&client).await, 3, "it went to member 2 once");
    let other = transfer(1, "to-2").await.expect_err("another write");
    assert_eq!(other.code(), Code::AlreadyExists);

    // Names nobody: off member 3, which leads when it is first asked for.
    until_async("another one leads", async || transfer(0, "off").await.is_ok(), LIMIT).await;
    let now = transfer(0, "off").await.expect("known").leaders[0].leader;
    assert_ne!(now, 3);
    until_async("it is known here", async || leader(&client).await == now, LIMIT).await;

    let cancel = CancelChangeRequest { operation_id: "c-1".into(), ..Default::default() };
    let refused = client.clone().cancel(cancel).await.expect_err("asked again, it may be a later change");
    assert_eq!(refused.code(), Code::InvalidArgument);

    let remove = RemoveMemberRequest { member: 3, ..Default::default() };
    let plan = PlanRequest { write: Some(Write::Remove(remove.clone())) };
    for refused in [
        client.clone().plan(plan).await.map(drop).expect_err("three bear one loss, two none"),
        client.clone().remove(remove).await.map(drop).expect_err("nor is it done"),
    ] {
        assert_eq!(refused.code(), Code::FailedPrecondition);
        assert!(refused.message().contains("it bears the loss of 0"), "{refused}");
    }

    let mut audit = ClusterServiceClient::new(channel);
    let record = audit.list_operations(ListOperationsRequest {}).await.expect("answered").into_inner();
    let written = record.operations.iter().map(|o| (o.method.as_str(), o.outcome.split(':').next()));
    let ok = ("TransferLeadership", Some("ok"));
    assert_eq!(written.collect::<Vec<_>>(), [ok, ok, ok, ("RemoveMember", Some("FailedPrecondition"))]);
    cluster.end().await;
}
