//! What operators are told of one grain, and how they choose grains.

use std::time::Duration;

use millet_core::{GrainId, GrainType, Grant, SessionId, ShardId};

/// Selects grains. The default selects all active ones.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct GrainFilter {
    /// Of this type only.
    pub ty: Option<GrainType>,
    /// Not called for at least this long, and idle.
    pub idle: Duration,
    /// At least this many messages wait.
    pub mailbox: usize,
    /// The current turn, start or end has lasted at least this long.
    pub running: Duration,
    /// Selects grains in quarantine instead of active ones.
    pub quarantined: bool,
}

impl GrainFilter {
    /// Whether every activation of the selected types passes.
    pub(crate) fn is_open(&self) -> bool {
        self.idle.is_zero() && self.mailbox == 0 && self.running.is_zero()
    }
}

/// The phase of a grain, as operators see it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum GrainPhase {
    /// Acquiring the lease.
    Claiming,
    /// Being made: states are loaded, `activate` runs.
    Loading,
    /// Active, with no turn running and no message waiting.
    Idle,
    /// A turn runs, or messages wait for theirs.
    Running,
    /// The activation is ending.
    Draining,
    /// Not active, and not to be activated for a while: it panicked too often.
    Quarantined,
}

impl GrainPhase {
    /// The phase's name in lower case, as lists show it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Claiming => "claiming",
            Self::Loading => "loading",
            Self::Idle => "idle",
            Self::Running => "running",
            Self::Draining => "draining",
            Self::Quarantined => "quarantined",
        }
    }
}

/// What a grain does at the moment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Running {
    /// The method's name, or another step such as `(being activated)`.
    pub what: &'static str,
    /// For how long; of shared turns, the one that began last.
    pub lasts: Duration,
}

/// One grain in a list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GrainRow {
    /// The grain's type and key.
    pub grain: GrainId,
    /// The phase that the grain is in.
    pub phase: GrainPhase,
    /// How many messages wait in its mailbox.
    pub mailbox: usize,
    /// What it does; `None`: nothing, or it is between two turns.
    pub running: Option<Running>,
    /// How long nobody has called it; zero unless it is idle.
    pub idle: Duration,
    /// The session it runs under. This and the next three fields are `None` until it has its lease.
    pub session: Option<SessionId>,
    /// The grant it runs under.
    pub grant: Option<Grant>,
    /// Which activation of this process it is.
    pub activation: Option<u32>,
    /// Its shard, for sharded types.
    pub shard: Option<ShardId>,
    /// How long the quarantine still lasts.
    pub quarantined: Option<Duration>,
}

/// A failure of a grain.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GrainFailure {
    /// How long ago the failure happened.
    pub ago: Duration,
    /// The method or step that failed.
    pub method: &'static str,
    /// The text of the failure.
    pub what: String,
}

/// Everything that is known here of one grain.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct GrainReport {
    /// `None`: neither active nor in quarantine here.
    pub row: Option<GrainRow>,
    /// Its states as JSON, by name.
    pub states: Vec<(String, String)>,
    /// Its last failures here, the newest first.
    pub failures: Vec<GrainFailure>,
    /// Why a part is missing.
    pub notes: Vec<String>,
}
