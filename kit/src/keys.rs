//! The keys of the kit's grains, and how those are spread over nodes.

use millet::prelude::*;

use crate::error::{Code, KitError, check_size};

/// The gateway's limit for a user's id.
const USER_BYTES: usize = 255;
/// So many nodes can share one type. A cluster fixes the number at its first start, so it must never change.
const SHARDS: u32 = 64;

/// A sharded grain needs no lease of its own, so reading a key that has no data stores nothing.
pub(crate) fn sharded() -> GrainOptions {
    GrainOptions::sharded(SHARDS)
}

pub(crate) fn user_key(user: &str) -> Result<Key, KitError> {
    check_size("the bytes of a user's id", user.len(), 1..=USER_BYTES)?;
    Key::text(user).map_err(|error| Code::Invalid.error(error.to_string()))
}

/// The user whose client has caused this turn.
pub(crate) fn calling_user(ctx: &Ctx<impl Grain>) -> Result<&str, KitError> {
    ctx.client().user().ok_or_else(|| Code::Forbidden.error("only a user who is logged in can call this"))
}
