//! Several devices of one user, and values on a session. docs/clients/sessions.md quotes the grain.

use millet::{Node, prelude::*};
use millet_testkit::until_async;
use serde_json::{Value, json};

use crate::edge::{raw::Raw, town::*};

pub struct Account {
    seen: Persistent<Vec<String>>,
}

impl Grain for Account {
    type Service = AccountService;

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { seen: c.state("seen") }
    }

    millet::states!(seen);
}

#[millet::grain(name = "test.Account", key = text)]
impl Account {
    #[client(open)]
    async fn enter(&self, ctx: &Ctx<Self>, device: String) -> Result<(), PlatformError> {
        ctx.client().login_on(ctx.key(), &device).await
    }

    #[client(joined)]
    async fn joined(&self, ctx: &Ctx<Self>) -> Result<bool, PlatformError> {
        ctx.client().set_value("zone", Some("harbour")).await
    }

    #[client]
    async fn zone(&self, ctx: &Ctx<Self>) -> Option<String> {
        ctx.client().value("zone").map(str::to_owned)
    }

    #[client]
    async fn travel(&self, ctx: &Ctx<Self>, zone: String) -> Result<bool, PlatformError> {
        ctx.client().set_value("zone", Some(&zone)).await
    }

    #[client(open)]
    async fn knock(&mut self, _: &Ctx<Self>) {
        self.seen.push("knock".into());
    }

    #[client(left)]
    async fn left(&mut self, ctx: &Ctx<Self>) {
        self.seen.extend(
            [ctx.client().device(), ctx.client().value("zone")].into_iter().flatten().map(String::from),
        );
    }

    #[client]
    async fn seen(&self, _: &Ctx<Self>) -> Vec<String> {
        self.seen.clone()
    }
}

async fn on(node: &Node, device: impl Into<Value>) -> (Raw, Value) {
    Raw::login(node, json!({ "token": signed(KEY, "ada", json!({ "millet_device": device.into() })) })).await
}

async fn enter(node: &Node, device: &str) -> Raw {
    let mut raw = Raw::ours(node).await;
    assert_eq!(raw.call("test.Account/ada.enter", json!({ "device": device })).await, Value::Null);
    raw
}

#[tokio::test]
async fn each_class_has_one_session_and_all_share_pushes_rooms_and_kicks() {
    let Alone { node, dir: _dir } = &Alone::start(|_| ()).await;
    let early = signed(KEY, "ada", json!({ "millet_device": "tablet" }));
    let (mut old, _) = on(node, "phone").await;
    node.room("guild").join("ada").await.unwrap();
    node.room("guild").publish(&note("before")).await.unwrap();
    let mut all = [on(node, "pc").await.0, on(node, Value::Null).await.0, on(node, "phone").await.0];
    assert_eq!(old.until("Kick").await["error"], "replaced");
    assert_eq!(all[0].call("test.Player.context", json!({})).await[4], json!(["millet.device", "pc"]));

    node.room("raid").join("ada").await.unwrap();
    for room in ["guild", "raid"] {
        node.room(room).publish(&note(room)).await.unwrap();
        node.room(room).leave("ada").await.unwrap();
        node.room(room).publish(&note("after")).await.unwrap();
    }
    assert!(node.user("ada").push(&note("own")).await.unwrap());
    assert!(node.user("ada").kick("bye").await.unwrap());
    for raw in &mut all {
        assert_eq!(raw.until("Kick").await["reason"], "bye");
        let mut notes: Vec<_> = raw.passed.iter().filter_map(|(_, body)| body["text"].as_str()).collect();
        notes.sort_unstable();
        assert_eq!(notes, ["guild", "own", "raid"]);
    }
    assert_eq!(Raw::login(node, json!({ "token": early })).await.1["error"], "token_revoked");
}

#[tokio::test]
async fn classes_are_bounded_and_an_ended_session_makes_room() {
    let Alone { node, dir: _dir } = &Alone::start(|_| ()).await;
    for wrong in [json!(""), json!("a b"), json!("x".repeat(33)), json!(7)] {
        assert_eq!(on(node, wrong).await.1["error"], "bad_device");
    }
    let mut all = futures::future::join_all(numbers(8).into_iter().map(|class| on(node, class))).await;
    assert_eq!(on(node, "ninth").await.1["error"], "too_many_devices");
    all[3].0.call("millet.logout", json!({})).await;
    until_async("there is room", async || on(node, "ninth").await.1["user"] == "ada", LIMIT).await;
    assert_eq!(node.user("ada").status().await.unwrap().sessions.len(), 8);
}

#[tokio::test]
async fn values_and_the_class_outlive_a_resume_and_a_worker_and_end_with_their_session() {
    let town = Town::new();
    let start = async |roles| town.node_with(config(roles), |node| node.grain::<Account>()).await;
    let (worker, gateway) = (start("worker").await, start("gateway").await);
    let zone = async |raw: &mut Raw| raw.call("test.Account.zone", json!({})).await;
    let (mut pc, mut phone, ada) =
        (enter(&gateway, "pc").await, enter(&gateway, "phone").await, gateway.user("ada"));
    assert_eq!(phone.call("test.Account.travel", json!({ "zone": "x=forest" })).await, true);
    assert_eq!([zone(&mut pc).await, zone(&mut phone).await], ["harbour", "x=forest"]);
    for (name, value, error) in
        [("a=b", "", "BadArgument"), ("a", "\n", "BadArgument"), ("a", &"x".repeat(1008), "TooLarge")]
    {
        assert_eq!(ada.set_value(name, Some(value)).await.unwrap_err().kind().name(), error);
    }
    assert_eq!(gateway.user("bob").set_value("rank", Some("7")).await, Ok(false));
    assert_eq!(ada.set_value("rank", Some("7")).await, Ok(true));
    phone.call("millet.logout", json!({})).await;
    let _phone = enter(&gateway, "phone").await;
    assert_eq!(pc.call("test.Account.seen", json!({})).await, json!(["phone", "x=forest"]));

    let other = start("worker gateway").await;
    worker.shutdown().await;
    let values: Vec<_> =
        ada.status().await.unwrap().sessions.into_iter().map(|it| (it.device, it.values)).collect();
    assert_eq!(
        json!(values),
        json!([["pc", { "rank": "7", "zone": "harbour" }], ["phone", { "zone": "harbour" }]])
    );
    let (mut pc, session) =
        Raw::login(&other, json!({ "resume": { "user": "ada", "secrets": [pc.secret] } })).await;
    assert_eq!([&session["device"], &zone(&mut pc).await], ["pc", "harbour"]);
    ada.set_value("zone", None).await.unwrap();
    assert_eq!(zone(&mut pc).await, Value::Null);
}

#[tokio::test]
async fn a_carrier_has_no_session_and_no_more_channels_than_its_token_allows() {
    let alone = Alone::start(|_| ()).await;
    let mut raw = Raw::ours(&alone.node).await;
    assert_eq!(raw.call("millet.channels", json!({ "token": "guess" })).await["error"], "bad_token");
    let shown = json!({ "token": signed(KEY, "server", json!({ "millet_channels": 2 })) });
    assert_eq!(raw.call("millet.channels", shown.clone()).await["channels"], 2);
    assert_eq!(raw.call("millet.login", shown.clone()).await["error"], "unknown_route");
    for channel in 1..=3 {
        let part = [&b"\x02\x0emillet.channel"[..], &[0, 0, 0, channel], &[1, 0, 0, 0]].concat();
        raw.packet(millet::edge::wire::Kind::Data, &part).await;
    }
    alone.has_refused("full", 1).await;
    assert_eq!(on(&alone.node, "pc").await.0.call("millet.channels", shown).await["error"], "no_channels");
}

#[tokio::test]
async fn a_call_that_a_carrier_sends_just_before_it_closes_is_made() {
    use millet::edge::wire::{Kind, put_packet};

    let Alone { node, dir: _dir } = Alone::start_with(Node::builder().grain::<Account>(), |_| ()).await;
    let mut raw = Raw::ours(&node).await;
    let shown = json!({ "token": signed(KEY, "server", json!({ "millet_channels": 1 })) });
    assert_eq!(raw.call("millet.channels", shown).await["channels"], 1);
    let mut part = b"\x02\x0emillet.channel\0\0\0\x01".to_vec();
    put_packet(&mut part, Kind::Handshake, &[]);
    put_packet(&mut part, Kind::Ack, &[]);
    put_packet(&mut part, Kind::Data, &[b"\x02\x16test.Account/ada.knock{}"]);
    raw.packet(Kind::Data, &part).await;
    drop(raw);
    let seen = async || enter(&node, "pc").await.call("test.Account.seen", json!({})).await;
    until_async("the call is made", async || seen().await[0] == "knock", LIMIT).await;
}

#[tokio::test]
async fn a_carrier_renews_its_token_while_its_address_may_not_log_in() {
    let alone = Alone::start(|config| config.node.client_failures_per_second = 1).await;
    let (mut server, mut player) = (Raw::ours(&alone.node).await, Raw::ours(&alone.node).await);
    let shown = json!({ "token": signed(KEY, "server", json!({ "millet_channels": 2 })) });
    let guess_until_refused = async |raw: &mut Raw| {
        for _ in 0..100 {
            if raw.call("millet.channels", json!({ "token": "guess" })).await["error"] != "bad_token" {
                return true;
            }
        }
        false
    };
    assert_eq!(server.call("millet.channels", shown.clone()).await["channels"], 2);
    assert!(guess_until_refused(&mut player).await);
    assert_eq!(server.call("millet.channels", shown).await["channels"], 2);
    assert!(guess_until_refused(&mut server).await);
}
