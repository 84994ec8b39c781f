//! Plays the game on three nodes in memory, with a clock that skips every wait.

use millet::testing::{Cluster, eventually, json};

use super::{
    game,
    grains::{GOAL, Race},
};

#[tokio::test(start_paused = true)]
async fn a_crash_neither_loses_a_tap_nor_counts_one_twice() {
    let mut cluster = Cluster::start(3, game).await.unwrap();
    let ada = cluster.player(0);
    ada.call("game.Login.enter", json!({ "name": "ada" })).await.unwrap();
    ada.call("game.Race/lobby.join", json!({})).await.unwrap();
    let mut board = ada.watch("game.Race/lobby.board").await.unwrap();
    let mut wins = ada.watch("game.Profile.wins").await.unwrap();
    // Retries under one request id, as the SDK does.
    let tap = async |number: u32| {
        let request = format!("tap-{number}");
        eventually(async || ada.call_as(&request, "game.Race/lobby.tap", json!({})).await.ok()).await;
    };
    tap(1).await;

    let host = cluster.node_of::<Race>("lobby").await.unwrap();
    cluster.crash(host);

    // At the end the first tap comes again, as if its answer had been lost.
    for number in (2..=GOAL).chain([1]) {
        tap(number).await;
    }
    board.until(|board| board["last_winner"] == "ada").await;
    wins.until(|wins| *wins == 1).await;
    let board = eventually(async || cluster.get::<Race>("lobby").board().await.ok()).await;
    assert_eq!(json!(board)["taps"], json!({}));
}
