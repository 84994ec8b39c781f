//! A queue with one reader: senders push to a vector, and the reader swaps it for an empty one. The owner provides the
//! lock. `lanes` decides whether a message may wait, and which task it wakes.

use std::collections::VecDeque;

/// Messages in the order of their arrival. A new or taken mailbox holds no memory.
#[derive(Debug)]
pub struct Mailbox<T>(Vec<T>);

impl<T> Mailbox<T> {
    /// Puts a message behind the others.
    ///
    /// # Errors
    /// Returns the message if `limit` messages wait already.
    #[inline]
    pub fn push(&mut self, message: T, limit: usize) -> Result<(), T> {
        if self.0.len() >= limit {
            return Err(message);
        }
        self.0.push(message);
        Ok(())
    }

    /// Whether nothing waits.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// How many messages wait.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Fills the empty `batch` with at most `limit` messages. The mailbox reuses the memory of the previous batch, so a
    /// stream of messages allocates nothing.
    #[inline]
    pub fn swap(&mut self, batch: &mut VecDeque<T>, limit: usize) {
        debug_assert!(batch.is_empty(), "a batch is worked off before the next");
        if self.0.len() > limit {
            // The excess was inherited. It stays, or the emptied mailbox would admit `limit` more.
            return batch.extend(self.0.drain(..limit));
        }
        let emptied = std::mem::take(batch).into();
        *batch = std::mem::replace(&mut self.0, emptied).into();
    }

    /// Takes all messages, and their memory.
    pub fn take(&mut self) -> Vec<T> {
        std::mem::take(&mut self.0)
    }

    /// What waits, for a reader that picks from it.
    pub fn waiting(&mut self) -> &mut Vec<T> {
        &mut self.0
    }
}

impl<T> Default for Mailbox<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T> From<Vec<T>> for Mailbox<T> {
    fn from(waiting: Vec<T>) -> Self {
        Self(waiting)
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
        assert_eq!(size_of_val(&mailbox), size_of::<Vec<u8>>());
    }
}
