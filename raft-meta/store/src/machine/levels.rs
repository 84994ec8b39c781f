//! Feature levels (R24): what members may write once all of them run a build that reads it.

/// Changes of members need this feature level: a build that does not know them stops (R24).
pub const MEMBERS_LEVEL: u32 = 2;

/// From this feature level on the log says from where a change can only be completed, and what came of it.
pub const OUTCOMES_LEVEL: u32 = 3;

/// From this feature level on shards can be pinned and nodes labelled: earlier builds do not know the commands,
/// and stop (R24).
pub const PINS_LEVEL: u32 = 5;

/// From this feature level on a member can stand by, and a change that no group has yet can be given up at any time.
/// Every member then refuses a step whose group has other members than its coordinator saw.
pub const STANDBY_LEVEL: u32 = 6;

/// The highest feature level this build can apply. A member that meets a higher one stops (R24).
pub const FEATURE_LEVEL: u32 = STANDBY_LEVEL;
