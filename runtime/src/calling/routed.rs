//! Calls whose arguments say which grain they are for.

use millet_core::{CallError, ErrorKind, Key};

use crate::{GrainRef, HostedMethod};

/// A method whose grain follows from its arguments. Implement it for the method's generated type, and call the method with
/// [`Ctx::route`](crate::Ctx::route).
pub trait Routed: HostedMethod {
    /// The key of the grain that gets this call. Every node must give the same answer.
    ///
    /// # Errors
    /// The arguments name no grain; the caller gets this error.
    fn key(args: &Self::Args) -> Result<Key, ErrorKind>;
}

pub(crate) async fn call<M: Routed>(
    args: M::Args,
    reference: impl FnOnce(Key) -> GrainRef<M::Service>,
) -> Result<M::Res, CallError<M::Error>> {
    let key = M::key(&args).map_err(|kind| CallError::Platform(kind.into()))?;
    reference(key).call::<M>(args).await
}
