//! The grain `millet.TopicFeed`: the cursor of one subscriber in one partition.
//!
//! One commit sends a batch and moves the cursor, so each message takes effect once (G9). The next batch leaves when the
//! subscriber's inbox no longer has the last. So a feed never fills that inbox, and never overtakes a parked batch.
//!
//! Each round leaves the next in the store: as a send to the feed itself, or in the partition's list of waiting feeds.

use std::{ops::Bound, time::Duration};

use millet_core::{
    Epoch, ErrorKind, GrainId, GrainType, Key, PlatformError, Service as _,
    store::{MessageId, Scan},
};
use millet_runtime::{
    Create, Ctx, Grain, GrainOptions, Persistent,
    commit::inbox::{Message, Order, Verb},
};
use serde::{Deserialize, Serialize};

use super::PartitionService;
use crate::topics::{
    batch::{JsonBatch, arguments},
    epochs::Seen,
    now_ms, parked,
    registry::Registry,
    stored::{self, Pending},
    unavailable,
};

/// The pauses between one round's looks at the subscriber's inbox.
const LOOKS_MS: [u64; 7] = [2, 4, 8, 16, 32, 64, 64];
/// A round that finds that inbox full takes so long. It bounds the timed sends that such rounds leave.
const FULL_WAIT: Duration = Duration::from_millis(200);
/// The longest pause between two rounds that find the subscriber busy.
const PAUSE_MS: u64 = 30_000;
/// Between the rounds of a feed for which the partition's list has no room.
pub(crate) const POLL: Duration = Duration::from_secs(10);
/// A batch that its subscriber's build could not read stays parked so long. That build may still be there.
const RETRY_AFTER_MS: u64 = 60_000;
/// A round waits so long for the subscriber to take the order for that retry.
const ORDER_WAIT: Duration = Duration::from_secs(2);
/// The feeds that one turn of a keeper looks at.
const SCANNED: usize = 256;
const STATE: &str = "subscription";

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
    /// With the value of `next` that it belongs to: an older build moves the cursor and keeps this field.
    #[serde(default)]
    seen: Option<(u64, Seen)>,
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
        Self { subscription: c.state(STATE) }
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
        let (next, round, seen) =
            self.subscription.as_ref().map_or((next, 0, None), |old| (old.next, old.round, old.seen));
        *self.subscription =
            Some(Subscription { subscriber, partition, next, round, sent_ms: now_ms(ctx), seen });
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
            partition.take(self.next, to.limit, ctx.text_key().into(), self.round, self.seen()).await?;
        let seen = found.seen;
        // A gap stays to be found again until a batch has reported it.
        if found.batch.missed == 0 {
            self.seen = seen.map(|seen| (self.next, seen));
        }
        if found.stored_rows.is_none() && !found.batch.has_news() {
            return Ok((!is_listed).then_some(POLL));
        }
        if !to.becomes_free(ctx).await? {
            return Ok(Some(busy_pause(now_ms(ctx), self.sent_ms)));
        }
        let batch = found.complete(&ctx.detached(), to.limit).await?;
        if !to.send(ctx, &batch).await? {
            return Ok(Some(busy_pause(now_ms(ctx), self.sent_ms)));
        }
        (self.next, self.sent_ms) = (batch.next, now_ms(ctx));
        self.seen = seen.map(|seen| (self.next, seen));
        Ok((!is_listed).then_some(Duration::ZERO))
    }

    fn seen(&self) -> Option<Seen> {
        self.seen.filter(|(next, _)| *next == self.next).map(|(_, seen)| seen)
    }
}

/// The pause after a round that finds the subscriber busy. It grows with the time since the last batch.
pub(crate) fn busy_pause(now_ms: u64, sent_ms: u64) -> Duration {
    Duration::from_millis((now_ms.saturating_sub(sent_ms) / 4).min(PAUSE_MS))
}

impl Subscriber {
    /// False if its inbox is full.
    pub(crate) async fn send<G: Grain>(
        &self,
        ctx: &Ctx<G>,
        batch: &JsonBatch,
    ) -> Result<bool, PlatformError> {
        let sent = ctx.send_encoded(self.grain.clone(), &self.method, arguments(&self.parameter, batch)?);
        if sent.as_ref().is_err_and(|error| matches!(error.kind(), ErrorKind::Overloaded { .. })) {
            // If the round failed, the sends to the feed would pile up behind it.
            tokio::time::sleep(FULL_WAIT).await;
            return Ok(false);
        }
        sent.map(|()| true)
    }

    /// Waits a moment for it to take the last batch.
    pub(crate) async fn becomes_free<G: Grain>(&self, ctx: &Ctx<G>) -> Result<bool, PlatformError> {
        let mut pauses_ms = LOOKS_MS.into_iter();
        loop {
            match (stored::pending(&ctx.detached(), &ctx.grain(), &self.grain).await?, pauses_ms.next()) {
                (Pending::Nothing, _) => return Ok(true),
                (_, Some(pause_ms)) => tokio::time::sleep(Duration::from_millis(pause_ms)).await,
                (Pending::Due, None) => return Ok(false),
                (Pending::Parked(id, batch), None) => {
                    return self.retry_if_readable(ctx, id, &batch).await.map(|()| false);
                }
            }
        }
    }

    /// Has a parked batch run again if an upgrade has made it readable. The next round sees whether it has.
    async fn retry_if_readable<G: Grain>(
        &self,
        ctx: &Ctx<G>,
        id: MessageId,
        batch: &Message,
    ) -> Result<(), PlatformError> {
        let has_rested =
            batch.parked.as_ref().is_some_and(|parked| now_ms(ctx).abs_diff(parked.at_ms) >= RETRY_AFTER_MS);
        if has_rested && parked::is_readable_now(&*ctx.resource::<Registry>()?, batch) {
            let (node, order) = (ctx.detached(), Order { verb: Verb::Retry, first: id, last: id });
            let outcome = tokio::time::timeout(ORDER_WAIT, node.commits().order(&self.grain, order)).await;
            tracing::info!(subscriber = %self.grain, ?outcome, "a parked batch is retried, because this build can read it");
        }
        Ok(())
    }
}

/// Begins a round in some stored feeds of a keeper's partition, unless they have seen its `epoch`. Returns the last key
/// if more may follow.
pub(super) async fn wake_page<G: Grain>(
    ctx: &Ctx<G>,
    epoch: Epoch,
    after: Key,
) -> Result<Option<Key>, PlatformError> {
    let (ty, prefix) = (GrainType::of_service(FeedService::NAME)?, format!("{}:", ctx.text_key()));
    let scan = Scan { from: Bound::Excluded(after), limit: SCANNED, ..Scan::all(&ty, STATE) };
    let page = stored::store(&ctx.detached())?.scan(scan).await;
    let page =
        page.map_err(|error| unavailable(format!("the feeds of {} cannot be read: {error}", ctx.key())))?;
    for feed in &page.items {
        if !matches!(&feed.key, Key::Text(key) if key.starts_with(&prefix)) {
            return Ok(None);
        }
        let own = feed
            .stored
            .value
            .as_ref()
            .and_then(|json| millet_codec::json::load::<Option<Subscription>>(json).ok()?.value);
        if let Some(own) = own.filter(|own| own.seen().is_none_or(|seen| seen.epoch != epoch)) {
            // The stored round may be running, with an answer of the partition's earlier activation.
            ctx.send::<FeedService>(feed.key.clone()).pull(own.round.saturating_add(1))?;
        }
    }
    Ok(page.items.last().filter(|_| page.has_more).map(|feed| feed.key.clone()))
}

/// The key of a subscriber's feed. It has a hash, because the subscriber's own key may have the full length.
pub(crate) fn key_of(topic: &str, partition: u32, subscriber: &GrainId) -> Result<Key, ErrorKind> {
    let hash = xxhash_rust::xxh3::xxh3_128(name_of(subscriber).as_bytes());
    Key::text(&format!("{topic}:{partition}:{hash:032x}"))
}

/// The keys of stored feeds depend on this text.
pub(crate) fn name_of(subscriber: &GrainId) -> String {
    match &subscriber.key {
        Key::Int(key) => format!("{}/{key}", subscriber.ty.as_str()),
        Key::Text(key) => [subscriber.ty.as_str(), "/", key].concat(),
    }
}
