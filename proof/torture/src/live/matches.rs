//! Four users of two regions search at a time. One stream, which stays open through the faults, must bring each match once.

use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use super::{
    calls::{Load, PATIENCE, REST},
    facts::Fact,
    game::{FEED, feed},
    outcome::{Outcome, require},
};

const REGIONS: [&str; 2] = ["east", "west"];

pub(super) async fn run(load: &Load) -> Outcome {
    let follow = |from: usize| load.way().stream::<feed::Follow>(FEED, feed::FollowArgs { from });
    let (mut reader, mut position) = (follow(0), 0);
    for n in (1_u64..).take_while(|_| !load.has_stopped()) {
        let pairs = REGIONS.map(|region| vec![format!("{region}-{n}-a"), format!("{region}-{n}-b")]);
        // In this order, a queue that ignored regions would make other pairs.
        for (region, seat) in [(0, 0), (1, 0), (0, 1), (1, 1)] {
            let args = json!({ "queue": "duel", "party": [], "properties": { "region": [REGIONS[region]] } });
            load.once(&format!("kit.Seeker/{}.find_with", pairs[region][seat]), args).await?;
        }
        let (start, mut due) = (Instant::now(), pairs.to_vec());
        while !due.is_empty() {
            let item = timeout(PATIENCE, reader.next()).await;
            if let Ok(Some(Ok(mut users))) = item {
                users.sort();
                require(due.contains(&users), || format!("match {position} has {users:?}; due are {due:?}"))?;
                due.retain(|pair| *pair != users);
                position += 1;
                load.count("streamed_matches");
            } else {
                // A reader gives up after 30 s of failures.
                load.pause(start, &format!("the stream lacks {due:?}: {item:?}")).await?;
                reader = follow(position);
            }
        }
        for user in pairs.concat() {
            load.expect_soon(Fact::new(
                format!("kit.Seeker/{user}.status"),
                json!({}),
                "state",
                json!("matched"),
            ))
            .await?;
        }
        sleep(REST).await;
    }
    load.remember(Fact::new(format!("proof.Feed/{FEED}.length"), json!({}), "", json!(position)));
    Ok(())
}
