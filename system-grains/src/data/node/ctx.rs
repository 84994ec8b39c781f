//! What a grain does with stored data: erases itself, now or after a time, and reads that of others.

use std::time::Duration;

use millet_core::{BoxFuture, ErrorKind, PlatformError, Service};
use millet_runtime::{Ctx, Grain, data::HostedGrain};

use super::{
    jobs::{HeldGrain, order},
    pages::StoredGrains,
    requests,
};
use crate::data::expiry::Expiry;

/// Gives [`Ctx`] erasure, expiry and the stored data of other grains. Erasure and expiry need a node that keeps reminders.
///
/// Their errors are those of any call, and `Unavailable` for a change of the expiry once the erasure is decided.
/// After an error or a dropped future the change may be stored or not; it is safe to repeat.
/// In a transaction they fail with `Aborted`, and so does the transaction.
pub trait DataCtx {
    /// Ends the activation after this turn, and erases the grain's states, rows, messages and reminders. Once it has
    /// returned, that happens even if the node crashes. Calls that wait in its mailbox normally find a new grain. If
    /// another node or a fault comes between, calls reach the old one until it is erased, and their changes go with it.
    ///
    /// It is `Unavailable` while a stored task of the grain has a step to compensate. Cancel that, and erase in its `then`.
    fn erase(&self) -> BoxFuture<'_, Result<(), PlatformError>>;

    /// Has the grain erased when `time` has passed on the wall clock, active or not. Replaces an earlier expiry, and
    /// returns when it is stored. The erasure waits until the grain's stored tasks have ended.
    fn expire_after(&self, time: Duration) -> BoxFuture<'_, Result<(), PlatformError>>;

    /// Removes the grain's expiry, if it has one.
    fn cancel_expiry(&self) -> BoxFuture<'_, Result<(), PlatformError>>;

    /// The stored grains of a type.
    fn stored<S: Service>(&self) -> StoredGrains<S>;
}

impl<G: Grain> DataCtx for Ctx<G> {
    fn erase(&self) -> BoxFuture<'_, Result<(), PlatformError>> {
        erasing(hold(self, "a call of `ctx.erase()`"))
    }

    fn expire_after(&self, time: Duration) -> BoxFuture<'_, Result<(), PlatformError>> {
        setting(hold(self, "a change of its expiry"), Some(time))
    }

    fn cancel_expiry(&self) -> BoxFuture<'_, Result<(), PlatformError>> {
        setting(hold(self, "a change of its expiry"), None)
    }

    fn stored<S: Service>(&self) -> StoredGrains<S> {
        StoredGrains::new(self.detached())
    }
}

/// Refuses in a transaction, which could not take `what` back (T8).
fn hold<G: Grain>(ctx: &Ctx<G>, what: &str) -> Result<HeldGrain, ErrorKind> {
    ctx.note_lasting(what).map(|()| HeldGrain::new(HostedGrain::of(ctx)))
}

// An `async fn` is compiled again in each crate that awaits it or boxes it, so these two are boxed here.
#[inline(never)]
fn erasing(held: Result<HeldGrain, ErrorKind>) -> BoxFuture<'static, Result<(), PlatformError>> {
    Box::pin(erase(held))
}

#[inline(never)]
fn setting(
    held: Result<HeldGrain, ErrorKind>,
    after: Option<Duration>,
) -> BoxFuture<'static, Result<(), PlatformError>> {
    Box::pin(set(held, after))
}

async fn erase(held: Result<HeldGrain, ErrorKind>) -> Result<(), PlatformError> {
    let held = held?;
    held.probe(Expiry::FINAL, None).await?;
    held.set_expiry(Some(Expiry::FINAL)).await?;
    // The job waits for this turn. If it fails, the reminder repeats it.
    let (ordered, node, id) =
        (order(&held.grain, HeldGrain::expire), held.grain.node.clone(), held.grain.id.clone());
    held.grain.spawn(Box::pin(async move {
        if ordered.await.is_err() {
            requests::expire(&node, id).await;
        }
    }));
    Ok(())
}

async fn set(held: Result<HeldGrain, ErrorKind>, after: Option<Duration>) -> Result<(), PlatformError> {
    let held = held?;
    let expiry = after.map(|time| {
        // Clock and time are both rounded down, and nothing may be early.
        let at_ms = u128::from(held.now_ms()) + time.as_millis() + 2;
        Expiry { at_ms: u64::try_from(at_ms).unwrap_or(u64::MAX) }
    });
    held.set_expiry(expiry).await
}
