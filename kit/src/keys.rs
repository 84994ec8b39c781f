//! The keys of the kit's grains, how those are spread over nodes, and what a client can make them keep.

use std::time::Duration;

use millet::all::*;

use crate::error::{Code, KitError, check_size};

/// The gateway's limit for a user's id.
const USER_BYTES: usize = 255;
/// So many nodes can share one type. A cluster fixes the number at its first start, so it must never change.
const SHARDS: u32 = 64;
/// The answers that one user adds to one service in a day: 1,200 to 2,000. Further requests are `Overloaded`.
const ANSWER_BYTES: u64 = 256 << 10;
/// An activation without data lasts so long. At the gateway's default rate, one connection keeps 400 of them.
const EMPTY_LIFETIME: Duration = Duration::from_secs(2);
/// No turn of the kit waits so long, unless a provider or the game's own code hangs.
const TURN_LIMIT: Duration = Duration::from_secs(10 * 60);

/// The options of every type of the kit pass through this.
pub(crate) fn limited(options: GrainOptions) -> GrainOptions {
    options.turn_limit(TURN_LIMIT)
}

/// A sharded grain needs no lease of its own, so reading a key that has no data stores nothing.
pub(crate) fn sharded() -> GrainOptions {
    limited(GrainOptions::sharded(SHARDS)).player_answer_bytes(ANSWER_BYTES)
}

/// For the `activate` of a grain whose key a client can choose: ends the activation soon, unless it has data by then.
pub(crate) fn end_if_empty<G: Grain>(ctx: &Ctx<G>, is_empty: fn(&G) -> bool) {
    ctx.timer(EMPTY_LIFETIME, None, move |grain, ctx| {
        if is_empty(grain) {
            ctx.deactivate_when_idle();
        }
        Box::pin(async {})
    });
}

pub(crate) fn user_key(user: &str) -> Result<Key, KitError> {
    check_size("the bytes of a user's id", user.len(), 1..=USER_BYTES)?;
    Key::text(user).map_err(|error| Code::Invalid.error(error.to_string()))
}

/// The user whose client has caused this turn.
pub(crate) fn calling_user(ctx: &Ctx<impl Grain>) -> Result<&str, KitError> {
    ctx.client().user().ok_or_else(|| Code::Forbidden.error("only a user who is logged in can call this"))
}
