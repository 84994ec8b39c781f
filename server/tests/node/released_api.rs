//! What programs that were written against the release may do with the parts of a node. Most of it only has to compile.

use std::time::Duration;

use millet::{
    adapters::listen::{self, Speaks},
    metrics::Front,
    security::Door,
    world::{OsNet, net::Dial},
};
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

#[test]
fn enums_and_structs_of_the_release_have_no_new_cases_or_fields() {
    let speaks = |door| match door {
        Door::Peers => Speaks::Grpc,
        Door::Callers => Speaks::Calls,
        Door::People => Speaks::GrpcAndGet,
    };
    let [peer, _, _] = Door::ALL.map(speaks);
    let (Speaks::Grpc | Speaks::Calls | Speaks::GrpcAndGet) = peer;
    let ports = vec![listen::Port::new("own", peer)];
    let front = Front { ports, addresses: Default::default(), refusals: Vec::new(), expiry: None };
    assert_eq!(front.ports[0].name(), "own");
}

#[tokio::test]
async fn a_router_of_tonic_is_served() {
    let (listener, address) = listen::bind(&OsNet, "own", "127.0.0.1:0").await.expect("bound");
    let (_reporter, health) = tonic_health::server::health_reporter();
    let router = listen::inner_server().add_service(health);
    tokio::spawn(listen::serve("own", router, listener, std::future::pending(), Duration::ZERO));
    let channel =
        Dial::new(std::sync::Arc::new(OsNet)).connect(&address.to_string()).await.expect("it listens");
    HealthClient::new(channel).check(HealthCheckRequest::default()).await.expect("an answer");
}
