//! How many activations a node has room for. `Room` counts them; `MemoryLimit` (pure) turns a bound on memory into a number.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU64, Ordering},
};

/// The activations that count towards a node's bound, and the bound.
pub(crate) struct Room {
    used: AtomicU64,
    limit: AtomicU64,
    /// The node has a bound. Otherwise new activations take no place, which is faster.
    is_on: AtomicBool,
}

/// Room for one activation. Dropping it frees the room.
pub(crate) struct Place(Option<Arc<Room>>);

impl Room {
    pub(crate) fn new(limit: u64) -> Arc<Self> {
        Arc::new(Self {
            used: AtomicU64::new(0),
            limit: AtomicU64::new(limit),
            is_on: AtomicBool::new(false),
        })
    }

    #[inline]
    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }

    /// Returns whether it was on before.
    pub(crate) fn switch(&self, is_on: bool) -> bool {
        self.is_on.swap(is_on, Ordering::SeqCst)
    }

    /// A place for an activation that is there already, whatever the limit.
    pub(crate) fn take_anyway(self: &Arc<Self>) -> Place {
        self.used.fetch_add(1, Ordering::AcqRel);
        Place(Some(self.clone()))
    }

    pub(crate) fn take(self: &Arc<Self>) -> Option<Place> {
        let one_more = |used: u64| (used < self.limit()).then_some(used + 1);
        self.used.try_update(Ordering::AcqRel, Ordering::Acquire, one_more).ok()?;
        Some(Place(Some(self.clone())))
    }

    /// Frees a place that was [kept](Place::keep).
    pub(crate) fn give_back(&self) {
        self.used.fetch_sub(1, Ordering::AcqRel);
    }

    pub(crate) fn used(&self) -> u64 {
        self.used.load(Ordering::Acquire)
    }

    pub(crate) fn limit(&self) -> u64 {
        self.limit.load(Ordering::Acquire)
    }

    /// Returns the limit before.
    pub(crate) fn set_limit(&self, limit: u64) -> u64 {
        self.limit.swap(limit, Ordering::AcqRel)
    }

    /// Above this number idle activations end early, so that new ones find room.
    pub(crate) fn high_water(&self) -> u64 {
        nine_tenths(self.limit())
    }
}

impl Place {
    /// The room stays taken until [`Room::give_back`]. An activation has no bytes to spare for the place itself.
    pub(crate) fn keep(mut self) {
        self.0 = None;
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.0.iter().for_each(|room| room.give_back());
    }
}

fn nine_tenths(n: u64) -> u64 {
    n - n.div_ceil(10)
}

/// An allocator may keep what ended activations have freed, and use it for new ones. So the limit falls only while memory
/// still grows: a node that waited for its resident bytes to fall might end all its grains and never take another.
pub(crate) struct MemoryLimit {
    bound_bytes: u64,
    peak_bytes: u64,
    limit: u64,
}

impl MemoryLimit {
    pub(crate) fn new(bound_bytes: u64) -> Self {
        Self { bound_bytes, peak_bytes: 0, limit: u64::MAX }
    }

    pub(crate) fn bound_bytes(&self) -> u64 {
        self.bound_bytes
    }

    /// The limit on activations, given how many there are and what is resident now.
    pub(crate) fn next(&mut self, used: u64, resident_bytes: u64) -> u64 {
        if resident_bytes <= self.bound_bytes {
            *self = Self::new(self.bound_bytes);
        } else if resident_bytes > self.peak_bytes + self.peak_bytes / 50 {
            self.peak_bytes = resident_bytes;
            self.limit = nine_tenths(used.min(self.limit)).max(1);
        }
        self.limit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_taken_until_it_is_dropped_or_given_back() {
        let room = Room::new(2);
        let (kept, dropped) = (room.take().expect("one"), room.take().expect("two"));
        assert!(room.take().is_none());
        kept.keep();
        drop(dropped);
        assert_eq!((room.used(), room.high_water()), (1, 1));
        room.give_back();
        assert_eq!(room.used(), 0);
    }

    #[test]
    fn the_limit_falls_only_while_memory_grows_above_its_bound() {
        let mut memory = MemoryLimit::new(1_000);
        let steps = [(500, 1_000), (600, 1_100), (400, 1_100), (540, 1_110), (540, 1_200), (300, 990)];
        assert_eq!(
            steps.map(|(used, bytes)| memory.next(used, bytes)),
            [u64::MAX, 540, 540, 540, 486, u64::MAX]
        );
    }
}
