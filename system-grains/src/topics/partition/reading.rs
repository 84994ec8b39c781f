//! A partition serves readers from its tail. For a stream that is further behind, it fetches the batch off the turn.

use std::collections::BTreeMap;

use millet_codec::stream::Page;
use millet_core::{PlatformError, limits};
use millet_runtime::Ctx;
use parking_lot::Mutex;

use super::{Partition, PartitionRef, PartitionService};
use crate::topics::{bad, batch::JsonBatch, log::BATCH_MESSAGES, now_ms, stored::Found, topic::parse_key};

/// The batches that are being fetched, or wait for their streams. Further streams wait for a place.
const FETCHES: usize = 16;
/// After so long, a batch that no stream has taken gives up its place.
const FETCHED_MS: u64 = 2000;

/// By the offset that was asked for. `None` while it is under way.
#[derive(Default)]
pub(super) struct Fetches(Mutex<BTreeMap<u64, Option<Fetched>>>);

struct Fetched {
    at_ms: u64,
    batch: Result<JsonBatch, PlatformError>,
}

impl Partition {
    pub(super) fn admit_reader(&self, ctx: &Ctx<Self>, method: &str) -> Result<(), PlatformError> {
        let (topic, partition) = parse_key(ctx.text_key())?;
        let topic = self.registry.open(topic, ("millet.Topic", method), |topic| topic.has_outside_readers)?;
        topic.declaration.key(partition).map(drop)
    }

    pub(super) fn check_offset(&self, ctx: &Ctx<Self>, offset: u64) -> Result<(), PlatformError> {
        match self.head.next {
            next if offset > next => {
                Err(bad(format!("{} ends at offset {next}; {offset} lies beyond it", ctx.key())))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn find(&self, ctx: &Ctx<Self>, from: u64, limit: usize) -> Result<Found, PlatformError> {
        self.check_offset(ctx, from)?;
        let ((topic, partition), head) = (parse_key(ctx.text_key())?, *self.head);
        let mut batch = JsonBatch { topic: topic.into(), partition, next: from, ..JsonBatch::default() };
        batch.skip_to(head.first);
        let mut stored_rows = None;
        if let Some(rows) = self.tail.rows(batch.next, head.next) {
            batch.fill(rows, limit);
        } else if batch.next < head.next {
            let rows = limit.saturating_mul(self.messages.len()) / (head.next - head.first) as usize;
            stored_rows = Some(rows.saturating_add(2).min(limits::PAGE_ITEMS));
        }
        Ok(Found { batch, stored_rows, seen: None })
    }

    /// The next page of a stream. `arguments` makes those of the page that begins at an offset.
    pub(super) fn page<A>(
        &self,
        ctx: &Ctx<Self>,
        from: u64,
        arguments: fn(u64) -> A,
    ) -> Result<Page<JsonBatch, A>, PlatformError> {
        let found = self.find(ctx, from, BATCH_MESSAGES)?;
        let batch = match found.stored_rows {
            Some(_) => self.fetch(ctx, from).transpose()?,
            None => Some(found.batch).filter(JsonBatch::has_news),
        };
        let Some(batch) = batch else { return Ok(Page::wait(&self.news)) };
        let next = arguments(batch.next);
        Ok(Page::more(vec![batch], next))
    }

    /// Takes the batch if it has been fetched. Otherwise the stream hears news when it is worth asking again.
    fn fetch(&self, ctx: &Ctx<Self>, from: u64) -> Option<Result<JsonBatch, PlatformError>> {
        let mut fetches = self.fetches.0.lock();
        if let Some(fetch) = fetches.get_mut(&from) {
            let fetched = fetch.take()?;
            fetches.remove(&from);
            return Some(fetched.batch);
        }
        fetches.retain(|_, fetch| {
            fetch.as_ref().is_none_or(|done| now_ms(ctx).abs_diff(done.at_ms) < FETCHED_MS)
        });
        if fetches.len() >= FETCHES {
            return None;
        }
        drop(fetches);
        let (node, own) =
            (ctx.detached(), (*ctx.get::<PartitionService>(ctx.key().clone())).clone().detached());
        // By a call, whose answer waits for the commits under way. The store may lack their rows until then.
        let work =
            async move { PartitionRef::from(own).peek(from).await?.complete(&node, BATCH_MESSAGES).await };
        let then = move |partition: &mut Self, ctx: &Ctx<Self>, batch| {
            partition.fetches.0.get_mut().insert(from, Some(Fetched { at_ms: now_ms(ctx), batch }));
            partition.news.announce();
        };
        if ctx.spawn(work, then) {
            self.fetches.0.lock().insert(from, None);
        }
        None
    }
}
