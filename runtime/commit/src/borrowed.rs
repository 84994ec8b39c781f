//! Exclusive access to a grain between two plain turns, for turns that can be rolled back.
//!
//! Transactions, messages and `#[once]` calls queue a job with `Active::borrow`. The runtime runs it ahead of the mailbox,
//! with the grain. A job usually takes a snapshot (`begin`), runs methods, and then stages their changes or restores the
//! snapshot.

use std::task::Waker;

use millet_core::{BoxFuture, ErrorKind, store::Outgoing};
use tokio::sync::oneshot;

use crate::{
    Active, Lent,
    errors::unanswered,
    fields::field::{StateOrTable as _, Visitor},
    rules::Timestamp,
    save::{
        changes::{Changes, InboxChange},
        encode::Due,
        undo::Undo,
    },
    state::{Job, Requests},
};

/// What a job needs of its activation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Needs {
    /// It runs methods.
    Grain,
    /// It changes only Millet's own states, which a dormant activation can do too.
    Lease,
}

/// An activation with its grain, for the time of one job.
pub(crate) struct BorrowedGrain<'a> {
    pub(crate) active: Active,
    pub(crate) lent: &'a mut dyn Lent,
    /// A table like the grain's own, so it is committed and rolled back with them.
    pub(crate) requests: Option<Box<Requests>>,
}

impl Active {
    /// Queues work for the grain at once. The future gives its result, or why the activation has ended.
    pub(crate) fn borrow<T: Send + 'static>(
        &self,
        needs: Needs,
        work: impl for<'a> FnOnce(BorrowedGrain<'a>) -> BoxFuture<'a, T> + Send + 'static,
    ) -> BoxFuture<'static, Result<T, ErrorKind>> {
        let (commits, (begin, mut begun), (done, result)) =
            (self.commits.clone(), oneshot::channel(), oneshot::channel());
        self.enqueue(needs, |borrowed| {
            let _ = begin.send(());
            Box::pin(async { drop(done.send(work(borrowed).await)) })
        });
        // R13
        let mut why = move || commits.state().closed.clone().filter(|_| begun.try_recv().is_err());
        Box::pin(async move { result.await.map_err(|_| why().unwrap_or_else(unanswered)) })
    }

    /// Commits a change of the inbox that no turn makes, with these messages.
    pub(crate) async fn change_inbox(
        &self,
        change: InboxChange,
        sent: Vec<Outgoing>,
    ) -> Result<(), ErrorKind> {
        let stored = self.borrow(Needs::Lease, |mut borrowed| {
            Box::pin(async move {
                let mut undo = borrowed.begin().await?;
                borrowed.active.state().sent.0 = sent;
                borrowed.stage(&mut undo, change).await?;
                borrowed.active.commits.stored().await
            })
        });
        stored.await?
    }

    /// As `borrow`, for work without a result.
    pub(crate) fn enqueue(
        &self,
        needs: Needs,
        work: impl for<'a> FnOnce(BorrowedGrain<'a>) -> BoxFuture<'a, ()> + Send + 'static,
    ) {
        let (active, mut state) = (self.clone(), self.state());
        if state.closed.is_some() {
            return;
        }
        let job: Job = Box::new(|lent| work(BorrowedGrain::new(active, lent)));
        if let Some(dormant) = state.dormant.as_mut().filter(|_| needs == Needs::Lease) {
            dormant.jobs.push_back(job);
            let waker = dormant.waker.take();
            drop(state);
            return waker.into_iter().for_each(Waker::wake);
        }
        state.jobs.push_back(job);
        drop(state);
        self.resident.clone().lend();
    }
}

impl<'a> BorrowedGrain<'a> {
    fn new(active: Active, lent: &'a mut dyn Lent) -> Self {
        let requests = active.state().requests.take();
        Self { active, lent, requests }
    }

    /// Stores what earlier turns have left unsaved, and notes the states as they are then (T9).
    pub(crate) async fn begin(&mut self) -> Result<Undo, ErrorKind> {
        self.wait_for_staged().await?;
        self.begin_ahead().await
    }

    /// Waits for the staged commits.
    pub(crate) async fn wait_for_staged(&mut self) -> Result<(), ErrorKind> {
        if self.active.commits.is_ahead() {
            self.active.commits.stored().await.map_err(|_| ErrorKind::Fenced)?;
        }
        Ok(())
    }

    /// As [`begin`](Self::begin), but staged commits may still be under way. Every output must wait for them (Q1).
    pub(crate) async fn begin_ahead(&mut self) -> Result<Undo, ErrorKind> {
        if self.active.commits.is_crowded() {
            self.wait_for_staged().await?;
        }
        if self.lent.is_broken() || self.lent.flush().await.is_err() {
            return Err(ErrorKind::Fenced);
        }
        self.active.checkpoint_causes();
        let active = self.active.clone();
        let take = |_| Undo::take(&mut self.fields(), |field| active.encode_for_undo(field));
        let undo = active.node().store().and_then(take);
        undo.map_err(|why| ErrorKind::Aborted { why })
    }

    /// Rolls back all changes and sends since `undo`.
    pub(crate) fn restore(&mut self, undo: &Undo) {
        let mut state = self.active.state();
        (state.sent, state.claims) = Default::default();
        let on_commit = std::mem::take(&mut state.on_commit);
        drop(state);
        drop(on_commit);
        let restored = if self.lent.is_broken() { Ok(()) } else { undo.restore(&mut self.fields()) };
        if let Err(why) = restored {
            self.active.end(format!("a turn could not be rolled back: {why}"));
        } else if !self.lent.is_broken() {
            self.active.forget_causes();
        }
    }

    /// All changes and sends since `undo`, with a check for every other state.
    pub(crate) async fn changes(
        &mut self,
        undo: &Undo,
        inbox: InboxChange,
        transaction: Option<Timestamp>,
    ) -> Result<Changes, ErrorKind> {
        let (active, sent) = (self.active.clone(), self.active.state().sent.0.clone());
        active.changes(&mut self.fields(), Due::Since(undo), sent, inbox, transaction).await
    }

    /// Gives all changes and sends since `undo` to the pipeline. After an error they are rolled back.
    pub(crate) async fn stage(&mut self, undo: &mut Undo, inbox: InboxChange) -> Result<(), ErrorKind> {
        let active = self.active.clone();
        let changes = self.changes(undo, inbox, None).await.inspect_err(|_| self.restore(undo))?;
        undo.keep(&mut self.fields(), &changes.parts).map_err(|why| active.end(why))?;
        active.state().sent = Default::default();
        active.stage(&mut self.fields(), changes);
        Ok(())
    }

    pub(crate) fn fields(&mut self) -> impl FnMut(Visitor<'_>) + Send {
        |see| {
            self.lent.visit(see);
            if let Some(requests) = &mut self.requests {
                see(requests.as_state_or_table());
            }
        }
    }
}

impl Drop for BorrowedGrain<'_> {
    fn drop(&mut self) {
        self.active.state().requests = self.requests.take();
    }
}
