//! The end of a membership or of a session comes after the messages that were sent before it (C2).

use std::time::Duration;

use futures::future::join_all;
use millet::{
    GrainId, Node,
    clients::{RoomHandle, RoomOptions},
    core::{Call, RequestId},
    edge::{
        Reason,
        bot::Heard,
        limits,
        protocol::{ConnectionId, Order, Ordered, Request as _, StreamName},
        stream::Position,
    },
    world::World,
};
use serde_json::{Value, json};

use crate::edge::{grains::Note, raw::Raw, town::*};

/// A room whose messages are still with their owner when the next call comes.
async fn gathering(node: &Node, name: &str) -> RoomHandle {
    let room = node.room(name);
    room.configure(RoomOptions::default().window(Duration::from_millis(300))).await.expect("stored");
    room
}

/// Shows C2.
#[tokio::test]
async fn c2_a_member_hears_what_was_published_before_its_leave_and_nothing_later() {
    let town = Town::new();
    let (worker, _gateway) = (town.node(config("worker")).await, town.node(config("gateway")).await);
    let (ada, inn) = (town.visitor("ada").await, gathering(&worker, "inn").await);
    for round in ["first", "second"] {
        inn.join("ada").await.unwrap();
        inn.publish(&note(round)).await.unwrap();
        inn.leave("ada").await.unwrap();
        assert_eq!(inn.count().await, Ok(0));
        inn.publish(&note("secret")).await.unwrap();
    }
    inn.join("ada").await.unwrap();
    assert_eq!(inn.count().await, Ok(1));
    inn.publish(&note("back")).await.unwrap();
    assert_eq!(ada.notes("inn", "back").await, ["first", "second", "back"]);
}

/// Shows C2.
#[tokio::test]
async fn c2_a_kicked_client_hears_what_was_pushed_and_published_before() {
    let town = Town::new();
    let (worker, _gateway) = (town.node(config("worker")).await, town.node(config("gateway")).await);
    let (ada, inn) = (town.visitor("ada").await, gathering(&worker, "inn").await);
    inn.join("ada").await.unwrap();
    inn.publish(&note("ada is banned")).await.unwrap();
    let notes: Vec<_> = (0..50).map(note).collect();
    let user = worker.user("ada");
    assert!(
        join_all(notes.iter().map(|note| user.push(note))).await.iter().all(|pushed| *pushed == Ok(true))
    );
    assert_eq!(user.kick("banned").await, Ok(true));
    inn.publish(&note("secret")).await.unwrap();
    ada.hears(Heard::Offline { error: "kicked".into() }).await;
    assert_eq!(ada.notes("inn", "ada is banned").await, ["ada is banned"]);
    assert_eq!(ada.notes("", "49").await.len(), 50);
}

/// Shows C2.
#[tokio::test]
async fn c2_a_kick_tells_a_gap_in_each_stream_whose_end_it_does_not_know() {
    let Alone { node, dir: _dir } = &Alone::start(|_| ()).await;
    let (own, room) = (|id: &str| StreamName::User(id.into()), |name: &str| StreamName::Room(name.into()));
    let mut heard = Vec::new();
    for (user, known) in [
        // No room has answered in time.
        ("ada", vec![own("ada")]),
        // The user's grain was activated again after it had stored the kick.
        ("bob", vec![]),
        // The kick has overtaken the news of a join.
        ("cy", vec![own("cy"), room("everybody"), room("inn"), room("hall")]),
    ] {
        let (mut raw, _) = Raw::login(node, json!({ "token": token(user) })).await;
        node.room("inn").join(user).await.unwrap();
        raw.until("millet.rooms").await;
        let context = raw.call("test.Player.context", json!({})).await;
        let connection = ConnectionId::parse(context[0][1].as_str().unwrap()).unwrap();
        let mut end = Ordered::new(connection, Order::End(Reason::Kicked.into()));
        end.last = known.into_iter().map(|name| (name, Position::default())).collect();
        let call = Call {
            target: GrainId::of_gateway(connection.gateway),
            method: Ordered::METHOD,
            args: end.encode(),
            request: RequestId(1),
            deadline: World::here().clock.boottime().after(LIMIT),
            context: Default::default(),
        };
        node.caller().call(call).await.unwrap();
        assert_eq!(raw.until("Kick").await["error"], "kicked");
        let gaps = raw.passed.iter().filter(|(_, body)| body[3] == "gap");
        heard.push(gaps.map(|(_, body)| body[0].clone()).collect::<Value>());
    }
    assert_eq!(heard, [json!(["everybody", "inn"]), json!(["", "everybody", "inn"]), json!(["hall"])]);
}

/// Resumes, and returns the notes and gaps that come until the session is in `everybody` only.
async fn resume(node: &Node, last: &mut Raw, positions: Value, version: &Value) -> (Vec<String>, Value) {
    let resume =
        json!({ "user": "ada", "secrets": [last.secret], "positions": positions, "rooms_version": version });
    let (raw, mut told) = Raw::login(node, json!({ "token": token("ada"), "resume": resume })).await;
    *last = raw;
    while told["rooms"] != json!(["everybody"]) {
        told = last.until("millet.rooms").await;
    }
    node.user("ada").push(&note("end")).await.expect("pushed");
    while !last.passed.last().is_some_and(|(_, body)| body["text"] == "end") {
        let next = last.next().await;
        last.passed.push(next);
    }
    let shown = |(_, body): &(String, Value)| match body[3] == "gap" {
        true => Some(format!("gap in {}", body[0])),
        false => body["text"].as_str().filter(|text| *text != "end").map(str::to_owned),
    };
    (last.passed.iter().filter_map(shown).collect(), told["rooms_version"].take())
}

/// Shows C2.
#[tokio::test]
async fn c2_a_client_that_was_away_at_the_leave_gets_the_last_messages_once_or_a_gap() {
    let Alone { node, dir: _dir } = &Alone::start(|_| ()).await;
    let (mut raw, session) = Raw::login(node, json!({ "token": token("ada") })).await;
    let play = async |name: &str| {
        let room = node.room(name);
        room.join("ada").await.unwrap();
        let head = room.status().await.unwrap().head;
        room.publish(&note(format!("{name} is over"))).await.unwrap();
        room.leave("ada").await.unwrap();
        room.publish(&note("secret")).await.unwrap();
        json!({ name: [head.stream.to_string(), head.offset] })
    };
    // All of this goes into a connection that the client no longer reads.
    let in_the_inn = play("inn").await;
    let (heard, version) = resume(node, &mut raw, json!({}), &session["rooms_version"]).await;
    assert_eq!(heard, ["inn is over"]);
    assert_eq!(resume(node, &mut raw, json!({}), &version).await.0, [""; 0], "it has had that");
    let without_version = resume(node, &mut raw, in_the_inn.clone(), &Value::Null).await;
    assert_eq!(without_version.0, ["inn is over"]);

    for n in 0..=limits::DEPARTURES {
        play(&n.to_string()).await;
    }
    assert_eq!(resume(node, &mut raw, in_the_inn, &Value::Null).await.0, ["gap in \"inn\""]);
    let (heard, _) = resume(node, &mut raw, json!({}), &version).await;
    assert_eq!((heard[0].as_str(), heard.len()), ("gap in \"\"", 1 + limits::DEPARTURES), "{heard:?}");
}

/// Shows C2.
#[tokio::test]
async fn c2_a_gap_outlives_a_connection_that_drops_after_the_answer_to_its_resume() {
    let Alone { node, dir: _dir } = &Alone::start(|_| ()).await;
    let (mut raw, session) = Raw::login(node, json!({ "token": token("ada") })).await;
    // The client has missed a message in room 0, whose leave is forgotten. It has heard the others to their ends.
    let mut positions = json!({});
    for n in 0..=limits::DEPARTURES {
        let room = node.room(n);
        room.join("ada").await.unwrap();
        room.publish(&note(n)).await.unwrap();
        let head = room.status().await.unwrap().head;
        positions[n.to_string()] = json!([head.stream.to_string(), head.offset - u64::from(n == 0)]);
        room.leave("ada").await.unwrap();
    }
    for (version, gaps) in
        [(&session["rooms_version"], &["gap in \"\"", "gap in \"0\""][..]), (&Value::Null, &["gap in \"0\""])]
    {
        let shown = json!({ "user": "ada", "secrets": [raw.secret], "positions": positions, "rooms_version": version });
        let answer;
        (raw, answer) = Raw::login(node, json!({ "token": token("ada"), "resume": shown })).await;
        // It reads no more, and keeps what the answer tells it to.
        let rooms = answer["rooms"].as_array().unwrap().iter().map(|room| room.as_str().unwrap());
        let kept = rooms.map(|room| (room, answer["positions"][room].clone())).collect();
        let version = if version.is_null() { version } else { &answer["rooms_version"] };
        let (heard, version) = resume(node, &mut raw, kept, version).await;
        assert_eq!(heard, gaps);
        assert_eq!(resume(node, &mut raw, json!({}), &version).await.0, [""; 0], "it has had them");
    }
}

#[tokio::test]
async fn a_grain_reads_the_history_of_a_room_that_is_named_after_two_uuids() {
    let town = Town::new();
    let (node, _ada) = (town.node(config("worker gateway")).await, town.visitor("ada").await);
    let room = node.room(format!("dm:{0}:{0}", "123e4567-e89b-12d3-a456-426614174000"));
    room.configure(RoomOptions::default().history(3)).await.unwrap();
    assert_eq!(room.join("ada").await, Ok(true));
    for n in 0..4 {
        room.publish(&note(n)).await.unwrap();
    }
    room.publish_json("other", "{}").await.unwrap();
    let texts: Vec<_> = room.history::<Note>().await.unwrap().into_iter().map(|note| note.text).collect();
    assert_eq!(texts, ["2", "3"]);
}

#[tokio::test]
async fn e30_a_kick_refuses_a_token_that_was_issued_ahead_of_the_clock() {
    let Alone { node, dir: _dir } = &Alone::start(|_| ()).await;
    let issued = |user, iat: f64| json!({ "token": signed(KEY, user, json!({ "iat": iat })) });
    assert_eq!(Raw::login(node, issued("ada", seconds() * 1000.0)).await.1["error"], "bad_token");
    let (ahead, renewed) = (issued("ada", seconds() + 28.0), issued("bob", seconds() + 28.0));
    let (_ada, mut bob) = (Raw::login(node, ahead.clone()).await, Raw::plain(node, "bob").await);
    assert!(bob.call("millet.renew", renewed.clone()).await["expires_in_ms"].is_u64());
    for (user, token) in [("ada", ahead), ("bob", renewed)] {
        assert_eq!(node.user(user).kick("enough").await, Ok(true));
        let refusal = Raw::login(node, token).await.1;
        assert_eq!((&refusal["error"], &refusal["retry_after_ms"]), (&json!("token_revoked"), &json!(1000)));
    }
}

#[tokio::test]
async fn another_users_token_is_refused_before_it_logs_anybody_in() {
    let Alone { node, dir: _dir } = &Alone::start(|_| ()).await;
    let mut bob = Raw::plain(node, "bob").await;
    let resume = json!({ "user": "ada", "secrets": ["hers"] });
    for login in
        [json!({ "token": token("bob"), "resume": resume }), json!({ "token": token("bob"), "user": "ada" })]
    {
        assert_eq!(Raw::login(node, login).await.1["error"], "other_user");
    }
    assert_eq!(bob.call("test.Player.log", json!({})).await["value"], json!(["joined 1"]));
}
