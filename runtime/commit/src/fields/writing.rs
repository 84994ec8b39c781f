//! Sends writes to a store, repeats them while it is unavailable, and says what a failure means.
//!
//! Every store that an activation writes to was opened when it started (R25). A write with an unknown outcome ends the
//! activation (R3).

use std::panic::AssertUnwindSafe;

use bytes::Bytes;
use futures::FutureExt as _;
use millet_core::{
    BootTime, BoxFuture, ErrorKind,
    control::{Point, reached},
    store::{Commit, Part, StateStore, StoreError, Version},
    wait::Backoff,
};

pub use crate::fields::stored::panic_as_error;
use crate::fields::{
    owner::{Owner, STORE_BACKOFF},
    slots::Slot,
    stored::panic_message,
};

/// Writes one state. A `value` of `None` clears it.
///
/// # Errors
/// `Unavailable` or `TooLarge` if the store has refused it, else `Unknown`.
///
/// Cancel safety: a dropped future ends the activation.
pub async fn write(
    owner: &dyn Owner,
    slot: &Slot,
    version: Version,
    value: Option<Bytes>,
    until: BootTime,
) -> Result<Version, ErrorKind> {
    let (grain, mut tries) = (owner.grain(), Tries::new(owner, until));
    let mut write = owner.write(&grain, slot.name, version);
    let what = || format!("state {:?}", slot.name);
    while tries.begin().await {
        let answer = answered(async {
            match &value {
                Some(bytes) => slot.store.save(write, bytes.clone()).await,
                None => slot.store.clear(write).await,
            }
        });
        match tries.end(answer.await) {
            Ok(version) => return Ok(version),
            // A sharded grain loads without raising its own floor, so the sweep may remove the cleared row that it loaded.
            // No other write came since: the store would have a version then, or refuse this session.
            Err(StoreError::Version { stored: Version(0), .. })
                if write.shard.is_some() && write.version > Version(0) =>
            {
                write.version = Version(0);
            }
            Err(error) => tries.pause(error).await.map_err(|error| failure(&what(), error))?,
        }
    }
    Err(lease_ended(&what()))
}

/// Commits parts whose states the activation has opened. Errors and cancel safety as [`write()`].
pub fn commit_parts<'a>(
    owner: &'a dyn Owner,
    parts: Vec<Part>,
    store: &'a dyn StateStore,
    until: BootTime,
) -> BoxFuture<'a, Result<(), ErrorKind>> {
    Box::pin(async move {
        let (what, mut tries) = ("the commit", Tries::new(owner, until));
        let commit = Commit::new(parts).map_err(|error| failure(what, error))?;
        while tries.begin().await {
            let Err(error) = tries.end(answered(async { store.commit(commit.clone()).await }).await) else {
                return Ok(());
            };
            tries.pause(error).await.map_err(|error| failure(what, error))?;
        }
        Err(lease_ended(what))
    })
}

/// Ends the activation after a failed save. The turn has run, so the error must not invite a repeat (R13).
pub fn failed(owner: &dyn Owner, slot: &Slot, kind: ErrorKind) -> ErrorKind {
    let kind =
        if let ErrorKind::Unavailable { what } = kind { ErrorKind::Unknown { why: what } } else { kind };
    owner.fail(&kind);
    tracing::warn!(grain = %owner.grain(), state = slot.name, error = %kind, "save failed; the activation ends");
    kind
}

/// Awaits a store call and turns a panic into an error. The store may be a user's, and a panic outside a turn would leave
/// an activation that never ends.
pub async fn answered<T>(call: impl Future<Output = Result<T, StoreError>> + Send) -> Result<T, StoreError> {
    let answer = AssertUnwindSafe(call).catch_unwind().await;
    answer.unwrap_or_else(|panic| {
        Err(StoreError::Unknown(format!("the store panicked: {}", panic_message(&*panic))))
    })
}

/// Whether nothing was written. `Unknown`, and whatever a newer store may say, is not definite.
pub fn is_definite(error: &StoreError) -> bool {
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

/// The tries of one write. Unless the last has a definite outcome, dropping this ends the activation (R3).
pub(crate) struct Tries<'a> {
    owner: &'a dyn Owner,
    until: BootTime,
    backoff: Backoff,
    pub(crate) is_definite: bool,
}

impl<'a> Tries<'a> {
    pub(crate) fn new(owner: &'a dyn Owner, until: BootTime) -> Self {
        Self { owner, until, backoff: STORE_BACKOFF, is_definite: true }
    }

    /// The exit check. False if the lease has ended.
    pub(crate) async fn begin(&mut self) -> bool {
        if !self.owner.may_write_now() && !self.owner.may_write().await {
            return false;
        }
        self.is_definite = false;
        reached(Point::BeforeSave);
        true
    }

    pub(crate) fn end<T>(&mut self, answer: Result<T, StoreError>) -> Result<T, StoreError> {
        self.is_definite = answer.as_ref().err().is_none_or(is_definite);
        answer
    }

    /// Waits for the next try. Returns the error if there is to be none.
    pub(crate) async fn pause(&mut self, error: StoreError) -> Result<(), StoreError> {
        let may_pass = matches!(error, StoreError::Unavailable(_));
        if may_pass && self.owner.pause(self.backoff.pause(), self.until).await { Ok(()) } else { Err(error) }
    }
}

impl Drop for Tries<'_> {
    fn drop(&mut self) {
        if !self.is_definite {
            self.owner.unsettle();
        }
    }
}

pub(crate) fn failure(what: &str, error: StoreError) -> ErrorKind {
    match error {
        StoreError::TooLarge { bytes, limit } => {
            ErrorKind::TooLarge { what: format!("{what} of {bytes} bytes"), limit }
        }
        StoreError::Full(_) | StoreError::Moved(_) | StoreError::Invalid(_) => {
            ErrorKind::Unavailable { what: format!("{what} was not saved: {error}") }
        }
        error => ErrorKind::Unknown { why: format!("{what} may not be saved: {error}") },
    }
}

pub(crate) fn lease_ended(what: &str) -> ErrorKind {
    ErrorKind::Unknown { why: format!("{what} was not saved: the lease has ended") }
}
