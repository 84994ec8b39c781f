//! A race ticks, takes its players' inputs, hides their cards, and counts one win whatever crashes.

use guide::race::{Career, GOAL, Race, TICK, TIME_LIMIT};
use millet::{NodeBuilder, all::*, testing::*};

const USERS: [&str; 2] = ["ada", "bob"];

#[derive(Grain)]
struct Door;

#[millet::grain(name = "guide.Door", key = text)]
impl Door {
    #[client(open)]
    async fn enter(&self, ctx: &Ctx<Self>, name: String) -> CallResult<()> {
        Ok(ctx.client().login(name).await?)
    }
}

fn grains(node: NodeBuilder) -> NodeBuilder {
    node.grain::<Door>().grain::<Race>().grain::<Career>()
}

async fn log_in(cluster: &Cluster, name: &str) -> Player {
    let player = cluster.player(0);
    player.call("guide.Door.enter", json!({ "name": name })).await.expect("logs in");
    player
}

/// Starts the race `r` on node 1, with both players in its room and connected to node 0.
async fn start() -> (Cluster, [Player; 2]) {
    let cluster = Cluster::start(2, grains).await.expect("starts");
    let players = [log_in(&cluster, USERS[0]).await, log_in(&cluster, USERS[1]).await];
    cluster.node(1).get::<Race>("r").start(USERS.map(String::from).into()).await.expect("deals");
    for player in &players {
        player.call("guide.Race/r.join", json!({})).await.expect("is in the race");
    }
    (cluster, players)
}

/// The wins of both users, once the time limit has passed too and has had its chance to count a second one.
async fn wins(cluster: &Cluster) -> [u64; 2] {
    cluster.skip(2 * TIME_LIMIT).await;
    let [ada, bob] = USERS.map(|user| cluster.get::<Career>(user));
    let look = async || Some([ada.wins().await.ok()?, bob.wins().await.ok()?]);
    eventually(async || look().await.filter(|wins| *wins != [0, 0])).await
}

#[tokio::test(start_paused = true)]
async fn ticks_move_the_runners_and_apply_a_card_once() {
    let (cluster, [ada, _bob]) = start().await;
    let mut track = ada.watch("guide.Race/r.track").await.unwrap();
    let dealt = track.until(|track| track["ada"]["position"] == 10).await["ada"]["cards"].clone();
    let began = tokio::time::Instant::now();
    for position in 11..=30 {
        assert_eq!(track.next().await.unwrap()["ada"]["position"], position);
    }
    assert_eq!(began.elapsed(), 20 * TICK);

    ada.call("guide.Race/r.play", json!({ "card": 99 })).await.unwrap_err();
    ada.call("guide.Race/r.play", json!({ "card": dealt[0] })).await.unwrap();
    let played = track.until(|track| track["ada"]["boost"] == dealt[0]).await;
    let next = track.next().await.unwrap();
    let step = |user| next[user]["position"].as_u64().unwrap() - played[user]["position"].as_u64().unwrap();
    assert_eq!(USERS.map(step), [1 + dealt[0].as_u64().unwrap(), 1]);

    let end = track.until(|track| track["ada"]["position"].as_u64() >= Some(GOAL)).await;
    assert_eq!(end["ada"]["cards"], json!([dealt[1], dealt[2]]));
    assert_eq!(wins(&cluster).await, [1, 0]);
    assert_eq!(ada.watch("guide.Race/r.track").await.unwrap().next().await.unwrap(), end);
}

#[tokio::test(start_paused = true)]
async fn a_stranger_neither_joins_nor_plays_nor_watches() {
    let (cluster, _players) = start().await;
    let eve = log_in(&cluster, "eve").await;
    eve.call("guide.Race/r.join", json!({})).await.unwrap_err();
    for card in 1..=3 {
        eve.call("guide.Race/r.play", json!({ "card": card })).await.unwrap_err();
    }
    eve.watch("guide.Race/r.track").await.unwrap().next().await.unwrap_err();
}

#[tokio::test(start_paused = true)]
async fn a_race_goes_on_after_a_crash_and_never_shows_the_other_hand() {
    let (mut cluster, [ada, bob]) = start().await;
    let mut tracks = Vec::new();
    for player in [&ada, &bob] {
        tracks.push(player.watch("guide.Race/r.track").await.unwrap());
    }
    pass(50 * TICK).await;
    assert_eq!(cluster.node_of::<Race>("r").await, Some(1));
    cluster.crash(1);

    for (mut track, (own, other)) in tracks.into_iter().zip([("ada", "bob"), ("bob", "ada")]) {
        let (mut positions, mut hands) = (Vec::new(), Vec::new());
        while positions.last() != Some(&GOAL) {
            let shown = track.until(|_| true).await;
            assert_eq!(shown[other]["cards"], json!([]));
            hands.push(shown[own]["cards"].as_array().unwrap().clone());
            positions.push(shown[own]["position"].as_u64().unwrap());
        }
        assert!(hands.iter().all(|hand| hand.len() == 3 && *hand == hands[0]), "{hands:?}");
        // The crash takes back the ticks since the last save: some, and at most a second of them.
        let lost: Vec<u64> = positions.windows(2).filter_map(|pair| pair[0].checked_sub(pair[1])).collect();
        assert!(matches!(lost[..], [1..=20]), "{positions:?}");
    }
    ada.watch("guide.Race/r.result").await.unwrap().until(|winner| winner == "bob").await;
    assert_eq!(wins(&cluster).await, [0, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_race_that_nobody_watches_counts_one_win_with_a_crash_at_any_write() {
    let scenario = async |trial: &Trial| {
        trial.get::<Race>("r").start(USERS.map(String::from).into()).await.unwrap();
        // The crash hits the last save of the runners, the result's commit, or the commit of the win.
        pass(75 * TICK).await;
        trial.with_crash(pass(30 * TICK)).await;
        assert_eq!(wins(trial).await, [0, 1]);
    };
    let crash_count = Crashes::new(2, grains).run(scenario).await;
    assert!(crash_count >= 12, "only {crash_count} crashes");
}
