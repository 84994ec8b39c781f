//! The time at which a grain is erased. It is a state of the grain, so it is fenced, and it goes when the grain is erased.
//! A reminder only says when to look at it: a stale or repeated call finds a later time, or none.

use bytes::Bytes;
use millet_core::store::{StateStore, StoreError, Stored};
use serde::{Deserialize, Serialize};

use crate::data::{error::DataError, stores::Held};

/// The name of the state in the default store, and of the reminder.
pub(crate) const NAME: &str = "millet.expiry";
/// A write is repeated so often while others of the same activation come first.
const TRIES: usize = 8;
/// It stays stored, so that an import does not take it for missing and bring the old time back.
const CANCELLED: Bytes = Bytes::from_static(b"null");

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Expiry {
    /// Milliseconds since 1970.
    pub(crate) at_ms: u64,
}

impl Expiry {
    /// The erasure is decided, and may have begun. It cannot be put off.
    pub(crate) const FINAL: Self = Self { at_ms: 0 };

    /// `None` for one that was cancelled.
    pub(crate) fn decode(value: &[u8]) -> Result<Option<Self>, DataError> {
        serde_json::from_slice(value).map_err(|_| {
            DataError::Invalid(format!(r#"write {NAME} as {{"at_ms":MILLISECONDS_SINCE_1970}}, or null"#))
        })
    }

    pub(crate) fn of(stored: &Stored) -> Result<Option<Self>, DataError> {
        stored.value.as_deref().map_or(Ok(None), Self::decode)
    }

    fn encode(self) -> Bytes {
        serde_json::to_vec(&self).expect("plain data always encodes").into()
    }
}

/// Replaces what is `stored`. It always writes, and reads back: an earlier write of this activation may have an unknown
/// outcome, and a store would take this one for its repeat (R3).
pub(crate) async fn write(
    store: &dyn StateStore,
    held: Held<'_>,
    mut stored: Stored,
    expiry: Option<Expiry>,
) -> Result<(), DataError> {
    for _ in 0..TRIES {
        if Expiry::of(&stored)? == Some(Expiry::FINAL) {
            let refusal = || DataError::Refused(format!("{} is being erased", held.grain));
            return expiry.filter(|expiry| *expiry == Expiry::FINAL).map(drop).ok_or_else(refusal);
        }
        let write = held.write(NAME, stored.version);
        let written = match expiry {
            Some(expiry) => store.save(write, expiry.encode()).await,
            None if stored.value.is_some() => store.save(write, CANCELLED).await,
            None => store.clear(write).await,
        };
        let is_accepted = match written {
            Err(StoreError::Version { .. }) => false,
            written => written.map(|_| true)?,
        };
        stored = store.look(held.grain, NAME).await?;
        if is_accepted && Expiry::of(&stored)? == expiry {
            return Ok(());
        }
    }
    Err(DataError::Interrupted(format!(
        "the expiry of {} keeps changing; set it in exclusive turns",
        held.grain
    )))
}
