//! Reads the messages for one pass. Usually a single read returns all that are due.
//!
//! Otherwise timed and immediate messages are searched apart, each up to the first page with a message that can run. So a
//! blocked sender's backlog does not block other senders.

use std::ops::RangeInclusive;

use millet_core::{
    ErrorKind, limits,
    store::{MessageId, Version},
};

use super::work::{Entry, UNREADABLE, Work};
use crate::{
    Active,
    node::reading::following,
    rules::plan::{Step, merge},
    state::InboxProgress,
};

/// What a read asks for first. An inbox may have many messages for tomorrow.
const FEW: usize = 16;
/// So many pages of timed messages that stay are searched in every pass.
const TIMED_PAGES: usize = 16;
/// After a longer search, the next waits so many times as long as that took.
const REST_FACTOR: u64 = 10;

/// Messages in a row, and where more of their kind begin.
type Found = (Vec<Entry>, Option<MessageId>);

pub(super) struct Search<'a> {
    pub(super) active: &'a Active,
    pub(super) work: &'a mut Work,
    pub(super) progress: &'a mut InboxProgress,
    pub(super) now_ms: u64,
    /// The inbox's version, if only this node's own commits have caused the pass.
    pub(super) known: Option<Version>,
}

impl Search<'_> {
    /// Gives the work its messages. Returns whether more may be due.
    pub(super) async fn run(mut self) -> Result<bool, ErrorKind> {
        let (mut due, rest) =
            self.read(MessageId::default(), self.now_ms, 2 * self.progress.due_count).await?;
        self.progress.due_count = due.len();
        let timed = due.split_off(due.partition_point(|entry| entry.id.due_ms == 0));
        let (immediate, timed) = match rest {
            None => ((due, false), (timed, false)),
            Some(rest) => {
                let (probe, is_timed) = (&mut self.work.probe(), rest.due_ms > 0);
                let immediate = self.first_to_run(probe, 0..=0, (due, (!is_timed).then_some(rest))).await?;
                let timed = match is_timed {
                    true => (timed, Some(rest)),
                    false => self.read(MessageId { due_ms: 1, number: 0 }, self.now_ms, FEW).await?,
                };
                (immediate, self.first_to_run(probe, 1..=self.now_ms, timed).await?)
            }
        };
        self.work.left = merge(immediate, timed, Entry::ready_ms).into();
        Ok(rest.is_some())
    }

    /// The first page with a message to run among those with these times, and whether more follow.
    async fn first_to_run(
        &mut self,
        probe: &mut Work,
        times: RangeInclusive<u64>,
        (mut page, mut rest): Found,
    ) -> Result<(Vec<Entry>, bool), ErrorKind> {
        let (active, first, may_go_far) = (
            self.active,
            MessageId { due_ms: *times.start(), number: 0 },
            self.progress.rests_until_ms <= self.now_ms,
        );
        let (mut start, mut count) = (first, 0);
        while page.iter().filter(|entry| probe.step(active, entry) != Step::Skip).count() == 0 {
            // They say when to look again.
            page.iter().for_each(|entry| drop(self.work.step(active, entry)));
            count += usize::from(first.due_ms > 0);
            if count >= TIMED_PAGES && may_go_far {
                let took_ms = active.node().clock.wall_ms().saturating_sub(self.now_ms);
                self.progress.rests_until_ms = self.now_ms + took_ms * REST_FACTOR;
            } else if count >= TIMED_PAGES {
                self.work.pass.look_again(self.progress.rests_until_ms);
                rest = None;
            }
            let Some(next) = rest else { return Ok((Vec::new(), false)) };
            (start, (page, rest)) = (next, self.read(next, *times.end(), limits::PAGE_ITEMS).await?);
        }
        self.block_senders(first, start).await?;
        Ok((page, rest.is_some()))
    }

    /// Reads the messages before a page again (T10).
    async fn block_senders(&mut self, first: MessageId, end: MessageId) -> Result<(), ErrorKind> {
        let mut rest = Some(first);
        while let Some(start) = rest.filter(|start| *start < end) {
            let page;
            (page, rest) = self.read(start, end.due_ms, limits::PAGE_ITEMS).await?;
            for Entry { id, message } in page.iter().filter(|entry| entry.id < end) {
                match message.method == UNREADABLE {
                    true => self.work.pass.stays_unread(*id),
                    false => self.work.pass.stays(*id, &message.from),
                }
            }
        }
        Ok(())
    }

    /// A page of the messages up to a time. It asks for `expected` ones first.
    async fn read(&mut self, start: MessageId, by_ms: u64, expected: usize) -> Result<Found, ErrorKind> {
        let (node, grain, limit) =
            (self.active.node(), self.active.owner().grain(), expected.clamp(FEW, limits::PAGE_ITEMS));
        let rest = |page: &_| following(page).filter(|rest| rest.due_ms <= by_ms);
        let mut page = node.read_inbox_at(&grain, self.known, start, limit).await?;
        if rest(&page).is_some() && page.items.len() == limit && limit < limits::PAGE_ITEMS {
            page = node.read_inbox_at(&grain, self.known, start, limits::PAGE_ITEMS).await?;
        }
        let (ids, rest) = (Vec::from_iter(page.items.iter().map(|stored| stored.id)), rest(&page));
        self.work.pass.keep_to(start, &ids, page.has_more);
        ids.iter().find(|id| id.due_ms > self.now_ms).inspect(|id| self.work.pass.look_again(id.due_ms));
        let due = page.items.into_iter().take_while(|stored| stored.id.due_ms <= by_ms);
        Ok((due.map(|stored| Entry::read(self.active, stored)).collect(), rest))
    }
}
