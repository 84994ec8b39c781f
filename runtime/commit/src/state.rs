//! What this crate keeps for one activation, behind one mutex.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, atomic::AtomicBool},
    task::Waker,
};

use crate::fields::{PagedTable, indexed::Claim, moved_rows::MovedRows};
use millet_core::{
    BootTime, BoxFuture, Chain, Envelope, ErrorKind, GrainId, MethodId, Outcome, RequestId, sabotage,
    store::{MessageId, Outgoing, StoreError, Version, start::Loaded},
};
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, oneshot, watch};

use crate::{
    Cause, Lent,
    history::journal::Journal,
    rules::{
        Attempt,
        deaths::Counts,
        grace::Grace,
        lock::{Access, Lock},
        members::Members,
        queue::Ticket,
    },
};

/// Made when an activation first needs it.
#[derive(Default)]
pub struct Commits {
    state: Mutex<State>,
    /// One of its commits has failed, so the queue takes no further one. Read and written under the queue's lock.
    pub(crate) has_failed: AtomicBool,
    /// A transaction that holds the grain has another call, or an outcome.
    pub(crate) holder_wakeup: Notify,
    /// Held from a read of the inbox until what was taken from it is stored.
    pub(crate) inbox: tokio::sync::Mutex<InboxProgress>,
    /// Shared by the sent transactions that go on beside the passes.
    pub(crate) slow_messages: Arc<tokio::sync::RwLock<()>>,
}

#[derive(Default)]
pub(crate) struct State {
    pub(crate) jobs: VecDeque<Job>,
    /// Calls of marked methods that have left the mailbox and have no answer yet.
    pub(crate) open_calls: usize,
    /// Why the activation takes no more work.
    pub(crate) closed: Option<ErrorKind>,
    /// What the running turn has sent, and its bytes.
    pub(crate) sent: (Vec<Outgoing>, usize),
    /// Of the state `INBOX_SLOT`, once the activation has opened it.
    pub(crate) inbox_version: Option<Version>,
    /// The value of that state.
    pub(crate) deaths: Counts,
    /// The requests and the driver that work on the inbox.
    pub(crate) inbox_users: usize,
    /// While the activation has no grain.
    pub(crate) dormant: Option<Box<Dormant>>,
    /// Of each state that a turn has set to its own value, and of large ones in transactions: its version, and a hash of
    /// its value that can stand for it, or 0.
    values: Vec<(&'static str, (Version, u128))>,
    /// What the transaction that holds the grain does to it if it commits.
    pub(crate) on_commit: Vec<Box<dyn FnOnce() + Send>>,
    /// The unique keys that it has claimed for the grain (K4).
    pub(crate) claims: Vec<Claim>,
    /// `None` until it is opened, and while a `BorrowedGrain` has it.
    pub(crate) requests: Option<Box<Requests>>,
    /// The header of that table, from the activation's start until its first use.
    pub(crate) opened_requests: Option<Box<Loaded>>,
    /// Changes with each exclusive turn, while a view is watched.
    pub(crate) turns: Option<watch::Sender<()>>,
    pub(crate) journal: Option<Arc<Journal>>,
    pub(crate) driver: Driver,
    pub(crate) pipeline: Pipeline,
    pub(crate) lock: Lock<Box<WaitingCall>>,
    pub(crate) grace: Grace,
    /// Methods with `&self` that have sent or set a timer in a transaction. They no longer share the grain.
    pub(crate) writing_readers: Vec<MethodId>,
}

pub(crate) type Job = Box<dyn for<'a> FnOnce(&'a mut dyn Lent) -> BoxFuture<'a, ()> + Send>;

impl Commits {
    /// The activation has ended. What waits for its grain, now or later, gets this error.
    pub fn close(&self, why: &ErrorKind) {
        let mut state = self.state();
        state.closed = Some(why.clone());
        state.turns = None;
        let (jobs, waiter) = ((std::mem::take(&mut state.jobs), state.dormant.take()), state.lock.close());
        drop(state);
        drop(jobs);
        waiter.into_iter().for_each(|waiter| waiter.refuse(why.clone()));
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl State {
    /// Takes the oldest work that waits for the grain. A view's next read waits behind it.
    pub(crate) fn next_job(&mut self) -> Option<Job> {
        sabotage!(C7Lent, return self.jobs.pop_front());
        self.note_turn();
        self.jobs.pop_front()
    }

    pub(crate) fn noted_value(&mut self, name: &str) -> Option<&mut (Version, u128)> {
        self.values.iter_mut().find(|(known, _)| *known == name).map(|(_, noted)| noted)
    }

    /// Returns what was noted of this state before.
    pub(crate) fn note_value(
        &mut self,
        name: &'static str,
        value: (Version, u128),
    ) -> Option<(Version, u128)> {
        let Some(noted) = self.noted_value(name) else {
            self.values.reserve_exact(1);
            self.values.push((name, value));
            return None;
        };
        Some(std::mem::replace(noted, value))
    }

    pub(crate) fn note_turn(&mut self) {
        self.turns.take_if(|turns| turns.send(()).is_err());
    }
}

/// An output behind the gate. It runs when its commit is stored or has failed.
pub(crate) type Output = Box<dyn FnOnce(Result<(), &ErrorKind>) + Send>;

#[derive(Default)]
pub(crate) struct Pipeline {
    /// The last commit that memory counts as stored.
    pub(crate) staged: Ticket,
    /// The last one that is stored, and whose outputs have left.
    pub(crate) stored: Ticket,
    /// The next turn should wait for this one.
    pub(crate) crowded: Ticket,
    /// Each with the commit that it waits for.
    pub(crate) outputs: VecDeque<(Ticket, Output)>,
    pub(crate) failure: Option<Box<StoreError>>,
}

#[derive(Default)]
pub(crate) struct Driver {
    pub(crate) is_running: bool,
    pub(crate) is_woken: bool,
    /// The next pass may have to find messages whose commits this node has not stored.
    pub(crate) is_woken_from_afar: bool,
}

/// What one pass over an inbox leaves to the next.
#[derive(Default)]
pub(crate) struct InboxProgress {
    /// How many messages were due.
    pub(crate) due_count: usize,
    /// The sent transactions that go on beside the passes, with their senders.
    pub(crate) slow: BTreeMap<MessageId, GrainId>,
    /// Until then, no pass searches through all timed messages.
    pub(crate) rests_until_ms: u64,
}

#[derive(Default)]
pub(crate) struct Dormant {
    /// Work that needs no grain.
    pub(crate) jobs: VecDeque<Job>,
    pub(crate) waker: Option<Waker>,
    /// It waits for a message's time until then.
    pub(crate) until: Option<BootTime>,
}

/// What an attempt wants of a grain.
pub(crate) struct LockRequest {
    pub(crate) attempt: Attempt,
    pub(crate) access: Access,
    pub(crate) holds_others: bool,
    /// The coordinator will hear if the call has seen staged changes. A build up to 0.1.1 does not pass that on.
    pub(crate) knows_queues: bool,
    /// The grain waits for its verdict until then.
    pub(crate) until: BootTime,
    pub(crate) call: Option<(Envelope, Cause)>,
    /// The message that the transaction takes from this grain's inbox.
    pub(crate) taken: Option<MessageId>,
    /// The turns that wait for the transaction, if it waits here for as long as it takes.
    pub(crate) callers: Option<Callers>,
    /// The transaction's removed rows, if the answer takes them back to a caller.
    pub(crate) moved_rows: Option<Arc<MovedRows>>,
}

/// Turns outside a transaction that wait for it: the id of their call, their chain, and since when it waits here.
pub type Callers = (RequestId, Chain, BootTime);

/// A request that waits for the lock.
pub(crate) struct WaitingCall {
    pub(crate) number: u64,
    pub(crate) request: LockRequest,
    pub(crate) answer: oneshot::Sender<Joined>,
}

/// An error means that no method has run, unless it is `Unknown`.
pub(crate) type Joined = Result<(Outcome, Members), ErrorKind>;

impl WaitingCall {
    pub(crate) fn refuse(self, why: ErrorKind) {
        drop(self.answer.send(Err(why)));
    }
}

pub(crate) type Requests = PagedTable<RequestKey, Record>;
/// The method, and the request's id in Base64.
pub(crate) type RequestKey = (u32, String);

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) until_ms: u64,
    /// Of the arguments.
    pub(crate) digest: u64,
    /// A [`Returned`], in Base64.
    pub(crate) answer: String,
    /// The message or reminder that has made the request, as [`Retry::work_name`](crate::Retry::work_name) has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) work: Option<String>,
    /// The answer has the form of a value, and is an `Err` behind an alias.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_err: bool,
    /// The answer is a refusal of that work, and the turn has had no effect.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_void: bool,
    /// Only for a refusal. Builds up to 0.1.2 neither write nor read it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) refused: Option<Box<Refused>>,
}

/// Where a refusal comes from. `milletctl data refusals` reads it in an export.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Refused {
    pub(crate) method: String,
    pub(crate) build: String,
    pub(crate) at_ms: u64,
    /// Its turn may have changed other grains. A retry would get the stored answers of those calls.
    pub(crate) has_effects: bool,
}
