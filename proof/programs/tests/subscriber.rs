//! The topic that all programs of a cluster publish to, and the grain that stores what it delivers.

use millet::{
    prelude::*,
    topics::{Batch, Start, Topic, TopicCtx as _},
};

use crate::history::ActId;

/// A program's number, and its act.
pub type News = (usize, ActId);

pub const NEWS: Topic<News> = Topic::new("news").partitions(2);

pub struct Subscriber {
    received: Persistent<Vec<News>>,
    has_failed: bool,
}

impl Grain for Subscriber {
    type Service = SubscriberService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { received: c.state("received"), has_failed: false }
    }
    millet::states!(received);
}

#[millet::grain(name = "programs.Subscriber", key = int)]
impl Subscriber {
    async fn subscribe(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.topic(&NEWS).subscribe::<subscriber::OnNews>(Start::First).await
    }

    /// Each activation fails its first batch after the change, so that the batch is rolled back and retried.
    async fn on_news(&mut self, _ctx: &Ctx<Self>, batch: Batch<News>) -> Result<(), String> {
        self.received.extend(batch.messages.iter().map(|message| message.value));
        if std::mem::replace(&mut self.has_failed, true) { Ok(()) } else { Err("not yet".into()) }
    }

    async fn received(&self, _ctx: &Ctx<Self>) -> Vec<News> {
        self.received.to_vec()
    }
}
