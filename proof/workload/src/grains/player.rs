//! A user's own grain. It stores each of its turns, so the oracle sees their order whatever has crashed.

use millet::prelude::*;
use millet_oracle::history::Turn;

/// The room that all players enter.
pub const HALL: &str = "hall";

/// A user's own grain, which stores each of its turns.
pub struct Player {
    journal: Persistent<Vec<Turn>>,
}

impl Grain for Player {
    type Service = PlayerService;

    // By default it would share the node, and so the faults, of `millet.User`, which calls it first.
    fn options() -> GrainOptions {
        GrainOptions::default().placed(Placement::Hash)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { journal: c.state("journal") }
    }

    millet::states!(journal);
}

#[millet::grain(name = "proof.Player", key = int)]
impl Player {
    /// The user has come.
    #[client(joined)]
    async fn joined(&mut self, ctx: &Ctx<Self>) {
        self.journal.push(Turn::Joined(ctx.client().session().unwrap_or(0)));
    }

    /// The user has gone.
    #[client(left)]
    async fn left(&mut self, ctx: &Ctx<Self>) {
        self.journal.push(Turn::Left(ctx.client().session().unwrap_or(0)));
    }

    /// Notes a call. With `enters`, lets the user into the hall; true if that has worked.
    #[client]
    async fn act(&mut self, ctx: &Ctx<Self>, call: u64, enters: bool) -> bool {
        self.journal.push(Turn::Call(call));
        enters && ctx.room(HALL).join(ctx.key()).await.unwrap_or(false)
    }

    /// The journal. With `wakes`, calls `millet.User` first, as its reminder does within five minutes.
    #[outside]
    async fn read(&self, ctx: &Ctx<Self>, wakes: bool) -> Vec<Turn> {
        if wakes {
            let _is_asked_again = ctx.user(ctx.key()).status().await;
        }
        self.journal.clone()
    }
}
