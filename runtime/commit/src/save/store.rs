//! Sends an activation's write to the store, and classifies a failure: certainly not written, or in doubt.
//!
//! Every store that an activation writes to was opened when it started (R25). A write with an unknown outcome ends the
//! activation (R3).

use std::time::Duration;

use bytes::Bytes;
use millet_core::{
    BootTime, ErrorKind,
    control::{Point, reached},
    store::{Commit, RowChange, StateStore, StoreError, Version, Write, listing::Brought},
};

use crate::fields::{Owner, retry::retry, slots::Slot};

/// Log filters select saves by the prefix `millet_commit::fields`, or by its alias `millet_table`.
const LOG_TARGET: &str = "millet_commit::fields::writing";
/// How long a commit waits for room in an inbox. It slows a sender down to its receiver's pace.
const FULL_INBOX_TIMEOUT: Duration = Duration::from_secs(2);
/// The name of a turn's changes in error texts.
pub(crate) const TURN: &str = "the turn's commit";

/// A write, in the form in which the store gets it.
#[derive(Clone, Copy)]
pub(crate) enum Request<'a> {
    /// The value of one state, or none to clear it, and the row that brings its index entries, if it has any.
    State(&'a Write<'a>, Option<&'a Bytes>, &'a [RowChange]),
    /// It waits for a store that has no commits yet, as the built-in one just after a cluster's first start.
    Commit(&'a Commit),
    /// It may fail with `Unsupported`, after which it may still arrive.
    CommitIfSupported(&'a Commit),
}

/// Writes under the activation's lease. Returns the new version of a single state. Every error but `Unknown` and
/// `Unsupported` is certain (T6).
pub(crate) async fn submit(
    owner: &dyn Owner,
    store: &dyn StateStore,
    request: Request<'_>,
    until: BootTime,
) -> Result<Version, StoreError> {
    let ask = || async {
        if !owner.may_write_now() && !owner.may_write().await {
            return Err(StoreError::SessionEnded(owner.token().session));
        }
        reached(Point::BeforeSave);
        match request {
            Request::State(write, value, rows) => {
                let written = match (value.cloned(), Brought::of(rows)) {
                    (Some(value), Some(entries)) => store.save_listed(*write, value, entries),
                    (Some(value), None) => store.save(*write, value),
                    (None, _) => store.clear(*write),
                };
                written.await
            }
            Request::Commit(commit) | Request::CommitIfSupported(commit) => {
                store.commit(commit.clone()).await.map(|()| Version(0))
            }
        }
    };
    let (mut may_arrive, mut full_since) = (false, None);
    let is_transient = |error: &StoreError| {
        may_arrive |= !is_definite(error);
        match (error, request) {
            (StoreError::Unavailable(_), _) | (StoreError::Unsupported(_), Request::Commit(_)) => true,
            (StoreError::Full(_), Request::Commit(commit)) if !commit.growing_inboxes().is_empty() => {
                owner.now().since(*full_since.get_or_insert(owner.now())) < FULL_INBOX_TIMEOUT
            }
            _ => false,
        }
    };
    retry(owner, until, ask, is_transient).await.map_err(|error| match (&error, request) {
        (StoreError::Unknown(_), _) | (StoreError::Unsupported(_), Request::CommitIfSupported(_)) => error,
        _ if may_arrive => StoreError::Unknown(error.to_string()),
        _ => error,
    })
}

/// Writes one state, with the row that brings its index entries, if any. A `value` of `None` clears it.
///
/// # Errors
/// `Unavailable` or `TooLarge` if the store has refused it, else `Unknown`.
///
/// Cancel safety: a dropped future ends the activation.
pub async fn write(
    owner: &dyn Owner,
    slot: &Slot,
    version: Version,
    (value, entries): (Option<&Bytes>, &[RowChange]),
    until: BootTime,
) -> Result<Version, ErrorKind> {
    let (grain, in_doubt) = (owner.grain(), InDoubt::new(owner));
    let write = owner.write(&grain, slot.name, version);
    let stored = submit(owner, &*slot.store, Request::State(&write, value, entries), until).await;
    in_doubt.end(stored).map_err(|error| error_for_caller(&format!("state {:?}", slot.name), &error))
}

/// Ends the activation after a failed save. The turn has run, so the error must not invite a retry (R13).
pub(crate) fn fail_activation(owner: &dyn Owner, kind: ErrorKind) -> ErrorKind {
    let kind = match kind {
        ErrorKind::TooLarge { .. } => kind,
        kind => ErrorKind::Unknown { why: crate::errors::reason(kind) },
    };
    owner.fail(&kind);
    tracing::warn!(target: LOG_TARGET, grain = %owner.grain(), error = %kind, "save failed; the activation ends");
    kind
}

/// Whether nothing was written. `Unknown`, and whatever a newer store may say, is not definite.
fn is_definite(error: &StoreError) -> bool {
    matches!(
        error,
        StoreError::Fenced { .. }
            | StoreError::SessionEnded(_)
            | StoreError::Version { .. }
            | StoreError::TooLarge { .. }
            | StoreError::Unavailable(_)
            | StoreError::Full(_)
            | StoreError::Moved(_)
            | StoreError::Invalid(_)
    )
}

/// A drop guard for a write in flight. Dropping it before its outcome is certain ends the activation (R3).
pub(crate) struct InDoubt<'a>(&'a dyn Owner);

impl<'a> InDoubt<'a> {
    pub(crate) fn new(owner: &'a dyn Owner) -> Self {
        Self(owner)
    }

    pub(crate) fn end<T>(self, answer: Result<T, StoreError>) -> Result<T, StoreError> {
        if answer.as_ref().err().is_none_or(is_definite) {
            self.disarm();
        }
        answer
    }

    pub(crate) fn disarm(self) {
        std::mem::forget(self);
    }
}

impl Drop for InDoubt<'_> {
    fn drop(&mut self) {
        self.0.mark_write_in_doubt();
    }
}

/// The error that the caller of a failed write gets.
pub(crate) fn error_for_caller(what: &str, error: &StoreError) -> ErrorKind {
    match *error {
        StoreError::TooLarge { bytes, limit } => {
            ErrorKind::TooLarge { what: format!("{what} of {bytes} bytes"), limit }
        }
        StoreError::Full(_) | StoreError::Moved(_) | StoreError::Invalid(_) => {
            ErrorKind::Unavailable { what: format!("{what} was not saved: {error}") }
        }
        StoreError::SessionEnded(_) => {
            ErrorKind::Unknown { why: format!("{what} was not saved: the lease has ended") }
        }
        _ if is_definite(error) => ErrorKind::Unknown { why: format!("{what} was not saved: {error}") },
        _ => ErrorKind::Unknown { why: format!("{what} may not be saved: {error}") },
    }
}
