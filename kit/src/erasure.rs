//! Erases one grain, as a step of a user's erasure.

use futures::future::BoxFuture;
use millet::{all::*, core::Service, data::DataError};

/// Boxed, so that `Kit::erases` can keep it as a function pointer.
pub(crate) fn erase_grain<'a, S: Service>(
    ctx: &'a Ctx<impl Grain>,
    key: &'a Key,
) -> BoxFuture<'a, Result<(), PlatformError>> {
    let stored = ctx.stored::<S>();
    Box::pin(async move { stored.erase(key.clone()).await.map(drop).map_err(interrupted) })
}

/// `Unknown`, so the message that carries out the erasure is retried.
pub(crate) fn interrupted(error: DataError) -> PlatformError {
    ErrorKind::Unknown { why: format!("the erasure is not complete: {error}") }.into()
}
