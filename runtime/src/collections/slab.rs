//! A slab with generational keys: slots are reused, keys are not.

use prefetch_index::prefetch_index;

/// Identifies one item of a slab.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SlabKey {
    /// The item's position; a later item may reuse it.
    pub index: u32,
    /// Distinguishes items that used the same slot.
    generation: u32,
}

struct Slot<T> {
    item: Option<T>,
    generation: u32,
}

/// Items by key. The key of a removed item finds nothing.
pub struct Slab<T> {
    slots: Vec<Slot<T>>,
    free: Vec<u32>,
    inserted: u32,
}

impl<T> Default for Slab<T> {
    fn default() -> Self {
        Self::after(0)
    }
}

impl<T> Slab<T> {
    /// An empty slab that repeats no key of an earlier slab with this many [`inserted`](Self::inserted) items.
    pub fn after(inserted: u32) -> Self {
        Self { slots: Vec::new(), free: Vec::new(), inserted }
    }

    /// How many keys were given out, including those of the earlier slab.
    pub fn inserted(&self) -> u32 {
        self.inserted
    }

    /// Adds an item.
    pub fn insert(&mut self, item: T) -> SlabKey {
        let generation = self.inserted;
        self.inserted = generation.wrapping_add(1);
        let slot = Slot { item: Some(item), generation };
        let index = match self.free.pop() {
            Some(index) => {
                self.slots[index as usize] = slot;
                index
            }
            None => {
                self.slots.push(slot);
                u32::try_from(self.slots.len() - 1).expect("fewer than 2^32")
            }
        };
        SlabKey { index, generation }
    }

    /// The item, unless it was removed.
    #[inline]
    pub fn get_mut(&mut self, id: SlabKey) -> Option<&mut T> {
        let slot = self.slots.get_mut(id.index as usize).filter(|slot| slot.generation == id.generation)?;
        slot.item.as_mut()
    }

    /// Tells the processor that an item will be needed soon.
    pub fn prefetch(&self, id: SlabKey) {
        // A slot seldom begins with a cache line. Its rest is in the line where the next one begins.
        prefetch_index(&self.slots, id.index as usize);
        prefetch_index(&self.slots, id.index as usize + 1);
    }

    /// Removes the item, unless it is gone.
    pub fn remove(&mut self, id: SlabKey) -> Option<T> {
        self.get_mut(id)?;
        self.remove_at(id.index)
    }

    /// The current item of a slot.
    #[inline]
    pub fn at(&mut self, index: u32) -> Option<&mut T> {
        self.slots.get_mut(index as usize)?.item.as_mut()
    }

    /// Takes the current item of a slot.
    pub fn remove_at(&mut self, index: u32) -> Option<T> {
        let item = self.slots.get_mut(index as usize)?.item.take()?;
        self.free.push(index);
        Some(item)
    }

    /// Takes all items. Their keys are not reused.
    pub fn take(&mut self) -> Self {
        let next = Self::after(self.inserted);
        std::mem::replace(self, next)
    }

    /// The number of items.
    pub fn len(&self) -> usize {
        self.slots.len() - self.free.len()
    }

    /// Whether it has no item.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// All items with their keys.
    pub fn iter(&self) -> impl Iterator<Item = (SlabKey, &T)> {
        let slots = self.slots.iter().zip(0..);
        slots.filter_map(|(slot, index)| {
            Some((SlabKey { index, generation: slot.generation }, slot.item.as_ref()?))
        })
    }

    /// Takes all items.
    pub fn into_items(self) -> impl Iterator<Item = T> {
        self.slots.into_iter().filter_map(|slot| slot.item)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_finds_its_own_thing_only() {
        let mut slab = Slab::default();
        let (a, b) = (slab.insert("a"), slab.insert("b"));
        assert_eq!(slab.remove(a), Some("a"));
        let c = slab.insert("c");
        assert_eq!(a.index, c.index);
        assert_eq!(slab.remove(a), None);
        assert_eq!([a, b, c].map(|id| slab.get_mut(id).copied()), [None, Some("b"), Some("c")]);
        assert_eq!(slab.len(), 2);
        let mut next = Slab::after(slab.inserted());
        next.insert("d");
        assert_eq!([a, b, c].map(|id| next.get_mut(id).copied()), [None; 3]);
        assert_eq!(slab.into_items().collect::<Vec<_>>(), ["c", "b"]);
    }
}
