//! Reads a page of any grain's inbox.

use millet_core::{
    ErrorKind, GrainId,
    store::{Incoming, MessageId, Page, Version},
};

use super::Node;
use crate::fields::retry::catch_store_panic;

/// No parked message has a lower id, and no other message a higher one.
pub const FIRST_PARKED: MessageId = MessageId { due_ms: MessageId::NEVER_MS, number: 0 };

impl Node {
    pub(crate) async fn read_inbox(
        &self,
        grain: &GrainId,
        from: MessageId,
        limit: usize,
    ) -> Result<Page<Incoming>, ErrorKind> {
        self.read_inbox_at(grain, None, from, limit).await
    }

    /// With the version that its owner knows, the page may lack messages that other nodes have stored.
    pub(crate) async fn read_inbox_at(
        &self,
        grain: &GrainId,
        known: Option<Version>,
        from: MessageId,
        limit: usize,
    ) -> Result<Page<Incoming>, ErrorKind> {
        let unavailable = |what| ErrorKind::Unavailable { what };
        let store = self.store().map_err(unavailable)?;
        let read = async {
            match store.shortcuts().zip(known) {
                Some((shortcuts, known)) => shortcuts.own_inbox(grain, known, from, limit).await,
                None => store.inbox(grain, from, limit).await,
            }
        };
        let page = catch_store_panic(read).await;
        page.map_err(|error| unavailable(format!("the inbox cannot be read: {error}")))
    }
}

/// Where the next page begins, if there is one.
pub(crate) fn following(page: &Page<Incoming>) -> Option<MessageId> {
    let last = page.items.last().filter(|_| page.has_more)?.id;
    Some(MessageId { number: last.number.saturating_add(1), ..last })
}
