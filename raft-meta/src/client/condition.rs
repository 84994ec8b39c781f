//! Carries an administrator's `if_revision` to the process that writes. It travels in a header, which older builds ignore.

use tonic::{Request, Status};

/// On a request: its condition. On a refusal: the condition does not hold.
const HEADER: &str = "millet-if-revision";

/// A request that is refused if its target has changed after `revision`. 0 is no condition.
pub fn conditional<T>(mut request: Request<T>, revision: u64) -> Request<T> {
    if revision != 0 {
        request.metadata_mut().insert(HEADER, revision.into());
    }
    request
}

/// The revision that [`conditional`] has put on a request, or 0.
pub fn condition_of<T>(request: &Request<T>) -> u64 {
    request.metadata().get(HEADER).and_then(|value| value.to_str().ok()?.parse().ok()).unwrap_or(0)
}

/// The refusal of a request whose target has changed after `revision`.
pub fn outdated(revision: u64) -> Status {
    let mut status =
        Status::aborted(format!("it changed after revision {revision}: look again, and decide anew"));
    status.metadata_mut().insert(HEADER, revision.into());
    status
}

pub(super) fn is_outdated(status: &Status) -> bool {
    status.metadata().contains_key(HEADER)
}
