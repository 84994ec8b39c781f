//! Pushes from a back office: the interface `millet.Push` on the port `api` (docs/clients/back-office.md).
//!
//! One request may reach 100,000 users. Its caller may retry it, and a node may crash halfway, but no user may get the
//! event twice. So each push is a grain, `millet.PushJob`, whose key is the caller's idempotency key. It works through its
//! receivers in paced batches of at most 100, and records its intent first: one commit claims a batch, and the next step
//! delivers it.
//!
//! Invariants:
//!
//! - A retry with the same key and arguments sends nothing more. The same key with other arguments is refused.
//! - A plain push is delivered at most once. If an activation finds a batch that another one has claimed, its outcome is
//!   unknown. Such a delivery is retried only for a confirmed push, which the outbox deduplicates.
//! - Each step's commit has the send of the next step, so the job goes on after a crash (G9).
//! - Each receiver is in exactly one count of [`Progress`].
//!
//! For example, a plain push to 250 users has three batches. If its node crashes while it delivers the second, the next
//! activation counts those 100 as `unknown`, and delivers the last 50.
//!
//! - `api`: the pool that callers reach. `request`: validates what they ask for; pure.
//! - `job`: the grain of one push. `plan`: its decisions; pure. `progress`: what callers see.
//! - `delivery`: one attempt for one user or room.

mod api;
mod delivery;
mod job;
mod plan;
mod progress;
mod request;

pub use api::{
    PushRef, PushService,
    push::{Cancel, CancelArgs, Pause, PauseArgs, Resume, ResumeArgs, Send, SendArgs, Status, StatusArgs},
};
use millet_core::{ErrorKind, PlatformError};
use millet_runtime::RuntimeBuilder;
pub use progress::{Problem, Progress, State};
pub use request::Audience;

/// Makes a node host pushes. They need users, rooms and reminders.
pub fn install(builder: RuntimeBuilder) -> RuntimeBuilder {
    builder.grain::<api::Push>().grain::<job::Job>()
}

fn bad(why: impl Into<String>) -> PlatformError {
    ErrorKind::BadArgument { why: why.into() }.into()
}
