//! What this crate needs of an activation and of its grain. The runtime implements both.

use std::{sync::Arc, time::Duration};

use crate::fields::{Owner, field::Visitor, slots::Slot};
use bytes::Bytes;
use millet_core::{
    BoxFuture, Envelope, ErrorKind, MethodId, Outcome,
    marks::{Fingerprint, Marks},
};

use crate::{Node, Try, history::Terms};

/// An activation. Until it has lent its grain once, it may have no lease and no token.
pub trait Resident: Owner {
    /// Its node.
    fn node(&self) -> &Arc<Node>;
    /// The options of its type.
    fn settings(&self) -> Settings;
    /// `None` unless its type has history.
    fn history(&self) -> Option<Terms<'_>>;
    /// The states and tables that grains of its type have declared.
    fn slots(&self) -> Vec<Arc<Slot>>;
    /// The name and marks of a method, if this build has it.
    fn method(&self, id: MethodId) -> Option<(&'static str, Marks)>;
    /// Reads the arguments of a `#[once]` method.
    fn fingerprint(&self, method: MethodId, args: Bytes) -> Result<Fingerprint, ErrorKind>;
    /// Has [`Active::serve`](crate::Active::serve) called once, ahead of the mailbox, unless the activation ends first.
    fn lend(self: Arc<Self>);
    /// A transaction waits for the grain, and may close a ring of calls.
    fn watch_for_rings(self: Arc<Self>);
    /// Memory and store may differ. The activation saves nothing more, and ends.
    fn end(self: Arc<Self>, why: &ErrorKind);
}

/// A grain between two plain turns. Nothing else runs on it.
pub trait Lent: Send {
    /// Shows its states and tables.
    fn visit(&mut self, see: Visitor<'_>);
    /// Runs a method after the entry check. It saves nothing, and the outcome has not passed the exit check.
    fn run(&mut self, call: Envelope, cause: Cause, running: Option<Arc<Try>>) -> BoxFuture<'_, Finished>;
    /// Shows the node's hooks a request that has this stored answer. They may refuse it.
    fn replay(&mut self, call: &Envelope, cause: Cause, stored: Outcome) -> Outcome;
    /// Waits for commits that are under way, and saves write-behind states.
    fn flush(&mut self) -> BoxFuture<'_, Result<(), ErrorKind>>;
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

/// The options of a grain type that concern its commits.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// How many calls may wait for the grain.
    pub waiting_calls: usize,
    /// How long the answer to a request with an id is kept.
    pub requests_kept: Duration,
    /// How often a message's turn may fail before the message is parked.
    pub message_tries: u32,
    /// The bytes of answers that one player may add to a grain within `requests_kept`.
    pub player_answer_bytes: u64,
    /// The oldest and the newest version of the interface that this build serves.
    pub versions: (u32, u32),
}
