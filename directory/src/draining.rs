//! Lets the turns of a revoked shard end before the shard closes (G3c).
//!
//! A closing shard starts no activation. If one of its turns called another of its grains, the call would wait for the
//! next owner, and the next owner for that turn. So a revoked shard first drains, and stays open meanwhile:
//!
//! - Every node holds new calls to it back ([`holds`]). A call passes if a grain of any revoked shard waits for it.
//! - The owner ends the shard's activations in rounds, because the calls that pass start new ones.
//! - After a round that finds none, the shard book learns of the revoke, and closes the shard.
//!
//! Calls that are held back must not wait for a long turn, or for spawned work. The owner of such a shard refuses the revoke
//! before the first round, and the leader asks again later (W3).
//!
//! To the book this is a row that arrives late, so no safety rests on it.

use std::{collections::btree_map::Entry, sync::Arc, time::Duration};

use millet_core::{BootTime, Frame, Grant, hash, limits, model::ShardState};

use crate::{
    directory::Directory,
    shards::{ShardBook, ShardEffect, ShardKey, Stage},
    view::View,
};

/// No round begins after this time, or beyond this number. Older builds hold no calls back, so rounds could go on for ever.
const ROUNDS_WITHIN: Duration = Duration::from_secs(1);
const ROUNDS: usize = 32;

/// Whether a call to a revoked shard must wait for its next owner. `callers` are the grains that wait for the call.
#[cold]
pub(crate) fn holds(view: &View, callers: &[Frame]) -> bool {
    !callers.iter().any(|Frame { grain, .. }| {
        let shard =
            view.shard_count(&grain.ty).map(|count| hash::shard_of(hash::grain_hash(grain), count.max(1)));
        shard.is_some_and(|shard| matches!(view.shard(&grain.ty, shard), ShardState::Revoking { .. }))
    })
}

impl Directory {
    /// Passes a shard's row to the book. If the row revokes an open shard, a task does that after the drain.
    pub(crate) fn feed_shard(
        &self,
        book: &mut ShardBook,
        key: &ShardKey,
        row: ShardState,
    ) -> Vec<ShardEffect> {
        if let ShardState::Revoking { grant, .. } = row
            && book.stage(key) == Some((Stage::Open, grant))
            && let Some(me) = self.me.upgrade()
        {
            let is_new = match self.draining.lock().entry((key.clone(), grant)) {
                Entry::Vacant(entry) => {
                    entry.insert(self.deps.clock.boottime());
                    true
                }
                Entry::Occupied(_) => false,
            };
            if is_new {
                self.spawn("directory-drain-shard", me.drain_shard(key.clone(), grant));
            }
            return Vec::new();
        }
        book.row(key, row)
    }

    /// By when the activations of a closing shard must have ended. Its drain has used a part of that time.
    pub(crate) fn take_close_deadline(&self, key: &ShardKey, grant: Grant) -> BootTime {
        let began = self.draining.lock().remove(&(key.clone(), grant));
        began.unwrap_or_else(|| self.deps.clock.boottime()).after(limits::REVOKE_BOUND)
    }

    async fn drain_shard(self: Arc<Self>, key: ShardKey, grant: Grant) {
        let began = self.deps.clock.boottime();
        if let Some(residents) = self.residents()
            && residents.keeps_shard(&key.0, key.1, grant).await
        {
            return self.end_drain(key, grant, true);
        }
        let rounds_began = self.deps.clock.boottime();
        for _ in 0..ROUNDS {
            let is_open = self.shards.read().stage(&key) == Some((Stage::Open, grant));
            let Some(residents) = self.residents().filter(|_| is_open) else { break };
            let goes_on =
                residents.drain_shard(&key.0, key.1, grant, began.after(limits::REVOKE_BOUND)).await;
            if !goes_on || self.deps.clock.boottime().since(rounds_began) >= ROUNDS_WITHIN {
                break;
            }
        }
        self.end_drain(key, grant, false);
    }

    /// Tells the book of the revoke. If the shard is `kept`, it reopens in the same step, and the ack says "refused".
    fn end_drain(&self, key: ShardKey, grant: Grant, is_kept: bool) {
        let effects = {
            let mut book = self.shards.write();
            let (row, close) =
                (self.view().shard(&key.0, key.1), ShardEffect::Close { key: key.clone(), grant });
            let mut effects = book.row(&key, row);
            if is_kept && effects.contains(&close) {
                effects = book.closed(&key, grant, false, row);
            }
            if !effects.contains(&close) {
                self.draining.lock().remove(&(key, grant));
            }
            effects
        };
        self.perform_shards(effects);
    }
}
