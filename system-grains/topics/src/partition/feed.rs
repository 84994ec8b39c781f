//! The grain `millet.TopicFeed`: the cursor of one subscriber in one partition.
//!
//! One commit sends a batch and moves the cursor, so each message takes effect once (G9). The next batch leaves when the
//! subscriber's inbox no longer has the last. So a feed never fills that inbox, and never overtakes a parked batch.
//!
//! Each round leaves the next in the store: as a send to the feed itself, or in the partition's list of waiting feeds.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use millet_core::{ErrorKind, GrainId, Key, PlatformError};
use millet_runtime::{Create, Ctx, Grain, GrainOptions, Persistent};
use serde::{Deserialize, Serialize};

use super::PartitionService;
use crate::{batch::JsonBatch, now_ms, stored};

/// The pauses between one round's looks at the subscriber's inbox.
const LOOKS_MS: [u64; 7] = [2, 4, 8, 16, 32, 64, 64];
/// A round that finds that inbox full takes so long. It bounds the timed sends that such rounds leave.
const FULL_WAIT: Duration = Duration::from_millis(200);
/// The longest pause between two rounds that find the subscriber busy.
const PAUSE_MS: u64 = 30_000;
/// Between the rounds of a feed for which the partition's list has no room.
const POLL: Duration = Duration::from_secs(10);

/// Where batches go.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Subscriber {
    pub(crate) grain: GrainId,
    pub(crate) method: String,
    /// The name of the method's parameter.
    pub(crate) parameter: String,
    /// The most messages of a batch.
    pub(crate) limit: usize,
}

#[derive(Serialize, Deserialize)]
struct Subscription {
    subscriber: Subscriber,
    partition: Key,
    /// The offset to send next.
    next: u64,
    /// Earlier rounds are done. A round that is repeated may leave the next one twice.
    round: u64,
    /// When the last batch left.
    sent_ms: u64,
}

/// One subscription to one partition.
pub struct Feed {
    subscription: Persistent<Option<Subscription>>,
}

impl Grain for Feed {
    type Service = FeedService;

    fn options() -> GrainOptions {
        GrainOptions::default().message_tries(u32::MAX)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { subscription: c.state("subscription") }
    }

    millet_runtime::states!(subscription);
}

#[millet_macros::grain(name = "millet.TopicFeed", key = text, crate = crate)]
impl Feed {
    /// Begins at the offset `next`. A subscription that exists keeps its cursor.
    async fn start(
        &mut self,
        ctx: &Ctx<Self>,
        subscriber: Subscriber,
        partition: Key,
        next: u64,
    ) -> Result<(), PlatformError> {
        let (next, round) = self.subscription.as_ref().map_or((next, 0), |old| (old.next, old.round));
        *self.subscription = Some(Subscription { subscriber, partition, next, round, sent_ms: now_ms(ctx) });
        ctx.send::<FeedService>(ctx.key().clone()).pull(round)
    }

    /// Ends the subscription, and forgets its cursor.
    async fn stop(&mut self, _ctx: &Ctx<Self>) {
        *self.subscription = None;
    }

    /// Runs a round, unless it is done.
    async fn pull(&mut self, ctx: &Ctx<Self>, round: u64) -> Result<(), PlatformError> {
        let Some(subscription) = self.subscription.as_mut().filter(|own| own.round <= round) else {
            return Ok(());
        };
        subscription.round = round.saturating_add(1);
        let pause = subscription.forward(ctx).await.inspect_err(|error| {
            let (partition, subscriber) = (&subscription.partition, &subscription.subscriber.grain);
            tracing::warn!(%partition, %subscriber, %error, "a subscription is held up; it is tried again");
        })?;
        match pause {
            None => Ok(()),
            Some(Duration::ZERO) => ctx.send::<FeedService>(ctx.key().clone()).pull(subscription.round),
            Some(pause) => ctx.send_after::<FeedService>(ctx.key().clone(), pause).pull(subscription.round),
        }
    }
}

impl Subscription {
    /// Sends the next batch. Returns the pause before the next round, or `None` if the partition begins it.
    async fn forward(&mut self, ctx: &Ctx<Feed>) -> Result<Option<Duration>, PlatformError> {
        let (partition, to) = (ctx.get::<PartitionService>(self.partition.clone()), &self.subscriber);
        // First, because a call waits until the last round is stored. Only then does the inbox show that round's batch.
        let (found, is_listed) =
            partition.take(self.next, to.limit, ctx.text_key().into(), self.round).await?;
        if found.stored_rows.is_none() && !found.batch.has_news() {
            return Ok((!is_listed).then_some(POLL));
        }
        if !to.becomes_free(ctx).await? {
            return Ok(Some(self.busy_pause(ctx)));
        }
        let batch = found.complete(&ctx.detached(), to.limit).await?;
        let sent = ctx.send_encoded(to.grain.clone(), &to.method, arguments(&to.parameter, &batch)?);
        if sent.as_ref().is_err_and(|error| matches!(error.kind(), ErrorKind::Overloaded { .. })) {
            // The subscriber's inbox is full. If the round failed, the partition's sends would pile up behind it.
            tokio::time::sleep(FULL_WAIT).await;
            return Ok(Some(self.busy_pause(ctx)));
        }
        sent?;
        (self.next, self.sent_ms) = (batch.next, now_ms(ctx));
        Ok((!is_listed).then_some(Duration::ZERO))
    }

    /// Grows with the time since the last batch.
    fn busy_pause(&self, ctx: &Ctx<Feed>) -> Duration {
        Duration::from_millis((now_ms(ctx).saturating_sub(self.sent_ms) / 4).min(PAUSE_MS))
    }
}

impl Subscriber {
    /// Waits a moment for it to take the last batch.
    async fn becomes_free(&self, ctx: &Ctx<Feed>) -> Result<bool, PlatformError> {
        let mut pauses_ms = LOOKS_MS.into_iter();
        while stored::is_pending(&ctx.detached(), &ctx.grain(), &self.grain).await? {
            let Some(pause_ms) = pauses_ms.next() else { return Ok(false) };
            tokio::time::sleep(Duration::from_millis(pause_ms)).await;
        }
        Ok(true)
    }
}

/// The key of a subscriber's feed. It has a hash, because the subscriber's own key may have the full length.
pub(crate) fn key_of(topic: &str, partition: u32, subscriber: &GrainId) -> Result<Key, ErrorKind> {
    let name = match &subscriber.key {
        Key::Int(key) => format!("{}/{key}", subscriber.ty.as_str()),
        Key::Text(key) => [subscriber.ty.as_str(), "/", key].concat(),
    };
    Key::text(&format!("{topic}:{partition}:{:032x}", xxhash_rust::xxh3::xxh3_128(name.as_bytes())))
}

/// The arguments of a subscriber's method.
pub(crate) fn arguments(parameter: &str, batch: &JsonBatch) -> Result<Bytes, ErrorKind> {
    millet_client::codec::encode_named(&BTreeMap::from([(parameter, batch)]), "a topic's batch")
}
