//! The grain `millet.Topic`: one partition, under the key `TOPIC:NUMBER`. This file has its fields and its interface.
//!
//! All publishers of a partition pass through this grain, so its turns must be short. It is a hot grain: the next turn
//! starts before the last commit is stored, and turns share commits (group commit). Messages are stored in rows that never
//! change, and the newest rows are also in memory.
//!
//! Invariants:
//!
//! - No turn reads the store. Older rows are read off the turn, or by the feed or keeper that needs them.
//! - The partition sends only to its keeper and to feeds that have asked for it, whose inboxes cannot fill. So no subscriber
//!   can make a publish fail.
//! - A group's cursor never moves back.
//!
//! For example, a feed calls `take` at the end of the log, and is listed as waiting. The next `append` has a send to that
//! feed in its commit. The feed calls `take` again, and gets the message from memory.
//!
//! `writing` appends and wakes feeds, `reading` serves readers, and `tail` has the newest rows. `feed` is the grain with one
//! subscriber's cursor. `keeper` is the grain that finds the rows to remove.

pub(crate) mod feed;
pub(crate) mod keeper;
mod reading;
mod tail;
mod writing;

use std::sync::Arc;

use millet_codec::stream::{News, Page};
use millet_core::PlatformError;
use millet_runtime::{Create, Ctx, Grain, GrainOptions, PagedTable, Persistent, Placement, Table};

use self::{reading::Fetches, tail::Tail, writing::Upkeep};
use crate::topics::{
    bad,
    batch::{JsonBatch, Status},
    check_size,
    epochs::{Resume, Seen},
    log::{BATCH_MESSAGES, Chunk, Head, Record, TABLE, Terms, Trim},
    now_ms, overloaded,
    registry::Registry,
    stored::Found,
    unavailable,
};

/// The feeds that a partition wakes. Further ones ask from time to time.
const WAITING_FEEDS: usize = 50_000;
/// The groups of a partition: `BadArgument`. They are loaded with it.
const GROUPS: usize = 1024;
/// A longer name of a group is `TooLarge`.
const GROUP_BYTES: usize = 128;

/// One partition of a topic.
pub struct Partition {
    /// The only state that each append encodes.
    head: Persistent<Head>,
    upkeep: Persistent<Upkeep>,
    messages: PagedTable<u64, Arc<Chunk>>,
    /// The next round of each feed that has read all, by the offset that it waits for and its key.
    waiting: Table<(u64, String), u64>,
    groups: Table<String, u64>,
    registry: Arc<Registry>,
    tail: Tail,
    fetches: Fetches,
    news: News,
}

impl Grain for Partition {
    type Service = PartitionService;

    fn options() -> GrainOptions {
        GrainOptions::default().placed(Placement::Hash).hot()
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self {
            head: c.state("head"),
            upkeep: c.state(crate::topics::log::UPKEEP),
            messages: c.paged_table(TABLE).cache_bytes(0),
            waiting: c.table("waiting"),
            groups: c.table("groups"),
            registry: c.resource(),
            tail: Tail::default(),
            fetches: Fetches::default(),
            news: News::default(),
        }
    }

    millet_runtime::states!(head, upkeep, messages, waiting, groups);
}

#[millet_macros::grain(name = "millet.Topic", key = text, crate = crate)]
impl Partition {
    /// Batches without an end: from the offset `from`, else from the cursor of `group`, else from 0.
    #[stream]
    #[outside]
    async fn read(
        &self,
        ctx: &Ctx<Self>,
        from: Option<u64>,
        group: Option<String>,
    ) -> Result<Page<JsonBatch, partition::ReadArgs>, PlatformError> {
        self.admit_reader(ctx, "read")?;
        let from = from.or_else(|| self.groups.get(&group?).copied()).unwrap_or(0);
        self.page(ctx, from, |next| partition::ReadArgs { from: Some(next), group: None })
    }

    /// Stores that a group has dealt with all messages below the offset `next`. A cursor never moves back.
    #[outside]
    #[idempotent]
    async fn acknowledge(&mut self, ctx: &Ctx<Self>, group: String, next: u64) -> Result<(), PlatformError> {
        self.admit_reader(ctx, "acknowledge")?;
        self.advance_group(ctx, group, next).await
    }

    /// Its offsets, its size, and the cursors of its groups.
    #[outside]
    async fn status(&self, ctx: &Ctx<Self>) -> Result<Status, PlatformError> {
        self.admit_reader(ctx, "status")?;
        Ok(self.describe(ctx).await)
    }

    /// As `read`, inside the cluster.
    #[stream]
    async fn follow(
        &self,
        ctx: &Ctx<Self>,
        from: u64,
    ) -> Result<Page<JsonBatch, partition::FollowArgs>, PlatformError> {
        self.page(ctx, from, |from| partition::FollowArgs { from })
    }

    /// As `acknowledge`, inside the cluster.
    async fn advance_group(
        &mut self,
        ctx: &Ctx<Self>,
        group: String,
        next: u64,
    ) -> Result<(), PlatformError> {
        check_size("a group's name", group.len(), GROUP_BYTES)?;
        self.check_offset(ctx, next)?;
        if self.groups.len() >= GROUPS && !self.groups.contains_key(&group) {
            return Err(bad(format!("a topic may have {GROUPS} groups; remove one with `forget_group`")));
        }
        let cursor = self.groups.get_or_default(group);
        *cursor = next.max(*cursor);
        Ok(())
    }

    /// Removes a group's cursor.
    async fn forget_group(&mut self, _ctx: &Ctx<Self>, group: String) {
        self.groups.remove(&group);
    }

    /// As `status`, inside the cluster.
    async fn describe(&self, _ctx: &Ctx<Self>) -> Status {
        let Head { first, next, bytes, .. } = *self.head;
        Status {
            first,
            next,
            bytes,
            groups: self.groups.iter().map(|(name, next)| (name.clone(), *next)).collect(),
        }
    }

    /// One batch, without waiting for messages.
    async fn peek(&self, ctx: &Ctx<Self>, from: u64) -> Result<Found, PlatformError> {
        self.find(ctx, from, BATCH_MESSAGES)
    }

    /// One batch for a feed, and whether the next message will begin the feed's `round`.
    async fn take(
        &mut self,
        ctx: &Ctx<Self>,
        from: u64,
        limit: usize,
        feed: String,
        round: u64,
        seen: Option<Seen>,
    ) -> Result<(Found, bool), PlatformError> {
        let Resume::At { next, missed } = self.upkeep.epochs.resume(seen, from, self.head.next) else {
            // That append is the first of its activation, and so wakes all feeds.
            return Ok((Found { seen, ..self.find(ctx, self.head.next, limit)? }, true));
        };
        let mut found =
            Found { seen: Some(self.upkeep.epochs.seen(self.head.next)), ..self.find(ctx, next, limit)? };
        found.batch.missed += missed;
        let is_listed = found.batch.next == self.head.next && self.waiting.len() < WAITING_FEEDS;
        if is_listed {
            let listed = self.waiting.get_or_default((self.head.next, feed));
            *listed = round.max(*listed);
        }
        Ok((found, is_listed))
    }

    /// Appends messages, and returns the offset of the first.
    async fn append(
        &mut self,
        ctx: &Ctx<Self>,
        terms: Terms,
        records: Vec<Record>,
    ) -> Result<u64, PlatformError> {
        let terms = self.agree(ctx, terms).await?;
        if self.head.is_overfull(terms) {
            self.arrange(ctx, false)?;
            return Err(overloaded(format!("{} is still removing old messages", ctx.key())));
        }
        self.write(ctx, terms, records)
    }

    /// As `append`. A repeat gets the first answer. The terms come by `settle`, because a repeat may have others.
    #[once(id)]
    async fn append_once(
        &mut self,
        ctx: &Ctx<Self>,
        id: String,
        records: Vec<Record>,
    ) -> Result<u64, PlatformError> {
        drop(id);
        let terms =
            self.upkeep.terms.ok_or_else(|| unavailable(format!("{} has just been erased", ctx.key())))?;
        self.append(ctx, terms, records).await
    }

    /// As `append`, for sends. They are not refused for the size, because one that is parked would lose its place.
    async fn append_sent(
        &mut self,
        ctx: &Ctx<Self>,
        terms: Terms,
        records: Vec<Record>,
    ) -> Result<(), PlatformError> {
        let terms = self.agree(ctx, terms).await?;
        self.write(ctx, terms, records).map(drop)
    }

    /// Fixes the number of partitions. Each asks partition 0 before its first message.
    async fn settle(&mut self, ctx: &Ctx<Self>, terms: Terms) -> Result<(), PlatformError> {
        self.agree(ctx, terms).await.map(drop)
    }

    /// A removal for the keeper to fill, if one is due.
    async fn begin_trim(&self, ctx: &Ctx<Self>) -> Option<Trim> {
        Trim::begin(*self.head, self.upkeep.terms?, now_ms(ctx))
    }

    /// Ends a turn of the keeper.
    async fn tended(
        &mut self,
        ctx: &Ctx<Self>,
        trim: Option<Trim>,
        alarm_ms: Option<u64>,
    ) -> Result<(), PlatformError> {
        if let Some(trim) = trim.filter(|trim| self.head.apply(trim)) {
            trim.keys.iter().for_each(|key| self.messages.remove_unread(key));
        }
        self.upkeep.note_tended(alarm_ms);
        self.upkeep.terms.map(|terms| self.adopt(ctx, terms)).transpose()?;
        self.wake_feeds(ctx)
    }
}
