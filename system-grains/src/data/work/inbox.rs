//! Finds out which messages of a piece an inbox has, and whether an import has paused it.

use std::{collections::BTreeSet, ops::RangeInclusive};

use millet_core::{
    GrainId,
    store::{MessageId, StateStore, StoreError},
};
use millet_runtime::commit::sweeps::Reader;

use super::line::message_identity;

/// Pauses the messages behind it: a receiver runs nothing after a message that it cannot read. After an hour it parks
/// that one and goes on (T12), so an abandoned import stops no inbox for good.
pub(super) const PAUSE: &[u8] = b"paused by milletctl data import";

#[derive(Default)]
pub(super) struct Inbox {
    /// The identities of the messages that were looked for and found.
    pub(super) found: BTreeSet<u128>,
    /// Where it has a [`PAUSE`].
    pub(super) pauses: Vec<MessageId>,
}

impl Inbox {
    /// Looks for messages by identity and time. Each may have been parked or retried since.
    pub(super) async fn read(
        store: &dyn StateStore,
        grain: &GrainId,
        messages: &[(u128, u64)],
    ) -> Result<Self, StoreError> {
        let wanted = BTreeSet::from_iter(messages.iter().map(|(identity, _)| *identity));
        let (mut inbox, timed) = (Self::default(), timed_range(messages));
        let mut next = (!messages.is_empty()).then(MessageId::default);
        while let Some(from) = next {
            let mut reader = Reader::new(store, grain, from);
            for stored in reader.next_page().await?.unwrap_or_default() {
                inbox.found.extend(wanted.get(&message_identity(&stored.body)));
                inbox.pauses.extend((stored.body == PAUSE).then_some(stored.id));
            }
            next = reader.position().map(|id| match &timed {
                _ if id.due_ms == 0 => id,
                Some(timed) if id.due_ms <= *timed.end() => id.max(first_at(*timed.start())),
                Some(_) | None => id.max(first_at(MessageId::NEVER_MS)),
            });
        }
        Ok(inbox)
    }

    pub(super) fn is_paused(&self) -> bool {
        self.pauses.iter().any(|id| id.due_ms == 0)
    }
}

fn timed_range(messages: &[(u128, u64)]) -> Option<RangeInclusive<u64>> {
    let times =
        messages.iter().map(|(_, due_ms)| *due_ms).filter(|due_ms| (1..MessageId::NEVER_MS).contains(due_ms));
    Some(times.clone().min()?..=times.max()?)
}

fn first_at(due_ms: u64) -> MessageId {
    MessageId { due_ms, number: 0 }
}
