//! The topic that all programs of a cluster publish to, and the grain that stores what it delivers.
//!
//! At a key's first message, that grain has a second one subscribe to the key from its start, by a send to its address. So
//! the faults also hit subscriptions that catch up.

use std::collections::BTreeSet;

use millet::{
    Address,
    prelude::*,
    topics::{Batch, Start, Topic, TopicCtx as _},
};

use crate::history::ActId;

/// A program's number, and its act.
pub type News = (usize, ActId);

pub const NEWS: Topic<News> = Topic::new("news").partitions(2);

/// The key of the subscriber that takes each key by itself.
pub const BY_KEY: u64 = 1;

pub struct Subscriber {
    received: Persistent<Vec<News>>,
    keys: Persistent<BTreeSet<String>>,
    has_failed: bool,
}

impl Grain for Subscriber {
    type Service = SubscriberService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { received: c.state("received"), keys: c.state("keys"), has_failed: false }
    }
    millet::states!(received, keys);
}

#[millet::grain(name = "programs.Subscriber", key = int)]
impl Subscriber {
    async fn subscribe(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.topic(&NEWS).subscribe::<subscriber::OnNews>(Start::First).await
    }

    async fn subscribe_key(&mut self, ctx: &Ctx<Self>, key: String) -> Result<(), PlatformError> {
        ctx.topic(&NEWS).subscribe_key::<subscriber::OnNews>(key, Start::First).await
    }

    /// Each activation fails its first batch after the change, so that the batch is rolled back and retried.
    async fn on_news(&mut self, ctx: &Ctx<Self>, batch: Batch<News>) -> Result<(), CallError<String>> {
        let by_key = Address::<SubscriberService>::new(BY_KEY)?;
        for message in batch.messages {
            self.received.push(message.value);
            if ctx.address() != by_key && self.keys.insert(message.key.clone()) {
                ctx.send_to(&by_key).subscribe_key(message.key)?;
            }
        }
        let has_failed = std::mem::replace(&mut self.has_failed, true);
        if has_failed { Ok(()) } else { Err(CallError::App("not yet".into())) }
    }

    async fn received(&self, _ctx: &Ctx<Self>) -> Vec<News> {
        self.received.to_vec()
    }
}
