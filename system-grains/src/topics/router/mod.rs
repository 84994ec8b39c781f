//! Subscriptions to one key. This file is the grain `millet.TopicRouter`, under the key of its partition.
//!
//! The router is an ordinary subscriber of its partition while any key there has a subscription. It sorts each batch by key,
//! and sends each part to the *key feeds* of that key (`feed`), which pass it on to their subscribers. A message costs one
//! look-up in the router's list, and no other key's feed hears of it.
//!
//! Invariants:
//!
//! - `join` answers with the router's offset. A listed feed gets every later message of its key by a send, in order. It
//!   reads the earlier ones from the partition.
//! - A gap of the router may have had any key, so every listed feed hears of it.
//! - Partitions and their feeds know nothing of keys. Builds up to 0.1.2 host neither of these two types, so they can only
//!   delay such a subscription: the router's batch waits in its inbox.
//!
//! `parcels` cuts a batch into sends, and `backlog` is what a key feed owes its subscriber. Both are pure.

mod backlog;
pub(crate) mod feed;
mod parcels;

use millet_core::{GrainId, Key, PlatformError};
use millet_runtime::{Create, Ctx, Grain, GrainOptions, Persistent, Placement, Table};
use serde::{Deserialize, Serialize};

use self::{
    feed::KeyFeedService,
    parcels::{FeedId, Page},
};
use crate::topics::{
    batch::JsonBatch,
    log::BATCH_MESSAGES,
    partition::{
        PartitionService,
        feed::{FeedService, Subscriber, key_of},
    },
    topic::parse_key,
};

/// The key feeds that a router lists. Further ones read the partition from time to time.
const LISTED_FEEDS: usize = 50_000;

/// The answer to a key feed that joins.
#[derive(Serialize, Deserialize)]
pub struct Joined {
    /// The offset of the next message that the router gets.
    next: u64,
    was_listed: bool,
    is_listed: bool,
}

/// The subscriptions to single keys of one partition.
pub struct Router {
    /// The offset of its next message. `None` while it does not subscribe.
    next: Persistent<Option<u64>>,
    /// By the hash of the subscribed key. The value means nothing.
    feeds: Table<(u64, FeedId), bool>,
}

impl Grain for Router {
    type Service = RouterService;

    fn options() -> GrainOptions {
        // If it could become idle, a rare message would pay for loading the list.
        GrainOptions::default().placed(Placement::Hash).hot().idle_after(None).message_tries(u32::MAX)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { next: c.state("next"), feeds: c.table("feeds") }
    }

    millet_runtime::states!(next, feeds);
}

#[millet_macros::grain(name = "millet.TopicRouter", key = text, crate = crate)]
impl Router {
    /// Lists a feed if there is room. It is a call, because many sends would fill the inbox that `route` needs.
    async fn join(&mut self, ctx: &Ctx<Self>, key: String, feed: FeedId) -> Result<Joined, PlatformError> {
        let row = (hash_of(&key), feed);
        let was_listed = self.feeds.contains_key(&row);
        let next = match *self.next {
            Some(next) => next,
            None => ctx.get::<PartitionService>(ctx.key().clone()).describe().await?.next,
        };
        // Subscribing again also brings back the router's own feed, if that was erased.
        if self.next.is_none() || was_listed {
            let (method, parameter) = ("route".into(), "batch".into());
            let subscriber = Subscriber { grain: ctx.grain(), method, parameter, limit: BATCH_MESSAGES };
            ctx.send::<FeedService>(own_feed(&ctx.grain())?).start(subscriber, ctx.key().clone(), next)?;
            *self.next = Some(next);
        }
        let is_listed = was_listed || self.feeds.len() < LISTED_FEEDS;
        if is_listed {
            self.feeds.insert(row, true);
        }
        Ok(Joined { next, was_listed, is_listed })
    }

    /// Takes a feed off the list. The router's own subscription ends with the last.
    async fn leave(&mut self, ctx: &Ctx<Self>, key: String, feed: FeedId) -> Result<(), PlatformError> {
        self.feeds.remove(&(hash_of(&key), feed));
        if self.feeds.is_empty() && self.next.take().is_some() {
            ctx.send::<FeedService>(own_feed(&ctx.grain())?).stop()?;
        }
        Ok(())
    }

    /// Takes a batch of the partition. Its sends may not fit into one turn, so they go by pages, which keep their order.
    async fn route(&mut self, ctx: &Ctx<Self>, batch: JsonBatch) -> Result<(), PlatformError> {
        let Some(next) = self.next.as_mut() else { return Ok(()) };
        let feeds_of = |key: Option<&str>| {
            let (first, last) = key.map(hash_of).map_or((0, u64::MAX), |hash| (hash, hash));
            let rows = self.feeds.range((first, (0, 0))..=(last, (u64::MAX, u64::MAX)));
            rows.map(|((_, feed), _)| *feed).collect()
        };
        for page in parcels::pages(next, batch, feeds_of) {
            ctx.send::<RouterService>(ctx.key().clone()).send_page(page)?;
        }
        Ok(())
    }

    /// Sends each parcel to its feeds.
    async fn send_page(&mut self, ctx: &Ctx<Self>, page: Page) -> Result<(), PlatformError> {
        for (parcel, feeds) in page {
            for feed in feeds {
                ctx.send::<KeyFeedService>(feed_key(ctx.text_key(), feed)?).receive(parcel.clone())?;
            }
        }
        Ok(())
    }
}

/// Stored data depends on the hash. Two keys may share one, so a feed compares the key itself.
fn hash_of(key: &str) -> u64 {
    xxhash_rust::xxh3::xxh3_64(key.as_bytes())
}

/// The key of the feed that brings a router its batches.
fn own_feed(router: &GrainId) -> Result<Key, PlatformError> {
    let key = router.key.to_string();
    let (topic, partition) = parse_key(&key)?;
    Ok(key_of(topic, partition, router)?)
}

/// The key of a key feed: `TOPIC:NUMBER:ID`, as that of any feed.
fn feed_key(partition: &str, (high, low): FeedId) -> Result<Key, PlatformError> {
    Ok(Key::text(&format!("{partition}:{high:016x}{low:016x}"))?)
}
