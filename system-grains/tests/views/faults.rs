//! Views while stores fail, nodes crash and grains move.

use std::time::Duration;

use millet::{prelude::*, testing::*};

use crate::views::hero::*;

/// Shows C7.
#[tokio::test(start_paused = true)]
async fn c7_nothing_is_shown_before_its_commit() {
    let kinds: [fn() -> GrainOptions; 2] = [|| GrainOptions::default().hot(), GrainOptions::default];
    for options in kinds {
        OPTIONS.set(options);
        let cluster = start(1).await;
        let (hero, (_player, mut sheet)) = (cluster.get::<HeroService>(1), owner(&cluster, 0).await);
        assert_eq!(gold(&sheet.next().await.unwrap()), 0);
        let trap = cluster.inject(Writes::of::<HeroService>(1), StoreFault::Hold);
        hero.later(None).await.unwrap();
        trap.hit().await;
        stays(&mut sheet).await;
        trap.release().await;
        assert_eq!(gold(&soon(sheet.next()).await.unwrap()), 1);

        let _trap = cluster.inject(Writes::of::<HeroService>(1), StoreFault::LoseRequest);
        assert!(hero.earn().await.is_err());
        assert_eq!(gold(&soon(sheet.next()).await.unwrap()), 1, "the next activation's value");
    }
}

/// Shows C7.
#[tokio::test(start_paused = true)]
async fn c7_a_crash_at_any_write_shows_what_is_stored() {
    let scenario = async |trial: &Trial| {
        let (hero, other) = (trial.get::<HeroService>(1), trial.get::<HeroService>(2));
        assert_eq!((hero.earn().await, other.earn().await), (Ok(()), Ok(())));
        let (_player, mut sheet) = owner(trial, 0).await;
        let mut shown = gold(&sheet.next().await.unwrap());
        trial.with_crash(async { drop((hero.earn().await, other.give(1, 1).await)) }).await;
        let stored = gold(&json!(eventually(async || hero.sheet().await.ok()).await));
        while let Ok(next) = tokio::time::timeout(Duration::from_secs(3), sheet.next()).await {
            let next = gold(&next.unwrap());
            assert!(next >= shown, "{next} after {shown}");
            shown = next;
        }
        assert_eq!(shown, stored);
    };
    assert!(Crashes::new(2, |node| node.grain::<Hero>()).run(scenario).await >= 8);
}

/// Shows C7.
#[tokio::test(start_paused = true)]
async fn c7_a_view_follows_its_grain_and_its_client() {
    OPTIONS.set(|| GrainOptions::default().idle_after(Duration::from_secs(5)));
    let mut cluster = start(3).await;
    let gateway = cluster.add_caller().await.unwrap();
    let (_player, mut sheet) = owner(&cluster, gateway).await;
    for (coins, fault) in (1..).zip(["idle", "crash", "leave", "gateway"]) {
        let hero = cluster.get::<HeroService>(1);
        assert_eq!((hero.earn().await, hero.walk(7).await), (Ok(()), Ok(())));
        soon(sheet.until(|sheet| sheet["x"] == 7)).await;
        let host = cluster.node_of::<HeroService>(1).await.unwrap();
        match fault {
            "crash" => cluster.crash(host),
            "leave" => assert!(cluster.leave(host).await.closed),
            "gateway" => cluster.crash(gateway),
            _ => {}
        }
        // Nobody calls the grain. Its next activation has lost `x`.
        assert_eq!(gold(&soon(sheet.until(|sheet| sheet["x"] == 0)).await), coins, "{fault}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_view_without_room_at_its_gateway_or_its_worker_says_so_and_comes_back() {
    for (small, error) in [(1, "memory"), (0, "view_failed")] {
        let mut cluster = start(0).await;
        for node in 0..2 {
            let mut config = millet::config::Config::default();
            config.node.client_buffer_bytes = if node == small { 1 << 20 } else { 1 << 26 };
            cluster.add_with(|node| node.config(config)).await.unwrap();
        }
        let hero = cluster.get::<HeroService>(1);
        hero.put("scroll".into(), vec!["a".repeat(600_000)]).await.unwrap();
        let (_player, mut sheet) = owner(&cluster, 1).await;
        assert_eq!(soon(sheet.next()).await.unwrap_err().error, error);
        hero.put("scroll".into(), Vec::new()).await.unwrap();
        assert_eq!(soon(sheet.next()).await.unwrap()["bag"]["items"], json!({}));
    }
}
