//! Generated programs in which a type is renamed, and renamed back, with the real `milletctl` on real nodes.
//!
//! A seed draws what the grains do under each name, and what is sent to them while they wait for their data. Sends and
//! reminders fall due before, during and after the move. In the end each coin is there once. `MILLET_RENAMES=0..8` runs
//! other seeds.

use std::{collections::BTreeMap, time::Duration};

use futures::future::join_all;
use millet::{all::*, reminders::Schedule};
use millet_testkit::{until_async, until_ok};
use rand::{RngExt as _, SeedableRng as _, rngs::Xoshiro256PlusPlus};
use serde::{Deserialize, Serialize};

use super::commands::{LIMIT, Realm};

const GRAINS: u64 = 6;
const STEPS: usize = 24;
/// A grain without data, which can therefore send while the others wait.
const SENDER: u64 = u64::MAX;

/// How a coin comes to its grain. Each coin has a number of its own.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Step {
    State,
    Row,
    PagedRow,
    Receipt,
    Send { after_ms: u64 },
    Reminder { after_ms: u64 },
}

macro_rules! purse {
    ($module:ident, $name:tt, $former:tt) => {
        pub mod $module {
            use super::*;

            #[derive(Grain)]
            #[grain(options = GrainOptions::default().renamed_from($former))]
            pub struct Purse {
                #[state("coins")]
                coins: Persistent<Vec<u64>>,
                #[state("rows")]
                rows: Table<u64, u64>,
                #[state("pages")]
                pages: PagedTable<u64, u64>,
            }

            #[millet::grain(name = $name, key = int)]
            impl Purse {
                async fn take(
                    &mut self,
                    ctx: &Ctx<Self>,
                    step: Step,
                    key: u64,
                    coin: u64,
                ) -> Result<(), PlatformError> {
                    match step {
                        Step::State | Step::Receipt => self.coins.push(coin),
                        Step::Row => _ = self.rows.insert(coin, coin),
                        Step::PagedRow => _ = self.pages.insert(coin, coin).await?,
                        Step::Send { after_ms } => {
                            ctx.send_after::<PurseService>(key, Duration::from_millis(after_ms)).add(coin)?;
                        }
                        Step::Reminder { after_ms } => {
                            let (args, when) = (purse::RedeemArgs { coin }, Duration::from_millis(after_ms));
                            ctx.remind::<purse::Redeem>(&coin.to_string(), args, Schedule::after(when))
                                .await?;
                        }
                    }
                    Ok(())
                }

                async fn add(&mut self, coin: u64) {
                    self.coins.push(coin);
                }

                #[once(coin)]
                async fn redeem(&mut self, coin: u64) {
                    self.coins.push(coin);
                }

                async fn all(&self) -> Result<Vec<u64>, PlatformError> {
                    let paged = self.pages.range(.., 1000).await?.into_iter().map(|(coin, _)| coin);
                    let rows = self.rows.iter().map(|(coin, _)| *coin).chain(paged);
                    let mut coins = Vec::from_iter(self.coins.iter().copied().chain(rows));
                    coins.sort_unstable();
                    Ok(coins)
                }
            }
        }
    };
}

purse!(clan, "drawn.Clan", "drawn.Guild");
purse!(guild, "drawn.Guild", "drawn.Clan");

/// Calls the grain under the name that is in service.
macro_rules! call {
    ($game:expr, $key:expr, $($call:tt)*) => {
        match $game.is_guild {
            true => $game.realm.nodes[1].get::<guild::PurseService>($key).$($call)*.await,
            false => $game.realm.nodes[1].get::<clan::PurseService>($key).$($call)*.await,
        }
    };
}

struct Game {
    realm: Realm,
    random: Xoshiro256PlusPlus,
    is_guild: bool,
    /// The coins that each grain must get.
    coins: BTreeMap<u64, Vec<u64>>,
    receipts: Vec<(u64, u64)>,
}

impl Game {
    fn draw_coin(&mut self) -> (u64, u64) {
        let (key, coin) = (self.random.random_range(0..GRAINS), self.coins.values().flatten().count() as u64);
        self.coins.entry(key).or_default().push(coin);
        (key, coin)
    }

    async fn play(&mut self) {
        for _ in 0..STEPS {
            let ((key, coin), after_ms) = (self.draw_coin(), self.random.random_range(0..6000));
            let steps = [
                Step::State,
                Step::Row,
                Step::PagedRow,
                Step::Send { after_ms },
                Step::Reminder { after_ms },
            ];
            let step = steps.get(self.random.random_range(0..=steps.len())).unwrap_or(&Step::Receipt);
            if let Step::Receipt = step {
                self.receipts.push((key, coin));
                call!(self, key, redeem(coin)).expect("an answer");
            } else {
                call!(self, key, take(*step, key, coin)).expect("an answer");
            }
        }
    }

    async fn rename(&mut self) {
        self.realm.stop(1).await;
        self.is_guild = !self.is_guild;
        let (names, hosts): (_, fn(NodeBuilder) -> NodeBuilder) = match self.is_guild {
            true => ("drawn.Clan drawn.Guild", NodeBuilder::grain::<guild::Purse>),
            false => ("drawn.Guild drawn.Clan", NodeBuilder::grain::<clan::Purse>),
        };
        self.realm.add_with("", hosts).await;
        until_ok("the new name serves", async || call!(self, SENDER, all()), LIMIT).await;
        for _ in 0..STEPS / 4 {
            let ((key, coin), after_ms) = (self.draw_coin(), self.random.random_range(0..2) * 1500);
            call!(self, SENDER, take(Step::Send { after_ms }, key, coin)).expect("an answer");
        }
        // No message here makes a call, so none can be run again.
        let host = self.realm.nodes[1].addresses().admin.expect("listens");
        let via = u8::from(self.is_guild);
        self.realm
            .run(&format!("data rename {names} --via {via} --rerun-calls --admin {host}"), 0, "moved")
            .await;
        for (key, coin) in &self.receipts {
            call!(self, *key, redeem(*coin)).expect("the stored answer");
        }
    }
}

async fn run(seed: u64) {
    let mut realm = Realm::new();
    realm.add("").await;
    realm.add_with("", NodeBuilder::grain::<clan::Purse>).await;
    let erase = async || realm.nodes[1].stored::<clan::PurseService>().erase(1).await;
    until_ok("the store has tables", erase, LIMIT).await;
    let (random, coins, receipts) = (Xoshiro256PlusPlus::seed_from_u64(seed), BTreeMap::new(), Vec::new());
    let mut game = Game { realm, random, is_guild: false, coins, receipts };
    for _ in 0..2 {
        game.play().await;
        game.rename().await;
    }
    for (key, coins) in &game.coins {
        let has_all =
            async || call!(game, *key, all()).is_ok_and(|all| coins.iter().all(|coin| all.contains(coin)));
        until_async(&format!("seed {seed}: grain {key} has {coins:?}"), has_all, LIMIT).await;
    }
    for (key, coins) in &game.coins {
        assert_eq!(call!(game, *key, all()).as_ref(), Ok(coins), "seed {seed}");
    }
    game.realm.stop(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn d4_generated_programs_keep_every_coin_through_a_rename_and_back() {
    let seeds = std::env::var("MILLET_RENAMES").unwrap_or("0..1".into());
    let (from, to) = seeds.split_once("..").expect("a range of seeds, such as 0..8");
    join_all((from.parse().expect("a seed")..to.parse().expect("a seed")).map(run)).await;
}
