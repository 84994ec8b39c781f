//! The chat's grains with players, as a user tests them (docs/testing.md).

#[path = "../src/grains.rs"]
mod grains;

use grains::{Channel, Door};
use millet::testing::{Cluster, eventually, json};

#[tokio::test(start_paused = true)]
async fn players_hear_each_other_also_after_a_crash() {
    let mut cluster = Cluster::start(3, |node| node.grain::<Door>().grain::<Channel>()).await.unwrap();
    let (ada, mut bob) = (cluster.player(0), cluster.player(1));
    for (player, name) in [(&ada, "ada"), (&bob, "bob")] {
        player.call("chat.Door.enter", json!({ "name": name })).await.unwrap();
        player.call("chat.Channel/lobby.join", json!({})).await.unwrap();
    }
    ada.call("chat.Channel/lobby.say", json!({ "text": "hello" })).await.unwrap();
    assert_eq!(bob.event("said").await, json!({ "number": 1, "user": "ada", "text": "hello" }));

    // Ada resumes at another node by herself.
    cluster.crash(0);
    let history = eventually(async || ada.call("chat.Channel/lobby.join", json!({})).await.ok()).await;
    assert_eq!(history[0]["text"], "hello");
    ada.call("chat.Channel/lobby.say", json!({ "text": "again" })).await.unwrap();
    assert_eq!(bob.event("said").await["text"], "again");
}

#[tokio::test(start_paused = true)]
async fn a_player_resumes_at_a_node_that_was_added_later() {
    let mut cluster = Cluster::start(1, |node| node.grain::<Door>().grain::<Channel>()).await.unwrap();
    let ada = cluster.player(0);
    ada.call("chat.Door.enter", json!({ "name": "ada" })).await.unwrap();
    cluster.roll_out(|node| node.grain::<Door>().grain::<Channel>(), async |_| {}).await.unwrap();
    eventually(async || ada.call("chat.Channel/lobby.join", json!({})).await.ok()).await;
}
