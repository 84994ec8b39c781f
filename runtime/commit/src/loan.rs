//! A borrowed grain: runs turns that can be taken back, and collects what they change.

use millet_core::{
    CallError, Envelope, ErrorKind, Outcome,
    store::{MessageId, Part},
};
use millet_table::{
    field::{StateOrTable as _, Visitor},
    staging::Undo,
};

use crate::{
    Active, Cause, Lent,
    active::fail,
    once::{Lookup, Requests},
};

pub(crate) struct Loan<'a> {
    pub(crate) active: Active,
    pub(crate) lent: &'a mut dyn Lent,
    /// A table like the grain's own, so it is committed and taken back with them.
    pub(crate) requests: Option<Box<Requests>>,
}

/// What a method's own error means.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnRefusal {
    /// It is an answer like any other.
    Keep,
    /// It is an answer, and the turn's changes are taken back.
    Undo,
    /// The turn has failed.
    Fail,
}

impl<'a> Loan<'a> {
    pub(crate) fn new(active: Active, lent: &'a mut dyn Lent) -> Self {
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

    /// Runs a method, unless its request has a stored answer. The changes of a failed turn stay for the caller.
    pub(crate) async fn turn(
        &mut self,
        call: Envelope,
        cause: Cause,
        undo: &Undo,
        refusal: OnRefusal,
    ) -> Outcome {
        let request = match self.look_up(&call).await? {
            Lookup::Answered(outcome) => return outcome,
            Lookup::New(request) => Some(request),
            Lookup::Unmarked => None,
        };
        let outcome = self.lent.run(call, cause).await;
        match (&outcome, refusal) {
            (Err(CallError::Platform(_)), _) | (Err(_), OnRefusal::Fail) => return outcome,
            (Err(_), OnRefusal::Undo) => self.restore(undo),
            (Ok(_), _) | (Err(_), OnRefusal::Keep) => {}
        }
        if self.lent.is_broken() {
            return fail(ErrorKind::Unknown { why: "the activation has ended in this turn".into() });
        }
        if let Some(request) = request {
            self.remember(request, &outcome).await?;
        }
        outcome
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
