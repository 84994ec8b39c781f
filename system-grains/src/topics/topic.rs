//! The declaration of a topic, and the way of a message to its partition.

use std::{any::TypeId, collections::BTreeMap, marker::PhantomData, time::Duration};

use millet_core::{Key, PlatformError};
use millet_runtime::RowValue;

use crate::topics::{
    bad, check_size,
    log::{BATCH_BYTES, Record, Terms, bytes_of},
    millis,
};

/// A longer key of a message is `TooLarge`.
pub(crate) const KEY_BYTES: usize = 1024;

/// A topic whose messages are `T`s. Make it a constant, and give it to each node with `.topics(&[&TRADES])`.
pub struct Topic<T> {
    declaration: Declaration,
    message: PhantomData<fn(T) -> T>,
}

/// A [`Topic`] of any type.
pub trait AnyTopic: Sync {
    #[doc(hidden)]
    fn declaration(&self) -> &Declaration;
}

/// A topic without its type.
#[derive(Clone, Copy)]
pub struct Declaration {
    pub(crate) name: &'static str,
    pub(crate) terms: Terms,
    pub(crate) has_outside_readers: bool,
    pub(crate) has_outside_publishers: bool,
    pub(crate) message_type: fn() -> TypeId,
    /// The stored form of an outside caller's JSON, if that fits the type.
    pub(crate) admit: fn(&str) -> Result<String, millet_codec::json::Error>,
    /// Whether a stored message fits the type.
    pub(crate) can_read: fn(&str) -> bool,
    pub(crate) tracer: millet_codec::manifest::Tracer,
}

impl<T: RowValue> Topic<T> {
    /// A topic with one partition, which keeps 64 MiB for 7 days. It is closed to outside callers.
    ///
    /// # Panics
    /// Unless the name has 1 to 128 bytes. In a constant, that is an error of the compiler.
    pub const fn new(name: &'static str) -> Self {
        assert!(matches!(name.len(), 1..=128), "a topic's name has 1 to 128 bytes");
        let declaration = Declaration {
            name,
            terms: Terms { partitions: 1, keep_bytes: 64 << 20, keep_ms: 7 * 24 * 60 * 60 * 1000 },
            has_outside_readers: false,
            has_outside_publishers: false,
            message_type: TypeId::of::<T>,
            admit: |json| Ok(millet_codec::json::save(&millet_codec::json::parse::<T>(json)?, None)?.json),
            can_read: |json| millet_codec::json::load::<T>(json.as_bytes()).is_ok(),
            tracer: millet_codec::manifest::Tracer::of::<T>(),
        };
        Self { declaration, message: PhantomData }
    }

    /// Spreads the keys over so many partitions. The number cannot change after the first message or subscription.
    ///
    /// # Panics
    /// Unless it is 1 to 256.
    #[must_use]
    pub const fn partitions(mut self, count: u32) -> Self {
        assert!(matches!(count, 1..=256), "a topic has 1 to 256 partitions");
        self.declaration.terms.partitions = count;
        self
    }

    /// Removes the oldest messages of each partition that has more bytes. A message counts its key, its JSON and 48 bytes.
    #[must_use]
    pub const fn keep_bytes(mut self, bytes: u64) -> Self {
        self.declaration.terms.keep_bytes = bytes;
        self
    }

    /// Removes older messages. `Duration::MAX` is for ever.
    #[must_use]
    pub const fn keep_for(mut self, age: Duration) -> Self {
        self.declaration.terms.keep_ms = millis(age);
        self
    }

    /// Lets callers of the `api` port read it, and move the cursors of its groups.
    #[must_use]
    pub const fn outside_readers(mut self) -> Self {
        self.declaration.has_outside_readers = true;
        self
    }

    /// Lets callers of the `api` port publish.
    #[must_use]
    pub const fn outside_publishers(mut self) -> Self {
        self.declaration.has_outside_publishers = true;
        self
    }

    /// The partition of the messages with this key.
    pub fn partition_of(&self, key: &str) -> u32 {
        self.declaration.partition_of(key)
    }
}

impl<T> AnyTopic for Topic<T> {
    fn declaration(&self) -> &Declaration {
        &self.declaration
    }
}

impl Declaration {
    /// Stored data depends on the hash.
    pub(crate) fn partition_of(&self, key: &str) -> u32 {
        (xxhash_rust::xxh3::xxh3_64(key.as_bytes()) % u64::from(self.terms.partitions)) as u32
    }

    /// The key of a partition's grain.
    pub(crate) fn key(&self, partition: u32) -> Result<Key, PlatformError> {
        let (name, last) = (self.name, self.terms.partitions - 1);
        if partition > last {
            return Err(bad(format!("topic {name:?} has the partitions 0 to {last}, not {partition}")));
        }
        partition_key(name, partition)
    }

    /// Checks the messages of one publish, and sorts them into their partitions.
    pub(crate) fn split(&self, records: Vec<Record>) -> Result<BTreeMap<u32, Vec<Record>>, PlatformError> {
        check_size("a publish", bytes_of(&records), BATCH_BYTES)?;
        let mut parts = BTreeMap::<_, Vec<_>>::new();
        for record in records {
            check_size("a message's key", record.0.len(), KEY_BYTES)?;
            parts.entry(self.partition_of(&record.0)).or_default().push(record);
        }
        Ok(parts)
    }
}

pub(crate) fn partition_key(topic: &str, partition: u32) -> Result<Key, PlatformError> {
    Ok(Key::text(&format!("{topic}:{partition}"))?)
}

/// Topic and partition, of a key that [`partition_key`] has made.
pub(crate) fn parse_key(key: &str) -> Result<(&str, u32), PlatformError> {
    let parsed = key.rsplit_once(':').and_then(|(topic, digits)| {
        Some((topic, digits.parse::<u32>().ok().filter(|number| number.to_string() == digits)?))
    });
    parsed.ok_or_else(|| {
        bad(format!("the key of a partition is TOPIC:NUMBER, such as \"trades:0\", not {key:?}"))
    })
}

/// Refuses a message that a reader would not get back as it is.
pub(crate) fn encode<T: RowValue>(key: String, message: &T) -> Result<Record, PlatformError> {
    let saved = millet_codec::json::save(message, None)
        .map_err(|why| bad(format!("the message cannot be stored: {why}")))?;
    Ok(Record(key, saved.json))
}

pub(crate) fn encode_all<T: RowValue>(
    messages: impl IntoIterator<Item = (impl Into<String>, T)>,
) -> Result<Vec<Record>, PlatformError> {
    messages.into_iter().map(|(key, message)| encode(key.into(), &message)).collect()
}
