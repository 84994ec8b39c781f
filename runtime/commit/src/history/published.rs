//! An entry as the readers of a topic get it: with whole values, since they do not have the grain's.

use std::{any::Any, fmt, panic::RefUnwindSafe};

use bytes::Bytes;
use millet_core::{GrainId, PlatformError};
use serde::{Deserialize, Serialize};

use super::entry::{Cause, Changed, Entry, Position};
use crate::fields::show_key;

/// The values of one message. They fit into a publish even if every byte needs an escape.
const VALUES_BYTES: usize = 256 * 1024;
/// What a value adds to a message beside its texts.
const AROUND_BYTES: usize = 32;

/// One change of a grain whose type publishes its changes.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct GrainChange {
    /// The grain, as `TYPE/KEY`.
    pub grain: String,
    /// Its number in the grain's history. Gaps, and turns that only send, take a number and have no message.
    pub number: u64,
    /// When it was made, in milliseconds since 1970. The same in all grains of a transaction.
    pub at_ms: u64,
    /// The name of the build that has made it.
    pub build: String,
    /// One turn; several for a write-behind or manual state, or for calls of one transaction.
    pub causes: Vec<Cause>,
    /// The same in all grains of a transaction.
    pub transaction: Option<String>,
    /// The states and rows that have changed, without secret ones.
    pub values: Vec<ValueChange>,
    /// The states and tables of which values are missing, because a message has room for 256 KiB.
    pub omitted: Vec<String>,
}

/// A state or a row, before and after a change.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ValueChange {
    /// The name of the state or table.
    pub state: String,
    /// The key of a row, as a JSON list of its parts.
    pub row: Option<String>,
    /// The JSON that was stored, if any.
    pub old: Option<String>,
    /// The JSON that is stored now, if any.
    pub new: Option<String>,
}

/// A `Topic<GrainChange>`. Nothing else implements this.
pub trait ChangeTopic: Sync + RefUnwindSafe {
    #[doc(hidden)]
    fn topic_name(&self) -> &'static str;
    /// Whether this resource of a node is a list of topics that has it.
    #[doc(hidden)]
    fn is_in(&self, resource: &dyn Any) -> bool;
    /// Receiver, method and arguments of the send that publishes a change.
    #[doc(hidden)]
    fn send_of(&self, change: &GrainChange) -> Result<(GrainId, &'static str, Bytes), PlatformError>;
}

impl fmt::Debug for dyn ChangeTopic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.topic_name().fmt(f)
    }
}

impl PartialEq for dyn ChangeTopic {
    fn eq(&self, other: &Self) -> bool {
        self.topic_name() == other.topic_name()
    }
}

impl Eq for dyn ChangeTopic {}

impl GrainChange {
    pub(super) fn of(
        grain: &GrainId,
        Position { at_ms, number }: Position,
        entry: Entry,
        changed: &[Changed],
    ) -> Self {
        let Entry { build, causes, transaction, gaps: mut omitted, .. } = entry;
        let (mut values, mut room) = (Vec::new(), VALUES_BYTES);
        for Changed { state, row, old, new } in changed {
            let [old, new] =
                [old, new].map(|json| Some(String::from_utf8_lossy(json.as_ref()?).into_owned()));
            let (state, row) = ((*state).to_owned(), row.as_deref().map(show_key));
            let bytes: usize =
                [&row, &old, &new].into_iter().flatten().chain([&state]).map(String::len).sum();
            if let Some(left) = room.checked_sub(AROUND_BYTES + bytes) {
                room = left;
                values.push(ValueChange { state, row, old, new });
            } else if !omitted.contains(&state) {
                omitted.push(state);
            }
        }
        Self { grain: grain.to_string(), number, at_ms, build, causes, transaction, values, omitted }
    }
}
