//! Deploys a pair under a paused clock, and compares the grains with what their callers were told.
//!
//! The first node of the new build is strict, so it compares the manifests and makes a dry run before it joins. Its
//! sample has eight grains, which is more than are stored by then.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use millet::{
    StartError,
    core::{Method, MethodId, RequestId, store::RowRange},
    testing::{Cluster, grain_id, json, pass},
};
use rand::{RngExt as _, SeedableRng as _, rngs::Xoshiro256PlusPlus};
use serde_json::Value;

use super::{
    build::{Build, HOUR, Interface},
    changes::Pair,
    forms::{Loot, Stored},
    tills::{
        self, Seen,
        usual::{TillService, till},
    },
};

/// Each new node gets so many new grains, which are activated on it.
const GRAINS: usize = 3;
/// For a call, also during a failover.
const DEADLINE: Duration = Duration::from_secs(30);
/// For the messages that are under way.
const DELIVERY: Duration = Duration::from_secs(2);

pub enum Outcome {
    /// With the report.
    Refused(String),
    /// With what went wrong in the deploy.
    Passed(Result<(), String>),
}

pub fn run(pair: &Pair) -> Outcome {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    runtime.block_on(Box::pin(async {
        let cluster = Cluster::start_seeded(pair.seed, 0, |node| node).await.unwrap();
        let random = Xoshiro256PlusPlus::seed_from_u64(!pair.seed);
        let mut game = Game { pair, cluster, random, players: Vec::new(), receipts: Vec::new() };
        game.add_node(&pair.old, false).await.unwrap();
        game.play(0, GRAINS).await.expect("the old build alone keeps its promises");
        game.cluster.skip(2 * HOUR).await;
        match game.add_node(&pair.new, true).await {
            Ok(_) => Outcome::Passed(game.roll_out_and_back().await),
            Err(StartError::Incompatible(why)) => Outcome::Refused(why),
            Err(other) => panic!("{other}"),
        }
    }))
}

struct Game<'a> {
    pair: &'a Pair,
    cluster: Cluster,
    random: Xoshiro256PlusPlus,
    /// By the key of their grain.
    players: Vec<Player>,
    /// The requests that a `#[once]` method has answered.
    receipts: Vec<Receipt>,
}

/// What one grain must have.
#[derive(Default)]
struct Player {
    loot: Loot,
    coins: i64,
    visits: u32,
    /// The keys of its history's rows.
    history: BTreeSet<Vec<u8>>,
}

#[derive(Clone, Copy)]
struct Receipt {
    number: u64,
    key: usize,
    gift: u8,
}

impl Game<'_> {
    async fn add_node(&mut self, build: &Build, is_strict: bool) -> Result<usize, StartError> {
        self.cluster.add_with(|node| tills::describe(node, build).strict_deploys(is_strict)).await
    }

    async fn roll_out_and_back(&mut self) -> Result<(), String> {
        let during = |stage: &'static str| move |what: String| format!("{stage}, {what}");
        self.play(1, GRAINS).await.map_err(during("in the rollout"))?;
        self.cluster.leave(0).await;
        self.play(1, 0).await.map_err(during("after the rollout"))?;
        self.cluster.skip(2 * HOUR).await;

        self.add_node(&self.pair.old, false).await.unwrap();
        self.play(2, GRAINS).await.map_err(during("in the rollback"))?;
        if self.pair.crashes {
            self.cluster.crash(1);
            pass(DEADLINE / 2).await;
        } else {
            self.cluster.leave(1).await;
        }
        self.play(2, 0).await.map_err(during("after the rollback"))?;
        // No restore is run here, so the declarations stand for its outcome.
        match (self.pair.old.visits.is_never_restored, self.pair.new.visits.is_never_restored) {
            (true, false) => Err("a restore would put back a state that must never go back".into()),
            _ => Ok(()),
        }
    }

    /// Adds players, repeats all answered requests, and lets every player make new ones through this node.
    async fn play(&mut self, node: usize, newcomers: usize) -> Result<(), String> {
        for _ in 0..newcomers {
            let loot = self.draw_loot();
            let Seen { loot, visits, .. } = self.look(node, self.players.len(), Some(loot)).await?;
            self.players.push(Player { loot, visits, ..Player::default() });
        }
        for receipt in &self.receipts {
            self.redeem(node, *receipt).await?;
        }
        let mut hosts = Vec::new();
        for key in 0..self.players.len() {
            hosts.push(self.compare(node, key).await?);
        }
        for (key, is_new) in hosts.into_iter().enumerate() {
            self.trade(node, key, if is_new { &self.pair.new } else { &self.pair.old }).await?;
        }
        pass(DELIVERY).await;
        for key in 0..self.players.len() {
            self.compare(node, key).await?;
            self.compare_history(key).await?;
        }
        Ok(())
    }

    fn draw_loot(&mut self) -> Loot {
        let kinds = if self.pair.has_repeats {
            ["red", "red", "Red", "blue"]
        } else {
            ["red", "green", "Gray", "blue"]
        };
        let potions = kinds[..self.random.random_range(3..=4)].iter().map(|name| name.to_string()).collect();
        Loot {
            coins: self.random.random_range(1..u32::MAX),
            gems: self.random.random_range(1..1000),
            potions,
        }
    }

    /// One receipt, one gift by a call and one by a send. `host` is the build that has the player's grain.
    async fn trade(&mut self, node: usize, key: usize, host: &Build) -> Result<(), String> {
        let receipt =
            Receipt { number: self.random.random(), key, gift: self.random.random_range(1..=u8::MAX) };
        self.redeem(node, receipt).await?;
        self.players[key].coins += i64::from(receipt.gift);
        self.receipts.extend((host.interface != Interface::WithoutOnce).then_some(receipt));

        for method in ["give", "post"] {
            let to = (key + self.random.random_range(1..self.players.len())) % self.players.len();
            let gift = self.random.random_range(1..=u8::MAX);
            let mut args = json!({ "to": to, "gift": gift });
            if method == "give" {
                // Only a program that has had transactions relies on their rollback.
                let is_atomic = self.pair.old.interface != Interface::WithoutTransaction;
                args["regrets"] = (is_atomic && self.random.random_bool(0.4)).into();
            }
            if self.call(node, key, method, &args).await.is_ok() {
                self.players[key].coins -= i64::from(gift);
                self.players[to].coins += i64::from(gift);
            }
        }
        Ok(())
    }

    /// Returns whether the new build has the grain.
    async fn compare(&mut self, node: usize, key: usize) -> Result<bool, String> {
        let (mut seen, player) = (self.look(node, key, None).await?, &mut self.players[key]);
        if !seen.is_new && matches!(self.pair.old.stored, Stored::NoGems) {
            // That build cannot show them.
            seen.loot.gems = player.loot.gems;
        }
        player.visits += 1;
        if seen.loot != player.loot {
            Err(format!("grain {key} has {:?} instead of {:?}", seen.loot, player.loot))
        } else if seen.coins != player.coins {
            Err(format!("grain {key} has {} coins instead of {}", seen.coins, player.coins))
        } else if seen.visits != player.visits {
            Err(format!("grain {key} has {} visits instead of {}", seen.visits, player.visits))
        } else if self.pair.old.visits.is_secret && !seen.hides_visits {
            Err(format!("grain {key} shows its secret"))
        } else {
            Ok(seen.is_new)
        }
    }

    /// The old build keeps its history for longer than the run takes.
    async fn compare_history(&mut self, key: usize) -> Result<(), String> {
        if self.pair.old.options.history.is_none() {
            return Ok(());
        }
        let grain = grain_id::<TillService>(key as u64);
        let page = self.cluster.store().rows(RowRange::all(&grain, "millet.history")).await.unwrap();
        let rows = BTreeSet::from_iter(page.rows.items.iter().map(|(key, _)| key.to_vec()));
        let before = std::mem::replace(&mut self.players[key].history, rows.clone());
        match before.difference(&rows).count() {
            0 if rows.len() > before.len() => Ok(()),
            0 => Err(format!("the changes of grain {key} are not in its history")),
            lost => Err(format!("grain {key} has lost {lost} entries of its history")),
        }
    }

    async fn look(&self, node: usize, key: usize, loot: Option<Loot>) -> Result<Seen, String> {
        let json = self.call(node, key, "look", &json!({ "loot": loot })).await?;
        Ok(serde_json::from_str(&json).unwrap())
    }

    async fn call(&self, node: usize, key: usize, method: &str, args: &Value) -> Result<String, String> {
        let (caller, key, args) = (self.cluster.node(node).json(), key.to_string(), args.to_string());
        let answer = caller.call("pairs.Till", &key, method, &args, DEADLINE).await;
        answer.map_err(|error| format!("{method} of grain {key} fails: {error:?}"))
    }

    /// A repeat has the same request id and the same arguments.
    async fn redeem(&self, node: usize, Receipt { number, key, gift }: Receipt) -> Result<(), String> {
        let args = till::RedeemArgs { receipt: format!("r{number}"), order: format!("o{number}"), gift };
        let args = <till::Redeem as Method>::encode_args(&args).unwrap();
        let to = (grain_id::<TillService>(key as u64), MethodId::of("redeem"));
        let caller = self.cluster.node(node).runtime().detached();
        let answer = caller.call_as(RequestId(number.into()), to, args, Arc::default(), DEADLINE).await;
        answer.map(drop).map_err(|error| format!("redeem of grain {key} fails: {error:?}"))
    }
}
