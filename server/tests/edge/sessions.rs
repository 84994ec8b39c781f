//! One session a user (C1), and the news of coming and going (C4).

use millet::{
    GrainId,
    core::{Call, MethodId, RequestId, SessionId},
    edge::{
        bot::Heard,
        protocol::{Count, Request},
    },
    prelude::*,
    world::World,
};
use millet_testkit::{until_async, until_ok};
use serde_json::{Value, json};

use crate::{
    edge::{raw::Raw, town::*},
    reminder_retries,
};

fn resume(user: &str, secrets: &[&Value]) -> Value {
    json!({ "token": token(user), "resume": { "user": user, "secrets": secrets } })
}

/// Shows C1.
#[tokio::test]
async fn c1_a_takeover_waits_for_the_call_under_way_and_refuses_those_behind_it() {
    let Alone { node, dir: _dir } = &Alone::start(|_| ()).await;
    let mut old = Raw::plain(node, "ada").await;
    for n in 0..50 {
        old.send("test.Player.write", json!({ "text": n.to_string(), "after_ms": 500 })).await;
    }
    old.until("Response").await;
    let _new = Raw::plain(node, "ada").await;
    let ran = player(node, "ada").log().await.unwrap().len() - 1;
    assert_eq!(old.until("Kick").await["error"], "replaced");
    let refused = old.passed.iter().filter(|(_, answer)| answer["ran"] == "no").count();
    let answered = old.passed.iter().filter(|(name, _)| name == "Response").count() + 1;
    assert_eq!((answered, ran + refused), (50, 50));
    assert!(refused > 0);
}

#[tokio::test]
async fn e23_a_method_logs_in_only_if_it_succeeds_and_joined_may_push_and_join() {
    let town = Town::new();
    let (_worker, gateway) = (town.node(config("worker")).await, town.node(config("gateway")).await);
    let mut raw = Raw::ours(&gateway).await;
    let sign_in = |user, password| json!({ "user": user, "password": password });
    assert_eq!(
        raw.call("test.Player/guest.sign_in", sign_in("guest", "guess")).await["details"],
        "wrong password"
    );
    assert_eq!(raw.call("test.Player.log", json!({})).await["error"], "not_logged_in");
    assert_eq!(raw.call("test.Player/guest.sign_in", sign_in("guest", "secret")).await, "guest");
    assert_eq!(raw.passed[0].1["rooms"], json!(["everybody", "lobby"]));
    assert_eq!(raw.until("note").await["text"], "welcome");
    assert_eq!(raw.call("test.Player.sign_in", sign_in("guest", "secret")).await, "guest");
    assert_eq!(raw.call("test.Player.sign_in", sign_in("other", "secret")).await["error"], "other_user");
    assert_eq!(gateway.stats().now().activations, 0, "a gateway that is no worker hosts nothing");
}

#[tokio::test]
async fn e31_a_secret_resumes_once_and_is_stored_nowhere() {
    let Alone { node, dir } = &Alone::start(|_| ()).await;
    let (mut last, _) = Raw::login(node, json!({ "token": token("ada") })).await;
    let first = last.secret.clone();
    for _ in 0..10 {
        // As after a resume whose answer was lost: the client does not know which of the two counts.
        let (next, session) = Raw::login(node, resume("ada", &[&first, &last.secret])).await;
        assert_eq!(session["session"], 1);
        assert_eq!(std::mem::replace(&mut last, next).until("Kick").await["error"], "moved");
    }
    for (shown, error) in [
        (resume("ada", &[&first]), "old_secret"),
        (resume("bob", &[&last.secret]), "session_ended"),
        (json!({ "resume": { "user": "ada", "secrets": [last.secret] } }), "bad_token"),
        (json!({ "resume": { "user": "ada", "secrets": [first] } }), "session_ended"),
        (json!({ "resume": { "user": "ada", "secrets": [] } }), "bad_packet"),
    ] {
        assert_eq!(Raw::login(node, shown).await.1["error"], error);
    }
    assert_eq!(last.call("test.Player.log", json!({})).await, json!(["joined 1"]));
    let is_stored = |text: &str| {
        std::process::Command::new("grep").args(["-rqa", text]).arg(dir.path()).status().unwrap().success()
    };
    assert!(is_stored("has_token"));
    assert!(!is_stored(last.secret.as_str().unwrap()));
}

#[tokio::test]
async fn e30_a_kick_tells_its_reason_and_refuses_the_secret_and_older_tokens() {
    let Alone { node, dir: _dir } = &Alone::start(|_| ()).await;
    let old = json!({ "token": token("ada") });
    let (mut raw, _) = Raw::login(node, old.clone()).await;
    raw.call("test.Player.join", json!({ "room": "inn" })).await;
    assert_eq!(raw.call("test.Player.kick", json!({ "user": "ada", "reason": "\"cheats\" 😀" })).await, true);
    let farewell = raw.until("Kick").await;
    assert_eq!((&farewell["reason"], &farewell["reconnect"]), (&json!("\"cheats\" 😀"), &json!(false)));
    assert_eq!(Raw::login(node, resume("ada", &[&raw.secret])).await.1, farewell);
    assert_eq!(Raw::login(node, old.clone()).await.1["error"], "token_revoked");
    let new = signed(KEY, "ada", json!({ "iat": seconds() + 1.0 }));
    let (mut raw, session) = Raw::login(node, json!({ "token": new })).await;
    assert_eq!(session["rooms"], json!(["everybody"]));
    assert_eq!(raw.call("millet.renew", old).await["error"], "token_revoked");
    assert_eq!(raw.call("millet.logout", json!({})).await, json!({}));
    assert_eq!(node.user("ada").push(&note("too late")).await, Ok(false), "the answer follows the end");
    assert_eq!(raw.until("Kick").await["error"], "logged_out");
    assert_eq!(log_until(node, "ada", "left 2").await, ["joined 1", "left 1", "joined 2", "left 2"]);
}

#[tokio::test]
async fn a_connection_lasts_as_long_as_its_last_token() {
    let Alone { node, dir: _dir } = &Alone::start(|_| ()).await;
    let mut raw = Raw::plain(node, "ada").await;
    assert_eq!(raw.call("millet.renew", json!({ "token": token("bob") })).await["error"], "other_user");
    // Of its 30 s of leeway, two are left.
    let ending = || json!({ "token": signed(KEY, "ada", json!({ "exp": seconds() - 28.0 })) });
    until_async(
        "it is renewed",
        async || raw.call("millet.renew", ending()).await["expires_in_ms"] == 0,
        LIMIT,
    )
    .await;
    assert_eq!(raw.until("Kick").await["error"], "token_expired");
}

/// Shows C4.
#[tokio::test]
async fn c4_after_a_gateways_crash_left_comes_for_the_user_who_has_not_resumed() {
    let (town, mut settings) = (Town::new(), config("worker gateway"));
    settings.node.client_grace_ms = 1_000;
    let (worker, gateway) = (town.node(settings).await, town.node(mortal("gateway")).await);
    let (ada, mut bob) = (town.visitor("ada").await, Raw::ours(&gateway).await);
    bob.call("test.Player.sign_in", json!({ "user": "bob", "password": "secret" })).await;
    let session = gateway.directory().living_session().unwrap();
    let count = async |session, within| {
        let deadline = World::here().clock.boottime().after(within);
        let (target, args) = (GrainId::of_gateway(session), Count { room: "everybody".into() }.encode());
        let call = Call {
            target,
            method: Count::METHOD,
            args,
            request: RequestId(1),
            deadline,
            context: Default::default(),
        };
        Count::reply(worker.caller().call(call).await).map_err(|error| error.into_parts().0)
    };
    assert_eq!(count(session, LIMIT).await, Ok(2));
    drop(gateway);
    assert_eq!(worker.user("ada").push(&note("meanwhile")).await, Ok(true));
    ada.hears(Heard::Online { session: 1, resumed: true }).await;
    assert_eq!(ada.notes("", "meanwhile").await, ["meanwhile"]);
    assert_eq!(log_until(&worker, "bob", "left 1").await, ["joined 1", "left 1"]);
    assert_eq!(log_until(&worker, "ada", "joined 1").await, ["joined 1"]);
    assert_eq!(worker.user("bob").push(&note("late")).await, Ok(false));

    // E26: the address of an ended session is refused at once, and one that is not known yet is waited for.
    let unavailable = |what: String| Err(ErrorKind::Unavailable { what });
    assert_eq!(count(session, LIMIT).await, unavailable(format!("the gateway of {session} has ended")));
    let unknown = SessionId(u64::MAX);
    assert_eq!(count(unknown, LIMIT / 90).await, unavailable(format!("waiting for news of {unknown}")));
}

#[tokio::test]
async fn c4_left_comes_although_the_users_grain_moves_during_the_grace() {
    let (town, mut settings) = (Town::new(), config("worker"));
    let first = town.node(config("worker gateway")).await;
    drop(town.visitor("ada").await);
    until_async("she is away", async || first.user("ada").status().await.unwrap().gateway.is_none(), LIMIT)
        .await;
    settings.node.client_grace_ms = 100;
    let second = town.node(settings).await;
    first.shutdown().await;
    assert_eq!(log_until(&second, "ada", "left 1").await, ["joined 1", "left 1"]);
}

/// Shows C4.
#[tokio::test]
async fn c4_left_comes_although_the_users_grain_moves_while_its_gateway_is_dead() {
    let (town, mut settings) = (Town::new(), config("worker"));
    let (first, gateway) = (town.node(config("worker")).await, town.node(mortal("gateway")).await);
    let _ada = town.visitor("ada").await;
    drop(gateway);
    settings.node.client_grace_ms = 100;
    let second = town.node(settings).await;
    first.shutdown().await;
    assert_eq!(log_until(&second, "ada", "left 1").await, ["joined 1", "left 1"]);
}

#[tokio::test]
async fn e22_after_a_crash_a_sessions_reminder_is_set_again_only_if_it_is_missing() {
    let (town, mut settings) = (Town::new(), config("worker"));
    let first = town.node(mortal("worker gateway")).await;
    let _visitors = [town.visitor("ada").await, town.visitor("bob").await];
    // Bob's is missing, as if the node had died just before it was set.
    let (search, found) = reminder_retries::search(&first).await;
    let bobs = found.iter().find(|it| it.grain.key.to_string() == "bob").expect("his session has one");
    assert_eq!(search.cancel(bobs).await, Ok(true));
    drop((search, first));

    settings.node.client_grace_ms = 100;
    let second = town.node(settings).await;
    for user in ["ada", "bob"] {
        until_ok("the user's grain is back", async || second.user(user).status().await, LIMIT).await;
        assert_eq!(log_until(&second, user, "left 1").await, ["joined 1", "left 1"]);
    }
    let pages = second.runtime().figures().into_iter().filter(|it| it.ty.as_str() == "millet.Reminders");
    let changes = pages.flat_map(|it| it.methods).filter(|method| method.name == "change");
    assert_eq!(changes.map(|method| method.calls).sum::<u64>(), 1);
    assert_eq!(reminder_retries::search(&second).await.1.len(), 2);
}

#[tokio::test]
async fn e21_a_crash_repeats_joined_only_until_the_sessions_first_reminder() {
    let (town, mut settings) = (Town::new(), config("worker"));
    let first = town.node(mortal("worker gateway")).await;
    let _visitors = [town.visitor("ada").await, town.visitor("bob").await];
    // This is the call that Ada's reminder makes after five minutes: `wake` with `{"session": 1}` in MessagePack.
    let (search, found) = reminder_retries::search(&first).await;
    let adas = found.iter().find(|it| it.grain.key.to_string() == "ada").expect("her session has one");
    let wake = Call {
        target: adas.grain.clone(),
        method: MethodId::of("wake"),
        args: b"\x81\xa7session\x01".as_slice().into(),
        request: RequestId(1),
        deadline: World::here().clock.boottime().after(LIMIT),
        context: Default::default(),
    };
    first.caller().call(wake).await.expect("her grain answers");
    drop((search, first));

    settings.node.client_grace_ms = 100;
    let second = town.node(settings).await;
    for (user, calls) in [("ada", 1), ("bob", 2)] {
        until_ok("the user's grain is back", async || second.user(user).status().await, LIMIT).await;
        log_until(&second, user, "left 1").await;
        let log = player(&second, user).log().await.unwrap();
        assert_eq!(log.iter().filter(|line| *line == "joined 1").count(), calls, "{user}");
    }
}

#[tokio::test]
async fn c4_a_move_does_not_begin_the_grace_anew() {
    let (town, mut settings) = (Town::new(), config("worker gateway"));
    settings.node.client_grace_ms = 4_000;
    let first = town.node(settings).await;
    drop(town.visitor("ada").await);
    until_async("she is away", async || first.user("ada").status().await.unwrap().gateway.is_none(), LIMIT)
        .await;
    // Its own grace period is longer than the test waits.
    let second = town.node(config("worker")).await;
    first.shutdown().await;
    assert_eq!(log_until(&second, "ada", "left 1").await, ["joined 1", "left 1"]);
}

/// Never takes a call.
struct Broken;

impl Grain for Broken {
    type Service = BrokenService;

    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }

    async fn activate(&mut self, _: &Ctx<Self>) -> Result<(), String> {
        Err("its database is away".into())
    }
}

#[millet::grain(name = "test.Broken", key = text)]
impl Broken {
    #[client(joined)]
    async fn joined(&self, _ctx: &Ctx<Self>) {}

    #[client(left)]
    async fn left(&self, _ctx: &Ctx<Self>) {}
}

/// Shows C4.
#[tokio::test]
async fn c4_a_grain_that_never_answers_keeps_nobody_out_and_no_other_grain_from_hearing() {
    let node = Town::new().node_with(config("worker gateway"), |builder| builder.grain::<Broken>()).await;
    let enter = async || {
        let mut raw = Raw::ours(&node).await;
        let answer = raw.call("test.Player.sign_in", json!({ "user": "ada", "password": "secret" })).await;
        (answer == "ada").then_some(raw)
    };
    let mut raw = millet_testkit::until_some("she is let in", enter, LIMIT).await;
    raw.call("millet.logout", json!({})).await;
    assert_eq!(log_until(&node, "ada", "left 1").await, ["joined 1", "left 1"]);
}
