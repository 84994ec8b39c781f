//! The retry loop of an activation's reads and writes: exponential backoff, until a deadline or the end of its lease.

use std::{any::Any, panic::AssertUnwindSafe};

use futures::FutureExt as _;
use millet_core::{BootTime, store::StoreError, wait::Backoff};

use super::{owner::Owner, stored::panic_message};
use crate::{rules::fault::Fault, tries::Try};

/// The backoff while a store is unavailable. A failover of the built-in store takes up to 2.5 s.
const BACKOFF: Backoff = Backoff::from_millis(20, 500);

/// Retries a request while its error `is_transient`, the lease lasts, and the next try would begin before `until`.
pub(crate) async fn retry<T, F: Future<Output = Result<T, StoreError>> + Send>(
    owner: &dyn Owner,
    until: BootTime,
    ask: impl Fn() -> F,
    mut is_transient: impl FnMut(&StoreError) -> bool,
) -> Result<T, StoreError> {
    let mut backoff = BACKOFF;
    loop {
        let error = match catch_store_panic(ask()).await {
            Err(error) if is_transient(&error) => error,
            answer => return answer,
        };
        // Boxed, to keep the future of every save small.
        if owner.has_ended() || !Box::pin(owner.pause(backoff.pause(), until)).await {
            Try::running().inspect(|running| running.note(Fault::Blocked));
            return Err(error);
        }
    }
}

/// Whether an idempotent request should be retried after this error.
pub(crate) fn is_outage(error: &StoreError) -> bool {
    matches!(error, StoreError::Unavailable(_) | StoreError::Unknown(_))
}

/// Awaits a store call and turns a panic into an error. The store may be a user's, and a panic outside a turn would leave
/// an activation that never ends.
pub fn catch_store_panic<T>(
    call: impl Future<Output = Result<T, StoreError>> + Send,
) -> impl Future<Output = Result<T, StoreError>> + Send {
    let panicked = |panic: Box<dyn Any + Send>| {
        Err(StoreError::Unknown(format!("the store panicked: {}", panic_message(&*panic))))
    };
    AssertUnwindSafe(call).catch_unwind().map(move |answer| answer.unwrap_or_else(panicked))
}
