//! Players that are active for one call, so that the worker does the same work at every size; and their audit.

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use anyhow::{Context as _, Result, ensure};
use millet::prelude::*;
use parking_lot::Mutex;
use tokio::task::JoinSet;

use crate::{
    drive::Target,
    sweeps::data::{
        player::{BYTES, Profile},
        rig::wait,
    },
};

/// Concurrent calls of a fill or an audit.
const CALLERS: usize = 256;
/// How often such a call is tried. Both are idempotent.
const TRIES: u32 = 4;
/// An audit reads about so many players besides those that were changed.
const SAMPLE: u64 = 10_000;

/// Loads its profile for every call.
pub struct Visitor {
    profile: Persistent<Profile>,
}

impl Grain for Visitor {
    type Service = VisitorService;

    /// A lease would cost log entries for each activation.
    fn options() -> GrainOptions {
        GrainOptions::sharded(16)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { profile: c.state("profile") }
    }

    millet::states!(profile);
}

#[millet::grain(name = "bench.Visitor", key = int)]
impl Visitor {
    /// Stores a new profile.
    async fn sign_up(&mut self, ctx: &Ctx<Self>, seed: u64) {
        ctx.deactivate_when_idle();
        *self.profile = Profile::new(seed, BYTES);
    }

    /// Adds gold, and answers the sum.
    async fn earn(&mut self, ctx: &Ctx<Self>, gold: u64) -> u64 {
        ctx.deactivate_when_idle();
        self.profile.gold += gold;
        self.profile.gold
    }

    /// The gold, if the rest of the profile is unchanged.
    async fn inspect(&mut self, ctx: &Ctx<Self>, seed: u64) -> Option<u64> {
        ctx.deactivate_when_idle();
        let mut expected = Profile::new(seed, BYTES);
        expected.gold = self.profile.gold;
        (*self.profile == expected).then_some(expected.gold)
    }
}

/// The gold that was sent to a player. A failed call may have been saved or not.
#[derive(Clone, Copy, Default)]
struct Earned {
    sent: u64,
    acknowledged: u64,
}

/// Players by key, and what each has earned.
#[derive(Clone)]
pub struct Visitors {
    node: Arc<Node>,
    earned: Arc<Mutex<BTreeMap<u64, Earned>>>,
}

impl Target for Visitors {
    async fn ask(&self, key: u64, by: u64) -> Result<u64> {
        self.earned.lock().entry(key).or_default().sent += by;
        let gold = self.node.get::<VisitorService>(key).earn(by).await?;
        self.earned.lock().entry(key).or_default().acknowledged += by;
        Ok(gold)
    }
}

impl Visitors {
    /// The players that this node hosts.
    pub fn new(node: Arc<Node>) -> Self {
        Self { node, earned: Arc::default() }
    }

    /// Stores new players.
    pub fn fill(&self, keys: Range<u64>) -> Result<()> {
        let sign_up = |node: Arc<Node>, key: u64| async move {
            node.get::<VisitorService>(key).sign_up(key).await.map_err(anyhow::Error::from)
        };
        self.call_each(keys.collect(), sign_up).map(drop)
    }

    /// Checks the whole profile of each changed player, and of a sample of `0..players`. Returns how many it has read.
    pub fn audit(&self, players: u64) -> Result<usize> {
        let mut earned = self.earned.lock().clone();
        for n in 0..SAMPLE {
            earned.entry(n * players / SAMPLE).or_default();
        }
        let inspect = |node: Arc<Node>, key: u64| async move {
            node.get::<VisitorService>(key).inspect(key).await.map_err(anyhow::Error::from)
        };
        for (key, gold) in self.call_each(earned.keys().copied().collect(), inspect)? {
            let gold = gold.with_context(|| format!("the profile of player {key} is lost or damaged"))?;
            let allowed = earned[&key].acknowledged..=earned[&key].sent;
            ensure!(allowed.contains(&gold), "player {key} holds {gold} gold, and has earned {allowed:?}");
        }
        Ok(earned.len())
    }

    /// Makes a call for each key, and returns the keys with their answers.
    fn call_each<T, F>(
        &self,
        keys: Vec<u64>,
        call: impl Fn(Arc<Node>, u64) -> F + Copy + Send + Sync + 'static,
    ) -> Result<Vec<(u64, T)>>
    where
        T: Send + Sync + 'static,
        F: Future<Output = Result<T>> + Send + 'static,
    {
        let mut callers = JoinSet::new();
        for first in 0..CALLERS {
            let own: Vec<u64> = keys.iter().skip(first).step_by(CALLERS).copied().collect();
            let node = self.node.clone();
            callers.spawn(async move {
                let mut answers = Vec::new();
                for key in own {
                    let mut answer = call(node.clone(), key).await;
                    for _ in 1..TRIES {
                        let Err(error) = &answer else { break };
                        eprintln!("retrying player {key}: {error}");
                        answer = call(node.clone(), key).await;
                    }
                    answers.push((key, answer?));
                }
                anyhow::Ok(answers)
            });
        }
        let mut all = Vec::new();
        while let Some(answers) = wait(callers.join_next()) {
            all.extend(answers??);
        }
        Ok(all)
    }
}
