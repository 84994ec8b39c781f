//! Errands, which are the stored tasks of the workload (G15): what callers order, what steps do, and what is read at the end.

use serde::{Deserialize, Serialize};

/// One task, on a grain of its own. Each step posts in a transaction, and has a compensation that does so too.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Errand {
    /// Unique in the run, and the key of its grain.
    pub number: u64,
    /// How many steps it has.
    pub steps: u32,
    /// How long each attempt takes after its transaction.
    pub work_ms: u64,
    /// The sleep after its second step.
    pub sleep_ms: u64,
    /// The first attempt of each step fails after its transaction.
    pub is_flaky: bool,
    /// It fails after its last step.
    pub fails: bool,
    /// The transaction that starts it is rolled back.
    pub is_rolled_back: bool,
}

/// A step of an errand, or that step's compensation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Stride {
    /// The errand's number.
    pub errand: u64,
    /// From 0.
    pub step: u32,
    /// Whether it is the compensation.
    pub is_undo: bool,
}

/// How an errand has ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Ending {
    /// With a result.
    Done,
    /// With its own error.
    Failed,
    /// By a cancel.
    Cancelled,
}

/// What an errand's grain has stored.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Diary {
    /// Set in the commit of the start.
    pub is_started: bool,
    /// Set in the commit of a cancel that was in time.
    pub is_cancelled: bool,
    /// Each outcome that has reached the grain.
    pub endings: Vec<Ending>,
}

/// One line of a history.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ErrandRecord {
    /// A caller is about to start it.
    Ordered(Errand),
    /// The caller has heard that the errand of this number is started.
    Started(u64),
    /// An attempt begins, with this effect key.
    Attempted(Stride, String),
    /// The diary of the errand of this number, at the end.
    Read(u64, Diary),
    /// All stored transactions of steps, at the end.
    Posted(Vec<Stride>),
    /// Why something could not be read at the end.
    Unread(String),
}
