//! A hash table of pointers that keeps them beside their hashes, five in a cache line.
//!
//! With a million grains, every line that a call reads is a cache miss. hashbrown has tags and values in separate lines,
//! and reads every activation's key when it grows. Here a search and the insert after it mostly share one line, and
//! growing follows no pointer. The tests compare it with a plain set.

use std::sync::atomic::{AtomicUsize, Ordering};

use prefetch_index::prefetch_index;

/// The size and the alignment of a bucket of pointers.
const LINE: usize = 64;
const SLOTS: usize = 5;
/// The table doubles when it has so many values for each bucket.
const LOAD: usize = 4;

#[repr(align(64))]
struct Bucket<T> {
    hashes: [u32; SLOTS],
    /// How many values found this bucket full and lie in a later one. A search ends where this is zero.
    passed: u32,
    values: [Option<T>; SLOTS],
}

/// The slots that `is_wanted` accepts, as bits. A loop that ends early would be mispredicted.
#[inline(always)]
fn slots(is_wanted: impl Fn(usize) -> bool) -> u32 {
    (0..SLOTS).fold(0, |bits, slot| bits | u32::from(is_wanted(slot)) << slot)
}

/// Values by hash. The caller compares keys, and inserts none twice.
pub struct Table<T> {
    /// None, or a power of two.
    buckets: Box<[Bucket<T>]>,
    len: usize,
}

impl<T> Default for Table<T> {
    fn default() -> Self {
        Self::with_buckets(0)
    }
}

impl<T> Table<T> {
    fn with_buckets(count: usize) -> Self {
        debug_assert!(count == 0 || count.is_power_of_two(), "`probe` masks with the bucket count");
        let empty = |_| Bucket { hashes: [0; SLOTS], passed: 0, values: [const { None }; SLOTS] };
        Self { buckets: (0..count).map(empty).collect(), len: 0 }
    }

    /// The number of values.
    pub fn len(&self) -> usize {
        self.len
    }

    /// All values, in no order.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.buckets.iter().flat_map(|bucket| bucket.values.iter().flatten())
    }

    /// The value with this hash that `is_it` accepts.
    #[inline(always)]
    pub fn find(&self, hash: u32, is_it: impl Fn(&T) -> bool) -> Option<&T> {
        // Nearly every search ends at the first match of its first bucket. Apart from the loops, that needs no spills.
        let bucket = self.buckets.get(hash as usize & self.buckets.len().wrapping_sub(1))?;
        let alike = slots(|slot| bucket.hashes[slot] == hash);
        match bucket.values.get(alike.trailing_zeros() as usize) {
            Some(Some(value)) if is_it(value) => Some(value),
            None if bucket.passed == 0 => None,
            _ => self.find_further(hash, is_it),
        }
    }

    #[inline(never)]
    fn find_further(&self, hash: u32, is_it: impl Fn(&T) -> bool) -> Option<&T> {
        self.search(hash, is_it).map(|(.., value)| value)
    }

    /// Adds a value that is not in the table.
    pub fn insert(&mut self, hash: u32, value: T) {
        if self.len == self.buckets.len() * LOAD {
            self.grow();
        }
        self.place(hash, value);
    }

    /// Removes the value that `find` would return.
    pub fn remove(&mut self, hash: u32, is_it: impl Fn(&T) -> bool) -> Option<T> {
        let (mut hole, slot, _) = self.search(hash, is_it)?;
        let (_, removed) = self.take(hole, slot)?;
        // Only full buckets are passed. Otherwise searches would grow longer as grains come and go.
        while let Some((at, slot)) = self.one_that_passed(hole)
            && let Some((hash, value)) = self.take(at, slot)
        {
            self.place(hash, value);
            hole = at;
        }
        Some(removed)
    }

    /// Empties a slot. Returns its hash and its value.
    fn take(&mut self, at: usize, slot: usize) -> Option<(u32, T)> {
        let (hash, value) = (self.buckets[at].hashes[slot], self.buckets[at].values[slot].take()?);
        for before in self.probe(hash).take_while(|before| *before != at) {
            self.buckets[before].passed -= 1;
        }
        self.len -= 1;
        Some((hash, value))
    }

    /// The bucket and the slot of the nearest value that has passed the bucket `full`.
    fn one_that_passed(&self, full: usize) -> Option<(usize, usize)> {
        if self.buckets[full].passed == 0 {
            return None;
        }
        let mask = self.buckets.len() - 1;
        (1..=mask).find_map(|steps| {
            let at = (full + steps) & mask;
            let Bucket { hashes, values, .. } = &self.buckets[at];
            let has_passed = |slot: &usize| {
                values[*slot].is_some() && at.wrapping_sub(hashes[*slot] as usize) & mask >= steps
            };
            Some((at, (0..SLOTS).find(has_passed)?))
        })
    }

    /// Every bucket's index, in the order in which this hash tries them.
    #[inline(always)]
    fn probe(&self, hash: u32) -> impl Iterator<Item = usize> + use<T> {
        let count = self.buckets.len();
        (0..count).map(move |step| (hash as usize).wrapping_add(step) & (count - 1))
    }

    /// A value with its bucket and its slot.
    #[inline(always)]
    fn search(&self, hash: u32, is_it: impl Fn(&T) -> bool) -> Option<(usize, usize, &T)> {
        for at in self.probe(hash) {
            let bucket = &self.buckets[at];
            let mut alike = slots(|slot| bucket.hashes[slot] == hash);
            while alike != 0 {
                let slot = alike.trailing_zeros() as usize;
                if let Some(value) = bucket.values[slot].as_ref().filter(|value| is_it(value)) {
                    return Some((at, slot, value));
                }
                alike &= alike - 1;
            }
            if bucket.passed == 0 {
                break;
            }
            debug_assert!(bucket.values.iter().all(Option::is_some), "only full buckets are passed");
        }
        None
    }

    #[inline]
    fn place(&mut self, hash: u32, value: T) {
        debug_assert!(self.len < self.buckets.len() * LOAD, "the table grows at its load limit");
        self.len += 1;
        for at in self.probe(hash) {
            let bucket = &mut self.buckets[at];
            let free = slots(|slot| bucket.values[slot].is_none()).trailing_zeros() as usize;
            if free < SLOTS {
                (bucket.hashes[free], bucket.values[free]) = (hash, Some(value));
                return;
            }
            bucket.passed += 1;
        }
        unreachable!("the table grows before it is full");
    }

    #[cold]
    fn grow(&mut self) {
        let old = std::mem::replace(self, Self::with_buckets((2 * self.buckets.len()).max(1)));
        for Bucket { hashes, values, .. } in old.buckets {
            for (hash, value) in hashes.into_iter().zip(values) {
                value.into_iter().for_each(|value| self.place(hash, value));
            }
        }
        debug_assert_eq!(self.len, old.len, "growing keeps every value");
    }
}

/// Where the buckets of a table lie, for threads that do not hold its lock. It may be out of date, because it only serves
/// a prefetch. The address's low bits hold the logarithm of the number of buckets.
#[derive(Default)]
pub struct Address(AtomicUsize);

impl Address {
    /// Records where the table's buckets are now.
    #[inline]
    pub fn follow<T>(&self, table: &Table<T>) {
        let now = table.buckets.as_ptr().addr() | table.buckets.len().max(1).ilog2() as usize;
        // A store would take the cache line from every other core.
        if self.0.load(Ordering::Relaxed) != now {
            self.0.store(now, Ordering::Relaxed);
        }
    }

    /// The address of the first bucket that a search for this hash reads.
    #[inline]
    fn of(&self, hash: u32) -> usize {
        let packed = self.0.load(Ordering::Relaxed);
        let (first, count) = (packed - packed % LINE, 1 << (packed % LINE));
        first + (hash as usize & (count - 1)) * LINE
    }

    /// Starts to load the bucket of this hash into the cache.
    #[inline]
    pub fn prefetch(&self, hash: u32) {
        // The index of a prefetch may lie outside of its slice.
        let base: &[u8] = &[];
        prefetch_index(base, self.of(hash).wrapping_sub(base.as_ptr().addr()));
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, sync::Arc};

    use super::*;

    #[test]
    fn a_bucket_of_pointers_is_one_cache_line() {
        assert_eq!(size_of::<Bucket<Arc<u8>>>(), LINE);
    }

    #[test]
    fn an_address_names_the_first_bucket_of_a_search_while_the_table_grows() {
        let (mut table, address) = (Table::default(), Address::default());
        for hash in (0..100).map(|n| n * 7919) {
            table.insert(hash, Arc::new(0));
            address.follow(&table);
            let first = table.probe(hash).next().map(|at| (&raw const table.buckets[at]).addr());
            assert_eq!(Some(address.of(hash)), first);
        }
    }

    proptest::proptest! {
        /// R12: a grain that the catalog lost would be activated twice. Few hashes make long chains that wrap around.
        #[test]
        fn it_holds_what_a_plain_set_holds_however_hashes_collide(
            hashes in proptest::collection::vec(proptest::prop_oneof![0..2_u32, 0_u32..], 1..40),
            keys in proptest::collection::vec(0..120_usize, 0..300),
        ) {
            let hash = |key: usize| hashes[key % hashes.len()];
            let (mut table, mut plain) = (Table::default(), BTreeSet::new());
            for key in keys {
                let removed = table.remove(hash(key), |k| *k == key);
                assert_eq!(removed, plain.take(&key));
                if removed.is_none() {
                    table.insert(hash(key), key);
                    plain.insert(key);
                }
                assert_eq!(table.find(hash(key), |k| *k == key), plain.get(&key));
                assert_eq!(table.len(), plain.len());
                assert!(table.buckets.iter().all(|b| b.passed == 0 || b.values.iter().all(Option::is_some)));
            }
            assert_eq!(table.iter().copied().collect::<BTreeSet<_>>(), plain);
            assert!(plain.into_iter().all(|key| table.remove(hash(key), |k| *k == key).is_some()));
            assert!(table.buckets.iter().all(|bucket| bucket.passed == 0));
        }
    }
}
