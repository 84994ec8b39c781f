//! A topic as programs use it.

use std::{marker::PhantomData, sync::Arc};

use futures::{StreamExt as _, stream::BoxStream};
use millet_core::{Key, PlatformError};
use millet_runtime::{RowValue, Runtime};

use crate::topics::{
    batch::{Batch, Position, Status},
    log::{BATCH_MESSAGES, Record},
    partition::{PartitionRef, PartitionService},
    registry::{Registered, Registry},
    topic::{Topic, encode, encode_all},
};

/// Gives a program the topics that its node was built with.
pub trait Topics {
    /// A handle to keep.
    fn topic<T: RowValue>(&self, topic: &Topic<T>) -> TopicHandle<T>;
}

impl Topics for Arc<Runtime> {
    fn topic<T: RowValue>(&self, topic: &Topic<T>) -> TopicHandle<T> {
        TopicHandle {
            runtime: self.clone(),
            topic: Registry::own(self.resource(), topic),
            message: PhantomData,
        }
    }
}

/// Publishes with an acknowledgement, and reads. Cheap to clone.
///
/// # Errors
/// Those of any call. `BadArgument` for a topic that the node lacks, or a partition or offset that the topic lacks.
/// `TooLarge` for a publish above 768 KiB, or a key above 1 KiB.
///
/// Cancel safety: a change whose future is dropped may be stored or not.
pub struct TopicHandle<T> {
    runtime: Arc<Runtime>,
    topic: Result<Arc<Registered>, PlatformError>,
    message: PhantomData<fn(T) -> T>,
}

impl<T: RowValue> TopicHandle<T> {
    /// Returns when the message is stored. Concurrent publishes share a call and a row. After `Unknown`, it may be stored.
    pub async fn publish(&self, key: impl Into<String>, message: &T) -> Result<Position, PlatformError> {
        Ok(self.store(None, vec![encode(key.into(), message)?]).await?[0])
    }

    /// As [`publish`](Self::publish), for keys with their messages. Each partition stores its part whole and in order.
    pub async fn publish_all(
        &self,
        messages: impl IntoIterator<Item = (impl Into<String>, T)>,
    ) -> Result<Vec<Position>, PlatformError> {
        self.store(None, encode_all(messages)?).await
    }

    /// As [`publish_all`](Self::publish_all). For 24 hours, a repeat with the same id and messages stores nothing twice.
    pub async fn publish_once(
        &self,
        id: &str,
        messages: impl IntoIterator<Item = (impl Into<String>, T)>,
    ) -> Result<Vec<Position>, PlatformError> {
        self.store(Some(id), encode_all(messages)?).await
    }

    /// Some messages from the offset `from` on. At the partition's end there are none.
    pub async fn read(&self, partition: u32, from: u64) -> Result<Batch<T>, PlatformError> {
        let found = self.partition(partition)?.peek(from).await?;
        found.complete(&self.runtime.detached(), BATCH_MESSAGES).await?.typed()
    }

    /// All messages from the offset `from` on, as they come. It goes on through a failover.
    pub fn follow(
        &self,
        partition: u32,
        from: u64,
    ) -> Result<BoxStream<'static, Result<Batch<T>, PlatformError>>, PlatformError> {
        Ok(self.partition(partition)?.follow(from).map(|batch| batch?.typed()).boxed())
    }

    /// A partition's offsets and size, and the cursors of its groups.
    pub async fn status(&self, partition: u32) -> Result<Status, PlatformError> {
        Ok(self.partition(partition)?.describe().await?)
    }

    /// Stores that a group has dealt with the messages below the offset `next`. A cursor never moves back.
    pub async fn acknowledge(&self, partition: u32, group: &str, next: u64) -> Result<(), PlatformError> {
        Ok(self.partition(partition)?.advance_group(group.into(), next).await?)
    }

    /// Removes a group's cursor from a partition.
    pub async fn forget_group(&self, partition: u32, group: &str) -> Result<(), PlatformError> {
        Ok(self.partition(partition)?.forget_group(group.into()).await?)
    }

    async fn store(&self, id: Option<&str>, records: Vec<Record>) -> Result<Vec<Position>, PlatformError> {
        self.registered()?.publish(&|key: Key| self.runtime.get::<PartitionService>(key), id, records).await
    }

    fn partition(&self, number: u32) -> Result<PartitionRef, PlatformError> {
        Ok(self.runtime.get::<PartitionService>(self.registered()?.declaration.key(number)?))
    }

    fn registered(&self) -> Result<&Registered, PlatformError> {
        self.topic.as_deref().map_err(Clone::clone)
    }
}

impl<T> Clone for TopicHandle<T> {
    fn clone(&self) -> Self {
        Self { runtime: self.runtime.clone(), topic: self.topic.clone(), message: PhantomData }
    }
}
