//! What this crate keeps for one activation, and the queue of work that needs its grain.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use millet_core::{
    BoxFuture, CallError, Envelope, ErrorKind, Outcome, PlatformError,
    marks::Marks,
    store::{Outgoing, Version},
};
use millet_table::Owner;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, oneshot};

use crate::{
    Lent, Node, Resident,
    inbox::driver::Driver,
    loan::Loan,
    once::Requests,
    pipeline::Pipeline,
    transaction::{lock::Lock, participant::Joining},
};

/// Made when an activation first needs it.
#[derive(Default)]
pub struct Commits {
    state: Mutex<State>,
    /// The transaction that holds the grain has another call, or an outcome.
    pub(crate) holder_has_news: Notify,
    /// Held from a read of the inbox until what was taken from it is stored.
    pub(crate) inbox: tokio::sync::Mutex<()>,
}

#[derive(Default)]
pub(crate) struct State {
    jobs: VecDeque<Job>,
    /// Calls of marked methods that have left the mailbox and have no answer yet.
    open_calls: usize,
    /// Why the activation takes no more work.
    pub(crate) closed: Option<ErrorKind>,
    /// What the running turn has sent, and its bytes.
    pub(crate) sent: (Vec<Outgoing>, usize),
    /// Of the state `INBOX_SLOT`, once the activation has opened it.
    pub(crate) inbox_version: Option<Version>,
    /// `None` until it is opened, and while a loan has it.
    pub(crate) requests: Option<Box<Requests>>,
    pub(crate) driver: Driver,
    pub(crate) pipeline: Pipeline,
    pub(crate) lock: Lock<Box<Joining>>,
}

type Job = Box<dyn for<'a> FnOnce(Loan<'a>) -> BoxFuture<'a, ()> + Send>;

/// An activation with its [`Commits`].
#[derive(Clone)]
pub struct Active {
    pub(crate) resident: Arc<dyn Resident>,
    pub(crate) commits: Arc<Commits>,
}

impl Commits {
    /// The activation has ended. What waits for its grain, now or later, gets this error.
    pub fn close(&self, why: &ErrorKind) {
        let mut state = self.state();
        state.closed = Some(why.clone());
        let (jobs, joining) = (std::mem::take(&mut state.jobs), state.lock.close());
        drop(state);
        drop(jobs);
        joining.into_iter().for_each(|joining| joining.refuse(why.clone()));
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl Active {
    /// Joins the two.
    pub fn new(resident: Arc<dyn Resident>, commits: Arc<Commits>) -> Self {
        Self { resident, commits }
    }

    /// What is kept for the activation.
    pub fn commits(&self) -> &Commits {
        &self.commits
    }

    /// Runs the oldest work that waits for the grain.
    ///
    /// Cancel safety: it must run to its end, as a turn does.
    pub fn serve(self, lent: &mut dyn Lent) -> BoxFuture<'_, ()> {
        let job = self.state().jobs.pop_front();
        match job {
            Some(job) => job(Loan::new(self, lent)),
            None => Box::pin(std::future::ready(())),
        }
    }

    /// Takes over the call of a marked method. It is in line for the grain when this returns, ahead of the mailbox. The
    /// future must run to its end. If the activation ends first, the call follows its grain.
    pub fn take_over(self, call: Envelope, marks: Marks) -> BoxFuture<'static, Outcome> {
        let limit = self.resident.settings().waiting_calls;
        let mut state = self.state();
        if state.open_calls >= limit {
            return Box::pin(std::future::ready(fail(self.overloaded())));
        }
        state.open_calls += 1;
        drop(state);
        let outcome = match marks.transaction {
            Some(_) => self.transact(call.clone(), None),
            None => self.call_once(call.clone()),
        };
        Box::pin(async move {
            let outcome = outcome.await;
            self.state().open_calls -= 1;
            match outcome {
                Err(CallError::Platform(error)) if error.kind().is_followed() => {
                    self.node().owners.call(call).await
                }
                outcome => outcome,
            }
        })
    }

    /// Puts work in line for the grain at once. The future gives its result, or why the activation has ended.
    pub(crate) fn borrow<T: Send + 'static>(
        &self,
        work: impl for<'a> FnOnce(Loan<'a>) -> BoxFuture<'a, T> + Send + 'static,
    ) -> BoxFuture<'static, Result<T, ErrorKind>> {
        let (commits, (done, result)) = (self.commits.clone(), oneshot::channel());
        self.enqueue(Box::new(|loan| Box::pin(async { drop(done.send(work(loan).await)) })));
        Box::pin(async move {
            result.await.map_err(|_| commits.state().closed.clone().unwrap_or_else(unanswered))
        })
    }

    pub(crate) fn enqueue(&self, job: Job) {
        let mut state = self.state();
        if state.closed.is_none() {
            state.jobs.push_back(job);
            drop(state);
            self.resident.clone().lend();
        }
    }

    /// The exit check (R12). It waits while the session is frozen.
    pub(crate) async fn may_leave(&self) -> bool {
        self.resident.may_write_now() || self.resident.may_write().await
    }

    /// The outcome, if it passes the exit check.
    pub(crate) async fn checked(&self, outcome: Outcome) -> Outcome {
        if self.may_leave().await {
            return outcome;
        }
        fail(ErrorKind::Unknown { why: "the lease ended while the turn ran; its output was dropped".into() })
    }

    pub(crate) fn overloaded(&self) -> ErrorKind {
        let what =
            format!("{} calls wait for {}", self.resident.settings().waiting_calls, self.resident.grain());
        ErrorKind::Overloaded { retry_after: Duration::from_millis(100), what }
    }

    pub(crate) fn end(&self, why: String) -> ErrorKind {
        let why = ErrorKind::Unknown { why };
        self.resident.clone().end(&why);
        why
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.commits.state()
    }

    pub(crate) fn owner(&self) -> &dyn Owner {
        &*self.resident
    }

    pub(crate) fn node(&self) -> &Arc<Node> {
        self.resident.node()
    }
}

pub(crate) fn fail(kind: ErrorKind) -> Outcome {
    Err(PlatformError::new(kind).into())
}

pub(crate) fn unanswered() -> ErrorKind {
    ErrorKind::Unknown { why: "the activation ended without an answer".into() }
}
