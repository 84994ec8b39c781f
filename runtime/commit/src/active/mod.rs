//! The handle through which the runtime and every feature reach an activation.

pub(crate) mod queue;
pub(crate) mod resident;

use std::{sync::Arc, time::Duration};

use crate::fields::Owner;
use millet_core::{BoxFuture, CallError, Envelope, ErrorKind, Outcome, marks::Marks};
use parking_lot::MutexGuard;

use crate::{Commits, Lent, Node, errors::fail, state::State};
use resident::Resident;

/// An activation with its [`Commits`].
#[derive(Clone)]
pub struct Active {
    pub(crate) resident: Arc<dyn Resident>,
    pub(crate) commits: Arc<Commits>,
}

/// Where the call of a marked method comes from. That decides what becomes of it if its activation ends before it has run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Origin {
    /// A caller on this node, or a tell. The call follows its grain.
    Local,
    /// A caller that waits on another node. If this node is leaving, that caller follows the grain, since this node may be
    /// gone before the answer (G3).
    Routed,
    /// A method timer. The call follows only where timers do: otherwise the next activation sets the timer again, and
    /// the method would run twice.
    Timer,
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
        let job = self.state().next_job();
        match job {
            Some(job) => job(lent),
            None => Box::pin(std::future::ready(())),
        }
    }

    /// Takes over the call of a marked method. It is in line for the grain when this returns, ahead of the mailbox. The
    /// future must run to its end. If the activation ends first, the call follows its grain.
    pub fn take_over(self, call: Envelope, marks: Marks) -> BoxFuture<'static, Outcome> {
        self.take_over_from(call, marks, Origin::Local)
    }

    /// As [`take_over`](Self::take_over), but `origin` decides who follows the grain.
    pub fn take_over_from(self, call: Envelope, marks: Marks, origin: Origin) -> BoxFuture<'static, Outcome> {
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
                Err(CallError::Platform(error)) if error.kind().is_followed() => match origin {
                    Origin::Timer if !self.resident.do_timers_move() => fail(error),
                    Origin::Routed if !self.node().owners.takes_grains() => {
                        // Unlike `Fenced`, this uses up none of the caller's resends.
                        fail(ErrorKind::Moved { holder: None, node: None, grant: None })
                    }
                    Origin::Local | Origin::Routed | Origin::Timer => self.node().owners.call(call).await,
                },
                outcome => outcome,
            }
        })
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

    pub(crate) fn queue(&self) -> MutexGuard<'_, queue::Contents> {
        self.resident.queue().lock()
    }

    pub(crate) fn owner(&self) -> &dyn Owner {
        &*self.resident
    }

    pub(crate) fn node(&self) -> &Arc<Node> {
        self.resident.node()
    }
}
