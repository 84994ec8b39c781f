//! The activations of one grain type on this node: a sharded hash map of pointers.

use std::{
    slice,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use hashbrown::{HashTable, hash_table::Entry};
use millet_core::Key;
use parking_lot::{Mutex, MutexGuard};
use prefetch_index::prefetch_index;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Activation, Runnable};

/// The number of parts, each with its own lock. A sweep visits a few at a time.
pub(crate) const PARTS: usize = 256;

/// Multiplies by the golden ratio and XORs the halves of the product, so that every input bit affects the hash.
fn folded(n: u64) -> u64 {
    let (low, high) = n.carrying_mul(0x9E37_79B9_7F4A_7C15, 0);
    low ^ high
}

/// Not inlined, so that the look-up of an integer key stays small.
#[inline(never)]
fn text_hash(text: &str, seed: u64) -> u64 {
    xxh3_64_with_seed(text.as_bytes(), seed)
}

type Table<G> = HashTable<Arc<Activation<G>>>;

/// One cache line, so that calls to different parts do not contend.
#[repr(align(64))]
struct Part<G: Runnable>(Mutex<Table<G>>);

impl<G: Runnable> Part<G> {
    #[inline]
    fn lock(&self) -> MutexGuard<'_, Table<G>> {
        self.0.lock()
    }
}

pub(crate) struct Catalog<G: Runnable> {
    seed: u64,
    closed: AtomicBool,
    parts: Box<[Part<G>]>,
}

impl<G: Runnable> Catalog<G> {
    /// `seed` must be random, so that callers cannot choose keys that collide.
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            seed,
            closed: AtomicBool::new(false),
            parts: (0..PARTS).map(|_| Part(Mutex::default())).collect(),
        }
    }

    #[inline]
    fn hash(&self, key: &Key) -> u64 {
        match key {
            Key::Int(n) => folded(n ^ self.seed),
            Key::Text(text) => text_hash(text, self.seed),
        }
    }

    /// Picks the part from hash bits that the table uses neither for probing nor for tags.
    fn part(&self, hash: u64) -> &Part<G> {
        &self.parts[(hash >> 40) as usize % PARTS]
    }

    #[inline(always)]
    pub(crate) fn find(&self, key: &Key) -> Option<Arc<Activation<G>>> {
        let hash = self.hash(key);
        self.part(hash).lock().find(hash, |a| a.key == *key).cloned()
    }

    /// Looks at an activation under the lock of its part.
    #[inline]
    pub(crate) fn look<R>(&self, key: &Key, f: impl FnOnce(&Activation<G>) -> Option<R>) -> Option<R> {
        let hash = self.hash(key);
        f(self.part(hash).lock().find(hash, |a| a.key == *key)?)
    }

    /// The activation of this key, made by `make` if there is none. A key never has two (R12). `None` after `clear`.
    pub(crate) fn find_or(
        &self,
        key: &Key,
        make: impl FnOnce() -> Activation<G>,
    ) -> Option<Arc<Activation<G>>> {
        let hash = self.hash(key);
        let mut part = self.part(hash).lock();
        if part.len() == part.capacity() {
            // Growing hashes every key, and would wait for memory at each.
            part.iter().for_each(|act| prefetch_index(slice::from_ref(&act.key), 0));
        }
        match part.entry(hash, |a| a.key == *key, |a| self.hash(&a.key)) {
            Entry::Occupied(e) => Some(e.get().clone()),
            Entry::Vacant(_) if self.closed.load(Ordering::Acquire) => None,
            Entry::Vacant(e) => {
                let made = Arc::new(make());
                e.insert(made.clone());
                Some(made)
            }
        }
    }

    /// Removes this very activation, not a later one of the same key.
    pub(crate) fn remove(&self, act: &Arc<Activation<G>>) {
        let hash = self.hash(&act.key);
        let removed = match self.part(hash).lock().find_entry(hash, |a| Arc::ptr_eq(a, act)) {
            Ok(e) => Some(e.remove().0),
            Err(_) => None,
        };
        drop(removed);
    }

    /// Removes an activation or replaces it with its successor, in one step, so that no new message overtakes the
    /// inherited ones. `successor` is told whether the activation is in the catalog, and may lock it. This is the only
    /// place that nests locks, always in this order.
    pub(crate) fn succeed(
        &self,
        act: &Arc<Activation<G>>,
        successor: impl FnOnce(bool) -> Option<Activation<G>>,
    ) -> Option<Arc<Activation<G>>> {
        let hash = self.hash(&act.key);
        let mut part = self.part(hash).lock();
        let entry = part.find_entry(hash, |a| Arc::ptr_eq(a, act)).ok();
        let next = successor(entry.is_some()).map(Arc::new);
        let removed = match (entry, &next) {
            (Some(mut e), Some(next)) => Some(std::mem::replace(e.get_mut(), next.clone())),
            (Some(e), None) => Some(e.remove().0),
            (None, _) => None,
        };
        drop(part);
        drop(removed);
        next
    }

    pub(crate) fn len(&self) -> usize {
        self.parts.iter().map(|p| p.lock().len()).sum()
    }

    /// Up to `limit` activations of one part that `wanted` accepts.
    pub(crate) fn pick(
        &self,
        part: usize,
        limit: usize,
        wanted: impl Fn(&Activation<G>) -> bool,
    ) -> Vec<Arc<Activation<G>>> {
        self.parts[part % PARTS].lock().iter().filter(|a| wanted(a)).take(limit).cloned().collect()
    }

    /// Drops all activations and refuses new ones for good. References outlive their runtime, and a second activation
    /// would run beside turns that have not ended.
    pub(crate) fn clear(&self) {
        self.closed.store(true, Ordering::Release);
        for part in &self.parts {
            let all = std::mem::take(&mut *part.lock());
            drop(all);
        }
    }
}
