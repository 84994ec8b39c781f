//! The bytes of all messages that wait on one node, in mailboxes or on their way out, and their limit (G6).
//!
//! A message carries its [`Charge`] and gives it back when it is dropped, so no path can forget to.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use millet_core::ErrorKind;

/// A message above this size is heavy. Heavy ones may fill three quarters of the budget, so that the node goes on with
/// the others.
pub(crate) const LIGHT_BYTES: usize = 4096;
/// Small messages are not charged one by one, which would double the cost of a tell. In a mailbox, one in so many pays
/// for the others.
pub(crate) const GROUP: usize = 64;

pub(crate) struct Backlog {
    used: AtomicUsize,
    limit: AtomicUsize,
}

/// Bytes of the budget, until this is dropped.
pub(crate) struct Charge(Arc<Backlog>, usize);

impl Backlog {
    pub(crate) fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self { used: AtomicUsize::new(0), limit: AtomicUsize::new(limit) })
    }

    pub(crate) fn set_limit(&self, limit: usize) {
        self.limit.store(limit, Ordering::Relaxed);
    }

    pub(crate) fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    /// Charges `count` messages of so many bytes. An empty budget takes any.
    pub(crate) fn charge(self: &Arc<Self>, count: usize, each: usize) -> Result<Charge, ErrorKind> {
        let limit = self.limit.load(Ordering::Relaxed);
        let (bytes, limit) = (count * each, if each > LIGHT_BYTES { limit / 4 * 3 } else { limit });
        let more = |used: usize| (used == 0 || used + bytes <= limit).then_some(used + bytes);
        match self.used.try_update(Ordering::Relaxed, Ordering::Relaxed, more) {
            Ok(_) => Ok(Charge(self.clone(), bytes)),
            Err(used) => Err(ErrorKind::Overloaded {
                retry_after: Duration::from_millis(100),
                what: format!("messages of {used} bytes wait on the node (node.max_mailbox_bytes)"),
            }),
        }
    }

    /// Charges a message that was accepted before, whatever the limit.
    pub(crate) fn recharge(self: &Arc<Self>, bytes: usize) -> Charge {
        self.used.fetch_add(bytes, Ordering::Relaxed);
        Charge(self.clone(), bytes)
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.0.used.fetch_sub(self.1, Ordering::Relaxed);
    }
}

/// The size of a message's arguments, in steps of 64 bytes. Two bytes fit into `Header` and cover 4 MiB.
#[derive(Clone, Copy, Default)]
pub(crate) struct Weight(u16);

impl Weight {
    pub(crate) const NONE: Self = Self(0);
    const STEP: usize = 64;

    #[inline]
    pub(crate) fn of(bytes: usize) -> Self {
        Self(u16::try_from(bytes / Self::STEP).unwrap_or(u16::MAX))
    }

    pub(crate) fn bytes(self) -> usize {
        usize::from(self.0) * Self::STEP
    }

    /// For how many messages this one pays if it joins `queued` others.
    #[inline]
    pub(crate) fn pays_for(self, queued: usize) -> usize {
        match self.0 {
            4.. => 1,
            _ if queued % GROUP == GROUP - 1 => GROUP,
            _ => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn g6_heavy_messages_leave_a_quarter_to_light_ones_and_a_drop_frees_the_bytes() {
        let backlog = Backlog::new(40_000);
        let heavy: Vec<_> = std::iter::from_fn(|| backlog.charge(1, 10_000).ok()).collect();
        let light: Vec<_> = std::iter::from_fn(|| backlog.charge(1, 1_000).ok()).collect();
        assert_eq!((heavy.len(), light.len(), backlog.used()), (3, 10, 40_000));
        drop((heavy, light));
        assert!(backlog.charge(1, 90_000).is_ok(), "or it could never be delivered");
        assert_eq!(backlog.used(), 0);
    }
}
