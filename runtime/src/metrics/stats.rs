//! Counters of one runtime that belong to no grain type; those of a type are in `meter`. Read with
//! `Runtime::stats`; exported by the node.

use std::sync::atomic::{AtomicU64, Ordering};

use millet_core::outcomes::CallOutcomes;

use super::stripe::STRIPES;

/// The counters of one runtime.
#[derive(Default)]
pub struct Counters {
    /// Tells that were refused because too many were on their way to other nodes.
    pub overloaded: Counter,
    /// See [`RuntimeStats::saves`].
    pub saves: Counter,
    /// See [`RuntimeStats::saves_failed`].
    pub saves_failed: Counter,
    /// See [`RuntimeStats::dirty_dropped`].
    pub dirty_dropped: Counter,
    /// See [`RuntimeStats::tells_lost`].
    pub tells_lost: Counter,
    /// See [`RuntimeStats::spawns_refused`].
    pub spawns_refused: Counter,
    /// See [`RuntimeStats::work_dropped`].
    pub work_dropped: Counter,
    /// See [`RuntimeStats::turns_stopped`].
    pub turns_stopped: Counter,
    /// See [`RuntimeStats::calls_abandoned`].
    pub calls_abandoned: Counter,
    /// See [`RuntimeStats::declined`].
    pub declined: Counter,
    /// See [`RuntimeStats::shed`].
    pub shed: Counter,
    /// See [`RuntimeStats::migrated_in`].
    pub migrated_in: Counter,
    /// See [`RuntimeStats::images_lost`].
    pub images_lost: Counter,
    /// See [`RuntimeStats::rebalance_planned`].
    pub rebalance_planned: Counter,
    /// The calls of references, except those that a grain on this node has answered.
    pub outcomes: [CallOutcomes; STRIPES],
}

impl Counters {
    /// The figures so far; those of the grain types are still to be added.
    pub fn read(&self) -> RuntimeStats {
        RuntimeStats {
            overloaded: self.overloaded.get(),
            tells_overloaded: self.overloaded.get(),
            saves: self.saves.get(),
            saves_failed: self.saves_failed.get(),
            dirty_dropped: self.dirty_dropped.get(),
            tells_lost: self.tells_lost.get(),
            spawns_refused: self.spawns_refused.get(),
            work_dropped: self.work_dropped.get(),
            turns_stopped: self.turns_stopped.get(),
            calls_abandoned: self.calls_abandoned.get(),
            declined: self.declined.get(),
            shed: self.shed.get(),
            migrated_in: self.migrated_in.get(),
            images_lost: self.images_lost.get(),
            rebalance_planned: self.rebalance_planned.get(),
            ..RuntimeStats::default()
        }
    }
}

/// A number that only rises.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Raises it by `n`.
    #[inline]
    pub fn add(&self, n: u64) {
        self.0.fetch_add(n, Ordering::Relaxed);
    }
    /// The count so far.
    #[inline]
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// What a runtime has done since it started.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct RuntimeStats {
    /// Activations alive now.
    pub activations: u64,
    /// Grains in quarantine now.
    pub quarantined: u64,
    /// Bytes of the messages that wait now, in mailboxes or on their way to other nodes.
    pub mailbox_bytes: u64,
    /// Calls that wait for a later answer now.
    pub waits: u64,
    /// How many turns have started.
    pub turns: u64,
    /// Outputs (replies, calls, saves) that did not leave because their activation's lease had ended.
    pub fenced_outputs: u64,
    /// Calls whose deadline passed before their turn started.
    pub expired: u64,
    /// Calls refused by a full mailbox, and tells as in `tells_overloaded`.
    pub overloaded: u64,
    /// Tells refused because too many were on their way to other nodes.
    pub tells_overloaded: u64,
    /// Turns that panicked.
    pub panics: u64,
    /// Activations that succeeded.
    pub activated: u64,
    /// Activations that failed.
    pub activations_failed: u64,
    /// Saves the stores have answered.
    pub saves: u64,
    /// Saves that failed or whose outcome is unknown.
    pub saves_failed: u64,
    /// Changed states that were dropped unsaved because their lease had ended (R28).
    pub dirty_dropped: u64,
    /// Accepted tells that were lost with their activation (R29).
    pub tells_lost: u64,
    /// Spawned work refused because too much of one activation was under way.
    pub spawns_refused: u64,
    /// Spawned work and waits whose continuations never ran (W3).
    pub work_dropped: u64,
    /// Turns that were stopped at their limit, or by an operator's force (W12).
    pub turns_stopped: u64,
    /// Queued calls that did not start, because their callers had gone (W14).
    pub calls_abandoned: u64,
    /// Deadlines that were cut to their type's maximum (W5).
    pub deadlines_cut: u64,
    /// Activations refused because the node was full.
    pub declined: u64,
    /// Idle activations that were ended early to make room.
    pub shed: u64,
    /// Grains that have arrived with their memory.
    pub migrated_in: u64,
    /// Migrating grains whose image was not sent or not used.
    pub images_lost: u64,
    /// Moves that rebalancing has planned, those of dry runs included.
    pub rebalance_planned: u64,
}
