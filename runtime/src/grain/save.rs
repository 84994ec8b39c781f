//! Saves that a turn asks for before its end, and the cause that its changes get in the grain's history.

use millet_commit::{fields::field::Fields, history::Cause, save::encode::Due};
use millet_core::{BoxFuture, PlatformError};

use crate::{
    Ctx, Grain, Persistent, Storable,
    activation::{
        any_ctx::{AnyCtx, Note},
        any_grain::AnyGrain,
    },
    state::{
        fields::fields,
        save_policy::{has_sent, save_now, wait_for_staged},
    },
};

impl<T: Storable> Persistent<T> {
    /// Saves now, in any mode, even if nothing changed. An error ends the activation, so return from the turn: no more
    /// output leaves, and the caller gets `Unknown`.
    ///
    /// The turn of a transaction, of a sent message or of a `#[once]` method has one commit, at its end. So has a turn
    /// from its first send on. There this only puts the state into that commit.
    ///
    /// Cancel safety: a dropped future leaves the outcome unknown and so ends the activation (R3).
    pub async fn save<G: Grain>(&mut self, ctx: &Ctx<G>) -> Result<(), PlatformError> {
        self.join_commit();
        ctx.any.save_early(&mut |see| see(self)).await
    }

    /// Removes the value from the store and sets it to its default. Errors and cancel safety as [`save`](Self::save).
    pub async fn clear<G: Grain>(&mut self, ctx: &Ctx<G>) -> Result<(), PlatformError> {
        self.mark_cleared();
        self.save(ctx).await
    }
}

impl AnyCtx {
    /// Saves a state that has joined the turn's commit, unless the turn has only one.
    fn save_early<'a>(&'a self, state: Fields<'a>) -> BoxFuture<'a, Result<(), PlatformError>> {
        Box::pin(async move {
            let act = &self.act;
            if self.is_lent() || has_sent(act) {
                return Ok(());
            }
            self.note_act();
            let _storing = Storing::begin(self);
            wait_for_staged(&**act).await?;
            if act.has_history() {
                self.note_cause_in(state, act.does());
            }
            let saved = save_now(act, state, Due::Through, self.header.deadline).await;
            saved.map_err(|kind| PlatformError::new(kind).at(&act.id()))
        })
    }

    /// This turn ends. If the type has history, `method` is the cause of what it has changed.
    #[inline]
    pub(crate) fn note_cause(&self, g: &mut dyn AnyGrain, method: &str) {
        if self.act.has_history() {
            self.note_cause_in(&mut fields(g), method);
        }
    }

    #[cold]
    fn note_cause_in(&self, fields: Fields<'_>, method: &str) {
        self.act.active().note_cause(fields, Cause::of(method, self.header.trail.chain(), self.context()));
    }
}

/// Keeps a turn from being stopped while it saves (W12).
struct Storing<'a>(&'a AnyCtx);

impl<'a> Storing<'a> {
    fn begin(turn: &'a AnyCtx) -> Self {
        turn.note(Note::Storing);
        Self(turn)
    }
}

impl Drop for Storing<'_> {
    fn drop(&mut self) {
        self.0.forget(Note::Storing);
    }
}
