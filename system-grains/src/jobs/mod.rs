//! Jobs, which call one method on many grains, once each (docs/operate/jobs.md). Only the admin service calls them.
//!
//! A job may run for hours, and must survive crashes without calling a grain twice or leaving one out. It is a grain with a
//! cursor in a list of keys, or in all stored grains of a type. It uses sends, Millet's transactional outbox: one commit has
//! a step's calls, the new cursor, and a timed message to the job itself for the next step (G8, G9).
//!
//! A send has no reply, so the job finds each outcome in the receiver's inbox. A message that is gone counts as a success,
//! and one that is parked as a failure. So does one whose grain does not load, which would otherwise stay under way.
//!
//! Invariants:
//!
//! - Steps are numbered, and only the message with the current number makes a step.
//! - At most [`BATCH`] calls are under way. The pause between steps keeps the job's rate.
//! - A retry runs the parked message again. It sends no second one.
//! - A job stays stored until an operator erases it, so its id never runs twice.
//!
//! For example, at 500 calls a second a step runs every 100 ms. It checks the inboxes of earlier calls, and sends 50 new
//! ones. The job pauses itself when more calls have failed than its [`Pace`] allows.
//!
//! `job` is the grain. `plan` has its counts and decisions, and is pure. `calls` looks for a call in its receiver's inbox.

mod calls;
mod job;
mod plan;

pub use job::{Job, JobRef, JobService, ListPart};
use millet_runtime::RuntimeBuilder;
pub use plan::{BATCH, Call, Change, MAX_RATE, Pace, Progress, State};

/// Makes a node host jobs.
pub fn install(builder: RuntimeBuilder) -> RuntimeBuilder {
    builder.grain::<Job>()
}
