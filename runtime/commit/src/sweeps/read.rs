//! Reads and counts the messages of one inbox, without its grain.

use millet_core::{
    GrainId, limits,
    store::{Incoming, MessageId, StateStore, StoreError},
};

use crate::{
    inbox::Message,
    node::reading::{FIRST_PARKED, following},
};

/// Reads an inbox page by page.
pub struct Reader<'a> {
    store: &'a dyn StateStore,
    grain: &'a GrainId,
    from: Option<MessageId>,
}

impl<'a> Reader<'a> {
    /// Begins at the id `from`.
    pub fn new(store: &'a dyn StateStore, grain: &'a GrainId, from: MessageId) -> Self {
        Self { store, grain, from: Some(from) }
    }

    /// Where the next page begins; `None` at the end.
    pub fn position(&self) -> Option<MessageId> {
        self.from
    }

    /// One message or more; `None` at the end.
    ///
    /// Cancel safety: nothing is skipped.
    pub async fn next_page(&mut self) -> Result<Option<Vec<Incoming>>, StoreError> {
        let Some(from) = self.from else { return Ok(None) };
        let page = self.store.inbox(self.grain, from, limits::PAGE_ITEMS).await?;
        self.from = following(&page);
        Ok(Some(page.items).filter(|items| !items.is_empty()))
    }
}

/// The messages of an inbox.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Counts {
    /// Those whose time has come.
    pub due: u64,
    /// Those that wait for their time, without the one that makes Millet forget old requests.
    pub timed: u64,
    /// Those that wait for an operator.
    pub parked: u64,
    /// How long the oldest due one has been due.
    pub late_ms: u64,
}

impl Counts {
    /// All three kinds together.
    pub fn total(&self) -> u64 {
        self.due + self.timed + self.parked
    }

    fn add(&mut self, Incoming { id, body }: &Incoming, now_ms: u64) {
        if *id >= FIRST_PARKED {
            self.parked += 1;
        } else if id.due_ms <= now_ms {
            let sent_ms = Message::decode(body).map_or(now_ms, |message| message.sent_ms);
            self.due += 1;
            self.late_ms = self.late_ms.max(now_ms.saturating_sub(sent_ms.max(id.due_ms)));
        } else {
            // Only Millet's own methods have names in brackets.
            self.timed +=
                u64::from(Message::decode(body).is_none_or(|message| !message.method.starts_with('(')));
        }
    }
}

/// Counts a grain's messages from the id `from` on.
///
/// Cancel safety: only reads.
pub async fn count(
    store: &dyn StateStore,
    grain: &GrainId,
    from: MessageId,
    now_ms: u64,
) -> Result<Counts, StoreError> {
    let (mut reader, mut counts) = (Reader::new(store, grain, from), Counts::default());
    // Senders may add messages as fast as they are read.
    while counts.total() < (2 * limits::INBOX_MESSAGES + limits::INBOX_TIMED_MESSAGES) as u64
        && let Some(page) = reader.next_page().await?
    {
        page.iter().for_each(|message| counts.add(message, now_ms));
    }
    Ok(counts)
}
