//! The user's grain object, as the runtime lends it to this crate between two plain turns. The runtime implements it.

use std::sync::Arc;

use millet_core::{BoxFuture, Envelope, ErrorKind, Outcome};

use crate::{Try, fields::field::Visitor};

/// A grain between two plain turns. Nothing else runs on it.
pub trait Lent: Send {
    /// Shows its states and tables.
    fn visit(&mut self, see: Visitor<'_>);
    /// Runs a method after the entry check. It saves nothing, and the outcome has not passed the exit check.
    fn run(&mut self, call: Envelope, cause: Cause, running: Option<Arc<Try>>) -> BoxFuture<'_, Finished>;
    /// Shows the node's hooks a request that has this stored answer. They may refuse it.
    fn replay(&mut self, call: &Envelope, cause: Cause, stored: Outcome) -> Outcome;
    /// Saves the changes of write-behind states, if there are any.
    fn flush(&mut self) -> BoxFuture<'_, Result<(), ErrorKind>>;
    /// Whether a call, a timer or other work waits for the grain.
    fn is_wanted(&self) -> bool {
        false
    }
    /// Whether a turn has panicked or a save has failed, so that the activation ends after this loan.
    fn is_broken(&self) -> bool;
}

/// How the method of a lent grain has ended.
pub struct Finished {
    /// What its caller gets.
    pub outcome: Outcome,
    /// Whether that is an error, also if it has the form of a value.
    pub has_failed: bool,
    /// Whether one of its sends was refused.
    pub has_failed_send: bool,
}

impl From<Outcome> for Finished {
    fn from(outcome: Outcome) -> Self {
        Self { has_failed: outcome.is_err(), outcome, has_failed_send: false }
    }
}

/// Why a method of a lent grain runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Cause {
    /// A call of a marked method has come through the mailbox.
    Call,
    /// Another grain has called it in a transaction.
    Joined,
    /// A message of the inbox.
    Message,
}
