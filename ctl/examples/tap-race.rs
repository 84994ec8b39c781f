//! The server of `milletctl new game`, built with the workspace's dependencies. `tests/clients/check` plays the
//! templates' clients against it, so that the gate compiles no project of its own.

#[path = "../templates/game/src/grains.rs"]
mod grains;

use std::process::ExitCode;

use grains::{Login, Profile, Race};
use millet::all::*;

/// The game sends no events, which the test of the test player needs.
#[derive(Grain)]
pub struct Echo;

#[millet::grain(name = "test.Echo")]
impl Echo {
    /// Sends the text back as an event of this name.
    #[client]
    async fn push(&self, ctx: &Ctx<Self>, event: String, text: String) -> CallResult<()> {
        ctx.user(ctx.key().to_string()).push_json(&event, &format!("{text:?}")).await?;
        Ok(())
    }

    /// Sends the text back as a confirmed push.
    #[client]
    async fn write(&mut self, ctx: &Ctx<Self>, text: String) -> CallResult<()> {
        ctx.user(ctx.key().to_string()).push_confirmed(ctx, &Letter { text })?;
        Ok(())
    }
}

#[millet::event(name = "letter")]
#[derive(serde::Serialize, serde::Deserialize)]
struct Letter {
    text: String,
}

fn main() -> ExitCode {
    Node::builder()
        .confirmed_pushes()
        .grain::<Echo>()
        .grain::<Login>()
        .grain::<Profile>()
        .grain::<Race>()
        .main()
}
