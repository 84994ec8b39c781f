//! The grain `millet.TopicKeyFeed`: the subscription of one grain to one key.
//!
//! As any feed, it sends a batch and forgets it in one commit (G9), and has one batch in its subscriber's inbox. It takes
//! the router's parcels whatever its subscriber does, so that none holds up the others. An idle feed has no round.

use std::time::Duration;

use millet_core::{GrainId, GrainType, Key, PlatformError, Service as _};
use millet_runtime::{Create, Ctx, Grain, GrainOptions, Persistent};
use serde::{Deserialize, Serialize};

use super::{
    Joined, RouterService,
    backlog::Backlog,
    feed_key, own_feed,
    parcels::{FeedId, Parcel},
};
use crate::topics::{
    bad,
    log::BATCH_MESSAGES,
    millis, now_ms,
    partition::{
        PartitionService,
        feed::{POLL, Subscriber, busy_pause, name_of},
    },
    topic::parse_key,
    unavailable,
};

/// A round that is so late counts as lost: an export of a running cluster may lack its send.
const LOST_MS: u64 = 60_000;

#[derive(Serialize, Deserialize)]
struct Subscription {
    subscriber: Subscriber,
    partition: Key,
    key: String,
    /// The router sends it the key's messages. Otherwise it asks from time to time.
    is_listed: bool,
    backlog: Backlog,
    /// The number of the next round, and when that is due if it has a send.
    round: u64,
    due_ms: Option<u64>,
    /// When the last batch left.
    sent_ms: u64,
}

/// One subscription to one key.
pub struct KeyFeed {
    subscription: Persistent<Option<Subscription>>,
}

impl Grain for KeyFeed {
    type Service = KeyFeedService;

    fn options() -> GrainOptions {
        GrainOptions::default().message_tries(u32::MAX)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { subscription: c.state("subscription") }
    }

    millet_runtime::states!(subscription);
}

#[millet_macros::grain(name = "millet.TopicKeyFeed", key = text, crate = crate)]
impl KeyFeed {
    /// Begins at the offset `next`. A subscription that exists keeps its cursor.
    async fn start(
        &mut self,
        ctx: &Ctx<Self>,
        subscriber: Subscriber,
        partition: Key,
        key: String,
        next: u64,
    ) -> Result<(), PlatformError> {
        let subscription = self.subscription.get_or_insert_with(|| Subscription {
            subscriber: subscriber.clone(),
            partition,
            key,
            is_listed: false,
            backlog: Backlog::starting_at(next),
            round: 0,
            due_ms: None,
            sent_ms: now_ms(ctx),
        });
        subscription.subscriber = subscriber;
        subscription.join(ctx).await?;
        subscription.run_round(ctx).await
    }

    /// Ends the subscription, and forgets its cursor.
    async fn stop(&mut self, ctx: &Ctx<Self>, key: String) -> Result<(), PlatformError> {
        let (partition, id) = parse_own_key(ctx)?;
        ctx.get::<RouterService>(partition).leave(key, id).await?;
        self.subscription.clear(ctx).await
    }

    /// Takes a parcel of the router.
    async fn receive(&mut self, ctx: &Ctx<Self>, parcel: Parcel) -> Result<(), PlatformError> {
        match (self.subscription.as_mut(), parcel) {
            (Some(own), parcel) if own.is_listed => {
                own.backlog.receive(&own.key, parcel);
                let has_round = own.due_ms.is_some_and(|due_ms| now_ms(ctx) < due_ms + LOST_MS);
                if has_round { Ok(()) } else { own.run_round(ctx).await }
            }
            // It has been erased, and the router still lists it.
            (None, Parcel::Messages { key, .. }) => self.stop(ctx, key).await,
            // The turn in which it has joined has failed. The retry reads these messages from the partition.
            (Some(_), _) | (None, Parcel::Gap { .. }) => Ok(()),
        }
    }

    /// Runs a round, unless it is done.
    async fn pull(&mut self, ctx: &Ctx<Self>, round: u64) -> Result<(), PlatformError> {
        match self.subscription.as_mut().filter(|own| own.round == round) {
            Some(own) => own.run_round(ctx).await,
            None => Ok(()),
        }
    }
}

impl Subscription {
    /// Asks the router for the key's later messages, and notes the earlier ones to be read.
    async fn join(&mut self, ctx: &Ctx<KeyFeed>) -> Result<(), PlatformError> {
        let (partition, id) = parse_own_key(ctx)?;
        let Joined { next, was_listed, is_listed } =
            ctx.get::<RouterService>(partition).join(self.key.clone(), id).await?;
        if self.is_listed && was_listed {
            return Ok(());
        }
        // Either the router is behind, or the partition has been set back without a parcel that says so.
        if self.backlog.end > next
            && ctx.get::<PartitionService>(partition).describe().await?.next < self.backlog.end
        {
            self.backlog.reset_to(next);
        }
        self.backlog.read_later(0..next);
        self.is_listed = is_listed;
        Ok(())
    }

    async fn run_round(&mut self, ctx: &Ctx<KeyFeed>) -> Result<(), PlatformError> {
        let pause = self.forward(ctx).await.inspect_err(|error| {
            let (partition, subscriber) = (&self.partition, &self.subscriber.grain);
            tracing::warn!(%partition, %subscriber, %error, "a subscription is held up; it is tried again");
        })?;
        (self.round, self.due_ms) = (self.round + 1, pause.map(|pause| now_ms(ctx) + millis(pause)));
        match pause {
            None => Ok(()),
            Some(Duration::ZERO) => ctx.send::<KeyFeedService>(ctx.key().clone()).pull(self.round),
            Some(pause) => ctx.send_after::<KeyFeedService>(ctx.key().clone(), pause).pull(self.round),
        }
    }

    /// Sends the next batch. Returns the pause before the next round, or `None` if a parcel begins it.
    async fn forward(&mut self, ctx: &Ctx<KeyFeed>) -> Result<Option<Duration>, PlatformError> {
        if !self.is_listed && self.backlog.is_empty() {
            self.join(ctx).await?;
        }
        self.read(ctx).await?;
        if self.backlog.has_news() {
            // Only then does the subscriber's inbox show the last batch.
            if !ctx.earlier_turns_stored().await {
                return Err(unavailable(format!("the last round of {} is not stored yet", ctx.key())));
            }
            let (to, partition) = (&self.subscriber, parse_key(parse_own_key(ctx)?.0)?);
            let batch = self.backlog.batch(partition, &self.key, to.limit);
            if !to.becomes_free(ctx).await? || !to.send(ctx, &batch).await? {
                return Ok(Some(busy_pause(now_ms(ctx), self.sent_ms)));
            }
            self.backlog.note_sent(&batch);
            self.sent_ms = now_ms(ctx);
        }
        Ok(if self.backlog.is_empty() { (!self.is_listed).then_some(POLL) } else { Some(Duration::ZERO) })
    }

    /// Reads one batch of the partition, if the backlog needs it.
    async fn read(&mut self, ctx: &Ctx<KeyFeed>) -> Result<(), PlatformError> {
        let Some(offsets) = self.backlog.next_read() else { return Ok(()) };
        let limit = (offsets.end - offsets.start).min(BATCH_MESSAGES as u64) as usize;
        // Only `take` reports an erasure, and it lists a feed to be woken. Round 0 of the router's feed is long done.
        let router = GrainId::new(GrainType::of_service(RouterService::NAME)?, self.partition.clone());
        let (found, _) = ctx
            .get::<PartitionService>(self.partition.clone())
            .take(offsets.start, limit, own_feed(&router)?.to_string(), 0, self.backlog.seen)
            .await?;
        let seen = found.seen;
        self.backlog.fill(&self.key, found.complete(&ctx.detached(), limit).await?, seen);
        Ok(())
    }
}

/// The key of the feed by which a grain subscribes to one key of this partition.
pub(crate) fn key_of(partition: &Key, subscriber: &GrainId, key: &str) -> Result<Key, PlatformError> {
    // A grain's name has no control character.
    let hash = xxhash_rust::xxh3::xxh3_128([&name_of(subscriber), "\0", key].concat().as_bytes());
    feed_key(&partition.to_string(), ((hash >> 64) as u64, hash as u64))
}

/// The key of the feed's partition, and its id.
fn parse_own_key(ctx: &Ctx<KeyFeed>) -> Result<(&str, FeedId), PlatformError> {
    let parsed = ctx.text_key().rsplit_once(':').and_then(|(partition, id)| {
        let hash = u128::from_str_radix(id, 16).ok()?;
        Some((partition, ((hash >> 64) as u64, hash as u64)))
    });
    parsed.ok_or_else(|| bad(format!("the key of a feed is TOPIC:NUMBER:ID, not {}", ctx.key())))
}
