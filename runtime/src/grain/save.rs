//! Saves that a turn asks for before its end.

use millet_commit::fields::{saving::save, staging::Due};
use millet_core::PlatformError;

use crate::{
    Ctx, Grain, Persistent, Storable,
    state::saving::{has_sent, staged},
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
        let saved = save(&*ctx.act, &mut |see| see(self), Due::Through, ctx.deadline()).await;
        saved.map(drop).map_err(|kind| PlatformError::new(kind).at(&ctx.grain()))
    }

    /// Removes the value from the store and sets it to its default. Errors and cancel safety as [`save`](Self::save).
    pub async fn clear<G: Grain>(&mut self, ctx: &Ctx<G>) -> Result<(), PlatformError> {
        self.mark_cleared();
        self.save(ctx).await
    }
}
