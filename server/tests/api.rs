//! Callers from outside, on the API and admin listeners of a whole node.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use crate::cluster;
use crate::cluster::{BumperService, builder, settings};
use bytes::Bytes;
use millet::{
    Node,
    client::Client,
    world::{Dial, World},
};
use tokio::net::{TcpListener, TcpStream};
use tonic::{Request, transport::Channel};

async fn node_with_api(dir: &std::path::Path) -> (Node, Channel) {
    let mut config = settings(dir, "127.0.0.1:0", &[]);
    config.node.api_listen = "127.0.0.1:0".into();
    config.node.admin_listen = "127.0.0.1:0".into();
    let node = builder(config).start().await.expect("starts");
    let addr = node.addresses().api.expect("listens").to_string();
    let channel = Dial::new(World::here().net).connect(&addr).await.expect("connects");
    (node, channel)
}

#[tokio::test(flavor = "multi_thread")]
async fn any_grpc_client_can_call_a_grain_by_name() {
    let dir = tempfile::tempdir().expect("a folder");
    let (node, channel) = node_with_api(dir.path()).await;
    let mut client = tonic::client::Grpc::new(channel);
    client.ready().await.expect("ready");
    // Rust-first arguments: MessagePack with names; an empty map for none.
    let mut request = Request::new(Bytes::from_static(&[0x80]));
    request.metadata_mut().insert("millet-key", "7".parse().expect("ascii"));
    let path = http::uri::PathAndQuery::from_static("/test.Bumper/bump");
    let answer = client.unary(request, path, Raw).await.expect("answered").into_inner();
    let (bumps, session): (u64, u64) = rmp_serde::from_slice(&answer).expect("two numbers");
    assert_eq!((bumps, session), (1, node.directory().session().expect("ready").id().0));
    // The same grain by name and JSON, as tools call it.
    let json =
        node.json().call("test.Bumper", "7", "bump", "{}", Duration::from_secs(5)).await.expect("answered");
    assert_eq!(json, format!("[2,{session}]"));
    assert_eq!(node.get::<BumperService>(7).bump().await.map(|(n, _)| n), Ok(3));
}

/// Leads to `to`, and counts who comes.
async fn counted(to: String) -> (String, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let (here, count) = (listener.local_addr().expect("bound").to_string(), Arc::new(AtomicUsize::new(0)));
    let counting = count.clone();
    tokio::spawn(async move {
        while let Ok((mut near, _)) = listener.accept().await {
            counting.fetch_add(1, Ordering::Relaxed);
            let to = to.clone();
            tokio::spawn(async move {
                let mut far = TcpStream::connect(to).await?;
                tokio::io::copy_bidirectional(&mut near, &mut far).await
            });
        }
    });
    (here, count)
}

/// A balancer spreads connections, not calls: without an end to them, a node that comes back gets nobody.
#[tokio::test(flavor = "multi_thread")]
async fn callers_connect_anew_again_and_again_and_no_call_fails() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut config = settings(dir.path(), "127.0.0.1:0", &[]);
    config.node.api_listen = "127.0.0.1:0".into();
    config.node.api_connection_age_ms = 100;
    let node = builder(config).start().await.expect("starts");
    let (addr, connections) = counted(node.addresses().api.expect("listens").to_string()).await;
    let client = Client::connect([addr]).expect("an address");
    let calls = |key: u64| {
        let (client, connections) = (client.clone(), connections.clone());
        async move {
            let mut calls = 0;
            while calls < 6 || connections.load(Ordering::Relaxed) < 6 {
                let key = key.to_string();
                let limit = Duration::from_secs(10);
                client.call_json("test.Bumper", &key, "bump", "{}", limit).await.expect("answered");
                calls += 1;
            }
        }
    };
    futures::future::join_all((1..=20).map(calls)).await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_names_and_bad_keys_are_refused_by_name() {
    let dir = tempfile::tempdir().expect("a folder");
    let (node, _channel) = node_with_api(dir.path()).await;
    let call = async |service: &str, key: &str, method: &str| {
        let answer = node.json().call(service, key, method, "{}", Duration::from_secs(5)).await;
        answer.expect_err("refused").to_string()
    };
    let said = call("test.Nobody", "1", "bump").await;
    assert!(said.contains("test.Nobody") && said.contains("test.Bumper"), "{said}");
    assert!(call("test.Bumper", "1", "jump").await.contains("jump"));
    assert!(call("test.Bumper", "007", "bump").await.contains("canonical"));
    assert!(call("test.Board", "", "post").await.contains("empty"));
}

#[tokio::test(flavor = "multi_thread")]
async fn health_says_ready_and_no_longer_once_the_node_leaves() {
    use tonic_health::pb::{
        HealthCheckRequest, health_check_response::ServingStatus, health_client::HealthClient,
    };
    let dir = tempfile::tempdir().expect("a folder");
    let (node, channel) = node_with_api(dir.path()).await;
    let admin = node.addresses().admin.expect("listens").to_string();
    let admin = Dial::new(World::here().net).connect(&admin).await.expect("connects");
    for channel in [channel, admin] {
        let mut health = HealthClient::new(channel);
        let ask = async || {
            let answer = health.check(HealthCheckRequest { service: String::new() }).await.ok()?;
            (answer.into_inner().status() == ServingStatus::Serving).then_some(())
        };
        millet_testkit::until_some("the node says it is ready", ask, cluster::LIMIT).await;
    }
    let left = node.shutdown().await;
    assert!(left.closed, "{left:?}");
}

/// Bytes as they are.
#[derive(Clone, Copy, Default)]
struct Raw;

impl tonic::codec::Codec for Raw {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;
    fn encoder(&mut self) -> Self {
        Self
    }
    fn decoder(&mut self) -> Self {
        Self
    }
}

impl tonic::codec::Encoder for Raw {
    type Item = Bytes;
    type Error = tonic::Status;
    fn encode(&mut self, item: Bytes, to: &mut tonic::codec::EncodeBuf<'_>) -> Result<(), tonic::Status> {
        bytes::BufMut::put(to, item);
        Ok(())
    }
}

impl tonic::codec::Decoder for Raw {
    type Item = Bytes;
    type Error = tonic::Status;
    fn decode(&mut self, from: &mut tonic::codec::DecodeBuf<'_>) -> Result<Option<Bytes>, tonic::Status> {
        let left = bytes::Buf::remaining(from);
        Ok(Some(bytes::Buf::copy_to_bytes(from, left)))
    }
}
