//! Which messages of an inbox run, wait or are parked (T10, T12). Pure.
//!
//! A pass takes one page. Before it takes any but the first, it reads the inbox from the start again: a slow commit may
//! have added a message there, which its sender's next one must not overtake.

use std::collections::{BTreeMap, BTreeSet};

use millet_core::{GrainId, error::beginning, sabotage, store::MessageId, wait::Backoff};

use super::millis;

/// After a failed try. Eight tries take half a minute, which outlasts a failover.
const BACKOFF: Backoff = Backoff::from_millis(250, 30_000);
/// So long a message waits for a build that has its method.
const METHOD_PATIENCE_MS: u64 = 60 * 60 * 1000;
/// Between two looks at such a message.
const METHOD_PAUSE_MS: u64 = 10_000;
/// Of an error's text.
const WHY_BYTES: usize = 1024;

/// The messages of one inbox that have failed.
#[derive(Clone, PartialEq, Eq, Hash, Default, Debug)]
pub struct Failures(BTreeMap<MessageId, Failure>);

#[derive(Clone, PartialEq, Eq, Hash, Default, Debug)]
struct Failure {
    count: u32,
    next_ms: u64,
    /// When this node first lacked its method.
    unknown_since_ms: Option<u64>,
    /// Set when it is to be parked.
    last_error: Option<String>,
}

/// One walk through a page, in its order.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Pass {
    failures: Failures,
    tries: u32,
    now_ms: u64,
    /// Senders with a message that stays.
    blocked: BTreeSet<GrainId>,
    next_ms: Option<u64>,
}

/// What becomes of a message in this pass.
#[derive(PartialEq, Eq, Debug)]
pub enum Step {
    /// It runs, and may share a commit.
    Run,
    /// It runs with a commit of its own, so that a refusal of that commit is its own.
    RunAlone,
    /// It stays.
    Skip,
    /// It is parked, for this reason.
    Park(String),
}

impl Failures {
    /// Forgets the messages that a page which begins at `start` shows to be gone.
    pub fn keep_to(&mut self, start: MessageId, page: &[MessageId], has_more: bool) {
        self.0.retain(|id, _| {
            *id < start || (has_more && Some(id) > page.last()) || page.binary_search(id).is_ok()
        });
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Pass {
    /// A pass in which a message may have failed `tries` times. `blocked` are the senders of the messages before its page.
    pub fn new(failures: Failures, blocked: BTreeSet<GrainId>, tries: u32, now_ms: u64) -> Self {
        sabotage!(T10Start, let blocked = BTreeSet::new());
        Self { failures, tries, now_ms, blocked, next_ms: None }
    }

    /// The step for the next message.
    pub fn step(&mut self, id: MessageId, from: &GrainId) -> Step {
        if id.due_ms > self.now_ms {
            self.look_again(id.due_ms);
            return Step::Skip;
        }
        match self.failures.0.get(&id) {
            _ if self.blocked.contains(from) => Step::Skip,
            None => Step::Run,
            Some(Failure { last_error: Some(why), .. }) => Step::Park(why.clone()),
            Some(failure) if failure.next_ms <= self.now_ms => Step::RunAlone,
            Some(failure) => {
                self.block(from, failure.next_ms);
                Step::Skip
            }
        }
    }

    /// The message's turn or its own commit has failed.
    pub fn failed(&mut self, id: MessageId, from: &GrainId, why: &str, now_ms: u64) {
        let tries = self.tries;
        sabotage!(T12Park, let tries = u32::MAX);
        let failure = self.failures.0.entry(id).or_default();
        failure.next_ms = now_ms + millis(BACKOFF.after(failure.count));
        failure.count = failure.count.saturating_add(1);
        if failure.count >= tries {
            (failure.next_ms, failure.last_error) = (now_ms, Some(beginning(why, WHY_BYTES).to_owned()));
        }
        let next_ms = failure.next_ms;
        self.block(from, next_ms);
    }

    /// A commit that the message shared with others was refused.
    pub fn suspect(&mut self, id: MessageId) {
        self.failures.0.entry(id).or_default();
    }

    /// The message has left the inbox.
    pub fn taken(&mut self, id: MessageId) {
        self.failures.0.remove(&id);
    }

    /// This build lacks the message's method. Returns whether the message still waits for another build.
    pub fn waits_for_method(&mut self, id: MessageId, from: &GrainId) -> bool {
        let since_ms = *self.failures.0.entry(id).or_default().unknown_since_ms.get_or_insert(self.now_ms);
        let waits = self.now_ms.saturating_sub(since_ms) < METHOD_PATIENCE_MS;
        if waits {
            self.block(from, self.now_ms + METHOD_PAUSE_MS);
        }
        waits
    }

    /// What the next pass begins with, and when a message that has stayed needs one.
    pub fn end(self) -> (Failures, Option<u64>) {
        (self.failures, self.next_ms)
    }

    fn block(&mut self, sender: &GrainId, until_ms: u64) {
        self.look_again(until_ms);
        sabotage!(T10Order, return);
        self.blocked.insert(sender.clone());
    }

    fn look_again(&mut self, at_ms: u64) {
        self.next_ms = Some(self.next_ms.map_or(at_ms, |next_ms| next_ms.min(at_ms)));
    }
}
