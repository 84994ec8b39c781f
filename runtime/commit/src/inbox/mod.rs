//! Sends (G9). The sender's commit adds a message to the receiver's inbox, and its node wakes the receiver. The receiver's
//! `driver` makes passes over the inbox. `search` finds the `work` of one, and `counting` counts its tries after a death.
//! `batch` runs messages, and removes each in the commit that stores its effect. `orders` are an operator's.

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
    message::{Message, OnDrop, Parked},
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
