//! An activation as this crate sees it: its node, its type's options and its methods. The runtime implements it.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use millet_core::{
    BoxFuture, Envelope, ErrorKind, GrainId, MethodId,
    marks::{Fingerprint, Marks},
};

use super::{Active, queue::CommitQueue};
use crate::{
    Node,
    fields::{
        Owner,
        slots::Slot,
        unique::{Verdict, Wanted},
    },
    history::Terms,
};

/// An activation. Until it has lent its grain once, it may have no lease and no token.
pub trait Resident: Owner {
    /// Its node.
    fn node(&self) -> &Arc<Node>;
    /// The queue of its node.
    fn queue(&self) -> &CommitQueue;
    /// `None` once its node has stopped.
    fn neighbours(&self) -> Option<Arc<dyn Neighbours>>;
    /// The options of its type.
    fn settings(&self) -> Settings;
    /// The name of its node's build. Empty if the program gives none.
    fn build_name(&self) -> &str;
    /// `None` unless its type has history.
    fn history(&self) -> Option<Terms<'_>>;
    /// The states and tables that grains of its type have declared.
    fn slots(&self) -> Vec<Arc<Slot>>;
    /// Reserves a unique key for an operator's write to its grain, or ends that reservation (K4).
    fn reserve(&self, key: Wanted, is_wanted: bool) -> BoxFuture<'static, Verdict>;
    /// The name and marks of a method, if this build has it.
    fn method(&self, id: MethodId) -> Option<(&'static str, Marks)>;
    /// Whether a method that takes `&mut self` declares that it may run twice.
    fn is_idempotent(&self, id: MethodId) -> bool;
    /// Reads a method's arguments, and drops them.
    fn check_arguments(&self, method: MethodId, args: Bytes) -> Result<(), ErrorKind>;
    /// Reads the arguments of a `#[once]` method.
    fn fingerprint(&self, method: MethodId, args: Bytes) -> Result<Fingerprint, ErrorKind>;
    /// Whether it ends in a migration that takes its method timers along.
    fn do_timers_move(&self) -> bool {
        false
    }
    /// Has [`Active::serve`](crate::Active::serve) called once, ahead of the mailbox, unless the activation ends first.
    fn lend(self: Arc<Self>);
    /// A transaction waits for the grain, and may close a cycle of calls.
    fn watch_for_rings(self: Arc<Self>);
    /// Memory and store may differ. The activation saves nothing more, and ends.
    fn end(self: Arc<Self>, why: &ErrorKind);
}

/// The activations of a node. A transaction reaches them without encoding its requests.
pub trait Neighbours: Send + Sync {
    /// The grain's activation, also if it is ending.
    fn find(&self, grain: &GrainId) -> Option<Active>;
    /// The activation that takes this request of a transaction now. With `None` it goes through the directory.
    fn admit(&self, request: &mut Envelope) -> Option<Active>;
}

/// The options of a grain type that concern its commits.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Whether every turn may run on changes that are not stored yet.
    pub is_hot: bool,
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
    /// The type's former name, whose data its grains wait for.
    pub renamed_from: Option<&'static str>,
}
