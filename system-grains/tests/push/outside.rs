//! A real node with tokens, a player at its gateway, and callers by gRPC and POST.

use std::{net::SocketAddr, time::Duration};

use millet::{
    Node,
    client::{Client, Options},
    config::Config,
    core::Secret,
    edge::{
        Socket,
        bot::{self, Bot, Dial, Heard},
    },
    push::{Status, StatusArgs},
};
use millet_testkit::{SLOWDOWN, skip, until_ok, until_some};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    process::Command,
    sync::mpsc,
};

const LIMIT: Duration = Duration::from_secs(60);
const SEND: &str = "/millet.Push/send";

#[tokio::test(flavor = "multi_thread")]
async fn a_back_office_pushes_with_its_role_and_its_keys() {
    let (dir, mut config) = (tempfile::tempdir().unwrap(), Config::default());
    let tokens = ["push", "call", "view", "operate"].map(|role| format!("{role} {}\n", token(role)));
    std::fs::write(dir.path().join("tokens"), tokens.concat()).unwrap();
    config.security.tokens_file = dir.path().join("tokens").display().to_string();
    config.cluster.session_ttl_ms *= u64::from(SLOWDOWN);
    let own = &mut config.node;
    own.data_dir = dir.path().join("data").display().to_string();
    own.roles.push("gateway".into());
    for port in [&mut own.peer_listen, &mut own.api_listen, &mut own.admin_listen, &mut own.client_listen] {
        *port = "127.0.0.1:0".into();
    }
    let node = crate::push::game::node(Node::builder().config(config)).start().await.unwrap();
    let api = node.addresses().api.unwrap();
    let serves = async || (send(api, json!({ "key": "first" })).await.1["away"] == 1).then_some(());
    until_some("the store serves", serves, LIMIT).await;
    let (_ada, mut events) = ada(&node).await;

    roles_are_kept_apart(api, node.addresses().admin.unwrap()).await;
    for interface in ["millet.Push", "millet.Outbox"] {
        let forwarded = node.json().call(interface, "0", "status", "{}", LIMIT).await;
        assert!(format!("{forwarded:?}").contains("through a JsonCaller"), "{forwarded:?}");
    }
    bad_pushes_are_refused(api).await;
    each_audience_hears_a_key_once(api, &mut events).await;
    the_manuals_commands_work(api, &mut events).await;
}

async fn roles_are_kept_apart(api: SocketAddr, admin: SocketAddr) {
    let push = json!({ "key": "roles", "to": { "user": "bob" }, "event": "news" });
    for (role, wanted) in [("nobody", 401), ("call", 403), ("view", 403), ("push", 200), ("operate", 200)] {
        for path in [SEND, "/millet.Push/0/send"] {
            assert_eq!(post(api, role, path, &push).await.0, wanted, "{role} {path}");
        }
        let client = client(api, role);
        for interface in ["millet.Push", "/millet.Push"] {
            let answer = client.call_json(interface, "0", "send", &push.to_string(), LIMIT).await;
            assert_eq!(answer.is_ok(), wanted == 200, "{role} {interface}: {answer:?}");
        }
    }
    for (role, path, wanted) in [
        ("call", "/game.Door/a/knock", 200),
        ("push", "/game.Door/a/knock", 403),
        ("push", "/game.Door/millet.Push/knock", 403),
        ("push", "/millet.PushJob/roles/progress", 403),
        ("call", "/millet.PushJob/roles/progress", 404),
        ("call", "/millet.Push/cancel", 403),
    ] {
        assert_eq!(post(api, role, path, &json!({})).await.0, wanted, "{role} {path}");
    }
    assert_eq!(http(admin, "view", "GET /metrics", "").await.0, 200);
    assert_eq!(http(admin, "push", "GET /metrics", "").await.0, 403);
}

async fn bad_pushes_are_refused(api: SocketAddr) {
    for (fields, part) in [
        (json!({ "key": null }), "key"),
        (json!({ "key": "" }), "1 to 255 bytes"),
        (json!({ "key": "first", "body": 2 }), "other arguments"),
        (json!({ "event": "millet.gap" }), "does not begin with"),
        (json!({ "event": "millet.gap", "confirmed": true }), "does not begin with"),
        (json!({ "event": "millet.move", "to": "everybody" }), "does not begin with"),
        (json!({ "body": "x".repeat(65_000) }), "64512"),
        (json!({ "body": (0..65).fold(json!(1), |inner, _| json!([inner])) }), "64 deep"),
        (json!({ "to": null }), "missing"),
        (json!({ "to": { "user": "ada", "room": "lobby" } }), "to"),
        (json!({ "to": { "users": ["ada", ""] } }), "index 1"),
        (json!({ "to": { "users": [] } }), "not 0"),
        (json!({ "to": { "users": vec!["a"; 100_001] } }), "not 100001"),
        (json!({ "to": { "room": "everybody" } }), "reserved"),
        (json!({ "to": "everybody", "confirmed": true }), "only users"),
        (json!({ "confirm": true }), "unknown field"),
        (json!({ "expires_after_s": 5 }), "only a confirmed"),
        (json!({ "expires_after_s": 0, "confirmed": true }), "expires_after_s"),
        (json!({ "per_second": 0 }), "per_second"),
    ] {
        let (_, error) = send(api, fields).await;
        assert!(error["ran"] == "no" && error["message"].to_string().contains(part), "{part}: {error}");
    }
    let (_, error) = post(api, "push", "/millet.Push/status", &json!({ "key": "unused" })).await;
    assert_eq!(error["kind"], "BadKey", "{error}");
}

async fn each_audience_hears_a_key_once(api: SocketAddr, events: &mut mpsc::Receiver<Value>) {
    let client = client(api, "push");
    for (to, confirmed) in [
        (json!({ "user": "ada" }), false),
        (json!({ "users": ["ada", "bob", "ada"] }), false),
        (json!({ "room": "lobby" }), false),
        (json!("everybody"), false),
        (json!({ "user": "ada" }), true),
    ] {
        // A double of the first would come before the second.
        for round in 0..2 {
            let key = format!("{to} {confirmed} {round}");
            let mut body =
                json!({ "key": key, "text": "é\n🎁", "id": u64::MAX, "odd": ["7", "NaN", 0.1, null] });
            let push = json!({ "key": key, "to": to, "event": "news", "body": body, "confirmed": confirmed });
            let text = push.to_string();
            let by_grpc = client.call_json("millet.Push", "0", "send", &text, LIMIT);
            let (by_grpc, by_post) = tokio::join!(by_grpc, post(api, "push", SEND, &push));
            assert_eq!(by_post, (200, serde_json::from_str(&by_grpc.unwrap()).unwrap()));
            body["id"] = u64::MAX.to_string().into();
            assert_eq!(next(events).await, body, "JavaScript would round the id as a number");
            assert_eq!(client.call::<Status>(0, StatusArgs { key }, LIMIT).await.unwrap().sent, 1);
        }
    }
}

async fn the_manuals_commands_work(api: SocketAddr, events: &mut mpsc::Receiver<Value>) {
    if Command::new("curl").arg("--version").output().await.is_err() {
        return skip("a_back_office_pushes_with_its_role_and_its_keys", "curl");
    }
    let page = include_str!("../../../docs/clients/back-office.md");
    let blocks = |start| page.split(start).skip(1).map(|rest| rest.split("```").next().unwrap());
    for command in blocks("```sh\n") {
        assert!(command.contains("http://127.0.0.1:7401/"));
        let mut shell = Command::new("sh");
        shell.args(["-ec", &command.replace("127.0.0.1:7401", &api.to_string())]);
        let out = shell.env("TOKEN", token("push")).env("no_proxy", "*").output().await.unwrap();
        assert_eq!(String::from_utf8_lossy(&out.stdout).trim(), blocks("```json\n").next().unwrap().trim());
    }
    assert_eq!(next(events).await, json!({ "text": "Back at noon" }));
}

/// A player in the lobby, and the bodies of her events.
async fn ada(node: &Node) -> (Bot, mpsc::Receiver<Value>) {
    let (gateway, (hear, events)) = (node.client_address().unwrap(), mpsc::channel(64));
    let dial: Dial = Box::new(move || {
        Box::pin(async move { Ok(Box::new(TcpStream::connect(gateway).await?) as Box<dyn Socket>) })
    });
    let (bot, running) =
        Bot::new(bot::Options { dial, token: None, patience: LIMIT, seed: 0 }, move |heard| {
            if let Heard::Event { body, .. } = heard {
                hear.try_send(body).unwrap();
            }
        });
    tokio::spawn(running);
    bot.call("game.Door.enter", json!({ "name": "ada" })).await.unwrap();
    assert!(until_ok("ada joins", async || node.room("lobby").join("ada").await, LIMIT).await);
    (bot, events)
}

async fn next(events: &mut mpsc::Receiver<Value>) -> Value {
    tokio::time::timeout(LIMIT, events.recv()).await.unwrap().unwrap()
}

fn token(role: &str) -> String {
    format!("{role}-0123456789abcdef")
}

fn client(api: SocketAddr, role: &str) -> Client {
    let mut options = Options::default();
    options.token = Some(Secret::new(&token(role)));
    Client::with([api.to_string()], &options).unwrap()
}

/// A valid push to Ada, but for `fields`.
async fn send(api: SocketAddr, mut fields: Value) -> (u16, Value) {
    let mut push = json!({ "key": "unused", "to": { "user": "ada" }, "event": "news" });
    push.as_object_mut().unwrap().append(fields.as_object_mut().unwrap());
    post(api, "push", SEND, &push).await
}

async fn post(api: SocketAddr, role: &str, path: &str, body: &Value) -> (u16, Value) {
    let (status, body) = http(api, role, &format!("POST {path}"), &body.to_string()).await;
    (status, serde_json::from_str(&body).unwrap_or_else(|_| panic!("no JSON: {body}")))
}

async fn http(port: SocketAddr, role: &str, line: &str, body: &str) -> (u16, String) {
    let request = format!(
        "{line} HTTP/1.1\r\nhost: {port}\r\nconnection: close\r\nconnect-timeout-ms: 60000\r\n\
         authorization: Bearer {}\r\ncontent-length: {}\r\n\r\n{body}",
        token(role),
        body.len()
    );
    let (mut socket, mut answer) = (TcpStream::connect(port).await.unwrap(), String::new());
    socket.write_all(request.as_bytes()).await.unwrap();
    socket.read_to_string(&mut answer).await.unwrap();
    (answer[9..12].parse().unwrap(), answer.split_once("\r\n\r\n").unwrap().1.into())
}
