//! The grain `kit.Presence/USER` passes the start and end of sessions on to `kit.Friends`, so that no login needs that.
//!
//! A session stores the names of its `joined` and `left` methods, and the user's next login waits for minutes if their
//! type has no host. So every kit hosts this type: as [`Relay`] with friends, and as [`Standby`] without.

use std::time::Duration;

use millet::all::*;

use super::list::{Friends, friends};

/// The longest that a login or a logout waits for `kit.Friends`. After that a stored message brings it up to date.
const MAX_WAIT: Duration = Duration::from_secs(1);
/// Few, because games without friends have them too. A cluster fixes the number at its first start.
const SHARDS: u32 = 16;
/// It has no state, and two calls in a session.
const IDLE: Duration = Duration::from_secs(5);

#[derive(Grain)]
#[grain(options = GrainOptions::sharded(SHARDS).idle_after(IDLE))]
pub struct Relay;

#[millet::grain(name = "kit.Presence", key = text)]
impl Relay {
    #[client(joined)]
    async fn joined(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        let answer = ctx.get_with_deadline::<Friends>(ctx.key(), MAX_WAIT).joined().await;
        answer.or_else(|_| ctx.send::<Friends>(ctx.key()).catch_up())
    }

    #[client(left)]
    async fn left(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        let answer = ctx.get_with_deadline::<Friends>(ctx.key(), MAX_WAIT).left().await;
        answer.or_else(|_| ctx.send::<Friends>(ctx.key()).catch_up())
    }
}

/// Its methods have no marks, so only the sessions that a build with friends has begun call them.
/// They use tells, because a message would stay stored while no node has friends.
#[derive(Grain)]
#[grain(options = GrainOptions::sharded(SHARDS).idle_after(IDLE))]
pub struct Standby;

#[millet::grain(name = "kit.Presence", key = text)]
impl Standby {
    async fn joined(&mut self, ctx: &Ctx<Self>) {
        pass_on(ctx);
    }

    async fn left(&mut self, ctx: &Ctx<Self>) {
        pass_on(ctx);
    }
}

/// An error would make Millet retry the call, while the login waits.
fn pass_on(ctx: &Ctx<Standby>) {
    if let Err(error) = ctx.get::<Friends>(ctx.key()).tell::<friends::CatchUp>(friends::CatchUpArgs {}) {
        tracing::warn!(user = ctx.text_key(), %error, "a user's online status is not updated");
    }
}
