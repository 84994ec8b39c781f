//! The activations of one grain type on this node: a sharded hash map of pointers.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use millet_core::Key;
use parking_lot::{Mutex, MutexGuard};
use prefetch_index::prefetch_index;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Activation;
use crate::{
    collections::{table, table::Address},
    unwind::caught_now,
};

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

type Table = table::Table<Arc<Activation>>;

/// One cache line, so that calls to different parts do not contend.
#[repr(align(64))]
struct Part(Mutex<Table>);

impl Part {
    #[inline]
    fn lock(&self) -> MutexGuard<'_, Table> {
        self.0.lock()
    }
}

/// A key whose part is locked.
pub(crate) struct Locked<'a> {
    table: MutexGuard<'a, Table>,
    address: &'a Address,
    hash: u32,
    key: &'a Key,
    /// Another thread had the lock.
    pub(crate) has_waited: bool,
}

impl Locked<'_> {
    #[inline(always)]
    pub(crate) fn get(&self) -> Option<&Arc<Activation>> {
        self.table.find(self.hash, |a| a.key == *self.key)
    }

    /// Adds the activation of a key that has none.
    #[inline(always)]
    fn insert(&mut self, act: Activation) -> Arc<Activation> {
        let act = Arc::new(act);
        self.table.insert(self.hash, act.clone());
        self.address.follow(&self.table);
        act
    }

    /// False if this very activation is not here. The caller's reference keeps it from being dropped under the lock.
    fn remove(&mut self, act: &Arc<Activation>) -> bool {
        self.table.remove(self.hash, |a| Arc::ptr_eq(a, act)).is_some()
    }
}

pub(crate) struct Catalog {
    seed: u64,
    closed: AtomicBool,
    parts: Box<[Part; PARTS]>,
    /// Of each part's table. They seldom change, so every core keeps them in its cache.
    addresses: Box<[Address; PARTS]>,
}

impl Catalog {
    /// `seed` must be random, so that callers cannot choose keys that collide.
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            seed,
            closed: AtomicBool::new(false),
            parts: Box::new(std::array::from_fn(|_| Part(Mutex::default()))),
            addresses: Box::new(std::array::from_fn(|_| Address::default())),
        }
    }

    /// The part of a key, and its hash for that part's table.
    #[inline(always)]
    fn locate(&self, key: &Key) -> (usize, u32) {
        let hash = match key {
            Key::Int(n) => folded(n ^ self.seed),
            Key::Text(text) => text_hash(text, self.seed),
        };
        #[expect(clippy::cast_possible_truncation, reason = "the low half")]
        ((hash >> 40) as usize % PARTS, hash as u32)
    }

    /// Starts to fetch what a look-up of the key would wait for: the lock from another core, and the bucket from memory.
    #[inline]
    pub(crate) fn prefetch(&self, key: &Key) {
        let (part, hash) = self.locate(key);
        prefetch_index(self.parts.as_slice(), part);
        self.addresses[part].prefetch(hash);
    }

    /// Locks the part of a key.
    #[inline(always)]
    pub(crate) fn lock<'a>(&'a self, key: &'a Key) -> Locked<'a> {
        let (at, hash) = self.locate(key);
        let part = &self.parts[at];
        let (table, has_waited) =
            part.0.try_lock().map_or_else(|| (part.lock(), true), |table| (table, false));
        Locked { table, address: &self.addresses[at], hash, key, has_waited }
    }

    #[inline(always)]
    pub(crate) fn find(&self, key: &Key) -> Option<Arc<Activation>> {
        self.lock(key).get().cloned()
    }

    /// Looks at an activation under the lock of its part.
    #[inline]
    pub(crate) fn look<R>(&self, key: &Key, f: impl FnOnce(&Activation) -> Option<R>) -> Option<R> {
        f(self.lock(key).get()?)
    }

    /// The activation of this key, made by `make` if there is none. A key never has two (R12). `None` after `clear`.
    pub(crate) fn find_or(&self, key: &Key, make: impl FnOnce() -> Activation) -> Option<Arc<Activation>> {
        let mut entry = self.lock(key);
        if let Some(found) = entry.get() {
            return Some(found.clone());
        }
        self.add(&mut entry, make)
    }

    /// Adds the activation of a key that has none. `None` after `clear`.
    #[inline]
    pub(crate) fn add(
        &self,
        entry: &mut Locked<'_>,
        make: impl FnOnce() -> Activation,
    ) -> Option<Arc<Activation>> {
        (!self.closed.load(Ordering::Acquire)).then(|| entry.insert(make()))
    }

    /// Removes this very activation, not a later one of the same key.
    pub(crate) fn remove(&self, act: &Arc<Activation>) {
        self.lock(&act.key).remove(act);
    }

    /// Removes an activation or replaces it with its successor, in one step, so that no new message overtakes the
    /// inherited ones. `successor` is told whether the activation is in the catalog, and may lock it. Locks nest only in
    /// this order: first the part's, then the activation's.
    pub(crate) fn succeed(
        &self,
        act: &Arc<Activation>,
        successor: impl FnOnce(bool) -> Option<Activation>,
    ) -> Option<Arc<Activation>> {
        let mut entry = self.lock(&act.key);
        let was_here = entry.remove(act);
        successor(was_here).map(|next| if was_here { entry.insert(next) } else { Arc::new(next) })
    }

    pub(crate) fn len(&self) -> usize {
        self.parts.iter().map(|p| p.lock().len()).sum()
    }

    /// Up to `limit` activations of one part that `wanted` accepts. It is `dyn`, or this walk would be compiled for every
    /// caller of every grain type.
    pub(crate) fn pick(
        &self,
        part: usize,
        limit: usize,
        wanted: &dyn Fn(&Activation) -> bool,
    ) -> Vec<Arc<Activation>> {
        self.parts[part % PARTS].lock().iter().filter(|a| wanted(a)).take(limit).cloned().collect()
    }

    /// Drops all activations and refuses new ones for good. References outlive their runtime, and a second activation
    /// would run beside turns that have not ended.
    pub(crate) fn clear(&self) {
        self.closed.store(true, Ordering::Release);
        for part in self.parts.iter() {
            let all: Vec<_> = std::mem::take(&mut *part.lock()).iter().cloned().collect();
            // One by one: the `Drop` of each grain may panic.
            for panic in all.into_iter().filter_map(|act| caught_now(|| drop(act)).err()) {
                tracing::error!(why = panic.in_hook("drop"), "a grain panicked while its runtime stopped");
            }
        }
    }
}
