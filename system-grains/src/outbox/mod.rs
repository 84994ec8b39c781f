//! Confirmed pushes (C3): events that are stored until a client of their user has handled them.
//!
//! A plain push is lost if its user is away or its node crashes. A confirmed push waits in a durable queue, the user's
//! grain `millet.Outbox`. Delivery is at least once: the client pulls, and its next fetch acknowledges what it has
//! handled. Each push has an id by which a client recognizes a duplicate. A connected client gets a hint, without data,
//! when it should fetch.
//!
//! Invariants:
//!
//! - A push leaves the queue only when it is acknowledged or has expired. An acknowledgement is answered after the removal
//!   is stored, and ids never repeat (E19).
//! - The hint leaves before the push's commit, or its retry is in that commit. So no crash leaves a stored push without
//!   a hint (E19). A client also fetches after each login and resume.
//! - The queue is bounded (E18). A push by a call is refused when it is full. A sent push cannot be refused, so it has a
//!   higher bound; beyond that it is dropped. The client is told how many pushes were dropped or have expired.
//!
//! For example, a grain calls `push_confirmed`, which adds a send to its own commit:
//!
//! ```plain
//! add(push)              hints the user's gateways, and stores the push
//! fetch(handled: [])     returns the push with its id
//! fetch(handled: [id])   removes it, and returns nothing
//! ```
//!
//! - `push`: an event with its expiry. `handle`: how grains and programs push one.
//! - `outbox`: the grain. `head`: its bounds and counts; pure. `hint`: tells a connected client to fetch.

mod grain;
mod handle;
mod head;
mod hint;
mod push;

pub use grain::OutboxService;
pub use handle::ConfirmedPush;
pub use head::{OutboxStatus, is_full};
use millet_runtime::RuntimeBuilder;
pub use push::{Confirmed, DEFAULT_EXPIRY, IntoConfirmed};

/// The resource of a node that is built for confirmed pushes.
pub struct Installed;

/// Makes a node host outboxes.
pub fn install(builder: RuntimeBuilder) -> RuntimeBuilder {
    builder.grain::<grain::Outbox>().resource(crate::players::MissedPushes::default())
}
