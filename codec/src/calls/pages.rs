//! The results of stream methods. An item or an error is encoded as that of a plain method would be.

use millet_core::{CallError, Outcome, PlatformError};

pub use crate::stream::{Page, Reader, Streaming};

type Decoded<T, M> = Result<T, CallError<<M as millet_core::Method>::Error>>;

/// The outcome of a stream method. `plain` encodes one item, or the error.
pub fn encode<M: Streaming>(
    result: Result<M::Res, M::Error>,
    plain: fn(Result<M::Item, M::Error>) -> Outcome,
) -> Outcome {
    let page = match result {
        Ok(page) => M::page(page),
        Err(error) => return plain(Err(error)),
    };
    let args = |args| Ok(M::encode_args(&args).map_err(PlatformError::new)?);
    Ok(page.try_map(|item| plain(Ok(item)), args)?.encode().map_err(PlatformError::new)?)
}

/// The result of a stream method. `plain` decodes one item, or the error.
///
/// # Errors
/// The method's, the platform's, or `Unknown` where the bytes cannot be read.
pub fn decode<M: Streaming>(
    outcome: Outcome,
    plain: fn(Outcome) -> Decoded<M::Item, M>,
) -> Decoded<Page<M::Item, M::Args>, M> {
    let Ok(bytes) = outcome else { return plain(outcome).map(|item| Page::last(vec![item])) };
    let args = |args| Ok(M::decode_args(args).map_err(PlatformError::new)?);
    Page::decode(bytes).map_err(PlatformError::new)?.try_map(|item| plain(Ok(item)), args)
}
