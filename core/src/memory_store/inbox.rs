//! One inbox of the memory store, with what its messages use of each budget.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::store::{Budget, MessageId};

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Inbox {
    messages: BTreeMap<MessageId, Bytes>,
    immediate_count: usize,
    timed_count: usize,
}

impl Inbox {
    pub fn messages(&self) -> &BTreeMap<MessageId, Bytes> {
        &self.messages
    }

    pub fn is_full(&self, budget: Budget) -> bool {
        let used = match budget {
            Budget::Immediate => self.immediate_count,
            Budget::Timed => self.timed_count,
        };
        used >= budget.limit()
    }

    /// Adds a message whose id is new.
    pub fn insert(&mut self, id: MessageId, body: Bytes) {
        self.messages.insert(id, body);
        self.immediate_count += usize::from(Budget::Immediate.counts(id.due_ms));
        self.timed_count += usize::from(Budget::Timed.counts(id.due_ms));
    }

    pub fn remove(&mut self, id: &MessageId) {
        if self.messages.remove(id).is_some() {
            self.immediate_count -= usize::from(Budget::Immediate.counts(id.due_ms));
            self.timed_count -= usize::from(Budget::Timed.counts(id.due_ms));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timed_and_parked_messages_use_up_the_timed_budget() {
        let mut inbox = Inbox { timed_count: Budget::Timed.limit() - 1, ..Inbox::default() };
        for (due_ms, fills) in [(0, false), (5, true), (MessageId::NEVER_MS, true)] {
            let id = MessageId { due_ms, number: 1 };
            inbox.insert(id, Bytes::new());
            assert_eq!((inbox.is_full(Budget::Timed), inbox.is_full(Budget::Immediate)), (fills, false));
            inbox.remove(&id);
            inbox.remove(&id);
            assert!(!inbox.is_full(Budget::Timed));
        }
    }
}
