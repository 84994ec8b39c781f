//! A queue with one reader: senders push to a vector, and the reader swaps it for an empty one. The owner provides the
//! lock. The runtime decides whether a message may wait, and which task it wakes.
//!
//! A deep mailbox keeps its messages in chunks. One vector would copy them all under the lock whenever it grows, and hold
//! their memory until the last has run. The tests compare it with one plain queue.

use std::{collections::VecDeque, mem::MaybeUninit};

/// The messages of a chunk. A mailbox with the default limit needs only one.
const CHUNK: usize = 1024;
/// See [`Mailbox::claim_ahead`].
const AHEAD: usize = 32;

/// Messages in the order of their arrival. A new or taken mailbox holds no memory.
#[derive(Debug)]
pub struct Mailbox<T> {
    newest: Vec<T>,
    /// Chunks of exactly [`CHUNK`] messages, oldest first.
    older: VecDeque<Vec<T>>,
}

impl<T> Mailbox<T> {
    /// Puts a message behind the others.
    ///
    /// # Errors
    /// Returns the message if `limit` messages wait already.
    #[inline]
    pub fn push(&mut self, message: T, limit: usize) -> Result<(), T> {
        if self.len() >= limit {
            return Err(message);
        }
        self.append(message);
        Ok(())
    }

    /// As `push`, for a caller that has checked the limit.
    #[inline(always)]
    pub fn append(&mut self, message: T) {
        if self.newest.len() == CHUNK {
            self.begin_chunk();
        }
        self.newest.push(message);
    }

    /// Writes to the places of the next messages, once in `AHEAD` messages. A reader that keeps up on another core
    /// has their cache lines. Fetched together they cost one wait, and otherwise one for each message.
    #[inline]
    pub fn claim_ahead(&mut self) {
        if self.newest.len().is_multiple_of(AHEAD) && self.older.is_empty() {
            self.newest
                .spare_capacity_mut()
                .iter_mut()
                .take(AHEAD)
                .for_each(|place| *place = MaybeUninit::zeroed());
        }
    }

    /// Whether nothing waits.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// How many messages wait.
    #[inline]
    pub fn len(&self) -> usize {
        self.newest.len() + self.older.len() * CHUNK
    }

    /// Fills the empty `batch` with the oldest messages, at most `limit`. The mailbox reuses the
    /// memory of the previous batch, so a reader that keeps up causes no allocation.
    #[inline]
    pub fn swap(&mut self, batch: &mut VecDeque<T>, limit: usize) {
        debug_assert!(batch.is_empty(), "a batch is worked off before the next");
        if limit >= CHUNK
            && let Some(chunk) = self.older.pop_front()
        {
            debug_assert_eq!(chunk.len(), CHUNK, "`len` counts older chunks as full");
            *batch = chunk.into();
        } else if self.waiting().len() > limit {
            // The excess was inherited. It stays, or the emptied mailbox would admit `limit` more.
            batch.extend(self.newest.drain(..limit));
        } else {
            let emptied = std::mem::take(batch).into();
            *batch = std::mem::replace(&mut self.newest, emptied).into();
        }
        debug_assert!(batch.len() <= limit, "a batch is bounded");
    }

    /// What waits, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.older.iter().flatten().chain(&self.newest)
    }

    /// Takes all messages, and their memory.
    pub fn take(&mut self) -> Vec<T> {
        std::mem::take(std::mem::take(self).waiting())
    }

    /// What waits, for a reader that picks from it. Joins the chunks.
    pub fn waiting(&mut self) -> &mut Vec<T> {
        if !self.older.is_empty() {
            self.newest = self.older.drain(..).flatten().chain(self.newest.drain(..)).collect();
        }
        &mut self.newest
    }

    #[cold]
    fn begin_chunk(&mut self) {
        self.older.push_back(std::mem::replace(&mut self.newest, Vec::with_capacity(CHUNK)));
    }
}

impl<T> Default for Mailbox<T> {
    fn default() -> Self {
        Vec::new().into()
    }
}

impl<T> From<Vec<T>> for Mailbox<T> {
    fn from(waiting: Vec<T>) -> Self {
        Self { newest: waiting, older: VecDeque::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_come_in_order_up_to_the_limit_and_the_one_over_it_comes_back() {
        let (mut mailbox, mut batch) = (Mailbox::default(), VecDeque::new());
        assert_eq!((1..=4).map(|n| mailbox.push(n, 3)).collect::<Vec<_>>(), [Ok(()), Ok(()), Ok(()), Err(4)]);
        mailbox.swap(&mut batch, 3);
        assert!(mailbox.is_empty());
        assert_eq!(mailbox.push(5, 3), Ok(()));
        assert_eq!(batch, [1, 2, 3]);
    }

    /// A successor inherits a batch and a queue. What it does not take out keeps others from coming in.
    #[test]
    fn more_than_the_limit_is_taken_in_parts() {
        let (mut mailbox, mut batch) = (Mailbox::from(vec![1, 2, 3, 4, 5]), VecDeque::new());
        mailbox.swap(&mut batch, 2);
        assert_eq!((&batch, mailbox.push(6, 2)), (&VecDeque::from([1, 2]), Err(6)));
        batch.clear();
        mailbox.swap(&mut batch, 3);
        assert_eq!((batch, mailbox.push(6, 2)), (VecDeque::from([3, 4, 5]), Ok(())));
    }

    /// Two vectors go to and fro; taking gives the memory up.
    #[test]
    fn the_memory_of_a_batch_is_used_again_until_it_is_taken() {
        let (mut mailbox, mut batch) = (Mailbox::default(), VecDeque::new());
        for _ in 0..10 {
            assert_eq!(mailbox.push(1, 100), Ok(()));
            mailbox.swap(&mut batch, 100);
            assert_eq!(batch.pop_front(), Some(1));
        }
        assert!(mailbox.waiting().capacity() > 0);
        drop(mailbox.take());
        assert_eq!(mailbox.waiting().capacity(), 0);
    }

    proptest::proptest! {
        #[test]
        fn a_deep_mailbox_keeps_the_order_and_the_limit_of_a_plain_queue(
            limit in 1..5 * CHUNK,
            steps in proptest::collection::vec((0..2 * CHUNK, 0..3), 1..8),
        ) {
            let (mut mailbox, mut plain, mut numbers) = (Mailbox::default(), VecDeque::new(), 0_u32..);
            for (pushes, then) in steps {
                for n in numbers.by_ref().take(pushes) {
                    let fits = plain.len() < limit;
                    assert_eq!(mailbox.push(n, limit).is_ok(), fits);
                    plain.extend(fits.then_some(n));
                }
                if then == 0 {
                    assert_eq!(plain, *mailbox.waiting());
                } else if then == 1 {
                    let mut batch = VecDeque::new();
                    mailbox.swap(&mut batch, pushes + 1);
                    assert!(batch.len() <= pushes + 1);
                    assert_eq!(batch.is_empty(), plain.is_empty());
                    assert!(plain.drain(..batch.len()).eq(batch));
                }
                assert_eq!(mailbox.len(), plain.len());
            }
            assert_eq!(plain, mailbox.take());
        }
    }
}
