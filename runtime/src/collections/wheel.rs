//! A hierarchical timer wheel: seven levels of 64 slots, O(1) insert and cancel.
//!
//! Pure: it counts ticks and knows no clock. `driver` drives it. (Varghese and Lauck, 1987; the level
//! arithmetic follows tokio's.)

use slotmap::{Key as _, SlotMap};

const LEVELS: usize = 7;
const SLOTS: u64 = 64;
/// The farthest tick ahead, about 137 years at 1 ms. It is one slot less than the wheel's range: a later entry would wrap
/// into the current slot and hide earlier ones.
const HORIZON: u64 = (SLOTS - 1) << (6 * (LEVELS - 1));

slotmap::new_key_type! {
    /// Identifies one entry of a wheel. It finds nothing once that has fired or was cancelled.
    pub struct WheelKey;
}

struct Entry<T> {
    at: u64,
    item: T,
    slot: u16,
    prev: WheelKey,
    next: WheelKey,
}

/// Items that are due at ticks.
pub struct Wheel<T> {
    now: u64,
    entries: SlotMap<WheelKey, Entry<T>>,
    heads: Box<[WheelKey]>,
    occupied: [u64; LEVELS],
}

impl<T> Wheel<T> {
    /// An empty wheel at this tick.
    pub fn new(now: u64) -> Self {
        Self {
            now,
            entries: SlotMap::with_key(),
            heads: vec![WheelKey::null(); LEVELS * SLOTS as usize].into(),
            occupied: [0; LEVELS],
        }
    }

    /// Arranges for `item` to come out of `advance` at tick `at`; the next tick if that has passed.
    pub fn insert(&mut self, at: u64, item: T) -> WheelKey {
        let at = at.clamp(self.now + 1, self.now + HORIZON);
        let id =
            self.entries.insert(Entry { at, item, slot: 0, prev: WheelKey::null(), next: WheelKey::null() });
        self.link(id);
        id
    }

    /// Takes an entry out before it fires.
    pub fn cancel(&mut self, id: WheelKey) -> Option<T> {
        let entry = self.entries.remove(id)?;
        self.unlink(id, &entry);
        Some(entry.item)
    }

    /// Moves time to `to` and returns what is due, earliest first.
    pub fn advance(&mut self, to: u64) -> Vec<T> {
        let mut due = Vec::new();
        while let Some((level, slot, at)) = self.next_slot() {
            if at > to {
                break;
            }
            debug_assert!(at > self.now, "the wheel only moves forward");
            self.now = at;
            let head = level * SLOTS as usize + slot;
            let mut id = std::mem::replace(&mut self.heads[head], WheelKey::null());
            debug_assert!(!id.is_null(), "an occupied slot has an entry");
            self.occupied[level] &= !(1 << slot);
            while !id.is_null() {
                let (at, next) = (self.entry(id).at, self.entry(id).next);
                if at <= self.now {
                    due.extend(self.entries.remove(id).map(|e| e.item));
                } else {
                    self.link(id);
                }
                id = next;
            }
        }
        self.now = self.now.max(to);
        due
    }

    /// The tick at which `advance` has something to do.
    pub fn next_tick(&self) -> Option<u64> {
        self.next_slot().map(|(_, _, at)| at)
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// The first occupied slot after now: lower levels come first.
    fn next_slot(&self) -> Option<(usize, usize, u64)> {
        (0..LEVELS).find_map(|level| {
            let occupied = self.occupied[level];
            if occupied == 0 {
                return None;
            }
            let shift = 6 * level;
            let now_slot = (self.now >> shift) & (SLOTS - 1);
            let ahead =
                u64::from(occupied.rotate_right(u32::try_from(now_slot).expect("below 64")).trailing_zeros());
            let slot = (now_slot + ahead) & (SLOTS - 1);
            let range = SLOTS << shift;
            let mut at = (self.now & !(range - 1)) + (slot << shift);
            if at <= self.now {
                at += range;
            }
            Some((level, usize::try_from(slot).expect("below 64"), at))
        })
    }

    fn link(&mut self, id: WheelKey) {
        let at = self.entry(id).at;
        debug_assert!(at > self.now, "only future entries are linked");
        // The level is that of the highest digit (base 64) in which `at` differs from now.
        let differs = (self.now ^ at) | (SLOTS - 1);
        let level = ((63 - differs.leading_zeros() as usize) / 6).min(LEVELS - 1);
        let slot = ((at >> (6 * level)) & (SLOTS - 1)) as usize;
        let head = level * SLOTS as usize + slot;
        let first = std::mem::replace(&mut self.heads[head], id);
        if !first.is_null() {
            self.entry(first).prev = id;
        }
        let e = self.entry(id);
        (e.prev, e.next) = (WheelKey::null(), first);
        e.slot = u16::try_from(head).expect("448 slots");
        self.occupied[level] |= 1 << slot;
    }

    /// Closes the gap that a removed entry has left in its slot's list.
    fn unlink(&mut self, id: WheelKey, removed: &Entry<T>) {
        let (prev, next, head) = (removed.prev, removed.next, usize::from(removed.slot));
        if !next.is_null() {
            self.entry(next).prev = prev;
        }
        if prev.is_null() {
            debug_assert_eq!(self.heads[head], id, "an entry without a predecessor heads its slot");
            self.heads[head] = next;
            if next.is_null() {
                self.occupied[head / SLOTS as usize] &= !(1 << (head % SLOTS as usize));
            }
        } else {
            self.entry(prev).next = next;
        }
    }

    /// An entry that is linked, or about to be.
    #[inline]
    fn entry(&mut self, id: WheelKey) -> &mut Entry<T> {
        self.entries.get_mut(id).expect("links lead to entries")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// At 795 days of uptime the highest level goes on by a slot.
    #[test]
    fn what_is_never_due_hides_nothing() {
        let start = (1 << (6 * (LEVELS - 1))) - 100;
        let mut wheel = Wheel::new(start);
        wheel.insert(u64::MAX, "never");
        wheel.insert(start + 200, "soon");
        assert_eq!((wheel.advance(start + 199), wheel.advance(start + 200)), (vec![], vec!["soon"]));
    }

    proptest! {
        /// Every entry comes out exactly once, in the advance that reaches its tick, unless cancelled.
        #[test]
        fn fires_once_and_on_time(
            ats in prop::collection::vec(1u64..400_000, 1..80),
            steps in prop::collection::vec(1u64..20_000, 1..60),
            cancelled in prop::collection::vec(any::<bool>(), 80),
        ) {
            let mut w = Wheel::new(17);
            let ids: Vec<_> = ats.iter().enumerate().map(|(i, at)| w.insert(17 + at, i)).collect();
            let mut fired = vec![None; ats.len()];
            for (i, id) in ids.iter().enumerate() {
                if cancelled[i] {
                    prop_assert_eq!(w.cancel(*id), Some(i));
                    prop_assert_eq!(w.cancel(*id), None);
                }
            }
            let mut now = 17;
            for step in steps.iter().copied().chain([500_000]) {
                let before = now;
                now += step;
                for i in w.advance(now) {
                    prop_assert!(fired[i].replace(now).is_none());
                    prop_assert!(17 + ats[i] > before && 17 + ats[i] <= now);
                }
                prop_assert!(w.next_tick().is_none_or(|t| t > now));
            }
            for (i, f) in fired.iter().enumerate() {
                prop_assert_eq!(f.is_some(), !cancelled[i]);
            }
            prop_assert_eq!(w.len(), 0);
        }
    }
}
