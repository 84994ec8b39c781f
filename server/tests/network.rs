//! Whole nodes whose links stay broken (G14). The simulator and the torture have many more such faults.

use std::{io, sync::Arc};

use millet::{
    Node,
    world::{Listener, Net, OsNet, Stream, World},
};
use millet_core::BoxFuture;
use millet_proto::admin::{
    GetStatusRequest, GetStatusResponse, Health, cluster_service_client::ClusterServiceClient,
};
use millet_test_postgres::Server;
use millet_testkit::{until_async, until_ok, until_some};
use tokio::sync::watch;

use crate::{
    admin::admin,
    cluster::{
        BoardService, CounterService, LIMIT, all_ready, builder, default_timing, free_ports, settings,
    },
    observe::scrape,
};

/// One node's network. It carries nothing on the connections that the node dials to the blocked address.
#[derive(Clone, Default)]
struct Firewall(watch::Sender<String>);

impl Net for Firewall {
    fn bind<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        OsNet.bind(addr)
    }

    fn connect<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let (mut blocked, addr) = (self.0.subscribe(), addr.to_owned());
            let (mut outer, (near, mut far)) = (OsNet.connect(&addr).await?, tokio::io::duplex(1 << 16));
            tokio::spawn(async move {
                tokio::select! {
                    biased;
                    _ = blocked.wait_for(|blocked| *blocked == addr) => {}
                    _ = tokio::io::copy_bidirectional(&mut far, &mut outer) => return,
                }
                drop(blocked.wait_for(|blocked| *blocked != addr).await);
            });
            Ok(Box::new(near) as Box<dyn Stream>)
        })
    }
}

/// Three members that are workers too, named `n0` to `n2`, at the default times.
struct Trio {
    nodes: Vec<Node>,
    addrs: [String; 3],
    firewalls: [Firewall; 3],
    _dir: tempfile::TempDir,
}

impl Trio {
    async fn start(state_store: &str) -> Self {
        let (dir, addrs) = (tempfile::tempdir().expect("a folder"), free_ports());
        let (mut nodes, firewalls) = (Vec::new(), [(); 3].map(|()| Firewall::default()));
        for (n, firewall) in firewalls.iter().enumerate() {
            let mut config = default_timing(settings(&dir.path().join(n.to_string()), &addrs[n], &addrs));
            (config.node.name, config.node.state_store) = (format!("n{n}"), state_store.into());
            let world = World { net: Arc::new(firewall.clone()), ..World::here() };
            nodes.push(builder(config).launch_in(world).await.expect("starts"));
        }
        nodes[0].form_cluster().await.expect("made");
        all_ready(&nodes).await;
        let trio = Self { nodes, addrs, firewalls, _dir: dir };
        for through in 0..3 {
            trio.call_all(through).await;
        }
        trio
    }

    /// Calls leased and sharded grains until each has answered.
    async fn call_all(&self, through: usize) {
        for key in 0..12 {
            let counter = self.nodes[through].get::<CounterService>(key);
            let board =
                self.nodes[through].get::<BoardService>(millet::Key::text(&key.to_string()).expect("a key"));
            until_ok("a leased grain answers", async || counter.add(1).await, LIMIT).await;
            until_ok("a sharded grain answers", async || board.post().await, LIMIT).await;
        }
    }

    /// The status at a node, once it has this failing link, and shows a node as set aside.
    async fn status_with(&self, at: usize, link: (&str, &str)) -> GetStatusResponse {
        let client = ClusterServiceClient::new(admin(&self.nodes[at]).await);
        let status = async || {
            let status = client.clone().get_status(GetStatusRequest {}).await.ok()?.into_inner();
            let has_link = status.failing_links.iter().any(|failing| (&*failing.from, &*failing.to) == link);
            (has_link && status.nodes.iter().any(|node| node.is_set_aside)).then_some(status)
        };
        until_some("the status names the link", status, LIMIT).await
    }

    /// The node that is set aside, once it has given up its grains.
    async fn aside(&self) -> usize {
        let is_aside = |node: &Node| node.directory().is_set_aside() && !node.directory().holds_grains();
        until_some("a node is set aside", async || self.nodes.iter().position(is_aside), LIMIT).await
    }
}

/// Shows G14.
#[tokio::test(flavor = "multi_thread")]
async fn n4_of_two_nodes_that_are_apart_one_is_set_aside_and_both_sides_say_why() {
    let trio = Trio::start("").await;
    trio.firewalls[1].0.send_replace(trio.addrs[2].clone());
    trio.firewalls[2].0.send_replace(trio.addrs[1].clone());
    let aside = trio.aside().await;
    assert_ne!(aside, 0);
    let other = 3 - aside;
    for through in [0, other] {
        trio.call_all(through).await;
    }
    for (at, link) in [(1, ("n2", "n1")), (2, ("n1", "n2"))] {
        let status = trio.status_with(at, link).await;
        assert_eq!(status.health(), Health::Degraded);
        assert!(
            status.warnings.iter().any(|said| said.contains("look at the network")),
            "{:?}",
            status.warnings
        );
    }

    let is_unready = async || scrape(&trio.nodes[aside]).await["millet_node_ready"] == 0.0;
    until_async("the node is not ready", is_unready, LIMIT).await;
    assert_eq!(scrape(&trio.nodes[aside]).await["millet_node_set_aside"], 1.0);
    let seen = scrape(&trio.nodes[other]).await;
    let of_peer = |metric: &str, peer: usize| seen[&format!("millet_peer_{metric}{{peer=\"n{peer}\"}}")];
    assert!(of_peer("failed_dials_total", aside) > 0.0 && of_peer("round_trip_seconds", 0) > 0.0);
    assert!(of_peer("sent_bytes_total", 0) > 0.0 && of_peer("received_bytes_total", 0) > 0.0);
    assert!(seen[r#"millet_calls_total{at="caller",owner="program",outcome="ok"}"#] > 0.0);
    assert!(seen[r#"millet_store_request_seconds_count{store="state"}"#] > 0.0);
}

/// Shows G14.
#[tokio::test(flavor = "multi_thread")]
async fn n4_a_worker_that_alone_cannot_reach_the_database_gives_up_its_grains() {
    let Some(server) = Server::start() else { return };
    let trio = Trio::start(&server.url()).await;
    trio.firewalls[0].0.send_replace(server.address().into());
    assert_eq!(trio.aside().await, 0);
    for through in [1, 2] {
        trio.call_all(through).await;
    }
    trio.status_with(1, ("n0", "database")).await;
}
