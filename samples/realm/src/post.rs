//! The post: a hero writes letters to another, who gets each as a confirmed push.

use millet::{confirmed::ConfirmedPush, prelude::*};
use serde::Serialize;

/// One letter.
#[millet::event(name = "letter")]
#[derive(Serialize)]
pub struct Letter {
    number: u64,
}

/// What one hero has written.
pub struct Post {
    last: Persistent<u64>,
}

impl Grain for Post {
    type Service = PostService;

    fn options() -> GrainOptions {
        GrainOptions::sharded(8)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { last: c.state("last") }
    }

    millet::states!(last);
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
