//! Lazy creation of a grain. An activation that starts for its inbox is *dormant*: it has its lease, but creates its grain
//! only when something needs it.
//!
//! So a message's try is counted before any of the program's code runs (T17), and deleting expired answers runs no
//! `activate`.

use std::{
    future::poll_fn,
    sync::Arc,
    task::{Poll, Waker},
    time::Duration,
};

use millet_core::{BoxFuture, Envelope, ErrorKind, Outcome};

use crate::{Active, Cause, Commits, Finished, Lent, Try, errors::fail, fields::field::Visitor, state::Job};

/// How often a dormant activation checks whether it may end.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Keeps a dormant activation from ending.
pub struct InboxUser(Active);

impl Drop for InboxUser {
    fn drop(&mut self) {
        let mut state = self.0.state();
        state.inbox_users -= 1;
        let waker = state.dormant.as_mut().and_then(|dormant| dormant.waker.take());
        drop(state);
        waker.into_iter().for_each(Waker::wake);
    }
}

impl Commits {
    /// Whether the activation may end without creating its grain.
    pub fn is_dormant(&self) -> bool {
        self.state().dormant.is_some()
    }
}

impl Active {
    /// Begins work on the inbox. An activation that `is_new` starts dormant.
    pub fn use_inbox(&self, is_new: bool) -> InboxUser {
        let mut state = self.state();
        state.inbox_users += 1;
        if is_new {
            state.dormant = Some(Box::default());
        }
        InboxUser(self.clone())
    }

    /// Does the work that needs no grain. Returns whether the grain is to be created; if not, the activation ends.
    /// `decided` may say so at any time, and otherwise keeps the waker.
    ///
    /// Cancel safety: it must run to its end, as a turn does.
    pub async fn run_dormant(&self, decided: &(dyn Fn(&Waker) -> Option<bool> + Sync)) -> bool {
        if !self.commits.is_dormant() {
            return true;
        }
        loop {
            let next = poll_fn(|cx| match decided(cx.waker()) {
                Some(starts) => Poll::Ready(Err(starts)),
                None => self.next_dormant_job(cx.waker()),
            });
            match tokio::time::timeout(POLL_INTERVAL, next).await {
                Ok(Ok(job)) => job(&mut NoGrain(self)).await,
                Ok(Err(false)) => return false,
                Ok(Err(true)) => {
                    self.end_dormancy();
                    return true;
                }
                Err(_) => {}
            }
        }
    }

    /// Has a dormant activation create its grain.
    pub fn end_dormancy(&self) {
        let mut state = self.state();
        let Some(mut dormant) = state.dormant.take() else { return };
        let count = dormant.jobs.len();
        state.jobs.append(&mut dormant.jobs);
        drop(state);
        (0..count).for_each(|_| self.resident.clone().lend());
        dormant.waker.into_iter().for_each(Waker::wake);
    }

    fn next_dormant_job(&self, waker: &Waker) -> Poll<Result<Job, bool>> {
        let (now, state) = (self.owner().now(), &mut *self.state());
        let Some(dormant) = &mut state.dormant else { return Poll::Ready(Err(true)) };
        dormant.waker = Some(waker.clone());
        match dormant.jobs.pop_front() {
            Some(job) => Poll::Ready(Ok(job)),
            None if state.inbox_users == 0 && dormant.until <= Some(now) => Poll::Ready(Err(false)),
            None => Poll::Pending,
        }
    }
}

/// Stands in for the grain of a dormant activation.
struct NoGrain<'a>(&'a Active);

impl Lent for NoGrain<'_> {
    fn visit(&mut self, _: Visitor<'_>) {}

    fn run(&mut self, _: Envelope, _: Cause, _: Option<Arc<Try>>) -> BoxFuture<'_, Finished> {
        Box::pin(async { fail(ErrorKind::Fenced).into() })
    }

    fn replay(&mut self, _: &Envelope, _: Cause, _: Outcome) -> Outcome {
        fail(ErrorKind::Fenced)
    }

    fn flush(&mut self) -> BoxFuture<'_, Result<(), ErrorKind>> {
        Box::pin(async { Ok(()) })
    }

    fn is_broken(&self) -> bool {
        self.0.state().pipeline.failure.is_some()
    }
}
