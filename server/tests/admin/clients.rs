//! `ClientService`, asked of a worker that stands behind two gateways.

use millet::Node;
use millet_proto::admin::{
    GetRoomRequest, KickClientRequest, ListClientsRequest, ListOperationsRequest, ListRoomsRequest,
    PushEventRequest, WriteOptions, client_service_client::ClientServiceClient,
    cluster_service_client::ClusterServiceClient,
};
use tempfile::TempDir;
use tonic::Code;

use crate::admin::{admin, dry, once};
use crate::cluster::settings;
use crate::player::{Gate, GateService, Player};

/// The worker, or a gateway in front of it.
async fn node(name: &str, worker: Option<&Node>) -> (Node, TempDir) {
    let dir = tempfile::tempdir().expect("a folder");
    let members = Vec::from_iter(worker.map(|worker| worker.addresses().peer.expect("listens").to_string()));
    let mut config = settings(dir.path(), "127.0.0.1:0", &members);
    (config.node.name, config.node.client_listen) = (name.into(), "127.0.0.1:0".into());
    if worker.is_some() {
        config.node.roles = vec!["gateway".into()];
    }
    let builder = Node::builder().config(config).grain::<Gate>().offer::<GateService>();
    (builder.start().await.expect("starts"), dir)
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_merge_the_gateways_page_by_page() {
    let (worker, _dir) = node("w", None).await;
    let (a, b) = tokio::join!(node("a", Some(&worker)), node("b", Some(&worker)));
    assert!(worker.client_address().is_none() && a.0.runtime().services().is_empty());
    let mut players = Vec::new();
    for (name, gateway, room) in [("cy", &a.0, "red"), ("bob", &b.0, "red"), ("ann", &a.0, "tan")] {
        players.push(Player::named(gateway, name).await);
        assert!(worker.room(room).join(name).await.expect("joins"));
    }
    let mut client = ClientServiceClient::new(admin(&worker).await);
    for (after, wanted, more) in [("", ["ann a", "bob b"], true), ("ann", ["bob b", "cy a"], false)] {
        let ask = ListClientsRequest { after: after.into(), limit: 2 };
        let page = client.list_clients(ask).await.expect("listed").into_inner();
        let rows: Vec<_> = page.clients.iter().map(|c| format!("{} {}", c.user, c.node)).collect();
        assert!(rows == wanted && page.more == more && page.missing.is_empty(), "{page:?}");
    }
    for (after, wanted, more) in
        [("", ["everybody 3 ab", "red 2 ab"], true), ("f", ["red 2 ab", "tan 1 a"], false)]
    {
        let ask = ListRoomsRequest { after: after.into(), limit: 2 };
        let page = client.list_rooms(ask).await.expect("listed").into_inner();
        let rows: Vec<_> =
            page.rooms.iter().map(|r| format!("{} {} {}", r.name, r.members, r.nodes.concat())).collect();
        assert!(rows == wanted && page.more == more, "{page:?}");
    }
    let tan = client.get_room(GetRoomRequest { name: "tan".into() }).await.expect("shown").into_inner();
    assert_eq!(tan.room.expect("there").nodes, ["a"]);
    let too_many = client.list_rooms(ListRoomsRequest { after: String::new(), limit: 1001 }).await;
    assert_eq!(too_many.expect_err("refused").code(), Code::InvalidArgument);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_is_sent_once_for_its_id_and_the_record_has_no_body() {
    let (worker, _dir) = node("w", None).await;
    let (gateway, _dir) = node("a", Some(&worker)).await;
    let mut ann = Player::named(&gateway, "ann").await;
    let mut client = ClientServiceClient::new(admin(&gateway).await);
    let kick = KickClientRequest { user: "ann".into(), reason: "no".into(), options: dry() };
    client.kick_client(kick).await.expect("only planned");
    let stale = Some(WriteOptions { if_revision: 1, ..WriteOptions::default() });
    for (to, event, json, options, code) in [
        ("ann", "mail", "0", dry(), Code::Ok),
        ("ann", "mail", "\"private\"", once("p-1"), Code::Ok),
        ("ann", "mail", "\"private\"", once("p-1"), Code::Ok),
        ("ann", "mail", "\"PRIVATE\"", once("p-1"), Code::AlreadyExists),
        ("ann", "mail", "private", None, Code::InvalidArgument),
        ("ann", "millet.move", "0", None, Code::InvalidArgument),
        ("ann", "mail", "0", stale, Code::InvalidArgument),
        ("", "mail", "0", None, Code::InvalidArgument),
        ("bob", "mail", "0", dry(), Code::NotFound),
        ("ann", "last", "1", None, Code::Ok),
    ] {
        let ask =
            PushEventRequest { to: to.into(), room: false, event: event.into(), json: json.into(), options };
        let answer = client.push_event(ask).await;
        assert_eq!(answer.as_ref().map_or_else(|e| e.code(), |_| Code::Ok), code, "{json}: {answer:?}");
    }
    assert_eq!([ann.hears().await, ann.hears().await], ["/mail \"private\"", "/last 1"]);
    let mut cluster = ClusterServiceClient::new(admin(&gateway).await);
    let record =
        format!("{:?}", cluster.list_operations(ListOperationsRequest::default()).await.expect("listed"));
    assert!(record.contains("9 bytes") && !record.contains("private"), "{record}");
}
