//! Who is online: with several devices, and after the crash of a gateway or a worker.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use millet::{
    hooks::{Denial, Turn, TurnHook},
    testing::*,
};
use millet_kit::{chat::ChatService, friends::FriendsService};

use super::{befriend, only_friends, social};
use crate::game::*;

/// The default of `node.client_grace_ms`.
const GRACE: Duration = Duration::from_secs(30);

async fn enter_at(cluster: &Cluster, node: usize, user: &str, device: &str) -> Player {
    let player = cluster.player(node);
    player.call(&format!("game.Hero/{user}.enter_on"), json!({ "device": device })).await.unwrap();
    player
}

/// The first answer that Ada gets.
async fn online(cluster: &Cluster) -> Vec<String> {
    eventually(async || cluster.get::<FriendsService>("ada").online().await.ok()).await
}

#[tokio::test(start_paused = true)]
async fn a_friend_is_online_until_the_last_session_ends() {
    let cluster = start(only_friends).await;
    befriend(&cluster, "ada", "bob").await;
    cluster.get::<FriendsService>("cyd").request("ada".into()).await.unwrap();
    let (mut ada, _no_friend) = (enter(&cluster, "ada").await, enter(&cluster, "cyd").await);
    assert!(online(&cluster).await.is_empty());

    let (phone, pc) = (enter_at(&cluster, 0, "bob", "phone").await, enter_at(&cluster, 0, "bob", "pc").await);
    for _ in 0..2 {
        assert_eq!(ada.event("kit.presence").await, json!({ "user": "bob", "is_online": true }));
    }
    drop(phone);
    pass(2 * GRACE).await;
    assert_eq!(online(&cluster).await, ["bob"]);
    drop(pc);
    assert_eq!(ada.event("kit.presence").await, json!({ "user": "bob", "is_online": false }));
    assert!(online(&cluster).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn after_a_gateways_crash_only_friends_who_resume_stay_online() {
    let mut cluster = start(only_friends).await;
    let gateway = cluster.add_caller().await.unwrap();
    let (_bob, cyd) =
        (enter_at(&cluster, gateway, "bob", "pc").await, enter_at(&cluster, gateway, "cyd", "pc").await);
    befriend(&cluster, "ada", "bob").await;
    befriend(&cluster, "ada", "cyd").await;
    let mut ada = enter(&cluster, "ada").await;

    cluster.crash(gateway);
    drop(cyd);
    assert_eq!(online(&cluster).await, ["bob", "cyd"]);
    pass(GRACE).await;
    assert_eq!(ada.event("kit.presence").await, json!({ "user": "cyd", "is_online": false }));
    assert_eq!(online(&cluster).await, ["bob"]);
}

#[tokio::test(start_paused = true)]
async fn the_first_answer_after_the_crash_of_the_only_worker_is_right() {
    let mut cluster = start(only_friends).await;
    for user in ["bob", "cyd", "offline"] {
        befriend(&cluster, "ada", user).await;
    }
    // The worker is also Cyd's gateway, so no node is left to report that connection's end.
    let (_bob, cyd) = (enter(&cluster, "bob").await, enter_at(&cluster, 1, "cyd", "pc").await);
    cluster.crash(1);
    drop(cyd);
    cluster.add().await.unwrap();
    assert_eq!(online(&cluster).await, ["bob", "cyd"]);
    pass(2 * GRACE).await;
    assert_eq!(online(&cluster).await, ["bob"]);
}

/// Refuses Millet's own calls of `left`, which name the session.
struct LosesLeft;

impl TurnHook for LosesLeft {
    fn before(&self, turn: &Turn) -> Result<(), Denial> {
        let is_lost = turn.method == "left" && turn.context("millet.session").is_some();
        if is_lost { Err(Denial::PermissionDenied) } else { Ok(()) }
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_call_of_left_keeps_nobody_online() {
    let cluster = start(|node| only_friends(node).hook(LosesLeft)).await;
    let (mut ada, bob) = (enter(&cluster, "ada").await, enter(&cluster, "bob").await);
    befriend(&cluster, "ada", "bob").await;
    drop(bob);
    pass(2 * GRACE).await;
    assert!(online(&cluster).await.is_empty());
    assert_eq!(ada.event("kit.presence").await, json!({ "user": "bob", "is_online": false }));
}

/// Refuses lookups in the index of online users while it is set.
#[derive(Clone, Default)]
struct Outage(Arc<AtomicBool>);

impl TurnHook for Outage {
    fn before(&self, turn: &Turn) -> Result<(), Denial> {
        let is_refused = turn.method == "among" && self.0.load(Relaxed);
        if is_refused { Err(Denial::Overloaded(Duration::from_secs(1))) } else { Ok(()) }
    }
}

#[tokio::test(start_paused = true)]
async fn pushes_that_cannot_leave_at_once_come_later_and_show_no_outdated_presence() {
    let outage = Outage::default();
    let hook = outage.clone();
    let cluster = start(move |node| social(node).hook(hook.clone())).await;
    for user in ["bob", "cyd"] {
        befriend(&cluster, "ada", user).await;
    }
    let mut ada = enter(&cluster, "ada").await;
    pass(Duration::from_secs(1)).await;
    outage.0.store(true, Relaxed);
    let (_bob, _cyd) = (enter(&cluster, "bob").await, enter(&cluster, "cyd").await);
    cluster.get::<ChatService>("bob").say("ada".into(), "hello".into()).await.unwrap();
    // Cyd's login is overtaken by the end of that session.
    cluster.node(0).user("cyd").kick("bye").await.unwrap();
    pass(GRACE / 2).await;
    outage.0.store(false, Relaxed);
    pass(2 * GRACE).await;
    cluster.node(0).user("ada").push_json("marker", "{}").await.unwrap();
    let mut heard = Vec::new();
    while !heard.last().is_some_and(|last: &String| last.contains("marker")) {
        heard.push(format!("{:?}", ada.heard().await));
    }
    let count =
        |words: &[&str]| heard.iter().filter(|one| words.iter().all(|word| one.contains(word))).count();
    let counts = [["kit.message", "hello"], ["bob", "true"], ["cyd", "false"], ["cyd", "true"]]
        .map(|words| count(&words));
    assert_eq!(counts, [1, 1, 1, 0], "{heard:#?}");
}
