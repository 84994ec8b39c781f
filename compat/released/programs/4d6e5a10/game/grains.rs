//! The game: players log in, join a race and tap. The first to reach the goal wins the round.

use std::collections::BTreeMap;

use millet::all::*;
use serde::{Deserialize, Serialize};

/// Taps that win a round.
pub const GOAL: u32 = 10;
/// Players who can score in one round.
const SEATS: usize = 16;

#[derive(Grain)]
pub struct Login;

#[millet::grain(name = "game.Login")]
impl Login {
    /// Believes any name. Check a password or a token here before you deploy.
    #[client(open)]
    async fn enter(&self, ctx: &Ctx<Self>, name: String) -> CallResult<()> {
        if !(1..=24).contains(&name.chars().count()) {
            return Err("a name has 1 to 24 characters".into());
        }
        Ok(ctx.client().login(name).await?)
    }
}

/// One for each user, whose name is its key.
#[derive(Grain)]
pub struct Profile {
    #[state("wins")]
    wins: Persistent<u32>,
}

#[millet::grain(name = "game.Profile")]
impl Profile {
    /// Only this user can watch it.
    #[view]
    async fn wins(&self) -> u32 {
        *self.wins
    }

    /// It has no `#[client]`, so no player can call it.
    async fn add_win(&mut self) {
        *self.wins += 1;
    }
}

/// What the players of a race see.
#[derive(Serialize, Deserialize)]
pub struct Board {
    goal: u32,
    taps: BTreeMap<String, u32>,
    last_winner: Option<String>,
}

/// A match. Each key is a race of its own.
#[derive(Grain)]
pub struct Race {
    #[state("taps")]
    taps: Persistent<BTreeMap<String, u32>>,
    #[state("last_winner")]
    last_winner: Persistent<Option<String>>,
}

#[millet::grain(name = "game.Race")]
impl Race {
    /// Lets the caller watch the board.
    #[client(any)]
    async fn join(&self, ctx: &Ctx<Self>) -> CallResult<()> {
        let user = ctx.client().user().ok_or("log in first")?;
        ctx.room(format!("race:{}", ctx.key())).join(user).await?;
        Ok(())
    }

    /// A tap that the client retries after a crash counts once.
    #[client(any)]
    #[once]
    async fn tap(&mut self, ctx: &Ctx<Self>) -> CallResult<()> {
        let user = ctx.client().user().ok_or("log in first")?;
        if self.taps.len() >= SEATS && !self.taps.contains_key(user) {
            return Err("this round is full".into());
        }
        let taps = self.taps.entry(user.to_owned()).or_default();
        *taps += 1;
        if *taps >= GOAL {
            // The message is saved together with the new round, and arrives exactly once.
            ctx.send::<Profile>(user).add_win()?;
            *self.last_winner = Some(user.to_owned());
            *self.taps = BTreeMap::new();
        }
        Ok(())
    }

    /// All who have joined see each change.
    #[view(room = "race:{key}")]
    async fn board(&self) -> Board {
        Board { goal: GOAL, taps: self.taps.clone(), last_winner: self.last_winner.clone() }
    }
}
