//! Tells that join a burst: many messages wait already, and a run is under way.
//!
//! Such a tell only needs a place in the queue. It takes that under the catalog's lock, without a reference to the
//! activation. Every other tell takes the plain path, [`Activation::push`], which would do the same with this one.

use std::sync::Arc;

use millet_core::Key;

use super::{Activation, Inner, catalog::Locked, host::Host, mailbox::Mailbox, phase::Phase};
use crate::{backlog::Weight, calling::message::Message, stripe::stripe};

/// A run that a tell has started waits for the sender's thread, which is fastest for a few messages. When so many wait,
/// another thread may take the run, and works them off while the sender goes on.
pub(super) const BURST: usize = 32;
/// A tell that finds the lock taken during a burst spins once for each waiting message, at most so often: some tens of
/// microseconds. Meanwhile the other sender pushes many messages with the cache lines on its own core. Senders that take
/// turns pass the lines to and fro, which is slower for both.
const BACK_OFF: usize = 1024;

impl Host {
    /// Queues a tell behind a burst. If there is none, hands it to `plain` with the grain's activation.
    #[inline(always)]
    pub(crate) fn join_burst<E>(
        &self,
        key: &Key,
        message: Box<Message>,
        plain: impl FnOnce(Option<Arc<Activation>>, Box<Message>) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut entry = self.catalog.lock(key);
        if entry.has_waited {
            entry = self.give_way(key, entry);
        }
        let found = entry.get();
        if let Some(act) = found
            && let Some(queue) = act.inner.lock().burst(self.options.mailbox, message.header.weight)
        {
            queue.claim_ahead();
            queue.append(message);
            return Ok(());
        }
        let found = found.cloned();
        drop(entry);
        plain(found, message)
    }

    /// Lets the other sender go on for a while, and then takes its place. The one in that place never gives way, or
    /// both would wait at once.
    #[cold]
    fn give_way<'a>(&'a self, key: &'a Key, entry: Locked<'a>) -> Locked<'a> {
        let behind_another = |act: &Arc<Activation>| {
            Some(act.inner.lock().cold.as_ref().filter(|cold| cold.sender != stripe())?.queue.len())
        };
        let Some(queued @ BURST..) = entry.get().and_then(behind_another) else { return entry };
        drop(entry);
        (0..queued.min(BACK_OFF)).for_each(|_| std::hint::spin_loop());
        let entry = self.catalog.lock(key);
        if let Some(act) = entry.get()
            && let Some(cold) = &mut act.inner.lock().cold
        {
            cold.sender = stripe();
        }
        entry
    }
}

impl Inner {
    /// The queue, if it holds a burst, has room, and one more message needs no charge and wakes no task.
    #[inline]
    fn burst(&mut self, limit: usize, weight: Weight) -> Option<&mut Mailbox<Box<Message>>> {
        let cold = self.cold.as_mut().filter(|_| self.phase == Phase::Running && !self.is_lost)?;
        let queued = cold.queue.len();
        let is_plain = cold.reader_wake.is_none() && weight.pays_for(queued) == 0;
        (is_plain && (BURST..limit).contains(&queued)).then_some(&mut cold.queue)
    }
}
