//! The store's figures, for a node to export.

use millet_core::store::MovePhase;

/// What a store has done since it was made.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Stats {
    /// Whether the database can be used now, for writes too.
    pub is_up: bool,
    /// The phase that was seen last.
    pub phase: MovePhase,
    /// The connections in the pool now.
    pub connections: u64,
    /// Statements that were sent over them.
    pub statements: u64,
    /// Opens, loads and commits. Many share a statement.
    pub operations: u64,
    /// Operations that were sent again alone, after a lock or an error had stopped their statement.
    pub repeats: u64,
    /// Statements that failed or could not be sent.
    pub failures: u64,
    /// Those of them that may have taken effect.
    pub unknown_outcomes: u64,
    /// How often all activations had to end.
    pub resets: u64,
    /// How often the database was found to lack acknowledged writes.
    pub losses: u64,
}
