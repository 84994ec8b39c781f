//! Jobs through time, crashes and moves, as players hear them.

use std::{cell::Cell, time::Duration};

use millet::{
    push::{Audience, Progress, PushRef, PushService, Send, SendArgs, State},
    testing::*,
};

use crate::push::game::node;

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3600);

fn gift(key: &str, users: usize, per_second: u32, confirmed: bool) -> SendArgs {
    SendArgs {
        key: key.into(),
        to: Audience::Users((0..users).map(|user| user.to_string()).collect()),
        event: "gift".into(),
        body: None,
        confirmed: Some(confirmed),
        expires_after_s: None,
        per_second: Some(per_second),
    }
}

async fn enter(cluster: &Cluster, user: usize) -> Player {
    enter_at(cluster, 0, user).await
}

async fn enter_at(cluster: &Cluster, gateway: usize, user: usize) -> Player {
    let player = cluster.player(gateway);
    eventually(async || player.call("game.Door.enter", json!({ "name": user.to_string() })).await.ok()).await;
    player
}

/// The gifts that a player hears until all is quiet, and whether it hears of a gap.
async fn gifts(player: &mut Player) -> (usize, bool) {
    let (mut count, mut has_gap) = (0, false);
    while let Ok(heard) = tokio::time::timeout(SECOND, player.heard()).await {
        count += usize::from(matches!(&heard, Heard::Event { name, .. } if name == "gift"));
        has_gap |= matches!(&heard, Heard::Gap { stream } if stream.is_empty());
    }
    (count, has_gap)
}

async fn done(office: &PushRef, key: &str) -> Progress {
    eventually(async || office.status(key.into()).await.ok().filter(|push| push.state == State::Done)).await
}

#[tokio::test(start_paused = true)]
async fn a_job_keeps_its_rate_pauses_resumes_and_is_cancelled() {
    let cluster = Cluster::start(1, node).await.unwrap();
    let office = cluster.get::<PushService>(0);
    let mut players = [enter(&cluster, 0).await, enter(&cluster, 100).await, enter(&cluster, 249).await];
    assert_eq!(office.call::<Send>(gift("a", 250, 30, false)).await.unwrap().waiting, 220);
    pass(SECOND * 3 / 2).await;
    let paused = office.pause("a".into()).await.unwrap();
    assert_eq!((paused.state, paused.sent, paused.away), (State::Paused, 1, 59));
    pass(3 * SECOND).await;
    assert_eq!(office.call::<Send>(gift("a", 250, 30, false)).await, Ok(paused));

    for _ in 0..3 {
        office.pause("a".into()).await.unwrap();
        office.resume("a".into()).await.unwrap();
    }
    pass(SECOND / 2).await;
    assert_eq!(office.status("a".into()).await.unwrap().waiting, 160, "resuming does not raise the rate");
    let ended = done(&office, "a").await;
    assert_eq!((ended.sent, ended.away), (3, 247));

    office.call::<Send>(gift("b", 100_000, 100, false)).await.unwrap();
    let cancelled = office.cancel("b".into()).await.unwrap();
    assert_eq!((cancelled.state, cancelled.waiting), (State::Cancelled, 99_900));
    assert_eq!(office.resume("b".into()).await, Ok(cancelled));
    for (player, count) in players.iter_mut().zip([2, 1, 1]) {
        assert_eq!(gifts(player).await, (count, false));
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_is_forgotten_a_day_after_its_end_and_a_long_pause_ends_it() {
    let cluster = Cluster::start(1, node).await.unwrap();
    let office = cluster.get::<PushService>(0);
    let state = async |key: &str| office.status(key.into()).await.map(|push| push.state);
    let forgotten =
        async |key: &str| state(key).await.err().filter(|e| e.to_string().contains("no push has"));
    office.call::<Send>(gift("short", 1, 1, true)).await.unwrap();
    office.call::<Send>(gift("long", 300, 1, false)).await.unwrap();
    office.pause("long".into()).await.unwrap();

    cluster.skip(23 * HOUR).await;
    assert_eq!(state("short").await, Ok(State::Done));
    cluster.skip(2 * HOUR).await;
    eventually(async || forgotten("short").await).await;
    office.call::<Send>(gift("short", 1, 1, true)).await.unwrap();
    assert_eq!(gifts(&mut enter(&cluster, 0).await).await.0, 2);
    cluster.node(0).user(0).kick("so that no reminder runs").await.unwrap();

    cluster.skip(5 * 24 * HOUR).await;
    assert_eq!(state("long").await, Ok(State::Paused));
    cluster.skip(3 * 24 * HOUR).await;
    eventually(async || forgotten("long").await).await;
}

#[tokio::test(start_paused = true)]
async fn a_full_outbox_is_reported_and_stops_nobody_else() {
    let cluster = Cluster::start(1, node).await.unwrap();
    let office = cluster.get::<PushService>(0);
    let large =
        |key: &str, users| SendArgs { body: Some(json!("x".repeat(60_000))), ..gift(key, users, 100, true) };
    for key in 0..17 {
        assert_eq!(office.call::<Send>(large(&key.to_string(), 1)).await.unwrap().sent, 1);
    }
    pass(SECOND).await;
    let push = office.call::<Send>(large("b", 3)).await.unwrap();
    assert_eq!((push.state, push.sent, push.failed, &*push.problems[0].to), (State::Done, 2, 1, "0"));

    let cluster = Cluster::start(1, |node| node.push_api()).await.unwrap();
    let error = cluster.get::<PushService>(0).call::<Send>(large("a", 1)).await.unwrap_err();
    assert!(error.to_string().contains(".confirmed_pushes()"), "{error}");
}

/// Each batch has one user who is online.
#[tokio::test(start_paused = true)]
async fn a_deploy_leaves_nobody_in_doubt() {
    let mut cluster = Cluster::start(1, node).await.unwrap();
    let gateway = cluster.add_caller().await.unwrap();
    let mut players = Vec::new();
    for user in (0..1000).step_by(100) {
        players.push(enter_at(&cluster, gateway, user).await);
    }
    cluster.slow_store(SECOND / 10);
    let office = cluster.node(gateway).get::<PushService>(0);
    let mut old = 0;
    for key in ["a", "b"] {
        office.call::<Send>(gift(key, 1000, 10_000, false)).await.unwrap();
        let new = cluster.add().await.unwrap();
        assert_ne!(office.status(key.into()).await.unwrap().waiting, 0, "job {key} has ended too early");
        cluster.leave(old).await;
        old = new;
        let push = done(&office, key).await;
        assert_eq!((push.sent, push.away), (10, 990), "{push:?}");
    }
    for player in &mut players {
        assert_eq!(gifts(player).await, (2, false));
    }
}

/// Two batches. The caller repeats until it has an answer; after that only the job's sends drive it.
async fn push_with_crash(trial: &Trial, confirmed: bool) -> Progress {
    let office = trial.get::<PushService>(0);
    let work = async {
        eventually(async || office.call::<Send>(gift("a", 3, 2, confirmed)).await.ok()).await;
        pass(SECOND).await;
    };
    trial.with_crash(work).await;
    done(&office, "a").await
}

#[tokio::test(start_paused = true)]
async fn no_crash_doubles_a_plain_push_or_loses_it_silently() {
    let unknown = Cell::new(0);
    let scenario = async |trial: &Trial| {
        let mut players = [enter(trial, 0).await, enter(trial, 1).await, enter(trial, 2).await];
        let push = push_with_crash(trial, false).await;
        assert_eq!((push.sent + push.unknown, push.problems.len()), (3, push.unknown), "{push:?}");
        unknown.set(unknown.get() + push.unknown);
        for (user, player) in players.iter_mut().enumerate() {
            let (count, has_gap) = gifts(player).await;
            let is_said = has_gap || push.problems.iter().any(|problem| problem.to == user.to_string());
            assert!(count == 1 || (count == 0 && is_said), "user {user} has {count} gifts: {push:?}");
        }
    };
    Crashes::new(2, node).sample(12).run(scenario).await;
    assert!(unknown.get() > 0, "no crash has hit a batch");
}

#[tokio::test(start_paused = true)]
async fn a_confirmed_push_arrives_exactly_once_through_crashes() {
    let scenario = async |trial: &Trial| {
        let push = push_with_crash(trial, true).await;
        assert_eq!(push.sent, 3, "{push:?}");
        for user in 0..3 {
            assert_eq!(gifts(&mut enter(trial, user).await).await.0, 1, "user {user}");
        }
    };
    Crashes::new(2, node).sample(12).run(scenario).await;
}
