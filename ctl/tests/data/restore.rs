//! `milletctl history restore` of several grains, and of changes with receipts, against real nodes.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use millet::{NodeBuilder, prelude::*};
use millet_testkit::{until_async, until_ok};

use super::commands::{LIMIT, Realm};

pub struct Purse {
    gold: Persistent<i64>,
}

impl Grain for Purse {
    type Service = PurseService;
    fn options() -> GrainOptions {
        GrainOptions::default().history(Duration::from_secs(3600))
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { gold: c.state("gold") }
    }
    millet::states!(gold);
}

#[millet::grain(name = "game.Purse", key = int)]
impl Purse {
    #[transaction]
    async fn add(&mut self, _: &Ctx<Self>, gold: i64) -> i64 {
        *self.gold += gold;
        *self.gold
    }

    #[transaction]
    async fn give(&mut self, ctx: &Ctx<Self>, to: u64) -> Result<(), PlatformError> {
        *self.gold -= 10;
        Ok(ctx.get::<PurseService>(to).add(10).await.map(drop)?)
    }

    #[once]
    async fn redeem(&mut self, _: &Ctx<Self>) {
        *self.gold += 500;
    }

    async fn pledge(&mut self, ctx: &Ctx<Self>, to: u64) -> Result<(), PlatformError> {
        *self.gold -= 1;
        ctx.send_after::<PurseService>(to, Duration::from_secs(3600)).add(1)
    }

    async fn gold(&self, _: &Ctx<Self>) -> i64 {
        *self.gold
    }
}

/// A time after all changes so far, and before all later ones.
async fn mark() -> u128 {
    let now = || SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_millis();
    let at_ms = now();
    until_async("the clock goes on", async || now() > at_ms, LIMIT).await;
    at_ms
}

#[tokio::test(flavor = "multi_thread")]
async fn h5_a_set_goes_back_with_whole_transactions_and_receipts_have_their_own_flag() {
    let mut realm = Realm::new();
    for _ in 0..2 {
        realm.add_with("", NodeBuilder::grain::<Purse>).await;
    }
    until_ok("the store has tables", async || realm.nodes[1].stored::<PurseService>().erase(1).await, LIMIT)
        .await;
    let purse = |key: u64| realm.nodes[1].get::<PurseService>(key);
    let gold =
        async || [purse(1).gold().await, purse(2).gold().await, purse(3).gold().await].map(Result::unwrap);
    purse(1).give(2).await.unwrap();
    let at_ms = mark().await;
    let restore = async |keys: &[u64], flags: &str, exit: i32, says: &str| {
        let grains = String::from_iter(keys.iter().map(|key| format!("game.Purse/{key} ")));
        realm.run(&format!("history restore {grains}--at {at_ms}{flags}"), exit, says).await;
    };
    // Purse 2 ends as it was, and has passed coins on.
    purse(1).give(2).await.unwrap();
    purse(2).give(3).await.unwrap();
    restore(&[1, 2], "", 1, "game.Purse/2 shares a change with game.Purse/3").await;
    restore(&[1], " --despite-receipts", 1, "--one-sided").await;
    restore(&[1, 2, 3], " --if-change 2", 2, "one grain").await;
    restore(&[1, 2, 3], " --dry-run", 0, "nothing was done").await;
    assert_eq!(gold().await, [-20, 10, 10]);
    // This is what an interruption leaves.
    restore(&[1], " --one-sided", 0, "done").await;
    for _ in 0..2 {
        restore(&[1, 2, 3], "", 0, "3 grains: done").await;
        assert_eq!(gold().await, [-10, 10, 0]);
    }
    purse(5).give(6).await.unwrap();
    restore(&[5, 6], "", 0, "2 grains: done").await;
    realm.run("history restore game.Purse/6 --before 2", 1, "was restored with game.Purse/5").await;

    purse(1).give(2).await.unwrap();
    purse(3).redeem().await.unwrap();
    restore(&[1, 2, 3], "", 1, "--despite-receipts").await;
    assert_eq!(gold().await, [-20, 20, 500]);
    restore(&[1, 2, 3], " --despite-receipts -o json", 0, r#""game.Purse/3""#).await;
    assert_eq!(gold().await, [-10, 10, 0]);
    purse(4).redeem().await.unwrap();
    restore(&[4], "", 1, "--despite-receipts").await;
    restore(&[4], " --despite-receipts", 0, "1 grain: done").await;
    assert_eq!(purse(4).gold().await, Ok(0));

    purse(1).pledge(2).await.unwrap();
    restore(&[1, 2, 3], " --despite-receipts", 1, "a message with game.Purse/2").await;
    restore(&[1, 2, 3], " --one-sided", 0, "3 grains: done").await;
    assert_eq!(gold().await, [-10, 10, 0]);
    realm.stop(0).await;
}
