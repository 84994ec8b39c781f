//! What this crate needs of an activation and of its grain. The runtime implements both.

use std::{sync::Arc, time::Duration};

use crate::fields::{Owner, field::Visitor};
use bytes::Bytes;
use millet_core::{
    BoxFuture, Envelope, ErrorKind, MethodId, Outcome,
    marks::{Fingerprint, Marks},
};

use crate::Node;

/// An activation. Until it has lent its grain once, it may have no lease and no token.
pub trait Resident: Owner {
    /// Its node.
    fn node(&self) -> &Arc<Node>;
    /// The options of its type.
    fn settings(&self) -> Settings;
    /// The name and marks of a method, if this build has it.
    fn method(&self, id: MethodId) -> Option<(&'static str, Marks)>;
    /// Reads the arguments of a `#[once]` method.
    fn fingerprint(&self, method: MethodId, args: Bytes) -> Result<Fingerprint, ErrorKind>;
    /// Has [`Active::serve`](crate::Active::serve) called once, ahead of the mailbox, unless the activation ends first.
    fn lend(self: Arc<Self>);
    /// Memory and store may differ. The activation saves nothing more, and ends.
    fn end(self: Arc<Self>, why: &ErrorKind);
}

/// A grain between two plain turns. Nothing else runs on it.
pub trait Lent: Send {
    /// Shows its states and tables.
    fn visit(&mut self, see: Visitor<'_>);
    /// Runs a method after the entry check. It saves nothing, and the outcome has not passed the exit check.
    fn run(&mut self, call: Envelope, cause: Cause) -> BoxFuture<'_, Outcome>;
    /// Shows the node's hooks a request that has this stored answer. They may refuse it.
    fn replay(&mut self, call: &Envelope, cause: Cause, stored: Outcome) -> Outcome;
    /// Waits for commits that are under way, and saves write-behind states.
    fn flush(&mut self) -> BoxFuture<'_, Result<(), ErrorKind>>;
    /// Whether a turn has panicked or a save has failed, so that the activation ends after this loan.
    fn is_broken(&self) -> bool;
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

/// The options of a grain type that concern its commits.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// How many calls may wait for the grain.
    pub waiting_calls: usize,
    /// How long the answer to a request with an id is kept.
    pub requests_kept: Duration,
    /// How often a message's turn may fail before the message is parked.
    pub message_tries: u32,
}
