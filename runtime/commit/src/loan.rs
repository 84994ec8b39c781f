//! A borrowed grain: runs turns that can be taken back, and collects what they change.

use crate::fields::{
    field::{StateOrTable as _, Visitor},
    staging::Undo,
};
use millet_core::{
    BoxFuture, ErrorKind,
    store::{MessageId, Part},
};
use tokio::sync::oneshot;

use crate::{Active, Lent, errors::unanswered, state::Requests};

pub(crate) struct Loan<'a> {
    pub(crate) active: Active,
    pub(crate) lent: &'a mut dyn Lent,
    /// A table like the grain's own, so it is committed and taken back with them.
    pub(crate) requests: Option<Box<Requests>>,
}

impl Active {
    /// Puts work in line for the grain at once. The future gives its result, or why the activation has ended.
    pub(crate) fn borrow<T: Send + 'static>(
        &self,
        work: impl for<'a> FnOnce(Loan<'a>) -> BoxFuture<'a, T> + Send + 'static,
    ) -> BoxFuture<'static, Result<T, ErrorKind>> {
        let (commits, (begin, mut begun), (done, result)) =
            (self.commits.clone(), oneshot::channel(), oneshot::channel());
        self.enqueue(|loan| {
            let _ = begin.send(());
            Box::pin(async { drop(done.send(work(loan).await)) })
        });
        // R13
        let mut why = move || commits.state().closed.clone().filter(|_| begun.try_recv().is_err());
        Box::pin(async move { result.await.map_err(|_| why().unwrap_or_else(unanswered)) })
    }

    /// As `borrow`, for work without a result.
    pub(crate) fn enqueue(&self, work: impl for<'a> FnOnce(Loan<'a>) -> BoxFuture<'a, ()> + Send + 'static) {
        let (active, mut state) = (self.clone(), self.state());
        if state.closed.is_none() {
            state.jobs.push_back(Box::new(|lent| work(Loan::new(active, lent))));
            drop(state);
            self.resident.clone().lend();
        }
    }
}

impl<'a> Loan<'a> {
    fn new(active: Active, lent: &'a mut dyn Lent) -> Self {
        let requests = active.state().requests.take();
        Self { active, lent, requests }
    }

    /// Stores what earlier turns have left unsaved, and notes the states as they are then (T9).
    pub(crate) async fn begin(&mut self) -> Result<Undo, ErrorKind> {
        if self.lent.is_broken() || self.lent.flush().await.is_err() {
            return Err(ErrorKind::Fenced);
        }
        let undo = self.active.node().store().map(drop).and_then(|()| Undo::take(&mut self.fields()));
        undo.map_err(|why| ErrorKind::Aborted { why })
    }

    /// Takes back all changes and sends since `undo`.
    pub(crate) fn restore(&mut self, undo: &Undo) {
        self.active.state().sent = Default::default();
        let restored = if self.lent.is_broken() { Ok(()) } else { undo.restore(&mut self.fields()) };
        if let Err(why) = restored {
            self.active.end(format!("a turn could not be taken back: {why}"));
        }
    }

    /// All changes and sends since `undo`, with a check for every other state.
    pub(crate) async fn parts(&mut self, undo: &Undo, taken: Vec<MessageId>) -> Result<Vec<Part>, ErrorKind> {
        let (active, sent) = (self.active.clone(), self.active.state().sent.0.clone());
        active.parts(&mut self.fields(), Some(undo), sent, taken).await
    }

    /// Gives all changes and sends since `undo` to the pipeline. After an error they are taken back.
    pub(crate) async fn stage(&mut self, undo: &mut Undo, taken: Vec<MessageId>) -> Result<(), ErrorKind> {
        let parts = self.parts(undo, taken).await.inspect_err(|_| self.restore(undo))?;
        undo.keep(&parts);
        self.active.state().sent = Default::default();
        self.active.clone().stage(&mut self.fields(), parts);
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

impl Drop for Loan<'_> {
    fn drop(&mut self) {
        self.active.state().requests = self.requests.take();
    }
}
