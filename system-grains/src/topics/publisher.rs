//! The pool `millet.Topics`: checks the messages of outside callers, and takes them to their partitions.

use std::sync::Arc;

use millet_core::{Key, PlatformError};
use millet_runtime::{Create, Ctx, Grain, GrainOptions};

use crate::topics::{
    bad,
    batch::{Entry, Position},
    log::Record,
    partition::{PartitionRef, PartitionService},
    registry::Registry,
};

/// The outside publishes that a node has under way. Further ones wait in the workers' mailboxes.
const WORKERS: u16 = 256;

/// A worker. Its methods take `&mut self`, because clients repeat `&self` methods by themselves.
pub struct Publisher {
    registry: Arc<Registry>,
}

impl Grain for Publisher {
    type Service = PublisherService;

    fn options() -> GrainOptions {
        GrainOptions::pool(WORKERS)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { registry: c.resource() }
    }
}

#[millet_macros::grain(name = "millet.Topics", key = int, crate = crate)]
impl Publisher {
    /// Stores messages, and returns where each is.
    #[outside]
    async fn publish(
        &mut self,
        ctx: &Ctx<Self>,
        topic: String,
        messages: Vec<Entry>,
    ) -> Result<Vec<Position>, PlatformError> {
        self.store(ctx, &topic, None, messages).await
    }

    /// As `publish`. A repeat with the same id and messages stores nothing twice.
    #[outside]
    #[idempotent]
    async fn publish_once(
        &mut self,
        ctx: &Ctx<Self>,
        topic: String,
        id: String,
        messages: Vec<Entry>,
    ) -> Result<Vec<Position>, PlatformError> {
        self.store(ctx, &topic, Some(&id), messages).await
    }
}

impl Publisher {
    async fn store(
        &self,
        ctx: &Ctx<Self>,
        name: &str,
        id: Option<&str>,
        messages: Vec<Entry>,
    ) -> Result<Vec<Position>, PlatformError> {
        let topic =
            self.registry.open(name, ("millet.Topics", "publish"), |topic| topic.has_outside_publishers)?;
        let mut records = Vec::with_capacity(messages.len());
        for (index, Entry { key, json }) in messages.into_iter().enumerate() {
            let unfit =
                |why| bad(format!("message {index} does not fit topic {name:?}, so none is stored: {why}"));
            records.push(Record(key, (topic.declaration.admit)(&json).map_err(unfit)?));
        }
        let reach = |key: Key| match (ctx.get::<PartitionService>(key), id) {
            (partition, Some(_)) => partition,
            // Others may join the call, so it must not end at this caller's deadline.
            (partition, None) => PartitionRef::from((*partition).clone().detached()),
        };
        topic.publish(&reach, id, records).await
    }
}
