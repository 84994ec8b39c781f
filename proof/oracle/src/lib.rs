//! The oracle of the proof: one history format for simulation and torture, and the checkers that read it.
//!
//! - `history`, `play`, `bank`, `errands`, `reader`, `writer`: the format, as JSON lines.
//! - `run`: a history put together.
//! - `checks`: one file per family of invariants; `wgl` and
//!   `frontier` search the order of a register's operations.
//! - `verdict`, `report`, `findings`, `timeline`, `failover`, `spread`: the judgement, and how it is shown.
//!
//! Invariants are those of the guarantees page, numbered I1 to I12, and its promises to players C1 to C4 and C7.
//! W1 to W3 are the workload's own, and B1 to B9 the bank's (G9 to G11). I7 (confirmed pushes) is reported as C3.
//! G15a to G15d are those of stored tasks.
//!
//! The crate knows nothing of Millet itself: its types are the history's own.

pub mod bank;
mod checks;
pub mod errands;
mod failover;
mod findings;
mod frontier;
pub mod history;
mod invariant;
mod play;
mod reader;
mod register;
mod report;
mod run;
mod spread;
mod time;
mod timeline;
mod verdict;
pub mod wgl;
mod writer;

use std::io::BufRead;

pub use checks::surroundings::Effects;
pub use findings::{Grade, KEPT, Tally, Violation};
pub use history::{Header, Invariant, Limits, Line};
pub use reader::{HistoryError, LINE_BYTES, Reader};
pub use run::{GrainNo, Lease, Op, Outcome, Run, Settled, Write};
pub use spread::Spread;
pub use verdict::{Outcomes, Verdict, check};
pub use writer::Writer;

/// Reads a history and judges it.
///
/// # Errors
/// A line that cannot be read, or does not fit to those before it.
pub fn check_history(from: impl BufRead) -> Result<Verdict, HistoryError> {
    Run::read(from).map(|run| check(&run))
}
