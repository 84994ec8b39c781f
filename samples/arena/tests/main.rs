//! What needs a paused clock or a client that breaks the rules.
//! sdk/typescript/test/arena.test.js plays the whole game in a browser.
#![cfg(test)]

use std::time::Duration;

use millet::{prelude::*, testing::*};
use millet_kit::{Goods, rank::RankService, wallet::WalletService};

async fn start() -> (Cluster, [Player; 2], Vec<Key>) {
    let cluster = Cluster::start(1, |node| arena::describe(node, 0)).await.unwrap();
    let (players, mut users) = ([cluster.player(0), cluster.player(0)], Vec::new());
    for (player, secret) in players.iter().zip(["a", "b"]) {
        let user = player.call("kit.Login.device", json!({ "secret": secret.repeat(32) })).await.unwrap();
        users.push(Key::text(user.as_str().unwrap()).unwrap());
    }
    (cluster, players, users)
}

#[tokio::test(start_paused = true)]
async fn a_match_shows_20_steps_a_second_and_only_its_players_steer() {
    let (cluster, [ada, bob], _) = start().await;
    ada.call("kit.Seeker.find", json!({ "queue": "bot", "party": [] })).await.unwrap();
    let mut status = ada.watch("kit.Seeker.status").await.unwrap();
    status.until(|status| status["id"] == "bot-1").await;
    let mut scene = ada.watch("arena.Duel/bot-1.scene").await.unwrap();
    scene.until(|scene| scene["motion"]["ticks_left"] == 3590).await;
    let began = tokio::time::Instant::now();
    for left in (3570..3590).rev() {
        assert_eq!(scene.next().await.unwrap()["motion"]["ticks_left"], left);
    }
    assert_eq!(began.elapsed(), Duration::from_secs(1));

    ada.call("arena.Duel/bot-1.steer", json!({ "to": { "x": 0, "y": 65535 } })).await.unwrap();
    bob.call("arena.Duel/bot-1.steer", json!({ "to": null })).await.unwrap_err();
    let end = scene.until(|scene| scene["round"]["is_running"] == false).await;
    assert_eq!(end["motion"]["runners"][0], json!({ "x": 40, "y": 560 }));
    assert_eq!(end["round"]["scores"], json!([0, 12]));
    pass(Duration::from_secs(1)).await;
    cluster.skip(Duration::from_secs(600)).await;
    status.until(|status| status["state"] == "idle").await;
}

#[tokio::test(start_paused = true)]
async fn no_gem_is_lost_to_a_full_market_or_a_refused_trade() {
    let (cluster, [ada, bob], users) = start().await;
    let wallet = cluster.get::<WalletService>(users[0].clone());
    wallet.credit(Goods::from([("ruby", 21)])).await.unwrap();
    for _ in 0..21 {
        ada.call("arena.Market/0.offer", json!({ "give": "ruby", "want": "jade" })).await.unwrap();
    }
    ada.call("arena.Market/0.sell_set", json!({})).await.unwrap_err();
    bob.call("arena.Market/0.take", json!({ "id": 2 })).await.unwrap_err();
    ada.call("arena.Market/0.take", json!({ "id": 2 })).await.unwrap();
    ada.call("arena.Market/0.take", json!({ "id": 2 })).await.unwrap_err();
    assert_eq!(wallet.balance().await, Ok(Goods::from([("ruby", 2)])));
}

#[tokio::test(start_paused = true)]
async fn a_match_that_nobody_watches_ends_after_a_crash() {
    let (mut cluster, [ada, bob], _) = start().await;
    ada.call("kit.Seeker.find", json!({ "queue": "bot", "party": [] })).await.unwrap();
    pass(Duration::from_secs(2)).await;
    drop((ada, bob));
    cluster.crash(0);
    cluster.add().await.unwrap();
    pass(Duration::from_secs(90)).await;
    let board = cluster.get::<RankService>(Key::text("points").unwrap());
    eventually(async || board.top(1).await.ok()?.pop()).await;
}
