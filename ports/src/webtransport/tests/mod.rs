//! Whole nodes and a client on real QUIC. The TypeScript SDK's tests have Chromium and packet loss.

mod client;

use std::assert_matches;

use millet::{Memory, Node, config::Config, prelude::*, world::World};
use millet_testkit::until_async;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::timeout;

use self::client::{Client, LIMIT, ORIGIN, dial, offer};

#[millet::event(name = "note")]
#[derive(Serialize, Deserialize)]
struct Note {
    text: String,
}

pub struct Player;

impl Grain for Player {
    type Service = PlayerService;

    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "test.Player", key = text)]
impl Player {
    #[client(open)]
    async fn sign_in(&self, ctx: &Ctx<Self>) -> bool {
        ctx.client().login("ada").await.is_ok()
    }

    #[client]
    async fn echo(&self, ctx: &Ctx<Self>, text: String) -> bool {
        ctx.user(ctx.key()).push(&Note { text }).await.is_ok()
    }
}

fn memory() -> Memory {
    Memory::start(&World::here(), &Config::default())
}

fn config() -> Config {
    let mut config = Config::default();
    config.cluster.session_ttl_ms = 60_000;
    let node = &mut config.node;
    node.roles = ["meta", "worker", "gateway"].map(String::from).into();
    (node.client_listen, node.client_webtransport_listen) = ("127.0.0.1:0".into(), "127.0.0.1:0".into());
    (node.client_origins, node.worker_threads) = (vec![ORIGIN.into()], 1);
    (node.client_heartbeat_ms, node.client_move_ms, node.drain_limit_ms) = (60_000, 60_000, 120_000);
    config
}

async fn start(memory: &Memory, config: Config) -> Node {
    Node::builder()
        .config(config)
        .sharing(memory.clone())
        .grain::<Player>()
        .address_bans()
        .start()
        .await
        .unwrap()
}

fn note(text: &str) -> Note {
    Note { text: text.into() }
}

/// A newest notify whose text is its number.
fn newest(slot: u8, number: u8, after: u8) -> Vec<u8> {
    let mut packet = vec![0x42, slot, 0, 0, 0, number, 0, 0, 0, after];
    packet.extend(b"\x02\x10test.Player.echo");
    packet.extend(json!({ "text": number.to_string() }).to_string().bytes());
    packet
}

#[tokio::test]
async fn a_newest_value_comes_in_a_datagram_if_it_fits_and_always_on_the_stream() {
    let node = start(&memory(), config()).await;
    let (mut ada, inn) = (Client::ada(&node).await, node.room("inn"));
    inn.publish(&note("before her join")).await.unwrap();
    inn.join("ada").await.unwrap();
    while ada.until("Position").await[0] != "inn" {}
    inn.only(["bob"]).newest("k").publish(&note("for bob")).await.unwrap();
    for text in ["first", &"large".repeat(300), "last"] {
        inn.newest("k").publish(&note(text)).await.unwrap();
        assert_eq!(ada.until("note").await["text"], text);
    }
    for (offset, text) in [(2, "first"), (4, "last")] {
        let packets = ada.datagram().await;
        let id = &packets[0][1];
        assert_eq!(packets, [json!(["inn", id, 1]), json!(["inn", id, offset]), json!({ "text": text })]);
    }
}

#[tokio::test]
async fn a_newest_notify_runs_once_follows_no_newer_one_and_overtakes_no_call() {
    let node = start(&memory(), config()).await;
    let mut ada = Client::ada(&node).await;
    // The last is older too, but of another series.
    for (slot, number, after) in [(0, 3, 1), (0, 3, 1), (0, 2, 1), (0, 9, 2), (1, 1, 1)] {
        ada.send_datagram(&newest(slot, number, after));
    }
    for text in ["3", "1"] {
        assert_eq!(ada.until("note").await["text"], text);
    }
    for number in [3, 4] {
        ada.send_data(&newest(0, number, 1)).await;
    }
    assert_eq!(ada.until("note").await["text"], "4");
    ada.send_datagram(&newest(0, 5, 1));
    assert_eq!(ada.until("note").await["text"], "5");
    ada.send_datagram(b"\x42short");
    assert_eq!(ada.until("Kick").await["error"], "bad_packet");
}

#[tokio::test]
async fn origins_seats_rates_and_bans_are_those_of_websocket() {
    let mut config = config();
    (config.node.client_connections, config.node.client_packets_per_second) = (1, 10);
    let node = start(&memory(), config).await;
    let (offer, mut ada) = (offer(&node).await, None);
    // The question for the offer may still have the seat.
    let is_seated = async || ada.insert(Client::greet(&offer, ORIGIN).await).greeting["code"] == 200;
    until_async("a seat is free", is_seated, LIMIT).await;
    let mut ada = ada.unwrap();
    assert_eq!(Client::greet(&offer, "https://other.example").await.greeting["error"], "origin");
    assert_eq!(Client::greet(&offer, ORIGIN).await.greeting["error"], "full");
    (0..100).for_each(|_| ada.send_datagram(&newest(0, 1, 0)));
    assert_eq!(ada.until("millet.limit").await["error"], "flood");
    node.address_bans().ban("127.0.0.1", 10 * LIMIT, "spam").await.unwrap();
    assert_eq!(ada.until("Kick").await["error"], "banned");
    assert_eq!(Client::greet(&offer, ORIGIN).await.greeting["error"], "banned");
    timeout(LIMIT, ada.connection.closed()).await.expect("the gateway closes it");
}

#[tokio::test]
async fn a_client_that_has_closed_its_side_gets_its_last_packets() {
    let node = start(&memory(), config()).await;
    let mut ada = Client::ada(&node).await;
    ada.send_data(b"\x02\x0dmillet.logout{}").await;
    ada.send.finish().unwrap();
    assert_eq!(ada.until("Kick").await["error"], "logged_out");
}

#[tokio::test]
async fn a_leaving_gateway_refuses_newcomers_and_its_client_resumes_from_a_datagram() {
    let (memory, mut only_gateway) = (memory(), config());
    only_gateway.node.roles.retain(|role| role != "worker");
    let (new, old) = (start(&memory, config()).await, start(&memory, only_gateway).await);
    let (mut ada, old_offer) = (Client::ada(&old).await, offer(&old).await);
    new.user("ada").push(&note("here")).await.unwrap();
    ada.until("note").await;
    new.user("ada").push_newest("k", &note("seen")).await.unwrap();
    let packets = ada.datagram().await;
    let position = json!([packets[0][1], packets[0][2].as_u64().unwrap() + packets.len() as u64 - 1]);
    new.user("ada").push(&note("missed")).await.unwrap();
    let moving = async {
        ada.until("millet.move").await;
        let refusal = dial(&old_offer).await.unwrap_err();
        assert_matches!(refusal, quinn::ConnectionError::ConnectionClosed(_), "{refusal}");
        let mut moved = Client::greet(&offer(&new).await, ORIGIN).await;
        let secret = &ada.greeting["sys"]["millet"]["secret"];
        let resume = json!({ "user": "ada", "secrets": [secret], "positions": { "": position } });
        assert_eq!(moved.call("millet.login", json!({ "resume": resume })).await["user"], "ada");
        assert_eq!(moved.until("note").await["text"], "missed");
        assert_eq!(ada.until("Kick").await["error"], "moved");
    };
    let _departure = tokio::join!(old.shutdown(), moving);
}

#[tokio::test]
async fn the_clients_certificate_is_shown_and_reloaded_beside_a_plaintext_port() {
    let (dir, mut config) = (tempfile::tempdir().unwrap(), config());
    let [cert, key] = ["cert", "key"].map(|name| dir.path().join(name).display().to_string());
    let issue = || {
        let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        std::fs::write(&cert, made.cert.pem()).unwrap();
        std::fs::write(&key, made.signing_key.serialize_pem()).unwrap();
        json!([crate::webtransport::certificate::hash(made.cert.der())])
    };
    (config.security.client_cert_file, config.security.client_key_file) = (cert.clone(), key.clone());
    (config.security.client_plaintext, config.node.client_webtransport_advertise) = (true, ORIGIN.into());
    let (first, node) = (issue(), start(&memory(), config).await);
    let mut offer = offer(&node).await;
    assert_eq!(offer, json!({ "port": node.webtransport_address().unwrap().port(), "url": ORIGIN }));
    offer["hashes"] = first;
    let mut early = Client::greet(&offer, ORIGIN).await;
    offer["hashes"] = issue();
    until_async("the new certificate is shown", async || dial(&offer).await.is_ok(), LIMIT).await;
    assert_eq!(early.call("test.Player.sign_in", json!({})).await, true);
}
