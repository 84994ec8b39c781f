//! Times as the kit stores and shows them: milliseconds since 1970.

use std::time::{Duration, SystemTime};

use millet::all::*;

pub(crate) fn now_ms(ctx: &Ctx<impl Grain>) -> u64 {
    unix_ms(ctx.now())
}

pub(crate) fn unix_ms(time: SystemTime) -> u64 {
    time.duration_since(SystemTime::UNIX_EPOCH).map_or(0, millis)
}

pub(crate) fn millis(time: Duration) -> u64 {
    time.as_millis().try_into().unwrap_or(u64::MAX)
}
