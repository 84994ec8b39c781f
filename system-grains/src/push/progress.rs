//! What a caller sees of a push.

use serde::{Deserialize, Serialize};

/// Whether a push goes on.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum State {
    /// It goes on by itself.
    #[default]
    Running,
    /// It begins no further batch until it is resumed.
    Paused,
    /// It begins no further batch.
    Cancelled,
    /// Every receiver is counted.
    Done,
}

/// How far a push is. Each receiver is in exactly one of the counts behind `total`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Progress {
    /// Whether it goes on.
    pub state: State,
    /// The distinct users. A room counts as one receiver.
    pub total: usize,
    /// Not tried.
    pub waiting: usize,
    /// In the current batch, which a pause or a cancel does not stop.
    pub under_way: usize,
    /// The event is in their stream or, if it is confirmed, in their outbox.
    pub sent: usize,
    /// Users without a session, for whom a plain push was dropped.
    pub away: usize,
    /// They did not get it.
    pub failed: usize,
    /// They got it once or not at all.
    pub unknown: usize,
    /// The first 200 receivers that are counted in `failed` or `unknown`.
    pub problems: Vec<Problem>,
}

/// A receiver that may lack the event.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Problem {
    /// The user's id, or the room's name.
    pub to: String,
    /// It is counted in `unknown`, not in `failed`.
    pub unknown: bool,
    /// The reason, for people.
    pub why: String,
}
