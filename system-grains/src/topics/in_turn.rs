//! A topic as grains use it. Every change is a send, so it is stored with the turn's commit or not at all.

use std::{any::type_name, marker::PhantomData};

use futures::future::try_join_all;
use millet_core::{Key, Method, PlatformError, ServiceInfo};
use millet_runtime::{Ctx, Grain, RowValue};

use crate::topics::{
    bad,
    batch::{JsonBatch, arguments},
    check_size,
    log::{BATCH_MESSAGES, Record},
    partition::{
        PartitionService,
        feed::{self, FeedService, Subscriber},
    },
    registry::Registry,
    router::feed::{self as key_feed, KeyFeedService},
    topic::{Declaration, KEY_BYTES, Topic, encode, encode_all},
};

/// Gives a grain the topics that its node was built with.
pub trait TopicCtx<G: Grain> {
    /// A handle for this turn.
    fn topic<T: RowValue>(&self, topic: &Topic<T>) -> TurnTopic<'_, G, T>;
}

impl<G: Grain> TopicCtx<G> for Ctx<G> {
    fn topic<T: RowValue>(&self, topic: &Topic<T>) -> TurnTopic<'_, G, T> {
        let topic = Registry::own(self.resource().ok(), topic).map(|own| own.declaration);
        TurnTopic { ctx: self, topic, limit: BATCH_MESSAGES, message: PhantomData }
    }
}

/// Where a new subscription begins.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Start {
    /// With the topic's first message. Those that are removed already count as missed.
    First,
    /// After the messages that the partitions have now. It calls them, which a transaction cannot do.
    Next,
}

/// Publishes and subscribes in the turn's commit.
///
/// # Errors
/// Those of a send. `BadArgument` for a topic that the node lacks. `TooLarge` for a publish above 768 KiB, or a key above
/// 1 KiB.
pub struct TurnTopic<'a, G: Grain, T> {
    ctx: &'a Ctx<G>,
    topic: Result<Declaration, PlatformError>,
    limit: usize,
    message: PhantomData<fn(T) -> T>,
}

impl<G: Grain, T: RowValue> TurnTopic<'_, G, T> {
    /// Publishes exactly once if the turn's commit is stored, after this grain's earlier messages with the same key.
    pub fn publish(&self, key: impl Into<String>, message: &T) -> Result<(), PlatformError> {
        self.noted(encode(key.into(), message).and_then(|record| self.send(vec![record])))
    }

    /// As [`publish`](Self::publish), for keys with their messages. Those of one partition share a send and a row.
    pub fn publish_all(
        &self,
        messages: impl IntoIterator<Item = (impl Into<String>, T)>,
    ) -> Result<(), PlatformError> {
        self.noted(encode_all(messages).and_then(|records| self.send(records)))
    }

    /// Makes [`subscribe`](Self::subscribe) ask for batches of at most so many messages, instead of 1,000.
    #[must_use]
    pub fn batches_of(self, messages: usize) -> Self {
        Self { limit: messages.max(1), ..self }
    }

    /// Has each message sent to this grain's method `M`, exactly once and in the order of its partition. `M` takes
    /// `&mut self` and one `Batch<T>`, or this is `BadArgument`. A grain that has subscribed already keeps its cursors.
    ///
    /// Cancel safety: may be dropped at any time, and has then changed nothing.
    pub async fn subscribe<M: Method<Service = G::Service>>(
        &self,
        start: Start,
    ) -> Result<(), PlatformError> {
        self.noted(self.start_feeds::<M>(start).await)
    }

    /// As [`subscribe`](Self::subscribe), for the messages with this key. Those of other keys cost this grain nothing. It may
    /// subscribe to several keys, and each is a subscription of its own, beside that to the whole topic.
    ///
    /// Cancel safety: the same.
    pub async fn subscribe_key<M: Method<Service = G::Service>>(
        &self,
        key: impl Into<String>,
        start: Start,
    ) -> Result<(), PlatformError> {
        self.noted(self.start_key_feed::<M>(key.into(), start).await)
    }

    /// As [`unsubscribe`](Self::unsubscribe), for this grain's subscription to one key.
    pub fn unsubscribe_key(&self, key: impl Into<String>) -> Result<(), PlatformError> {
        let key = key.into();
        self.noted(self.key_feed(&key).and_then(|(feed, _)| self.ctx.send::<KeyFeedService>(feed).stop(key)))
    }

    /// Ends this grain's subscription to the whole topic, and forgets its cursors. Batches that are on their way still arrive.
    pub fn unsubscribe(&self) -> Result<(), PlatformError> {
        self.noted(self.stop_feeds())
    }

    /// A turn that passes on the error stores nothing, as after any failed send.
    fn noted(&self, sent: Result<(), PlatformError>) -> Result<(), PlatformError> {
        sent.inspect_err(|_| self.ctx.note_failed_send())
    }

    async fn start_feeds<M: Method>(&self, start: Start) -> Result<(), PlatformError> {
        let (ctx, topic, subscriber) = (self.ctx, self.topic.clone()?, self.subscriber::<M>()?);
        let starts = (0..topic.terms.partitions).map(|number| async move {
            let partition = topic.key(number)?;
            let next = self.first_offset(&partition, start).await?;
            Ok::<_, PlatformError>((self.feed(number)?, partition, next))
        });
        for (feed, partition, next) in try_join_all(starts).await? {
            ctx.send::<FeedService>(feed).start(subscriber.clone(), partition, next)?;
        }
        // A partition that a later build adds would have no feed.
        ctx.send::<PartitionService>(topic.key(0)?).settle(topic.terms)
    }

    async fn start_key_feed<M: Method>(&self, key: String, start: Start) -> Result<(), PlatformError> {
        let (topic, subscriber) = (self.topic.clone()?, self.subscriber::<M>()?);
        let (feed, partition) = self.key_feed(&key)?;
        let next = self.first_offset(&partition, start).await?;
        self.ctx.send::<KeyFeedService>(feed).start(subscriber, partition, key, next)?;
        // With another number of partitions, the key would be in another.
        self.ctx.send::<PartitionService>(topic.key(0)?).settle(topic.terms)
    }

    fn subscriber<M: Method>(&self) -> Result<Subscriber, PlatformError> {
        let (method, parameter) = (M::INFO.name.into(), parameter_of::<M, T>()?.into());
        Ok(Subscriber { grain: self.ctx.grain(), method, parameter, limit: self.limit })
    }

    async fn first_offset(&self, partition: &Key, start: Start) -> Result<u64, PlatformError> {
        match start {
            Start::First => Ok(0),
            Start::Next => Ok(self.ctx.get::<PartitionService>(partition).describe().await?.next),
        }
    }

    /// The keys of this grain's feed for a message's key, and of its partition.
    fn key_feed(&self, key: &str) -> Result<(Key, Key), PlatformError> {
        check_size("a message's key", key.len(), KEY_BYTES)?;
        let topic = self.topic.clone()?;
        let partition = topic.key(topic.partition_of(key))?;
        Ok((key_feed::key_of(&partition, &self.ctx.grain(), key)?, partition))
    }

    fn stop_feeds(&self) -> Result<(), PlatformError> {
        (0..self.topic.clone()?.terms.partitions)
            .try_for_each(|number| self.ctx.send::<FeedService>(self.feed(number)?).stop())
    }

    fn feed(&self, partition: u32) -> Result<Key, PlatformError> {
        Ok(feed::key_of(self.topic.clone()?.name, partition, &self.ctx.grain())?)
    }

    fn send(&self, records: Vec<Record>) -> Result<(), PlatformError> {
        let topic = self.topic.clone()?;
        for (number, records) in topic.split(records)? {
            self.ctx.send::<PartitionService>(topic.key(number)?).append_sent(topic.terms, records)?;
        }
        Ok(())
    }
}

/// The name of the parameter of `M`, if that method can take batches of `T`.
fn parameter_of<M: Method, T>() -> Result<&'static str, PlatformError> {
    let service = ServiceInfo::of::<M::Service>();
    let found = service.methods.iter().zip(service.arguments).find(|(method, _)| method.id == M::INFO.id);
    if let Some((method, &&[name])) = found
        && !method.shared
        && arguments(name, &JsonBatch::probe::<T>()).and_then(M::decode_args).is_ok()
    {
        return Ok(name);
    }
    Err(bad(format!(
        "{}.{} cannot subscribe; it must be in a `#[grain]` block, and take `&mut self` and one `Batch<{}>`",
        service.name,
        M::INFO.name,
        type_name::<T>()
    )))
}
