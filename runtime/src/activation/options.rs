//! What a grain type declares about itself, and the reasons for which an activation ends.

use std::{fmt, time::Duration};

use millet_core::{limits, model::Ownership};
use millet_directory::Placement;

/// How a grain type is owned, placed and bounded.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct GrainOptions {
    /// `Leased` (default): every grain has its own lease. `Sharded`: grains hash onto shards, activation
    /// costs no metadata write; one shard makes a cluster singleton.
    pub ownership: Ownership,
    /// Where grains of a leased type are activated.
    pub placement: Placement,
    /// Messages that wait for one activation; the next is `Overloaded`. Twice as many may be held for
    /// a moment: one batch being run, one gathering.
    pub mailbox: usize,
    /// Without a message for this long an activation ends. `None`: never by itself.
    pub idle_after: Option<Duration>,
}

impl Default for GrainOptions {
    fn default() -> Self {
        Self {
            ownership: Ownership::Leased,
            placement: Placement::PreferLocal,
            mailbox: limits::MAILBOX_MESSAGES,
            idle_after: Some(limits::IDLE_AFTER),
        }
    }
}

impl GrainOptions {
    /// Grains that hash onto `shards` shards (1 to [`limits::SHARDS`]).
    pub fn sharded(shards: u32) -> Self {
        Self { ownership: Ownership::Sharded { shards }, ..Self::default() }
    }

    /// Sets where grains are activated.
    #[must_use]
    pub fn placed(mut self, placement: Placement) -> Self {
        self.placement = placement;
        self
    }

    /// Sets the bound of the mailbox, in messages (at least 1).
    #[must_use]
    pub fn mailbox(mut self, messages: usize) -> Self {
        self.mailbox = messages.max(1);
        self
    }

    /// Sets after how long without a message an activation ends; `None`: never by itself.
    #[must_use]
    pub fn idle_after(mut self, after: impl Into<Option<Duration>>) -> Self {
        self.idle_after = after.into();
        self
    }
}

/// Why an activation ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
#[non_exhaustive]
pub enum EndReason {
    /// Nobody called it for [`GrainOptions::idle_after`].
    Idle,
    /// It asked to ([`crate::Ctx::deactivate_when_idle`]).
    Requested,
    /// The node is leaving.
    Drain,
    /// Its shard moves to another node.
    ShardMoved,
    /// An operator asked for it.
    Operator,
    /// An operator moves it to another node.
    Migrated,
    /// The grain's code panicked.
    Panicked,
    /// Its `activate` failed, or its state could not be loaded.
    ActivateFailed,
    /// A save failed or has an unknown outcome (R3): memory and store may differ.
    SaveFailed,
    /// Its session is dead (R4).
    SessionEnded,
    /// Another activation holds the grain under a higher grant (R30).
    Outranked,
}

impl EndReason {
    /// Whether `deactivate` runs and states are saved.
    pub fn is_orderly(self) -> bool {
        match self {
            Self::Idle
            | Self::Requested
            | Self::Drain
            | Self::ShardMoved
            | Self::Operator
            | Self::Migrated => true,
            Self::Panicked
            | Self::ActivateFailed
            | Self::SaveFailed
            | Self::SessionEnded
            | Self::Outranked => false,
        }
    }

    /// Whether this node may no longer run the grain, so that waiting calls go elsewhere. After a migration they wait for
    /// the next activation instead, whose claim learns where the grain is.
    pub(crate) fn loses_claim(self) -> bool {
        match self {
            Self::Drain | Self::ShardMoved | Self::SessionEnded | Self::Outranked => true,
            Self::Idle
            | Self::Requested
            | Self::Operator
            | Self::Migrated
            | Self::Panicked
            | Self::ActivateFailed
            | Self::SaveFailed => false,
        }
    }
}

impl fmt::Display for EndReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Idle => "idle",
            Self::Requested => "requested",
            Self::Drain => "the node is leaving",
            Self::ShardMoved => "its shard moves",
            Self::Operator => "an operator asked for it",
            Self::Migrated => "it moves to another node",
            Self::Panicked => "panicked",
            Self::ActivateFailed => "activation failed",
            Self::SaveFailed => "a save failed",
            Self::SessionEnded => "its session ended",
            Self::Outranked => "another activation holds a higher grant",
        })
    }
}
