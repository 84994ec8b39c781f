//! Sweeps of inboxes, and reminders that are set in a commit. The clock is the test's.

use std::time::Duration;

use millet::{
    GrainId, GrainType,
    core::{
        CallError, Method as _,
        store::{Change, Commit, Outgoing, Part, Token, Version, Write},
    },
    rt::runtime::commit::inbox::Message,
    testing::{Cluster, eventually, grain_id, pass},
};

use super::hero::{DAY, Hero, HeroService, IS_SHARDED, hero};

const SECOND: Duration = Duration::from_secs(1);

/// Stores a commit whose node wakes nobody. Each of these heroes gets a coin.
async fn send_without_waking(cluster: &Cluster, heroes: std::ops::Range<u64>) {
    let grain = &GrainId::new(GrainType::new("game.Ghost").expect("a name"), heroes.start);
    let args = hero::Earn::encode_args(&hero::EarnArgs { gold: 1, items: 0 }).expect("small");
    let body = Message::new(grain.clone(), "earn", args, 0).encode();
    let sent = heroes.map(|key| Outgoing { to: grain_id::<HeroService>(key), due_ms: 0, body: body.clone() });
    let write = Write { grain, slot: "s", shard: None, token: Token::ABOVE_ALL, version: Version(0) };
    let commit = Commit::new(vec![Part::new(write, Change::Clear).with_sent(sent.collect())]);
    cluster.store().commit(commit.expect("small")).await.expect("stored");
}

/// The gold of all heroes. None is activated.
async fn gold(cluster: &Cluster) -> u64 {
    let (mut pages, mut sum) = (cluster.node(3).stored::<HeroService>().states::<u64>("gold"), 0);
    while let Some(page) = pages.next_page().await.expect("an answer") {
        sum += page.iter().map(|(_, gold)| gold).sum::<u64>();
    }
    sum
}

#[tokio::test(start_paused = true)]
async fn g9_sweeps_deliver_late_commits_after_a_crash_and_timed_messages_on_time() {
    IS_SHARDED.set(true);
    let mut cluster = Cluster::start(4, |node| node.grain::<Hero>()).await.unwrap();
    let began = tokio::time::Instant::now();
    cluster.get::<HeroService>(0).bill(vec![1], 1, 95).await.unwrap();
    pass(5 * SECOND).await;

    // Both nodes that sweep die. The receivers fill more than one page.
    cluster.crash(0);
    cluster.crash(1);
    send_without_waking(&cluster, 0..1100).await;
    eventually(async || (cluster.node(3).directory().view().sessions().count() == 2).then_some(())).await;
    pass(SECOND / 2).await;
    send_without_waking(&cluster, 1..2).await;
    pass(SECOND / 2).await;
    assert_eq!(gold(&cluster).await, 1101);

    // A periodic sweep meets an outage, and waits for its end.
    cluster.store_down(true);
    send_without_waking(&cluster, 2..3).await;
    pass(15 * SECOND).await;
    cluster.store_down(false);
    pass(SECOND).await;
    assert_eq!(gold(&cluster).await, 1102);

    for (at_ms, wanted) in [(94_900, 1102), (95_500, 1101)] {
        tokio::time::sleep_until(began + Duration::from_millis(at_ms)).await;
        assert_eq!(gold(&cluster).await, wanted, "after {at_ms} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn a_reminder_in_a_commit_is_set_and_cancelled_in_order_and_only_with_that_commit() {
    let mut cluster = Cluster::start(4, |node| node.grain::<Hero>().reminders()).await.unwrap();
    let hero = cluster.get::<HeroService>(1);
    let names = |numbers: std::ops::Range<u64>| Vec::from_iter(numbers.map(|number| number.to_string()));
    hero.earn(70, 0).await.unwrap();
    assert_eq!(hero.deposit(names(100..171)).await, Err(CallError::App("too poor".into())));
    // They take three pages, one below the other.
    hero.deposit(names(0..70)).await.unwrap();
    for name in ["69", "40", "0", "never set"] {
        hero.waive(name.into()).await.unwrap();
    }
    (0..3).for_each(|node| cluster.crash(node));
    pass(20 * SECOND).await;
    assert_eq!(gold(&cluster).await, 0);
    cluster.skip(2 * DAY).await;
    assert_eq!(gold(&cluster).await, 2 * 67);

    let bare = Cluster::start(1, |node| node.grain::<Hero>()).await.unwrap();
    assert!(
        bare.get::<HeroService>(1).waive("0".into()).await.unwrap_err().to_string().contains(".reminders()")
    );
}
