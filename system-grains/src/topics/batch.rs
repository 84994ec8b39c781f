//! What publishers and readers get. Messages travel as JSON text, and take their type at the reader.

use std::{any::type_name, collections::BTreeMap};

use bytes::Bytes;
use millet_core::{ErrorKind, PlatformError};
use millet_runtime::RowValue;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

use crate::topics::bad;

/// Messages of one partition, in their order.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Batch<T> {
    /// The topic's name.
    pub topic: String,
    /// The partition's number.
    pub partition: u32,
    /// So many messages this reader will not get: retention, an erasure or an import has removed them, or an operator has
    /// skipped them. For a subscriber of one key, it may also count messages of other keys.
    pub missed: u64,
    /// The offset to read next, or to acknowledge.
    pub next: u64,
    /// In their order. There may be none after a gap.
    pub messages: Vec<Message<T>>,
}

/// A message that is stored.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Message<T> {
    /// Its number in its partition, from 0.
    pub offset: u64,
    /// When its partition took it, in milliseconds since 1970.
    pub at_ms: u64,
    /// The key that it was published with.
    pub key: String,
    /// What was published.
    pub value: T,
}

/// Where a message is stored.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Position {
    /// Its partition.
    pub partition: u32,
    /// Its number there.
    pub offset: u64,
}

/// What a partition holds.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Status {
    /// The offset of its oldest message.
    pub first: u64,
    /// The offset that the next message gets.
    pub next: u64,
    /// Of its messages, as retention counts them.
    pub bytes: u64,
    /// The offset that each group reads next.
    pub groups: BTreeMap<String, u64>,
}

/// A message of an outside publisher.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Entry {
    /// Chooses the partition.
    pub key: String,
    /// The value, as JSON text.
    pub json: String,
}

/// A [`Batch`] as outside readers get it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct JsonBatch {
    /// The topic's name.
    pub topic: String,
    /// The partition's number.
    pub partition: u32,
    /// See [`Batch::missed`].
    pub missed: u64,
    /// The offset to read next, or to acknowledge.
    pub next: u64,
    /// In their order.
    pub messages: Vec<JsonMessage>,
}

/// A [`Message`] as outside readers get it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct JsonMessage {
    /// Its number in its partition, from 0.
    pub offset: u64,
    /// When its partition took it, in milliseconds since 1970.
    pub at_ms: u64,
    /// The key that it was published with.
    pub key: String,
    /// The value, as JSON text.
    pub json: String,
}

/// The partition of a [probe](JsonBatch::probe).
const PROBE: u32 = u32::MAX;

impl JsonBatch {
    /// Reads the messages as `T`s.
    ///
    /// # Errors
    /// `BadArgument` names the first one that does not fit.
    pub fn typed<T: RowValue>(self) -> Result<Batch<T>, PlatformError> {
        let Self { topic, partition, missed, next, messages } = self;
        let typed = messages.into_iter().map(|JsonMessage { offset, at_ms, key, json }| {
            let unfit = |why| {
                bad(format!("{}{}: {why}", unreadable_mark(&topic, partition, offset), type_name::<T>()))
            };
            Ok(Message {
                offset,
                at_ms,
                key,
                value: millet_codec::json::load(json.as_bytes()).map_err(unfit)?.value,
            })
        });
        let messages = typed.collect::<Result<_, PlatformError>>()?;
        Ok(Batch { topic, partition, missed, next, messages })
    }

    /// Is read as a `Batch<T>`, and as no batch of another type. It never leaves its process.
    pub(crate) fn probe<T>() -> Self {
        Self { topic: type_name::<T>().into(), partition: PROBE, ..Self::default() }
    }

    pub(crate) fn has_news(&self) -> bool {
        self.missed > 0 || !self.messages.is_empty()
    }
}

/// The arguments of a subscriber's method.
pub(crate) fn arguments(parameter: &str, batch: &JsonBatch) -> Result<Bytes, ErrorKind> {
    millet_codec::calls::encode_named(&BTreeMap::from([(parameter, batch)]), "a topic's batch")
}

/// Begins the error for a message that does not fit its type. It is frozen, because builds up to 0.1.2 store and look for
/// nothing else in a parked batch.
pub(crate) fn unreadable_mark(topic: &str, partition: u32, offset: u64) -> String {
    format!("message {offset} of {topic}:{partition} is no ")
}

impl<T: RowValue> Serialize for Batch<T> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let messages = self.messages.iter().map(|&Message { offset, at_ms, ref key, ref value }| {
            millet_codec::json::save(value, None).map(|saved| JsonMessage {
                offset,
                at_ms,
                key: key.clone(),
                json: saved.json,
            })
        });
        let messages = messages.collect::<Result<_, _>>().map_err(ser::Error::custom)?;
        let Self { partition, missed, next, .. } = *self;
        JsonBatch { topic: self.topic.clone(), partition, missed, next, messages }.serialize(to)
    }
}

impl<'de, T: RowValue> Deserialize<'de> for Batch<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let batch = JsonBatch::deserialize(from)?;
        if batch.partition == PROBE && batch != JsonBatch::probe::<T>() {
            return Err(de::Error::custom("a batch of another type"));
        }
        batch.typed().map_err(de::Error::custom)
    }
}
