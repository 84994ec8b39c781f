//! A push arrives once: for a user who is away, through crashes, and after an erase.

use std::time::Duration;

use millet::{
    confirmed::{ConfirmedPush, OutboxService},
    prelude::*,
    testing::*,
};
use millet_core::{
    hash,
    store::{Token, Write},
};
use millet_edge::stream::Position;

use crate::outbox::shop::{Gift, Shop, ShopService, enter, gifts, node};

const FETCH: &str = "millet.Outbox.fetch";

/// Shows C3.
#[tokio::test(start_paused = true)]
async fn c3_a_push_waits_for_its_user_and_only_if_its_turn_is_stored() {
    let mut cluster = Cluster::start(1, node).await.unwrap();
    let shop = cluster.get::<ShopService>(1);
    shop.give("ada".into()).await.unwrap();
    assert_eq!(shop.give_many("ada".into(), 5, true).await, Err(CallError::App("regretted".into())));
    shop.give_many("ada".into(), 2, false).await.unwrap();

    let (mut bob, args) = (enter(&cluster, "bob").await, json!({ "handled": [], "skip": [] }));
    assert!(gifts(&mut bob).await.is_empty());
    assert_eq!(cluster.node_of::<OutboxService>(Key::text("bob").unwrap()).await, None);
    for (route, error) in [("millet.Outbox/ada.fetch", "other_key"), ("millet.Outbox.add", "unknown_route")] {
        assert_eq!(bob.call(route, args.clone()).await.unwrap_err().error, error);
    }
    assert_eq!(cluster.player(0).call(FETCH, args).await.unwrap_err().error, "not_logged_in");
    assert_eq!(gifts(&mut enter(&cluster, "ada").await).await, [1, 2, 3]);

    cluster.add().await.unwrap();
    cluster.crash(0);
    assert_eq!(eventually(async || cluster.node(1).user("ada").outbox().await.ok()).await.waiting, 0);
}

/// Shows C3.
#[tokio::test(start_paused = true)]
async fn c3_a_connected_player_gets_each_stored_push_once_with_a_crash_at_every_commit() {
    for is_sent in [true, false] {
        let scenario = async |trial: &Trial| {
            let (mut ada, shop) = (enter(trial, "ada").await, trial.get::<ShopService>(1));
            let user = trial.node(0).user("ada");
            // The login's own fetch is over.
            pass(Duration::from_secs(1)).await;
            let given = if is_sent {
                let answer = trial.with_crash(shop.give("ada".into())).await;
                eventually(async || shop.given().await.ok()).await.max(answer.is_ok().into())
            } else {
                let push = async || user.push_confirmed_once("first", &Gift { number: 1 }).await.ok();
                trial.with_crash(eventually(push)).await;
                1
            };
            assert_eq!(gifts(&mut ada).await, Vec::from_iter(1..=given));
            assert_eq!(user.outbox().await.unwrap().waiting, 0);
        };
        assert!(Crashes::new(2, node).run(scenario).await >= 10);
    }
}

#[tokio::test(start_paused = true)]
async fn e19_a_hint_is_repeated_while_the_users_grain_is_out_of_reach() {
    let mut cluster = Cluster::start(0, |node| node.grain::<Shop>()).await.unwrap();
    cluster.add_with(|node| node.confirmed_pushes()).await.unwrap();
    cluster.add().await.unwrap();
    pass(Duration::from_secs(10)).await;
    let refusal = cluster.node(1).get::<ShopService>(1).give("ada".into()).await.unwrap_err();
    assert!(refusal.to_string().contains(".confirmed_pushes()"), "{refusal}");
    // Node 0 has all connections and outboxes, and node 1 about half of the users' grains.
    let mut players = Vec::new();
    for name in 0..12 {
        players.push(enter(&cluster, &name.to_string()).await);
    }
    pass(Duration::from_secs(1)).await;
    cluster.crash(1);
    for name in 0..12 {
        cluster.node(0).user(name).push_confirmed_once("first", &Gift { number: 1 }).await.unwrap();
    }
    for player in &mut players {
        assert_eq!(player.event("gift").await["number"], 1);
    }
}

#[tokio::test(start_paused = true)]
async fn e19_an_acknowledgement_from_before_an_erase_removes_no_later_push() {
    let cluster = Cluster::start(1, node).await.unwrap();
    let (user, key) = (cluster.node(0).user("ada"), Key::text("ada").unwrap());
    let outbox = cluster.get::<OutboxService>(key.clone());
    user.push_confirmed_once("first", &Gift { number: 1 }).await.unwrap();
    let shown = json!(outbox.fetch(vec![], vec![]).await.unwrap());
    assert_eq!(json!(outbox.fetch(vec![], vec![]).await.unwrap()), shown, "a repeat has the same id");

    cluster.node(0).stored::<OutboxService>().erase(key).await.unwrap();
    user.push_confirmed_once("second", &Gift { number: 2 }).await.unwrap();
    outbox.fetch(vec![shown[0]["id"].as_str().unwrap().into()], vec![]).await.unwrap();
    assert_eq!(gifts(&mut enter(&cluster, "ada").await).await, [2]);
}

#[tokio::test(start_paused = true)]
async fn e19_a_try_that_was_planned_before_the_clock_went_back_mutes_no_hint() {
    let cluster = Cluster::start(1, node).await.unwrap();
    let (user, key, store) = (cluster.node(0).user("ada"), Key::text("ada").unwrap(), cluster.store());
    user.push_confirmed_once("first", &Gift { number: 1 }).await.unwrap();
    let shown = json!(cluster.get::<OutboxService>(key.clone()).fetch(vec![], vec![]).await.unwrap());
    let mut ada = enter(&cluster, "ada").await;
    assert_eq!(gifts(&mut ada).await, [1]);
    pass(Duration::from_secs(120)).await;
    assert_eq!(cluster.node_of::<OutboxService>(key.clone()).await, None);

    // As if the last activation, whose epoch is in the push's id, had run with a clock far ahead.
    let (epoch, _) = shown[0]["id"].as_str().unwrap().split_once('-').unwrap();
    let session = user.status().await.unwrap().gateway.unwrap();
    let token = Token { epoch: Position::parse(epoch, 0).unwrap().stream, session };
    let grain = &grain_id::<OutboxService>(key);
    let shard = Some(hash::shard_of(hash::grain_hash(grain), 64));
    let version = store.look(grain, "head").await.unwrap().version;
    let head = json!({ "last": 1, "hint_ms": 1_u64 << 50 }).to_string();
    store.save(Write { grain, slot: "head", shard, token, version }, head.into()).await.unwrap();

    user.push_confirmed_once("second", &Gift { number: 2 }).await.unwrap();
    assert_eq!(tokio::time::timeout(Duration::from_secs(1), ada.event("gift")).await.unwrap()["number"], 2);
}
