//! Encoded messages that wait to be written, in their order. Pure.

use std::collections::VecDeque;

use bytes::BytesMut;
use millet_proto::frame::Messages;

/// A buffer that has grown beyond this is freed once it is empty.
const KEPT: usize = 256 * 1024;

#[derive(Debug, Default)]
pub(super) struct Queue {
    /// The messages in order, including removed ones until the next compaction.
    encoded: BytesMut,
    messages: VecDeque<Waiting>,
    /// Bytes of the messages that were not removed.
    wanted: usize,
    /// The most that `encoded` has held since it was made.
    peak: usize,
}

#[derive(Debug)]
struct Waiting {
    id: u64,
    bytes: usize,
    wanted: bool,
}

impl Queue {
    /// Appends the message that `write` encodes.
    pub(super) fn push(&mut self, id: u64, write: impl FnOnce(&mut BytesMut)) {
        let before = self.encoded.len();
        write(&mut self.encoded);
        let bytes = self.encoded.len() - before;
        self.wanted += bytes;
        self.peak = self.peak.max(self.encoded.len());
        self.messages.push_back(Waiting { id, bytes, wanted: true });
    }

    /// Removes a message. Requires ascending ids, which calls have and replies do not.
    pub(super) fn remove(&mut self, id: u64) {
        let Ok(at) = self.messages.binary_search_by_key(&id, |m| m.id) else { return };
        let message = &mut self.messages[at];
        if std::mem::replace(&mut message.wanted, false) {
            self.wanted -= message.bytes;
        }
        // Compact once over half of the bytes are removed ones. The amortized cost is constant.
        if self.encoded.len() > 2 * self.wanted {
            self.encoded = self.without_dropped(self.messages.len());
            self.messages.retain(|m| m.wanted);
            debug_assert_eq!(self.encoded.len(), self.wanted, "compaction keeps exactly the wanted bytes");
        }
    }

    /// Takes up to `count` messages from the front, stopping once they reach `bytes`. Also returns the last one's id.
    pub(super) fn take(&mut self, count: usize, bytes: usize) -> Option<(Messages, u64)> {
        let (mut all, mut taken, mut wanted, mut wanted_bytes) = (0, 0, 0, 0);
        let mut last = None;
        for message in &self.messages {
            if wanted == count || wanted_bytes >= bytes {
                break;
            }
            (all, taken) = (all + message.bytes, taken + 1);
            if message.wanted {
                (wanted, wanted_bytes) = (wanted + 1, wanted_bytes + message.bytes);
                last = Some(message.id);
            }
        }
        let whole = all == wanted_bytes;
        let copied = if whole { BytesMut::new() } else { self.without_dropped(taken) };
        let run = self.encoded.split_to(all);
        self.messages.drain(..taken);
        self.wanted -= wanted_bytes;
        debug_assert!(self.wanted <= self.encoded.len(), "all wanted bytes are in the buffer");
        if self.messages.is_empty() && self.peak > KEPT {
            (self.encoded, self.peak) = (BytesMut::new(), 0);
        }
        let run = if whole { run } else { copied };
        last.map(|last| (Messages::new(run.freeze(), wanted), last))
    }

    /// Copies the first `count` messages, except removed ones.
    fn without_dropped(&self, count: usize) -> BytesMut {
        let (mut kept, mut at) = (BytesMut::new(), 0);
        for message in self.messages.iter().take(count) {
            if message.wanted {
                kept.extend_from_slice(&self.encoded[at..at + message.bytes]);
            }
            at += message.bytes;
        }
        kept
    }

    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }
    /// Bytes that wait to be written.
    pub(super) fn bytes(&self) -> usize {
        self.wanted
    }
    pub(super) fn is_empty(&self) -> bool {
        self.wanted == 0
    }
    /// The number of messages, including removed ones until the next compaction.
    pub(super) fn len(&self) -> usize {
        self.messages.len()
    }
    /// Ids of messages that wait.
    pub(super) fn ids(&self) -> impl Iterator<Item = u64> {
        self.messages.iter().filter(|m| m.wanted).map(|m| m.id)
    }
}

#[cfg(test)]
mod tests {
    use millet_core::{BootTime, Chain, Envelope, GrainId, GrainType, MethodId, RequestId};
    use millet_proto::call::{put_call, read_call};

    use super::*;

    /// Of 100 bytes of arguments.
    fn call(id: u64, to: &mut BytesMut) {
        let target = GrainId::new(GrainType::new("t.A").expect("a good name"), id);
        let envelope = Envelope {
            target,
            method: MethodId(1),
            args: vec![7; 100].into(),
            request: RequestId(1),
            deadline: BootTime(1),
            chain: Chain::default(),
            sender: None,
            grant: None,
            one_way: false,
            context: Default::default(),
        };
        put_call(to, id, &envelope);
    }
    fn taken(queue: &mut Queue, count: usize, bytes: usize) -> Vec<u64> {
        let Some((messages, last)) = queue.take(count, bytes) else { return Vec::new() };
        let read = |m| read_call(m, millet_core::SessionId(1)).expect("a call").id;
        let ids: Vec<u64> = messages.map(read).collect();
        assert_eq!(ids.last(), Some(&last));
        ids
    }

    #[test]
    fn what_was_taken_out_is_not_written_and_leaves_no_memory_behind() {
        let mut queue = Queue::default();
        (1..=10).for_each(|id| queue.push(id, |to| call(id, to)));
        let each = queue.bytes() / 10;
        for id in [2, 3, 7, 7, 99] {
            queue.remove(id);
        }
        assert_eq!(queue.bytes(), 7 * each);
        assert_eq!(taken(&mut queue, 3, usize::MAX), [1, 4, 5]);
        assert_eq!(taken(&mut queue, 9, each + 1), [6, 8]);
        queue.remove(9);
        queue.remove(10);
        assert_eq!((queue.len(), queue.encoded.len()), (0, 0), "cleared away");
        assert!(queue.is_empty() && queue.take(9, 9).is_none());
    }

    #[test]
    fn g6_a_queue_that_was_long_gives_its_memory_back() {
        let mut queue = Queue::default();
        (1..=5_000).for_each(|id| queue.push(id, |to| call(id, to)));
        assert!(queue.peak > KEPT);
        while queue.take(1000, usize::MAX).is_some() {}
        assert_eq!(queue.encoded.capacity(), 0);
    }
}
