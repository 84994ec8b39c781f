//! Each limit names itself to the client and in a metric, and hurts nobody else.

use futures::{SinkExt as _, StreamExt as _, future::join_all};
use millet::edge::wire::Kind;
use millet_testkit::until_async;
use serde_json::json;
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::ClientRequestBuilder;

use crate::edge::{raw::Raw, town::*};

async fn is_served(raw: &mut Raw) -> bool {
    raw.call("test.Player.echo", json!({ "text": "hi" })).await["text"] == "hi"
}

#[tokio::test]
async fn a_packet_that_breaks_the_protocol_ends_its_connection_with_the_reason() {
    let alone = Alone::start(|_| ()).await;
    let mut neighbour = Raw::plain(&alone.node, "neighbour").await;
    for (is_greeted, bytes, error) in [
        (false, &b"\x04\0\0\x03\x02\x01a"[..], "early_data"),
        (false, b"\x01\0\0\x02{}\x04\0\0\x03\x02\x01a", "early_data"),
        (false, b"\x16\x03\x01", "bad_packet"),
        (true, b"\x09\0\0\0", "bad_packet"),
        (true, b"\x01\0\0\x02{}", "bad_packet"),
        (true, b"\x04\0\0\x02\x00\x81", "bad_packet"),
        (true, b"\x04\x01\0\x01", "packet_too_large"),
        (true, b"\x04\0\0\x03\x12\x01a", "compressed"),
        (true, b"\x04\0\0\x03\x03\0\x07", "compressed"),
    ] {
        let before = alone.refusals(error).await;
        let mut raw = if is_greeted { Raw::ours(&alone.node).await } else { Raw::connect(&alone.node).await };
        raw.write(bytes).await;
        assert_eq!(raw.until("Kick").await["error"], error, "{bytes:?}");
        alone.has_refused(error, before + 1).await;
    }
    let mut raw = Raw::connect(&alone.node).await;
    raw.packet(Kind::Handshake, b"{").await;
    assert_eq!(raw.until("Handshake").await["error"], "bad_handshake");
    assert!(is_served(&mut neighbour).await);
}

#[tokio::test]
async fn e28_e29_only_marked_routes_exist_and_only_the_gateway_writes_the_context() {
    let alone = Alone::start(|_| ()).await;
    let mut raw = Raw::connect(&alone.node).await;
    raw.greet(json!({ "sys": { "traceparent": "00" }, "user": { "token": token("ada"), "user": "bob", "millet.user": "bob" } })).await;
    let unknown = raw.call("no.Such.route", json!({})).await;
    let closed = [
        "test.Player.remind",
        "test.Player.joined",
        "test.Player.left",
        "millet.User.kick",
        "millet.Room/a.publish",
        "millet.Gateway/1.count",
        "nodot",
        "",
    ];
    for route in closed {
        assert_eq!(raw.call(route, json!({})).await, unknown, "{route}");
    }
    alone.has_refused("unknown_route", 1 + closed.len() as u64).await;
    assert_eq!(raw.call("test.Player/bob.echo", json!({ "text": "" })).await["error"], "other_key");
    alone.has_refused("other_key", 1).await;
    assert_eq!(raw.call("test.Player/ada.echo", json!({ "text": "" })).await["key"], "ada");
    assert_eq!(raw.call("test.Player.echo", json!({ "text": 1 })).await["error"], "BadArgument");
    let context = raw.call("test.Player/b.o/b.context", json!({})).await["value"].take();
    assert_eq!(
        context,
        json!([
            ["millet.connection", context[0][1]],
            ["millet.user", "ada"],
            ["millet.session", "1"],
            ["millet.reply", "3"]
        ])
    );
}

#[tokio::test]
async fn e30_tokens_that_do_not_count_say_why_and_slow_down_their_address_only() {
    let alone = Alone::start(|_| ()).await;
    let long = "x".repeat(255);
    for (token, error) in [
        (signed("another key, which is long enough too", "ada", json!({})), "bad_token"),
        (signed(KEY, "ada", json!({ "exp": seconds() - 60.0 })), "token_expired"),
        (signed(KEY, "ada", json!({ "aud": "another game" })), "token_audience"),
        (signed(KEY, "ada", json!({ "aud": null })), "token_audience"),
        (token(""), "bad_user"),
        (token("a\nda"), "bad_user"),
        (token(&format!("{long}x")), "bad_user"),
    ] {
        let before = alone.refusals(error).await;
        assert_eq!(
            Raw::connect(&alone.node).await.greet(json!({ "user": { "token": token } })).await["error"],
            error
        );
        alone.has_refused(error, before + 1).await;
    }
    // Guesses on a connection that is logged in slow down that connection.
    let mut guesser = Raw::plain(&alone.node, &long).await;
    for _ in 0..300 {
        guesser.send("millet.renew", json!({ "token": "guess" })).await;
    }
    assert_eq!(guesser.until("millet.limit").await["error"], "flood");
    Raw::plain(&alone.node, "neighbour").await;
    let guess =
        async |_| Raw::connect(&alone.node).await.greet(json!({ "user": { "token": "guess" } })).await;
    let is_limited =
        async || join_all((0..300).map(guess)).await.iter().any(|it| it["error"] == "address_limit");
    until_async("the address is limited", is_limited, LIMIT).await;
    // Two addresses may share a counter by chance; three do not.
    let is_taken = async |host| {
        Raw::from(&alone.node, host).await.greet(json!({ "user": { "token": token("bob") } })).await["code"]
            == 200
    };
    assert!(is_taken(2).await || is_taken(3).await);
}

/// Each could activate a grain under a name of the stranger's choosing.
#[tokio::test]
async fn e32_resumes_that_are_abandoned_and_calls_with_invented_keys_are_limited_by_address() {
    let alone = Alone::start(|config| config.node.client_pending_per_address = 1_000_000).await;
    let resume = async |n| {
        let mut raw = Raw::ours(&alone.node).await;
        raw.send("millet.login", json!({ "resume": { "user": format!("u{n}"), "secrets": ["guess"] } }))
            .await;
        raw.finish().await;
        raw.until("Kick").await
    };
    let is_limited =
        |answers: Vec<serde_json::Value>| answers.iter().any(|it| it["error"] == "address_limit");
    until_async("resumes are limited", async || is_limited(join_all((0..300).map(resume)).await), LIMIT)
        .await;
    let users = || {
        alone.node.runtime().activations_by_type().into_iter().find(|(ty, _)| ty.as_str() == "millet.User")
    };
    until_async("no invented user stays", async || users().is_some_and(|(_, active)| active == 0), LIMIT)
        .await;

    let guess = async |n| {
        let (mut raw, mut last) = (Raw::ours(&alone.node).await, json!({}));
        for _ in 0..20 {
            last =
                raw.call(&format!("test.Player/{n}.sign_in"), json!({ "user": "ada", "password": "" })).await;
        }
        last
    };
    until_async("keys are limited", async || is_limited(join_all((0..50).map(guess)).await), LIMIT).await;
}

#[tokio::test]
async fn e32_a_connection_whose_address_is_over_its_rate_is_read_more_slowly() {
    let alone = Alone::start(|config| {
        (config.node.client_pending_per_address, config.node.client_packets_per_second) = (2, 100_000);
    })
    .await;
    let mut raw = Raw::ours(&alone.node).await;
    for _ in 0..100 {
        raw.send("test.Player.echo", json!({ "text": "hi" })).await;
    }
    assert_eq!(raw.until("millet.limit").await["error"], "flood");
    assert!(alone.refusals("address_limit").await > 0);
}

#[tokio::test]
async fn e7_too_many_calls_and_a_flood_stop_the_reading_and_lose_nothing() {
    let alone = Alone::start(|config| config.node.client_packets_per_second = 100).await;
    let (mut raw, mut neighbour) =
        (Raw::plain(&alone.node, "ada").await, Raw::plain(&alone.node, "bob").await);
    raw.send("test.Player.write", json!({ "text": "slow", "after_ms": 1_500 })).await;
    for text in numbers(100) {
        raw.send("test.Player.echo", json!({ "text": text })).await;
    }
    assert_eq!(raw.until("millet.limit").await["error"], "too_many_calls");
    assert!(is_served(&mut neighbour).await);
    raw.until("Response").await;
    for text in numbers(100) {
        assert_eq!(raw.until("Response").await["text"], text);
    }
    neighbour.write(&[3, 0, 0, 0].repeat(10_000)).await;
    assert_eq!(neighbour.until("millet.limit").await["error"], "flood");
    assert!(is_served(&mut raw).await);
    assert!(alone.refusals("too_many_calls").await > 0 && alone.refusals("flood").await > 0);
}

#[tokio::test]
async fn calls_that_were_sent_before_the_client_closed_are_made() {
    let Alone { node, dir: _dir } = &Alone::start(|_| ()).await;
    let mut raw = Raw::plain(node, "ada").await;
    raw.until("Heartbeat").await;
    for text in numbers(3) {
        raw.send("test.Player.write", json!({ "text": text, "after_ms": 20 })).await;
    }
    drop(raw);
    assert_eq!(log_until(node, "ada", "2").await[1..], numbers(3));
}

#[tokio::test]
async fn a_client_that_answers_no_heartbeat_is_dropped() {
    let alone =
        Alone::start(|config| (config.node.client_heartbeat_ms, config.node.client_grace_ms) = (1_000, 100))
            .await;
    assert_eq!(Raw::plain(&alone.node, "ada").await.until("Kick").await["error"], "heartbeat");
    alone.has_refused("heartbeat", 1).await;
    assert_eq!(log_until(&alone.node, "ada", "left 1").await, ["joined 1", "left 1"]);
    until_async("no session is counted", async || alone.metric("millet_client_sessions").await == 0, LIMIT)
        .await;
}

#[tokio::test]
async fn a_page_whose_origin_is_not_listed_is_told_so() {
    let alone = Alone::start(|config| config.node.client_origins = vec!["https://game.example".into()]).await;
    for (origin, said) in [
        ("https://game.example", r#""code":200"#),
        ("https://game.example.net", r#""error":"origin""#),
        ("null", r#""error":"origin""#),
        ("http://gateway", r#""code":200"#),
    ] {
        let request =
            ClientRequestBuilder::new("ws://gateway/".parse().unwrap()).with_header("origin", origin);
        let socket = TcpStream::connect(alone.node.client_address().unwrap()).await.unwrap();
        let (mut socket, _) = tokio_tungstenite::client_async(request, socket).await.unwrap();
        socket.send(b"\x01\0\0\x02{}".to_vec().into()).await.unwrap();
        let answer = socket.next().await.unwrap().unwrap().into_data();
        assert!(String::from_utf8_lossy(&answer).contains(said), "{origin}: {answer:?}");
    }
    alone.has_refused("origin", 2).await;
}

/// Shows C5.
#[tokio::test]
async fn e32_connections_are_bounded_by_address_in_number_and_in_bytes() {
    let alone = Alone::start(|config| {
        (config.node.client_pending_per_address, config.node.client_connections) = (30, 31);
        config.node.client_buffer_bytes = 1 << 20;
    })
    .await;
    let mut strangers = Vec::new();
    for _ in 0..30 {
        strangers.push(Raw::ours(&alone.node).await);
    }
    let refusal = async || Raw::connect(&alone.node).await.greet(json!({})).await["error"].take();
    assert_eq!(refusal().await, "address_limit");
    strangers[0].call("millet.login", json!({ "token": token("ada") })).await;
    let mut neighbour = Raw::plain(&alone.node, "bob").await;
    assert_eq!(refusal().await, "full");
    for stranger in &mut strangers {
        stranger.write(&[&[4, 1, 0, 0][..], &[0; 60_000]].concat()).await;
    }
    until_async("unfinished packets are dropped", async || alone.refusals("memory").await >= 15, LIMIT).await;
    // The buffers are full of what the others hoard. They give way, not the client that comes last.
    let large = "x".repeat(64_000);
    assert_eq!(neighbour.call("test.Player.echo", json!({ "text": large })).await["text"], large);
}

#[tokio::test]
async fn c5_a_connection_that_has_ended_gives_up_what_its_client_does_not_read() {
    const LIMIT_BYTES: u64 = 2 << 20;
    let alone = Alone::start(|config| {
        (config.node.client_buffer_bytes, config.node.client_packets_per_second) = (2 * LIMIT_BYTES, 100_000);
    })
    .await;
    let (mut writer, mut hoarders) = (Raw::plain(&alone.node, "ada").await, Vec::new());
    for _ in 0..10 {
        writer.call("test.Player.write", json!({ "text": "x".repeat(60_000), "after_ms": 0 })).await;
    }
    let held = async || alone.metric("millet_client_buffer_bytes{use=\"connections\"}").await;
    for _ in 0..6 {
        // It ends the connection before it.
        let mut raw = Raw::plain(&alone.node, "ada").await;
        let calls = alone.metric("millet_client_calls_total").await;
        for _ in 0..30 {
            raw.send("test.Player.log", json!({})).await;
        }
        let is_stuck =
            async || alone.metric("millet_client_calls_total").await > calls && held().await > 600_000;
        until_async("its socket is full", is_stuck, LIMIT).await;
        hoarders.push(raw);
    }
    until_async("the limit holds", async || held().await <= LIMIT_BYTES, LIMIT).await;
}
