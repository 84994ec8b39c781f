//! What a key feed owes its subscriber: some messages that it holds, and then a range of its partition. Pure.
//!
//! The range keeps the feed small, however far its subscriber falls behind. Reading it costs the other keys' messages too.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::parcels::{Item, Parcel, bytes_of};
use crate::topics::{
    batch::{JsonBatch, JsonMessage},
    epochs::Seen,
};

/// A feed that holds messages takes further ones up to this. Its state is written with each.
const HELD_BYTES: usize = 256 * 1024;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Backlog {
    /// Each message of the key below this offset is sent, held, in `unread`, or counted as missed.
    pub(super) end: u64,
    /// They fit into one batch.
    held: Vec<Item>,
    unread: Range<u64>,
    /// For the next batch to report.
    missed: u64,
    /// Of the last read.
    pub(super) seen: Option<Seen>,
}

impl Backlog {
    pub(super) fn starting_at(offset: u64) -> Self {
        Self { end: offset, ..Self::default() }
    }

    pub(super) fn receive(&mut self, own_key: &str, parcel: Parcel) {
        match parcel {
            Parcel::Gap { missed, reset_to } => {
                self.missed += missed;
                reset_to.into_iter().for_each(|offset| self.reset_to(offset));
            }
            Parcel::Messages { key, first, end, mut items } if key == own_key => {
                items.retain(|item| item.offset >= self.end);
                let fits =
                    self.held.is_empty() || bytes_of(&key, &self.held) + bytes_of(&key, &items) <= HELD_BYTES;
                if fits && self.unread.is_empty() && !items.is_empty() {
                    self.held.extend(items);
                    self.end = end;
                } else {
                    // The router has reported each erasure since the last read.
                    self.seen.take_if(|_| self.unread.is_empty());
                    self.read_later(first..end);
                }
            }
            Parcel::Messages { .. } => {}
        }
    }

    /// The partition may have messages of the key at these offsets, and has none between `end` and them.
    pub(super) fn read_later(&mut self, offsets: Range<u64>) {
        if offsets.end > self.end {
            if self.unread.is_empty() {
                self.unread.start = offsets.start.max(self.end);
            }
            (self.unread.end, self.end) = (offsets.end, offsets.end);
        }
    }

    /// The partition has lost its messages from this offset on, and uses their offsets again.
    pub(super) fn reset_to(&mut self, offset: u64) {
        let kept_end = offset.max(self.unread.start).min(self.unread.end);
        self.missed = (self.missed + self.unread.end - kept_end).max(1);
        (self.unread.end, self.end, self.seen) = (kept_end, self.end.min(offset), None);
    }

    /// What to read from the partition now.
    pub(super) fn next_read(&self) -> Option<Range<u64>> {
        (self.held.is_empty() && !self.unread.is_empty()).then(|| self.unread.clone())
    }

    /// Takes the partition's answer to [`next_read`](Self::next_read).
    pub(super) fn fill(&mut self, key: &str, batch: JsonBatch, seen: Option<Seen>) {
        let (Range { start, end }, first) = (self.unread.clone(), batch.next - batch.messages.len() as u64);
        // Retention misses exactly the offsets that it skips. After any other loss, the offsets have other messages, which
        // the router will bring.
        if start + batch.missed != first || batch.next <= start {
            self.missed += end - start;
            (self.unread.start, self.seen) = (end, seen);
            return;
        }
        self.missed += first.min(end) - start;
        let own = batch.messages.into_iter().filter(|message| message.key == key && message.offset < end);
        self.held.extend(own.map(Item::of));
        (self.unread.start, self.seen) = (batch.next.min(end), seen);
    }

    pub(super) fn has_news(&self) -> bool {
        self.missed > 0 || !self.held.is_empty()
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.has_news() && self.unread.is_empty()
    }

    /// The next batch, of up to `limit` messages.
    pub(super) fn batch(&self, (topic, partition): (&str, u32), key: &str, limit: usize) -> JsonBatch {
        let message = |Item { offset, at_ms, json }| JsonMessage { offset, at_ms, key: key.into(), json };
        let messages = Vec::from_iter(self.held.iter().take(limit).cloned().map(message));
        let after_held = if self.unread.is_empty() { self.end } else { self.unread.start };
        let next = self.held.get(messages.len()).map_or(after_held, |item| item.offset);
        JsonBatch { topic: topic.into(), partition, missed: self.missed, next, messages }
    }

    pub(super) fn note_sent(&mut self, batch: &JsonBatch) {
        self.held.drain(..batch.messages.len());
        self.missed = 0;
    }
}
