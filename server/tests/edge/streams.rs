//! Order and no silent gap (C2), slow clients (C5), deploys (C6), and rooms.

use std::{cell::Cell, sync::Arc, time::Duration};

use futures::future::join_all;
use millet::{
    clients::RoomOptions,
    core::{
        MemoryStore,
        store::{StateStore as _, Token, Version, Write},
    },
    edge::{bot::Heard, limits, protocol::StreamName},
};
use serde_json::json;

use crate::edge::{raw::Raw, town::*};

/// Shows C6.
#[tokio::test]
async fn c6_calls_and_messages_keep_their_order_while_every_node_is_replaced() {
    let town = Town::new();
    let (outside, mut node) = (town.node(config("gateway")).await, town.node(config("worker gateway")).await);
    let ada = town.visitor("ada").await;
    outside.room("inn").join("ada").await.unwrap();
    let (sent, is_over) = (Cell::new(0), Cell::new(false));
    let load = async {
        while !is_over.get() || sent.get() < 40 {
            let batch = sent.get()..sent.get() + 10;
            join_all(
                batch.clone().map(|n| ada.call("write", json!({ "text": n.to_string(), "after_ms": 1 }))),
            )
            .await;
            for n in batch {
                outside.room("inn").publish(&note(n)).await.unwrap();
                assert_eq!(outside.user("ada").push(&note(n)).await, Ok(true));
            }
            sent.set(sent.get() + 10);
        }
    };
    let deploy = async {
        for _ in 0..2 {
            let next = town.node(config("worker gateway")).await;
            assert!(std::mem::replace(&mut node, next).shutdown().await.closed);
        }
        is_over.set(true);
    };
    tokio::join!(load, deploy);
    let (all, last) = (numbers(sent.get()), (sent.get() - 1).to_string());
    assert_eq!(ada.notes("inn", &last).await, all);
    assert_eq!(ada.notes("", &last).await, all);
    assert_eq!(log_until(&node, "ada", &last).await[1..], all);
    let others: Vec<_> =
        ada.heard.lock().iter().filter(|it| !matches!(it, Heard::Event { .. })).cloned().collect();
    assert_eq!(others, [false, true, true].map(|resumed| Heard::Online { session: 1, resumed }));
}

/// Shows C2.
#[tokio::test]
async fn c2_a_workers_crash_is_told_as_one_gap_and_the_rooms_stay() {
    let town = Town::new();
    let (worker, gateway) = (town.node(mortal("worker gateway")).await, config("gateway"));
    let on_the_worker = town.visitor("ada").await;
    let (gateway, beside) = (town.node(gateway).await, town.visitor("bob").await);
    for user in ["ada", "bob"] {
        gateway.room("inn").join(user).await.unwrap();
    }
    gateway.room("inn").publish(&note("before")).await.unwrap();
    let visitors = [on_the_worker, beside];
    join_all(visitors.iter().map(|visitor| visitor.notes("inn", "before"))).await;
    drop(worker);
    let _next = town.node(config("worker")).await;
    // Nobody publishes: the gateway attaches by itself.
    join_all(visitors.iter().map(|visitor| visitor.notes("inn", "GAP"))).await;
    gateway.room("inn").publish(&note("after")).await.unwrap();
    for visitor in &visitors {
        assert_eq!(visitor.notes("inn", "after").await, ["before", "GAP", "after"]);
    }
}

#[tokio::test]
async fn a_room_counts_keeps_history_gathers_and_lets_go() {
    let town = Town::new();
    let (node, ada) = (town.node(config("worker gateway")).await, town.visitor("ada").await);
    let (_other, bob) = (town.node(config("gateway")).await, town.visitor("bob").await);
    let inn = node.room("inn");
    inn.configure(RoomOptions::default().history(2).window(Duration::from_millis(200))).await.unwrap();
    assert_eq!(
        [inn.join("ada").await, inn.join("ada").await, inn.join("nobody").await],
        [Ok(true), Ok(true), Ok(false)]
    );
    let began = std::time::Instant::now();
    for n in 0..5 {
        inn.publish(&note(n)).await.unwrap();
    }
    assert_eq!(ada.notes("inn", "4").await, numbers(5));
    assert!(began.elapsed() >= Duration::from_millis(200), "they have waited for the window");
    inn.join("bob").await.unwrap();
    assert_eq!(bob.notes("inn", "4").await, ["3", "4"]);
    assert_eq!(inn.count().await, Ok(2));
    inn.leave("ada").await.unwrap();
    assert_eq!(inn.count().await, Ok(1));
    inn.publish(&note("secret")).await.unwrap();
    bob.notes("inn", "secret").await;
    node.room("everybody").publish(&note("all")).await.unwrap();
    join_all([&ada, &bob].map(|visitor| visitor.notes("everybody", "all"))).await;
    assert_eq!(ada.notes("inn", "4").await, numbers(5));
    for refused in [
        inn.publish_json("millet.move", "{}").await,
        inn.publish_json("note", "{").await,
        inn.publish(&note("x".repeat(65_000))).await,
    ] {
        assert_eq!(refused.unwrap_err().ran(), millet::Ran::No);
    }
}

#[tokio::test]
async fn e27_positions_say_where_to_go_on_and_never_what_one_may_hear() {
    let Alone { node, dir: _dir } = &Alone::start(|_| ()).await;
    let (first, _) = Raw::login(node, json!({ "token": token("ada") })).await;
    let mut positions = json!({});
    for room in ["inn", "admins"] {
        node.room(room).publish(&note("before the join")).await.unwrap();
        positions[room] = json!([node.room(room).status().await.unwrap().head.stream.to_string(), 0]);
    }
    node.room("inn").join("ada").await.unwrap();
    node.room("inn").publish(&note("after the join")).await.unwrap();
    let resume = json!({ "user": "ada", "secrets": [first.secret], "positions": positions });
    let (mut raw, session) = Raw::login(node, json!({ "token": token("ada"), "resume": resume })).await;
    assert_eq!(session["rooms"], json!(["everybody", "inn"]));
    assert_eq!(raw.until("note").await["text"], "after the join");
    assert_eq!(node.room("admins").count().await, Ok(0));

    // Another device takes the session over, and hears its rooms from now on.
    let mut other = Raw::plain(node, "ada").await;
    node.room("inn").publish(&note("now")).await.unwrap();
    assert_eq!(other.until("note").await["text"], "now");
}

/// Shows C5.
#[tokio::test]
async fn c5_a_client_that_does_not_read_hears_one_gap_and_holds_up_nobody() {
    const MESSAGES: usize = 200;
    let alone = Alone::start(|_| ()).await;
    let (mut reader, mut plain) =
        (Raw::plain(&alone.node, "reader").await, Raw::plain(&alone.node, "plain").await);
    let (mut slow, _) = Raw::login(&alone.node, json!({ "token": token("slow") })).await;
    let (all, large) = (alone.node.room("everybody"), note("x".repeat(60_000)));
    for _ in 0..MESSAGES {
        all.publish(&large).await.unwrap();
        assert_eq!(reader.until("note").await["text"], large.text);
    }
    assert!((1..400_000).contains(&alone.metric("millet_client_buffer_bytes{use=\"connections\"}").await));
    assert!((1..=2 << 20).contains(&alone.metric("millet_client_buffer_bytes{use=\"streams\"}").await));
    assert_eq!(plain.until("Kick").await["error"], "too_slow");
    assert_eq!(slow.until("Position").await[2], 0);
    assert_eq!(slow.until("Position").await.as_array().unwrap()[2..], [json!(MESSAGES), json!("gap")]);
    all.publish(&note("next")).await.unwrap();
    assert_eq!(slow.next().await.1["text"], "next");
}

#[tokio::test]
async fn e32_missed_messages_come_no_faster_than_the_clients_rate() {
    let Alone { node, dir: _dir } = &Alone::start(|config| config.node.client_packets_per_second = 4).await;
    let (mut first, _) = Raw::login(node, json!({ "token": token("ada") })).await;
    for _ in 0..3 {
        node.user("ada").push(&note("x".repeat(5_000))).await.unwrap();
        first.until("note").await;
    }
    let (began, resume) = (std::time::Instant::now(), json!({ "user": "ada", "secrets": [first.secret] }));
    let (mut raw, _) = Raw::login(node, json!({ "token": token("ada"), "resume": resume })).await;
    for _ in 0..3 {
        assert!(raw.until("note").await["text"].is_string());
    }
    // Three packets and two messages cost over 3 s, of which 2 are the burst.
    assert!(began.elapsed() > Duration::from_secs(1));
}

#[tokio::test]
async fn a_burst_waits_for_a_gateway_that_is_behind_but_not_for_ever() {
    let town = Town::new();
    let (worker, gateway) = (town.node(config("worker")).await, town.node(config("gateway")).await);
    let (ada, inn) = (town.visitor("ada").await, worker.room("inn"));
    inn.join("ada").await.unwrap();
    // The second append leaves after the first was confirmed.
    for text in ["first", "second"] {
        inn.publish(&note(text)).await.unwrap();
        ada.notes("inn", text).await;
    }
    drop(gateway);
    let began = std::time::Instant::now();
    for _ in 0..30 {
        inn.publish(&note("x".repeat(60_000))).await.unwrap();
    }
    assert!(began.elapsed() >= limits::UNCONFIRMED.1);
}

#[tokio::test]
async fn e12_a_room_whose_activation_fails_on_a_living_node_tells_its_members() {
    let (town, store) = (Town::new(), Arc::new(MemoryStore::new()));
    let node =
        town.node_with(config("worker gateway"), |builder| builder.store("default", store.clone())).await;
    let (ada, inn) = (town.visitor("ada").await, node.room("inn"));
    inn.join("ada").await.unwrap();
    inn.publish(&note("before")).await.unwrap();
    ada.notes("inn", "before").await;
    // The room's next save finds another version than it has loaded.
    let (grain, session) =
        (StreamName::Room("inn".into()).grain(), node.directory().living_session().unwrap());
    let token = Token {
        epoch: millet::core::Epoch { activation: 0, ..inn.status().await.unwrap().head.stream },
        session,
    };
    store
        .clear(Write { grain: &grain, slot: "options", shard: None, token, version: Version(0) })
        .await
        .unwrap();
    inn.configure(RoomOptions::default().history(1)).await.unwrap_err();
    inn.publish(&note("after")).await.unwrap();
    assert_eq!(ada.notes("inn", "after").await, ["before", "GAP", "after"]);
}
