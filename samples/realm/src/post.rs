//! The post: a hero writes letters to another, who gets each as a confirmed push.

use millet::all::*;
use serde::Serialize;

/// One letter.
#[millet::event(name = "letter")]
#[derive(Serialize)]
pub struct Letter {
    number: u64,
}

/// What one hero has written.
#[derive(Grain)]
#[grain(options = GrainOptions::sharded(8))]
pub struct Post {
    #[state("last")]
    last: Persistent<u64>,
}

#[millet::grain(name = "game.Post", key = int)]
impl Post {
    /// Sends a letter, unless its number was used. The number and the push are stored together, so a repeat is safe.
    #[client]
    async fn write(&mut self, ctx: &Ctx<Self>, to: u64, number: u64) -> Result<(), PlatformError> {
        if number > *self.last {
            ctx.user(to).push_confirmed(ctx, &Letter { number })?;
            *self.last = number;
        }
        Ok(())
    }
}
