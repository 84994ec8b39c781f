//! Topics: durable publish and subscribe. Each subscriber or reader goes through the messages at its own pace.
//!
//! A topic is a partitioned log, as in Kafka. A message's key chooses its partition. Each partition is a grain, which gives
//! messages consecutive offsets and removes the oldest by size and age. Readers pull batches from an offset, and a group can
//! store its cursor in the partition. A subscribing grain has its batches pushed by a feed: a further grain, which holds the
//! cursor of one subscriber in one partition.
//!
//! Invariants:
//!
//! - Messages keep their order within a partition, but not across partitions. The number of partitions never changes.
//! - A grain's publish is a send, so it is stored with the turn's commit or not at all.
//! - A feed sends a batch and moves its cursor in one commit, so each message takes effect once (G9). It has one batch in
//!   flight, so a slow subscriber only falls behind.
//! - Retention does not wait for readers. A batch counts the messages that its reader has missed ([`Batch::missed`]).
//!
//! For example, a grain publishes a trade (`in_turn`). The partition appends it and wakes the feeds that had read everything
//! (`partition/writing.rs`). Each feed takes the next batch and sends it to its subscriber's method (`partition/feed.rs`).
//!
//! - `topic`, `batch`: what users declare and get. `in_turn`, `handle`, `publisher`: for grains, programs, outside callers.
//! - `registry`: a node's topics. `acknowledged`: its publishes by a call. `lane`: batches concurrent ones.
//! - `partition`: the grain that appends, with a `feed` for each subscriber and a `keeper` that has old messages removed.
//! - `router`: subscribes for the grains that want single keys, and has a feed for each of those.
//! - `log`: what a partition stores, and the rules of retention; pure. `stored`: reads of the store.
//! - `changes`: publishes for a type with history.
//! - `epochs`: finds the gaps that an erasure or import leaves. `parked`: retries and skips in a batch that fails.
//! - `deploys`: compares the declarations with what is stored.

mod acknowledged;
mod batch;
mod changes;
mod deploys;
mod epochs;
mod handle;
mod in_turn;
mod lane;
mod log;
mod parked;
mod partition;
mod publisher;
mod registry;
mod router;
mod stored;
mod topic;

use std::{
    sync::Arc,
    time::{Duration, SystemTime},
};

pub use batch::{Batch, Message, Position, Status};
pub use handle::{TopicHandle, Topics};
pub use in_turn::{Start, TopicCtx, TurnTopic};
use millet_core::{ErrorKind, PlatformError};
use millet_runtime::{Ctx, Grain, RuntimeBuilder, commit::inbox::Parts};
pub use registry::Registry;
pub use topic::{AnyTopic, Topic};

/// The methods for callers outside the cluster.
pub mod outside {
    pub use crate::topics::{
        batch::{Entry, JsonBatch, JsonMessage},
        partition::{
            PartitionService,
            partition::{Acknowledge, AcknowledgeArgs, Read, ReadArgs, Status, StatusArgs},
        },
        publisher::{
            PublisherService,
            publisher::{Publish, PublishArgs, PublishOnce, PublishOnceArgs},
        },
    };
}

/// Makes a node host topics. It needs the resource [`Registry`].
pub fn install(builder: RuntimeBuilder) -> RuntimeBuilder {
    install_partitions(builder).grain::<router::Router>().grain::<router::feed::KeyFeed>()
}

/// The part of [`install`] that builds up to 0.1.2 have.
#[doc(hidden)]
pub fn install_partitions(builder: RuntimeBuilder) -> RuntimeBuilder {
    builder
        .grain::<partition::Partition>()
        .grain::<partition::feed::Feed>()
        .grain::<partition::keeper::Keeper>()
        .grain::<publisher::Publisher>()
}

/// The resource by which a node's subscribers hear of the messages that an operator drops or skips.
pub fn parts(registry: Registry) -> Arc<dyn Parts> {
    Arc::new(parked::Batches(registry))
}

const fn millis(time: Duration) -> u64 {
    time.as_secs().saturating_mul(1000).saturating_add(time.subsec_millis() as u64)
}

fn now_ms<G: Grain>(ctx: &Ctx<G>) -> u64 {
    ctx.now().duration_since(SystemTime::UNIX_EPOCH).map_or(0, millis)
}

fn bad(why: String) -> PlatformError {
    ErrorKind::BadArgument { why }.into()
}

fn unavailable(what: String) -> PlatformError {
    ErrorKind::Unavailable { what }.into()
}

fn overloaded(what: String) -> PlatformError {
    ErrorKind::Overloaded { retry_after: Duration::from_millis(100), what }.into()
}

fn check_size(what: &str, bytes: usize, limit: usize) -> Result<(), PlatformError> {
    if bytes > limit {
        return Err(ErrorKind::TooLarge { what: format!("{what} of {bytes} bytes"), limit }.into());
    }
    Ok(())
}
