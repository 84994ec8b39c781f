//! Sends (G9): stored one-way calls that take effect exactly once.
//!
//! A grain that saves its state and then calls another can crash between the two. A send closes that gap as a transactional
//! outbox does: the message is a row in the sender's own commit. Both grains share a store, so the row goes straight into
//! the receiver's inbox, and no relay is needed. The receiver deletes it in the commit that stores its effect. A message's
//! turn may run more than once, but only one run is committed.
//!
//! For example, a shop sends `deliver` to a player:
//!
//! 1. [`Active::send`] adds the message to the shop's turn, whose commit inserts it.
//! 2. The shop's node wakes the player (`node/waking.rs`). If that wake is lost, a [sweep](crate::sweeps) finds the inbox.
//!    A player on the same node is woken directly, and reads its inbox without asking a quorum.
//! 3. `driver.rs` fences earlier readers of the inbox, and starts a *pass*. `search.rs` reads the messages that are due.
//! 4. `work.rs` picks the next one, by `rules/plan.rs`. After a node has died, `counting.rs` first stores that it is tried.
//! 5. `batch.rs` runs `deliver`, and stages its changes with the message's removal. Consecutive messages share commits.
//!
//! Invariants:
//!
//! - A message is removed in the commit that stores its effect (T10).
//! - Messages of one sender to one receiver run in order, unless they have a time. Every pass reads from the inbox's start,
//!   because a cursor would skip a row whose commit was slow (T10).
//! - A turn that fails is rolled back and retried with backoff. It blocks only its own sender's later messages. After its
//!   last try the message is *parked*: it becomes a dead letter, which an operator retries or drops (`orders.rs`, T12).
//! - An outage or a full inbox delays a message, and uses none of its tries (T16). A try that times out gives the next
//!   more time. Once that is a minute, timeouts use tries.

mod batch;
mod counting;
mod driver;
mod orders;
mod search;
mod work;

use millet_core::{
    ErrorKind, GrainId, limits,
    store::{Budget, Outgoing},
};

use crate::{Active, Commits};
pub use crate::{
    message::{Message, Parked, Parts, Unread},
    node::waking::HORIZON,
    wire::{Order, Verb},
};

/// One message, with its context. It leaves room for the reason of a parked one.
const MESSAGE_BYTES: usize = 1024 * 1024;
/// The messages of one turn. Its commit also has room for the one that it takes.
const TURN_MESSAGES: usize = 4000;

impl Active {
    /// Adds a message to the commit of the turn that runs.
    ///
    /// # Errors
    /// `TooLarge` for the message or the turn's messages together. `BadArgument` if they are too many, or the receiver can
    /// have no inbox. `Overloaded` while that is known to be full.
    pub fn send(&self, to: GrainId, due_ms: u64, message: &Message) -> Result<(), ErrorKind> {
        let (node, body, bad) = (self.node(), message.encode(), |why| ErrorKind::BadArgument { why });
        node.store().map_err(bad)?;
        if let Some(pool) = [&to.ty, &message.from.ty].into_iter().find(|ty| node.owners.is_pool(ty)) {
            return Err(bad(format!(
                "the workers of {pool} store nothing, so they have no sends; use a call or a tell"
            )));
        }
        if to != message.from {
            node.check_room(&to, Budget::of(due_ms))?;
        }
        let (sent, bytes) = &mut self.state().sent;
        for (what, bytes, limit) in [
            ("a message", body.len(), MESSAGE_BYTES),
            ("a turn's sends", *bytes + body.len(), limits::STATE_BYTES),
        ] {
            if bytes > limit {
                return Err(ErrorKind::TooLarge { what: format!("{what} of {bytes} bytes"), limit });
            }
        }
        if sent.len() >= TURN_MESSAGES {
            return Err(bad(format!(
                "a turn may make {TURN_MESSAGES} sends; spread them over several turns"
            )));
        }
        *bytes += body.len();
        sent.push(Outgoing { to, due_ms, body });
        Ok(())
    }
}

impl Commits {
    /// Drops the sends of the turn that runs.
    pub fn drop_sent(&self) {
        self.state().sent = Default::default();
    }

    /// Whether the turn that runs has sent anything.
    pub fn has_sent(&self) -> bool {
        !self.state().sent.0.is_empty()
    }
}
