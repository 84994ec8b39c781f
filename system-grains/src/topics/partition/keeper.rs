//! The grain `millet.TopicKeeper`: does a partition's later work, under the same key.
//!
//! It reads the rows that are to be removed, which would hold up the partition's publishers. And it takes the sends that
//! the partition cannot make to itself, because publishers may have filled its inbox.

use millet_core::{Epoch, Key, PlatformError, limits};
use millet_runtime::{Create, Ctx, Grain, GrainOptions};

use super::{PartitionService, feed};
use crate::topics::{log::Trim, stored, unavailable};

/// The pages of rows that one removal takes. They fit into a commit.
const TRIM_PAGES: usize = 8;

/// The keeper of one partition.
pub struct Keeper;

impl Grain for Keeper {
    type Service = KeeperService;

    fn options() -> GrainOptions {
        GrainOptions::default().message_tries(u32::MAX)
    }

    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet_macros::grain(name = "millet.TopicKeeper", key = text, crate = crate)]
impl Keeper {
    /// Has old messages removed, and further feeds woken. `alarm_ms` is the time of this send, if it has one.
    /// `began` is the partition's activation, if this follows its first append.
    async fn tend(
        &mut self,
        ctx: &Ctx<Self>,
        alarm_ms: Option<u64>,
        began: Option<Epoch>,
    ) -> Result<(), PlatformError> {
        if let Some(epoch) = began {
            self.wake_all(ctx, epoch, Key::text(&format!("{}:", ctx.text_key()))?).await?;
        }
        let partition = ctx.get::<PartitionService>(ctx.key().clone());
        let mut trim = partition.begin_trim().await?;
        if let Some(trim) = &mut trim {
            fill(ctx, trim).await?;
        }
        Ok(partition.tended(trim, alarm_ms).await?)
    }

    /// Wakes the feeds with keys `after` this one that have not seen the partition's `epoch`.
    async fn wake_all(&mut self, ctx: &Ctx<Self>, epoch: Epoch, after: Key) -> Result<(), PlatformError> {
        let last = feed::wake_page(ctx, epoch, after).await?;
        last.map_or(Ok(()), |last| ctx.send::<KeeperService>(ctx.key().clone()).wake_all(epoch, last))
    }
}

async fn fill(ctx: &Ctx<Keeper>, trim: &mut Trim) -> Result<(), PlatformError> {
    for _ in 0..TRIM_PAGES {
        let from = trim.after.first;
        let chunks = stored::chunks(&ctx.detached(), ctx.key().clone(), from, limits::PAGE_ITEMS).await?;
        if chunks.is_empty() {
            return Err(unavailable(format!("{} has no row with message {from}", ctx.key())));
        }
        if !chunks.iter().all(|chunk| trim.offer(chunk)) {
            break;
        }
    }
    Ok(())
}
