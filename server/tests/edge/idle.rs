//! Sessions that only listen: a fan-out writes to them, and their users' grains sleep. The clock is paused.

use std::{assert_matches, time::Duration};

use futures::future::join_all;
use millet::{
    clients::RoomOptions,
    edge::{bot::Heard, limits},
    testing::{self, Cluster, pass},
};
use serde_json::json;
use tokio::time::Instant;

use crate::edge::{
    grains::Player,
    town::{log_until, note, player},
};

const SECOND: Duration = Duration::from_secs(1);

async fn member(cluster: &Cluster, gateway: usize, user: impl ToString) -> testing::Player {
    let (client, login) =
        (cluster.player(gateway), json!({ "user": user.to_string(), "password": "secret" }));
    client.call("test.Player.sign_in", login).await.expect("logged in");
    client.call("test.Player.join", json!({ "room": "inn" })).await.expect("joined");
    client
}

/// Publishes one append for each list of texts. No member may need a heartbeat to get it.
async fn all_hear(members: usize, appends: &[Vec<String>]) {
    let cluster = Cluster::start(1, |node| node.grain::<Player>()).await.expect("started");
    let inn = cluster.node(0).room("inn");
    inn.configure(RoomOptions::default().window(SECOND / 50)).await.expect("stored");
    let mut members = join_all((0..members).map(|user| member(&cluster, 0, user))).await;
    for texts in appends {
        pass(SECOND / 10).await;
        let began = Instant::now();
        for text in texts {
            inn.publish(&note(text)).await.expect("published");
        }
        for member in &mut members {
            for text in texts {
                assert_eq!(member.event("note").await["text"], *text);
            }
        }
        assert!(began.elapsed() < SECOND / 2, "a message has waited for a timer");
    }
}

#[tokio::test(start_paused = true)]
async fn c2_a_fan_out_that_yields_reaches_every_member_each_time() {
    all_hear(70, &["a", "b", "c"].map(|text| vec![text.into()])).await;
}

#[tokio::test(start_paused = true)]
async fn c2_a_members_task_sends_what_does_not_fit_into_the_fan_outs_write() {
    all_hear(2, &[["a", "b", "c"].map(|text| text.repeat(limits::WRITE_BYTES)).into(), vec!["d".into()]])
        .await;
}

#[tokio::test(start_paused = true)]
async fn c4_sleeping_users_hear_of_their_own_gateways_crash_only() {
    let mut cluster = Cluster::start(1, |node| node.grain::<Player>()).await.unwrap();
    let gateway = cluster.add_caller().await.unwrap();
    // The watch on the gateway ends with its last user, and begins again with the next.
    drop(member(&cluster, gateway, "early").await);
    log_until(cluster.node(0), "early", "left 1").await;
    let first = member(&cluster, gateway, "first").await;
    let lost = join_all(["ada", "bob"].map(|user| member(&cluster, gateway, user))).await;
    let mut stays = member(&cluster, 0, "stays").await;
    // It outlives the user who began it, and a reminder.
    drop(first);
    pass(limits::REFRESH + 10 * SECOND).await;
    cluster.crash(gateway);
    drop(lost);
    pass(40 * SECOND).await;
    let node = cluster.node(0);
    for user in ["ada", "bob"] {
        assert_eq!(player(node, user).log().await.unwrap(), ["joined 1", "left 1"]);
    }
    assert_eq!(player(node, "stays").log().await.unwrap(), ["joined 1"]);
    assert_eq!(node.user("stays").push(&note("awake")).await, Ok(true));
    assert_eq!(stays.heard().await, Heard::Online { session: 1, resumed: false });
    assert_matches!(stays.heard().await, Heard::Event { .. }, "no gap comes before it");
}
