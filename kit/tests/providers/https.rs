//! The client for outgoing requests, and its bounds. Millet's own tests of key URLs cover its TLS.

use millet::{
    security::https::{Https, Request, escape},
    testing::Cluster,
    world::World,
};

use crate::stand_in::{StandIn, client};

#[tokio::test(start_paused = true)]
async fn a_post_arrives_whole_and_any_status_is_an_answer() {
    let server = StandIn::start(|_| (302, "moved".into()));
    let form = format!("text={}", escape("a&b=+ü"));
    let request = Request::post(format!("{}/form", server.url()), "application/x-www-form-urlencoded", form);
    let answer = client().send(request.header("authorization", "Bearer 7ñ")).await.unwrap();
    assert_eq!((answer.status, answer.body), (302, b"moved".to_vec()));
    let seen = server.seen().remove(0);
    assert_eq!(
        (&*seen.method, &*seen.path, seen.header("authorization")),
        ("POST", "/form", Some("Bearer 7ñ"))
    );
    assert_eq!(seen.param("text").unwrap(), "a&b=+ü");
}

#[tokio::test(start_paused = true)]
async fn a_bad_request_and_a_huge_answer_are_errors_without_secrets() {
    let server = StandIn::start(|_| (200, "x".repeat((1 << 20) + 1)));
    let url = format!("{}/secret?secret", server.url());
    for (request, why) in [
        (Request::get(url.replace("//", "//secret@")), "without a user's name"),
        (Request::get(&url).header("authorization", "secret\r\nx: y"), "header"),
        (Request::get(&url), "limit"),
    ] {
        let error = client().send(request).await.map(drop).unwrap_err().to_string();
        assert!(error.contains(why) && !error.contains("secret"), "{error}");
    }
    assert_eq!(server.seen().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_silent_server_times_out() {
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let request = Request::get(format!("http://{}", silent.local_addr().unwrap()));
    let error = Https::new(&World::here()).send(request).await.map(drop).unwrap_err();
    assert_eq!(error.to_string(), "127.0.0.1 has not answered in 4s");
}

#[tokio::test(start_paused = true)]
async fn a_node_has_a_client_on_its_own_network() {
    let server = StandIn::start(|_| (200, String::new()));
    let cluster = Cluster::start(1, |node| node).await.unwrap();
    let https = cluster.node(0).runtime().resource::<Https>().unwrap();
    let error = https.send(Request::get(server.url())).await.map(drop).unwrap_err();
    assert!(error.to_string().contains("refused"), "a test cluster's network is in memory: {error}");
}
