//! Deletes expired answers. While the table has rows, the grain's inbox has one timed message from the grain itself. That
//! starts a *round*, which scans the table with one message for each page. A dormant activation can do this.
//!
//! The answer to a message's call stays for as long as that message is stored: it may still be retried (T14).

use std::collections::BTreeSet;

use futures::future::try_join_all;
use millet_core::{
    ErrorKind, GrainId, PlatformError, limits,
    store::{Budget, INBOX_SLOT, MessageId, Part},
};

use super::table::SLOT;
use crate::{
    Node, Retry,
    borrowed::BorrowedGrain,
    history::recorder::trim_time_of,
    message::{FORGET, Message},
    node::reading::{FIRST_PARKED, following},
    rules::is_change,
    state::{Record, RequestKey},
    wire::{decode, encode},
};

/// The rows that one message looks at.
const ROWS: usize = 512;
/// The shortest time between two rounds.
const PAUSE_MS: u64 = 60_000;
/// A round waits for this part of the time that answers are kept, so that it finds more than one: 45 minutes of a day.
const ROUNDS: u64 = 32;
/// Inboxes that are read at once.
const READS: usize = 32;
/// An inbox with more pages of due and parked messages is taken to have every message.
const INBOX_PAGES: usize = 32;

/// The row whose time is that of the next round. During a round, its digest is the earliest expiry that has stayed.
const ROUND: RequestKey = (0, String::new());

impl BorrowedGrain<'_> {
    /// Makes sure that a round comes for an answer that expires then.
    pub(super) async fn forget_after(&mut self, until_ms: u64) -> Result<(), PlatformError> {
        // A round that is long overdue has lost its message, to an import or an operator.
        let overdue_ms = self.now_ms().saturating_sub(self.kept_ms().max(PAUSE_MS));
        match self.requests().await?.get(&ROUND).await? {
            Some(round) if round.until_ms > overdue_ms => Ok(()),
            // A later request plans it.
            _ if self.active.node().check_room(&self.active.owner().grain(), Budget::Timed).is_err() => {
                Ok(())
            }
            Some(_) | None => self.plan_round(until_ms).await,
        }
    }

    /// The turn of a [`FORGET`] message.
    pub(crate) async fn forget(&mut self, args: &[u8]) -> Result<(), PlatformError> {
        if let Some(due_ms) = trim_time_of(args) {
            return Ok(self.active.trim_history(due_ms).await?);
        }
        let (round_ms, start): (u64, RequestKey) = decode(args)?;
        let (node, now_ms, kept_ms) = (self.active.node().clone(), self.now_ms(), self.kept_ms());
        let requests = self.requests().await?;
        let Some(round) = requests.get(&ROUND).await?.filter(|round| round.until_ms == round_ms) else {
            return Ok(());
        };
        let page = requests.stored_page(start, ROWS).await.map_err(|what| ErrorKind::Unavailable { what })?;
        let rest =
            page.items.last().filter(|_| page.has_more).map(|((method, id), _)| (*method, format!("{id}\0")));
        let rows = page.items.into_iter().filter(|(key, _)| *key != ROUND);
        let (expired, others): (Vec<_>, Vec<_>) = rows.partition(|(_, record)| record.until_ms <= now_ms);
        let earlier = Some(round.digest).filter(|earliest_ms| *earliest_ms > 0);
        let expiries = others.iter().map(|(_, record)| record.until_ms).chain(earlier);
        let earliest_ms = expiries.fold(now_ms.saturating_add(kept_ms), u64::min);
        let needed =
            still_stored(&node, expired.iter().filter_map(|(_, record)| message_of(record)).collect())
                .await?;
        for (key, record) in &expired {
            if message_of(record).is_none_or(|message| !needed.contains(&message)) {
                requests.remove_unread(key);
            }
        }
        match rest {
            Some(start) => {
                requests.insert(ROUND, Record { digest: earliest_ms, ..round }).await?;
                self.send_forget(round_ms, start, now_ms)
            }
            None if requests.len() > 1 => self.plan_round(earliest_ms).await,
            None => requests.remove(&ROUND).await.map(drop),
        }
    }

    async fn plan_round(&mut self, earliest_ms: u64) -> Result<(), PlatformError> {
        let until_ms = earliest_ms.saturating_add(self.kept_ms() / ROUNDS).max(self.now_ms() + PAUSE_MS);
        if until_ms >= MessageId::NEVER_MS {
            return Ok(());
        }
        self.requests().await?.insert(ROUND, Record { until_ms, ..Record::default() }).await?;
        self.send_forget(until_ms, ROUND, until_ms)
    }

    fn send_forget(&self, round_ms: u64, start: RequestKey, due_ms: u64) -> Result<(), PlatformError> {
        let grain = self.active.owner().grain();
        let message = Message::new(grain.clone(), FORGET, encode(&(round_ms, start)), self.now_ms());
        Ok(self.active.send(grain, due_ms, &message)?)
    }
}

/// A grain's changes and the number of its sends, without what storing an answer adds to them.
pub(crate) fn without_answers(parts: &[Part]) -> (Vec<Part>, usize) {
    let own = parts.iter().filter(|part| is_change(part) && ![SLOT, INBOX_SLOT].contains(&part.write().slot));
    let sent = parts.iter().flat_map(Part::sent).filter_map(|sent| Message::decode(&sent.body));
    (
        own.map(|part| part.clone().with_sent(Vec::new())).collect(),
        sent.filter(|sent| sent.method != FORGET).count(),
    )
}

/// A message, by its receiver and its request id.
type MessageRef = (GrainId, u128);

fn message_of(record: &Record) -> Option<MessageRef> {
    let retry = Retry::parse(record.work.as_ref()?)?;
    Some((retry.inbox?, retry.work?.0))
}

async fn still_stored(
    node: &Node,
    mut messages: BTreeSet<MessageRef>,
) -> Result<BTreeSet<MessageRef>, ErrorKind> {
    let mut inboxes = Vec::from_iter(messages.iter().map(|(inbox, _)| inbox.clone()));
    inboxes.dedup();
    for inboxes in inboxes.chunks(READS) {
        let reads = Vec::from_iter(inboxes.iter().map(|inbox| tried_in(node, inbox)));
        for (inbox, tried) in inboxes.iter().zip(try_join_all(reads).await?) {
            messages.retain(|(to, id)| to != inbox || tried.as_ref().is_none_or(|tried| tried.contains(id)));
        }
    }
    Ok(messages)
}

/// The request ids of the due and the parked messages. `None` if they are too many, or one cannot be read.
async fn tried_in(node: &Node, inbox: &GrainId) -> Result<Option<BTreeSet<u128>>, ErrorKind> {
    let (mut ids, mut start, mut is_second_walk) = (BTreeSet::new(), MessageId::default(), false);
    for count in 0..2 * INBOX_PAGES {
        let page = node.read_inbox(inbox, start, limits::PAGE_ITEMS).await?;
        for stored in &page.items {
            let Some(message) = Message::decode(&stored.body) else { return Ok(None) };
            ids.insert(message.request);
        }
        start = match following(&page) {
            Some(rest) if rest.due_ms > node.clock.wall_ms() => rest.max(FIRST_PARKED),
            Some(rest) => rest,
            // Between two pages, an operator's retry may have moved a message to the front.
            None if count > 0 && !std::mem::replace(&mut is_second_walk, true) => MessageId::default(),
            None => return Ok(Some(ids)),
        };
    }
    Ok(None)
}
