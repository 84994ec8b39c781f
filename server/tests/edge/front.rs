//! What stands in front of a gateway: proxies, load balancers, and slow lines.

use futures::{SinkExt as _, StreamExt as _};
use millet::Node;
use millet_testkit::until_async;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpSocket, TcpStream},
};
use tokio_tungstenite::{WebSocketStream, tungstenite::ClientRequestBuilder};

use crate::edge::{raw::Raw, town::*};

/// The handshake's answer on a WebSocket from 127.0.0.`host` with this header.
async fn greet(node: &Node, host: u8, (name, value): (&str, &str)) -> (Value, WebSocketStream<TcpStream>) {
    let request = ClientRequestBuilder::new("ws://gateway/".parse().expect("a URL")).with_header(name, value);
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind(([127, 0, 0, host], 0).into()).expect("bound");
    let socket = socket.connect(node.client_address().expect("a gateway")).await.expect("it listens");
    let (mut socket, _) = tokio_tungstenite::client_async(request, socket).await.expect("a WebSocket");
    socket.send(b"\x01\0\0\x02{}".to_vec().into()).await.expect("sent");
    let answer = socket.next().await.expect("an answer").expect("a message").into_data();
    (serde_json::from_slice(&answer[4..]).expect("JSON"), socket)
}

#[tokio::test]
async fn e32_behind_a_trusted_proxy_each_client_has_its_own_limit() {
    let Alone { node, dir: _dir } = &Alone::start(|config| {
        (config.node.client_proxies, config.node.client_pending_per_address) = (vec!["127.0.0.1".into()], 1);
    })
    .await;
    let via = async |host, client: &str| greet(node, host, ("x-forwarded-for", client)).await;
    let hoarder = via(1, "192.0.2.1").await;
    assert_eq!(hoarder.0["code"], 200);
    assert_eq!(via(1, "192.0.2.9, 192.0.2.1").await.0["error"], "address_limit");
    // Two addresses may share a counter by chance; three do not.
    assert!(via(1, "192.0.2.2").await.0["code"] == 200 || via(1, "192.0.2.3").await.0["code"] == 200);
    let _stranger = via(2, "192.0.2.4").await;
    assert_eq!(via(2, "192.0.2.5").await.0["error"], "address_limit", "nobody else may name a client");
}

#[tokio::test]
async fn e32_the_proxy_protocol_names_the_client() {
    let Alone { node, dir: _dir } = &Alone::start(|config| {
        (config.node.client_proxies, config.node.client_proxy_protocol) = (vec!["127.0.0.1".into()], true);
        config.node.client_pending_per_address = 1;
    })
    .await;
    let via = async |host, header: &[u8]| {
        let mut raw = Raw::from(node, host).await;
        raw.write(header).await;
        (raw.greet(json!({})).await, raw)
    };
    let binary =
        |last: u8| [&b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c"[..], &[192, 0, 2, last], &[1; 8]].concat();
    let hoarder = via(1, b"PROXY TCP4 192.0.2.1 127.0.0.1 50000 443\r\n").await;
    assert_eq!(hoarder.0["code"], 200);
    assert_eq!(via(1, &binary(1)).await.0["error"], "address_limit");
    assert!(via(1, &binary(2)).await.0["code"] == 200 || via(1, &binary(3)).await.0["code"] == 200);
    assert!(
        via(2, b"").await.0["code"] == 200 || via(3, b"").await.0["code"] == 200,
        "others come without one"
    );
    let mut stranger = Raw::from(node, 4).await;
    stranger.write(&binary(4)).await;
    assert_eq!(stranger.until("Kick").await["error"], "bad_packet");
    assert_eq!(get(node).await, "", "a trusted proxy must send it");
}

async fn get(node: &Node) -> String {
    get_at(node.client_address().expect("a gateway")).await
}

async fn get_at(address: std::net::SocketAddr) -> String {
    let (mut socket, mut answer) = (TcpStream::connect(address).await.expect("it listens"), String::new());
    socket.write_all(b"GET / HTTP/1.1\r\nhost: gateway\r\n\r\n").await.expect("sent");
    let _reset = socket.read_to_string(&mut answer).await;
    answer
}

#[tokio::test]
async fn a_balancers_get_is_answered_with_200_until_the_node_begins_to_leave() {
    let alone = Alone::start(|config| config.node.lame_duck_ms = 600_000).await;
    let address = alone.node.client_address().unwrap();
    until_async("it is ready", async || get_at(address).await.starts_with("HTTP/1.1 200"), LIMIT).await;
    tokio::select! {
        _ = alone.node.shutdown() => panic!("it serves on for ten minutes"),
        () = until_async("it is not", async || get_at(address).await.starts_with("HTTP/1.1 503"), LIMIT) => {}
    }
}

#[tokio::test]
async fn a_native_client_is_let_in_and_a_refusal_names_the_origin() {
    let Alone { node, dir: _dir } = &Alone::start(|_| ()).await;
    assert_eq!(greet(node, 1, ("origin", "http://gateway:7403")).await.0["code"], 200);
    let refusal = greet(node, 1, ("origin", "https://other.example")).await.0;
    assert!(refusal["message"].as_str().unwrap().ends_with(": https://other.example"), "{refusal}");
    assert_eq!(refusal["reason"], "origin");
}

#[tokio::test]
async fn a_part_of_a_request_is_answered_with_a_sign_of_life() {
    let Alone { node, dir: _dir } = &Alone::start(|config| config.node.client_heartbeat_ms = 600_000).await;
    let mut raw = Raw::ours(node).await;
    raw.write(&[&[4, 0, 200, 0][..], &[0; 1000]].concat()).await;
    assert_eq!(raw.next().await.0, "Heartbeat");
}

#[tokio::test]
async fn the_limit_of_answers_is_measured_on_the_wire_and_says_that_the_call_ran() {
    let Alone { node, dir: _dir } = &Alone::start(|_| ()).await;
    let (mut ours, _) = Raw::login(node, json!({ "token": token("ada") })).await;
    let mut plain = Raw::plain(node, "bob").await;
    let repeat = |text, times, fails| json!({ "text": text, "times": times, "fails": fails });
    // 400 KB, and 1.2 MB with the escapes that pomelo's clients need.
    let emoji = |fails| repeat("😀", 100_000, fails);
    assert_eq!(ours.call("test.Player.repeat", emoji(false)).await.as_str().map(str::len), Some(400_000));
    for args in [emoji(false), emoji(true), repeat("x", 5 << 20, false)] {
        let error = plain.call("test.Player.repeat", args).await;
        assert_eq!((&error["error"], &error["ran"]), (&json!("answer_too_large"), &json!("yes")));
    }
}
