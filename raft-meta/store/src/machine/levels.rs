//! Feature levels (R24). A command may be written only once all members run a build that reads it.

/// Changes of members need this feature level: a build that does not know them stops (R24).
pub const MEMBERS_LEVEL: u32 = 2;

/// From this feature level on, the log records the point of no return and the outcome of a change of members.
pub const OUTCOMES_LEVEL: u32 = 3;

/// From this feature level on, shards can be pinned and nodes labelled. Earlier builds stop at these commands (R24).
pub const PINS_LEVEL: u32 = 5;

/// From this feature level on a member can stand by, and a change that no group has yet can be given up at any time.
/// Every member then refuses a step whose group has other members than its coordinator saw.
pub const STANDBY_LEVEL: u32 = 6;

/// From this feature level on, the log of the `state` group may hold commits (G8).
pub const COMMIT_LEVEL: u32 = 7;

/// From this feature level on, the timed messages of an inbox have their own budget.
pub const BUDGETS_LEVEL: u32 = 8;

/// From this feature level on, a type's number of shards can change while its hosts run (D6).
pub const RESHARD_LEVEL: u32 = 9;

/// From this feature level on, a commit of several grains may have `limits::TRANSACTION_PARTS` parts.
pub const WIDE_COMMIT_LEVEL: u32 = 9;

/// From this feature level on, a member on redb keeps no snapshot file of the `state` group (S5).
pub const CHECKPOINT_LEVEL: u32 = 10;

/// From this feature level on, the log of the `state` group may hold patches of large states.
pub const PATCH_LEVEL: u32 = 10;

/// From this feature level on, the `state` group may have indexes (G16). A cluster moves to it with its first index, so
/// that one without indexes can still be rolled back.
pub const INDEX_LEVEL: u32 = 11;

/// The feature level that a cluster of this build reaches by itself.
pub const FEATURE_LEVEL: u32 = CHECKPOINT_LEVEL;

/// The highest feature level this build can apply. A member that meets a higher one stops (R24).
pub const HIGHEST_LEVEL: u32 = INDEX_LEVEL;
