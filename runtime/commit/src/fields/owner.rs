//! An activation as the holder of its grain's lease, which is all that loads and direct saves need. It is used through
//! `dyn`, so that they are compiled once for all grain types.

use std::{sync::Arc, time::Duration};

use millet_core::{
    BootTime, BoxFuture, ErrorKind, GrainId, ShardId,
    store::{Token, Version, Write},
};

/// An activation that has its lease.
pub trait Owner: Send + Sync {
    /// Its grain.
    fn grain(&self) -> GrainId;
    /// Its fencing token.
    fn token(&self) -> Token;
    /// Its shard, if the type is sharded.
    fn shard(&self) -> Option<ShardId>;
    /// The node's clock.
    fn now(&self) -> BootTime;
    /// Whether its lease has ended.
    fn has_ended(&self) -> bool;
    /// The exit check (R12), without waiting.
    fn may_write_now(&self) -> bool;
    /// The exit check. It waits beyond any deadline: an activation whose frozen session is renewed must lose nothing (R4).
    fn may_write(&self) -> BoxFuture<'_, bool>;
    /// Waits for the commits that its fields already count as stored, if there are any.
    fn staged_commits(&self) -> Option<BoxFuture<'static, Result<(), ErrorKind>>> {
        None
    }
    /// Counts saved states.
    fn count_saves(&self, count: u64);
    /// A write may still arrive. The activation ends, and the next one opens its states (R3).
    fn mark_write_in_doubt(&self);
    /// A save has failed, so the activation ends.
    fn fail(&self, why: &ErrorKind);
    /// The store has another version than memory. The activation saves nothing more, and starts no further turn.
    fn end_stale(self: Arc<Self>, why: &str);
}

impl dyn Owner + '_ {
    /// Names a state of `grain`, which is its own.
    pub fn write<'a>(&self, grain: &'a GrainId, slot: &'a str, version: Version) -> Write<'a> {
        Write { grain, slot, shard: self.shard(), token: self.token(), version }
    }

    /// Pauses before another try. False, at once, if that would be too late.
    pub async fn pause(&self, pause: Duration, until: BootTime) -> bool {
        let is_in_time = self.now().after(pause) < until;
        if is_in_time {
            tokio::time::sleep(pause).await;
        }
        is_in_time
    }
}
