//! A partition appends, wakes the feeds that wait, and leaves further work to its keeper.

use std::{sync::Arc, time::Duration};

use millet_core::{Key, PlatformError};
use millet_runtime::Ctx;
use serde::{Deserialize, Serialize};

use super::{Partition, PartitionService, feed::FeedService, keeper::KeeperService};
use crate::topics::{
    bad, check_size,
    epochs::Epochs,
    log::{BATCH_BYTES, Record, Terms, bytes_of},
    now_ms,
    topic::{parse_key, partition_key},
};

/// The feeds that one turn wakes. It bounds what subscribers add to a publisher's commit.
const WAKES: usize = 64;
/// A send to the keeper that is so late counts as lost: an export has no messages.
const LOST_MS: u64 = 10 * 60 * 1000;

/// What seldom changes.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Upkeep {
    /// `None` until it knows the number of partitions.
    pub(super) terms: Option<Terms>,
    /// The keeper has a send without a time.
    is_keeper_called: bool,
    /// The keeper has a send for this time.
    alarm_ms: Option<u64>,
    #[serde(default)]
    pub(super) epochs: Epochs,
}

impl Upkeep {
    pub(super) fn note_tended(&mut self, alarm_ms: Option<u64>) {
        self.is_keeper_called &= alarm_ms.is_some();
        self.alarm_ms.take_if(|own_ms| Some(*own_ms) == alarm_ms);
    }
}

impl Partition {
    /// Checks a publisher's terms against the whole topic's. Returns those that hold.
    pub(super) async fn agree(&mut self, ctx: &Ctx<Self>, terms: Terms) -> Result<Terms, PlatformError> {
        if self.upkeep.terms.is_none()
            && let (topic, 1..) = parse_key(ctx.text_key())?
        {
            ctx.get::<PartitionService>(partition_key(topic, 0)?).settle(terms).await?;
        }
        self.adopt(ctx, terms)
    }

    /// Stores the retention that this node declares. A node that does not know the topic yet takes the publisher's.
    pub(super) fn adopt(&mut self, ctx: &Ctx<Self>, terms: Terms) -> Result<Terms, PlatformError> {
        let (topic, _) = parse_key(ctx.text_key())?;
        let partitions = self.upkeep.terms.unwrap_or(terms).partitions;
        if partitions != terms.partitions {
            return Err(bad(format!(
                "topic {topic:?} is stored with {partitions} partitions, not {}; declare that number, or use a new name",
                terms.partitions
            )));
        }
        let terms =
            Terms { partitions, ..self.registry.find(topic).map_or(terms, |own| own.declaration.terms) };
        if self.upkeep.terms != Some(terms) {
            self.upkeep.terms = Some(terms);
        }
        Ok(terms)
    }

    pub(super) fn write(
        &mut self,
        ctx: &Ctx<Self>,
        terms: Terms,
        records: Vec<Record>,
    ) -> Result<u64, PlatformError> {
        check_size("a publish", bytes_of(&records), BATCH_BYTES)?;
        let first = self.head.next;
        if self.upkeep.epochs.seen(first).epoch != ctx.epoch() {
            self.begin_epoch(ctx)?;
        }
        for chunk in self.head.append(records, terms, now_ms(ctx)).into_iter().map(Arc::new) {
            self.messages.insert_unread(chunk.end() - 1, chunk.clone());
            self.tail.push(chunk);
        }
        self.news.announce();
        self.wake_feeds(ctx).map(|()| first)
    }

    /// Comes before an activation's first append. An erasure or an import may have come before it, and then the list of
    /// waiting feeds is wrong, and the keeper may lack its sends.
    fn begin_epoch(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.send::<KeeperService>(ctx.key().clone()).tend(None, Some(ctx.epoch()))?;
        self.upkeep.epochs.begin(ctx.epoch(), self.head.next);
        self.upkeep.is_keeper_called = true;
        Ok(())
    }

    pub(super) fn wake_feeds(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        let behind = self.waiting.iter().take_while(|((offset, _), _)| *offset < self.head.next);
        let woken: Vec<_> = behind.take(WAKES).map(|(key, round)| (key.clone(), *round)).collect();
        for (key, round) in &woken {
            self.waiting.remove(key);
            ctx.send::<FeedService>(Key::text(&key.1)?).pull(*round)?;
        }
        self.arrange(ctx, woken.len() == WAKES)
    }

    /// Gives the keeper the sends that it lacks.
    pub(super) fn arrange(&mut self, ctx: &Ctx<Self>, has_more_feeds: bool) -> Result<(), PlatformError> {
        let (Some(terms), now_ms) = (self.upkeep.terms, now_ms(ctx)) else { return Ok(()) };
        if !self.upkeep.is_keeper_called && (has_more_feeds || self.head.needs_trim(terms, now_ms)) {
            ctx.send::<KeeperService>(ctx.key().clone()).tend(None, None)?;
            self.upkeep.is_keeper_called = true;
        }
        if let Some(at_ms) = self.head.alarm_ms(terms, now_ms)
            && self
                .upkeep
                .alarm_ms
                .is_none_or(|set_ms| at_ms < set_ms || now_ms.saturating_sub(set_ms) > LOST_MS)
        {
            ctx.send_after::<KeeperService>(ctx.key().clone(), Duration::from_millis(at_ms - now_ms))
                .tend(Some(at_ms), None)?;
            self.upkeep.alarm_ms = Some(at_ms);
        }
        Ok(())
    }
}
