//! Saves that a turn asks for before its end, and the cause that its changes get in the grain's history.

use millet_commit::{
    fields::{field::Fields, staging::Due},
    history::Cause,
};
use millet_core::PlatformError;

use crate::{
    Ctx, Grain, Persistent, Storable,
    state::saving::{fields, has_sent, save_now, staged},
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
        if ctx.is_lent() || has_sent(&ctx.act) {
            return Ok(());
        }
        ctx.note_act();
        staged(&*ctx.act).await?;
        if ctx.act.has_history() {
            ctx.note_cause_in(&mut |see| see(self), ctx.act.does());
        }
        let saved = save_now(&ctx.act, &mut |see| see(self), Due::Through, ctx.deadline()).await;
        saved.map_err(|kind| PlatformError::new(kind).at(&ctx.grain()))
    }

    /// Removes the value from the store and sets it to its default. Errors and cancel safety as [`save`](Self::save).
    pub async fn clear<G: Grain>(&mut self, ctx: &Ctx<G>) -> Result<(), PlatformError> {
        self.mark_cleared();
        self.save(ctx).await
    }
}

impl<G: Grain> Ctx<G> {
    /// This turn ends. If the type has history, `method` is the cause of what it has changed.
    #[inline]
    pub(crate) fn note_cause(&self, g: &mut G, method: &str) {
        if self.act.has_history() {
            self.note_cause_in(&mut fields(g), method);
        }
    }

    #[cold]
    fn note_cause_in(&self, fields: Fields<'_>, method: &str) {
        self.act.active().note_cause(fields, Cause::of(method, self.header.trail.chain(), self.context()));
    }
}
