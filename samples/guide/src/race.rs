//! A realtime match: runners move in each tick, and a hidden card makes one faster. The winner is counted once.

use std::{collections::BTreeMap, time::Duration};

use millet::{all::*, clients::Parts};
use serde::{Deserialize, Serialize};

/// The time from one step of the game to the next.
pub const TICK: Duration = Duration::from_millis(50);
/// After this time the leader wins, so a race that nobody watches ends too.
pub const TIME_LIMIT: Duration = Duration::from_secs(30);
/// The position that ends the race.
pub const GOAL: u64 = 100;

/// One player's part of a race.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Runner {
    position: u64,
    boost: u64,
    cards: Vec<u64>,
}

/// One match.
#[derive(Grain)]
#[grain(activate = Self::resume)]
pub struct Race {
    #[state("runners", write_behind(Duration::from_secs(1)))]
    runners: Persistent<BTreeMap<String, Runner>>,
    #[state("winner")]
    winner: Persistent<Option<String>>,
    inputs: BTreeMap<String, u64>,
}

impl Race {
    async fn resume(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        let timer = ctx.method_timer::<race::Tick>("tick", race::TickArgs {}, TICK, Some(TICK));
        timer.map(drop).map_err(|e| e.to_string())
    }
}

#[millet::grain(name = "guide.Race", key = text)]
impl Race {
    /// Deals three cards to each user. A second call changes nothing.
    async fn start(&mut self, ctx: &Ctx<Self>, users: Vec<String>) -> CallResult<()> {
        if !self.runners.is_empty() {
            return Ok(());
        }
        // With a send, the turn's commit also stores the write-behind state, so no crash deals again.
        ctx.send_after::<Race>(ctx.key(), TIME_LIMIT).finish()?;
        for user in users {
            let cards = (0..3).map(|_| 1 + ctx.random_u64() % 3).collect();
            self.runners.insert(user, Runner { cards, ..Runner::default() });
        }
        Ok(self.resume(ctx).await?)
    }

    /// Lets a player of this race watch it.
    #[client(any)]
    async fn join(&self, ctx: &Ctx<Self>) -> CallResult<()> {
        let user = ctx.client().user().filter(|user| self.runners.contains_key(*user));
        let user = user.ok_or("you are not in this race")?;
        ctx.room(format!("race:{}", ctx.text_key())).join(user).await?;
        Ok(())
    }

    /// Plays a card in the next tick.
    #[client(any)]
    async fn play(&mut self, ctx: &Ctx<Self>, card: u64) -> Result<(), String> {
        let user = ctx.client().user().unwrap_or_default();
        if !self.runners.get(user).is_some_and(|runner| runner.cards.contains(&card)) {
            return Err("you do not hold this card".into());
        }
        self.inputs.insert(user.to_owned(), card);
        Ok(())
    }

    /// Applies the inputs, and moves the runners.
    async fn tick(&mut self, ctx: &Ctx<Self>) -> CallResult<()> {
        if self.runners.is_empty() || self.winner.is_some() {
            if let Some(timer) = ctx.find_timer("tick") {
                timer.cancel();
            }
            return Ok(());
        }
        for (user, runner) in self.runners.iter_mut() {
            let input = self.inputs.remove(user);
            if let Some(slot) = runner.cards.iter().position(|card| Some(*card) == input) {
                runner.boost = runner.cards.remove(slot);
            }
            runner.position += 1 + runner.boost;
        }
        if self.runners.values().any(|runner| runner.position >= GOAL) {
            self.finish(ctx).await?;
        }
        Ok(())
    }

    /// Shows all runners, and each player's cards to that player alone.
    #[view(room = "race:{key}")]
    async fn track(&self, ctx: &Ctx<Self>) -> Parts<Runner> {
        let mut parts = Parts::new(ctx);
        for (user, runner) in self.runners.iter() {
            parts.show_all(user, &Runner { cards: Vec::new(), ..*runner });
            parts.show_to([user], user, runner);
        }
        parts
    }

    /// Shows the winner, once that is stored.
    #[view(room = "race:{key}")]
    async fn result(&self) -> Option<String> {
        self.winner.clone()
    }

    /// Lets the leader win, unless the race has a winner. In a tie, the last user id wins.
    async fn finish(&mut self, ctx: &Ctx<Self>) -> CallResult<()> {
        let leader = self.runners.iter().max_by_key(|(_, runner)| runner.position);
        if let Some((user, _)) = leader.filter(|_| self.winner.is_none()) {
            ctx.send::<Career>(user).add_win()?;
            *self.winner = Some(user.clone());
        }
        Ok(())
    }
}

/// What a user has won in all races.
#[derive(Grain)]
pub struct Career {
    #[state("wins")]
    wins: Persistent<u64>,
}

#[millet::grain(name = "guide.Career", key = text)]
impl Career {
    /// Counts a win.
    async fn add_win(&mut self) {
        *self.wins += 1;
    }

    /// Returns the number of wins.
    async fn wins(&self) -> u64 {
        *self.wins
    }
}
