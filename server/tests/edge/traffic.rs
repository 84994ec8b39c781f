//! Parts of rooms, newest values, binary bodies, compression and the route dictionary.

use std::time::Duration;

use millet::{
    Node, Ran,
    clients::RoomOptions,
    edge::{
        bot::{Bot, Heard},
        middleware::{Body, ClientCall, Middleware},
        wire::Kind,
    },
};
use serde_json::{Value, json};

use crate::edge::{grains::Note, raw::Raw, town::*};

/// The texts of the notes before `end`. Fails at a gap or a farewell.
async fn notes_until_end(raw: &mut Raw) -> Vec<String> {
    let mut texts = Vec::new();
    loop {
        let note = raw.until("note").await;
        assert!(raw.passed.iter().all(|(_, body)| body[3] != "gap"), "{:?}", raw.passed);
        match note["text"].as_str().expect("a note").trim() {
            "end" => return texts,
            text => texts.push(text.to_owned()),
        }
    }
}

async fn offering(node: &Node, user: &str, offers: Value) -> Raw {
    let mut raw = Raw::connect(node).await;
    raw.greet(json!({ "sys": { "millet": offers } })).await;
    assert_eq!(raw.call("millet.login", json!({ "token": token(user) })).await["user"], user);
    raw
}

#[tokio::test]
async fn a_part_of_a_room_hears_a_message_live_and_after_a_resume_and_the_rest_no_gap() {
    let Alone { node, dir: _dir } = &Alone::start(|_| ()).await;
    let (mut ada, mut stranger) = (Raw::plain(node, "ada").await, Raw::plain(node, "stranger").await);
    let ((mut bob, _), inn) = (Raw::login(node, json!({ "token": token("bob") })).await, node.room("inn"));
    for user in ["ada", "bob"] {
        inn.join(user).await.unwrap();
    }
    inn.only(["ada", "stranger"]).publish(&note("for ada")).await.unwrap();
    // Bob's position moves on although nothing follows.
    while bob.until("Position").await[2] != 1 {}
    assert!(bob.passed.iter().all(|(name, body)| name != "note" && body[3] != "gap"));
    inn.except(["ada"]).publish(&note("not ada")).await.unwrap();
    inn.only(["ada", "bob"]).except(["bob"]).publish(&note("not bob")).await.unwrap();
    inn.only([""; 0]).publish(&note("nobody")).await.unwrap();
    inn.publish(&note("end")).await.unwrap();
    assert_eq!(notes_until_end(&mut ada).await, ["for ada", "not bob"]);
    assert_eq!(notes_until_end(&mut bob).await, ["not ada"]);
    node.user("stranger").push(&note("end")).await.unwrap();
    assert!(notes_until_end(&mut stranger).await.is_empty());

    let resume = json!({ "user": "bob", "secrets": [bob.secret] });
    let (mut bob, _) = Raw::login(node, json!({ "token": token("bob"), "resume": resume })).await;
    assert_eq!(notes_until_end(&mut bob).await, ["not ada"]);
    for refused in [inn.only(0..1025), inn.except([""]), inn.newest("k".repeat(256))] {
        assert_eq!(refused.publish(&note("")).await.unwrap_err().ran(), Ran::No);
    }
}

#[tokio::test]
async fn history_keeps_recipients_keys_and_bytes_over_a_deploy_and_under_compression() {
    let town = Town::new();
    let (worker, gateway) = (town.node(config("worker")).await, town.node(config("gateway")).await);
    let (inn, long) = (gateway.room("inn"), |text: &str| text.repeat(100));
    inn.configure(RoomOptions::default().history(10)).await.unwrap();
    inn.publish(&note(long("first"))).await.unwrap();
    inn.only(["ada"]).publish(&note(long("secret"))).await.unwrap();
    inn.newest("k").publish(&note("old")).await.unwrap();
    inn.newest("k").publish(&note("new")).await.unwrap();
    inn.publish_bytes("voice", &[0, 255]).await.unwrap();
    inn.publish(&note(long("last"))).await.unwrap();
    let _next = town.node(config("worker")).await;
    assert!(worker.shutdown().await.closed);
    let mut expected = vec![long("first"), long("secret"), "new".into(), long("last")];
    for user in ["ada", "bob"] {
        let visitor = town.visitor_by(user, Bot::with_compression).await;
        inn.join(user).await.unwrap();
        assert_eq!(visitor.notes("inn", &long("last")).await, expected);
        let body = json!({ "base64": "AP8=" });
        visitor.hears(Heard::Event { stream: "inn".into(), name: "voice".into(), body }).await;
        expected.retain(|text| *text != long("secret"));
    }
    let history = inn.history::<Note>().await.unwrap();
    assert_eq!(Vec::from_iter(history.into_iter().map(|note| note.text)), expected);
}

#[tokio::test]
async fn a_client_that_does_not_read_skips_to_the_newest_values_without_a_gap() {
    // Far more than a socket and a stream keep.
    const VALUES: usize = 200;
    let Alone { node, dir: _dir } = &Alone::start(|_| ()).await;
    let (ours, _) = Raw::login(node, json!({ "token": token("ada") })).await;
    let (plain, all, padding) = (Raw::plain(node, "bob").await, node.room("everybody"), " ".repeat(60_000));
    for n in 0..VALUES {
        all.newest(n % 2).publish(&note(format!("{n}{padding}"))).await.unwrap();
    }
    all.publish(&note("end")).await.unwrap();
    for mut slow in [ours, plain] {
        let got: Vec<usize> = notes_until_end(&mut slow).await.iter().map(|n| n.parse().unwrap()).collect();
        assert!(got.len() < VALUES - 20 && got.is_sorted_by(|a, b| a < b), "{got:?}");
        assert!(got.ends_with(&[VALUES - 2, VALUES - 1]), "{got:?}");
    }
}

#[tokio::test]
async fn a_binary_call_has_a_binary_result_and_the_checks_of_json() {
    let town = Town::new();
    let (_node, ada) = (town.node(config("worker gateway")).await, town.visitor("ada").await);
    let echo = ada.bot.call_bytes("test.Player.echo", b"\x81\xa4text\xa2hi").await;
    assert_eq!(echo.unwrap(), b"\x83\xa4text\xa2hi\xa3key\xa3ada\xa4user\xa3ada");
    let deep = [&b"\x81\xa4text"[..], &[0x91; 50_000], &[0]].concat();
    let [missing, unknown, short, long]: [&[u8]; 4] = [
        b"\x80",
        b"\x82\xa4text\xa0\xa5$json\xc0",
        b"\x81\xa4text\xdd\xff\xff\xff\xff",
        b"\x81\xa4text\xa0\0",
    ];
    for bad in [missing, unknown, short, long, &deep] {
        let failure = ada.bot.call_bytes("test.Player.echo", bad).await.unwrap_err();
        assert_eq!((&*failure.error, failure.ran), ("BadArgument", Ran::No));
    }
    assert_eq!(ada.bot.call_bytes("test.Player/bob.echo", missing).await.unwrap_err().error, "other_key");
}

#[tokio::test]
async fn middleware_sees_binary_calls_and_their_results() {
    struct Censor;
    impl Middleware for Censor {
        fn call(&self, _: &ClientCall<'_>, args: &mut Body) -> Result<(), String> {
            if args.json().contains("rude") { Err("be nice".into()) } else { Ok(()) }
        }
        fn answer(&self, _: &ClientCall<'_>, answer: Result<&mut Body, &mut Value>) {
            answer.into_iter().filter(|it| it.json().contains("gold")).for_each(|it| it.set(&json!(0)));
        }
    }
    let town = Town::new();
    let _node = town.node_with(config("worker gateway"), |builder| builder.client_middleware(Censor)).await;
    let ada = town.visitor("ada").await;
    let echo = async |text: &[u8]| {
        ada.bot.call_bytes("test.Player.echo", &[b"\x81\xa4text\xa4", text].concat()).await
    };
    assert!(echo(b"nice").await.unwrap().starts_with(b"\x83\xa4text\xa4nice"));
    assert_eq!(echo(b"rude").await.unwrap_err().message, "be nice");
    assert_eq!(echo(b"gold").await.unwrap_err().message, "0");
}

#[tokio::test]
async fn bytes_and_blocks_go_only_to_clients_that_offer_them_and_blocks_never_come_in() {
    let Alone { node, dir: _dir } = &Alone::start(|_| ()).await;
    let mut older = offering(node, "ada", json!({})).await;
    let mut binary = offering(node, "bob", json!({ "binary": true })).await;
    let mut compressing = offering(node, "eve", json!({ "binary": true, "lz4": true })).await;
    let (mut plain, all) = (Raw::plain(node, "max").await, node.room("everybody"));
    all.configure(RoomOptions::default().window(Duration::from_millis(20))).await.unwrap();
    all.publish_bytes("v", &[255; 3000]).await.unwrap();
    for raw in [&mut older, &mut plain] {
        assert_eq!(raw.until("v").await, json!({ "base64": "/".repeat(4000) }));
    }
    assert_eq!(binary.body_of(4).await, [&b"\x86\x01v"[..], &[255; 3000]].concat());
    assert!(compressing.body_of(15).await.len() < 100);
    assert_eq!(node.user("eve").push_bytes("v", &[1]).await, Ok(true));
    assert_eq!(compressing.body_of(4).await, b"\x86\x01v\x01");
    assert_eq!(all.publish_bytes("v", &vec![0; 48 * 1024]).await.unwrap_err().ran(), Ran::No);

    compressing.write(b"\x0f\0\0\x05\0\0\0\0\0").await;
    assert_eq!(compressing.until("Kick").await["error"], "compressed");
    older.packet(Kind::Data, b"\x82\x01a").await;
    assert_eq!(older.until("Kick").await["error"], "bad_packet");
}

#[tokio::test]
async fn a_dictionary_shortens_routes_both_ways_and_opens_none() {
    let rules = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&rules, r#"dictionary = ["note", "test.Player.echo", "test.Player.remind"]"#).unwrap();
    let path = rules.path().display().to_string();
    let Alone { node, dir: _dir } = &Alone::start(|config| config.node.client_rules_file = path).await;
    let mut ada = Raw::connect(node).await;
    assert_eq!(ada.greet(json!({ "user": { "token": token("ada") } })).await["sys"]["dict"]["note"], 1);
    ada.packet(Kind::Data, b"\x01\x01\0\x02{\"text\":\"hi\"}").await;
    assert_eq!(ada.until("Response").await["text"], "hi");
    for code in [0, 3, 4] {
        ada.packet(Kind::Data, &[0x01, 1, 0, code]).await;
        assert_eq!(ada.until("Response").await["error"], "unknown_route");
    }
    node.user("ada").push_newest("k", &note("hi")).await.unwrap();
    assert_eq!(ada.body_of(4).await, b"\x07\0\x01{\"text\":\"hi\"}");
    ada.packet(Kind::Data, &[0x03, 0]).await;
    assert_eq!(ada.until("Kick").await["error"], "bad_packet");

    let mut ours = offering(node, "bob", json!({})).await;
    node.user("bob").push(&note("by name")).await.unwrap();
    assert_eq!(ours.until("note").await["text"], "by name");
}

#[tokio::test]
async fn strangers_draw_the_dictionary_no_faster_than_their_address_may() {
    let rules = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&rules, format!("dictionary = {:?}", numbers(2000))).unwrap();
    let slow = |config: &mut millet::config::Config| {
        config.node.client_rules_file = rules.path().display().to_string();
        config.node.client_pending_per_address = 3;
    };
    let Alone { node, dir: _dir } = &Alone::start(slow).await;
    for (user, gets_it) in [(json!({}), true), (json!({}), false), (json!({ "token": token("ada") }), true)] {
        let answer = Raw::connect(node).await.greet(json!({ "user": user })).await;
        assert_eq!((&answer["code"], answer["sys"]["dict"].is_object()), (&json!(200), gets_it));
    }
}
