//! Bans of users and of addresses. docs/clients/sessions.md quotes this file.

use std::time::Duration;

use millet::{Node, NodeBuilder, prelude::*, testing::Cluster};
use millet_testkit::until_async;
use serde_json::{Value, json};

use crate::edge::{grains::Player, raw::Raw, town::*};

const HOUR: Duration = Duration::from_secs(3600);

/// From 127.0.0.`host`. Returns the refusal of the handshake, or the answer of the login.
async fn sign_in(node: &Node, host: u8, user: &str) -> (Raw, Value) {
    let mut raw = Raw::from(node, host).await;
    let mut answer = raw.greet(json!({ "sys": { "millet": {} } })).await;
    if answer["code"] == 200 {
        answer = raw.call("test.Player.sign_in", json!({ "user": user, "password": "secret" })).await;
    }
    (raw, answer)
}

#[tokio::test]
async fn bans_end_connections_tell_their_time_outlive_nodes_and_can_be_lifted() -> Result<(), PlatformError> {
    let town = Town::new();
    let start = async |roles| town.node_with(config(roles), NodeBuilder::address_bans).await;
    let (node, gateway) = (start("worker").await, start("gateway").await);
    let ((mut ada, _), (mut bob, _)) = (sign_in(&gateway, 1, "ada").await, sign_in(&gateway, 9, "bob").await);
    let (mut eve, _) = sign_in(&gateway, 12, "eve").await;
    node.user("ada").push(&note("last")).await?;

    node.user("ada").ban(HOUR, "cheating").await?;
    node.address_bans().ban("127.0.0.8/30", 24 * HOUR, "spam").await?;

    let bans = [node.user("ada").status().await?.ban.unwrap(), node.address_bans().list().await?.remove(0).1];
    assert!((bans[0].until_ms as f64 / 1000.0 - seconds() - 3600.0).abs() < 100.0);
    assert_eq!(ada.until("note").await["text"], "last");
    let next = start("worker gateway").await;
    node.shutdown().await;
    for (ban, (raw, host, user)) in bans.iter().zip([(&mut ada, 1, "ada"), (&mut bob, 10, "new")]).rev() {
        let farewell = raw.until("Kick").await;
        assert_eq!(json!([farewell["reason"], farewell["reconnect"]]), json!([ban.reason, false]));
        for told in [farewell, sign_in(&next, host, user).await.1] {
            assert_eq!(
                json!([told["error"], told["details"]]),
                json!(["banned", { "until_ms": ban.until_ms }])
            );
        }
    }
    let guess = json!({ "resume": { "user": "ada", "secrets": ["guess"] } });
    assert_eq!(Raw::login(&next, guess).await.1["error"], "session_ended");
    assert_eq!(eve.call("test.Player.context", json!({})).await[4], json!(["millet.address", "127.0.0.12"]));

    assert!(next.user("ada").unban().await? && next.address_bans().unban("127.0.0.9/30").await?);
    until_async("both are lifted", async || sign_in(&gateway, 9, "ada").await.1 == "ada", LIMIT).await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn bans_end_at_their_time_and_bad_ones_are_refused() {
    let cluster = Cluster::start(1, |node| node.grain::<Player>().address_bans()).await.unwrap();
    let (ada, addresses) = (cluster.node(0).user("ada"), cluster.node(0).address_bans());
    let args = json!({ "user": "ada", "password": "secret" });
    let sign_in = async || cluster.player(0).call("test.Player.sign_in", args.clone()).await;
    assert_eq!(ada.ban(HOUR, "x".repeat(257)).await.unwrap_err().kind().name(), "TooLarge");
    assert_eq!(addresses.ban("nowhere", HOUR, "").await.unwrap_err().kind().name(), "BadArgument");
    ada.ban(HOUR, "").await.unwrap();
    addresses.ban("127.0.0.77", HOUR, "").await.unwrap();
    addresses.ban("127.0.0.78", Duration::MAX, "").await.unwrap();
    assert_eq!(sign_in().await.unwrap_err().error, "banned");
    cluster.skip(HOUR).await;
    assert_eq!(sign_in().await.unwrap(), "ada");
    assert_eq!((ada.unban().await, addresses.list().await.unwrap().len()), (Ok(false), 1));
}
