//! Places that are used again, each use under a name of its own.

/// Names one use of a place.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct SlabKey {
    pub(crate) index: u32,
    /// Tells things apart that lay in the same place.
    turn: u32,
}

struct Slot<T> {
    item: Option<T>,
    turn: u32,
}

/// Things by name. A name whose thing was taken finds nothing.
pub(crate) struct Slab<T> {
    slots: Vec<Slot<T>>,
    free: Vec<u32>,
    turns: u32,
}

impl<T> Default for Slab<T> {
    fn default() -> Self {
        Self::after(0)
    }
}

impl<T> Slab<T> {
    /// One that gives no name again which another gave in so many [`turns`](Self::turns).
    pub(crate) fn after(turns: u32) -> Self {
        Self { slots: Vec::new(), free: Vec::new(), turns }
    }

    /// Names given so far, those of the one before included.
    pub(crate) fn turns(&self) -> u32 {
        self.turns
    }

    pub(crate) fn insert(&mut self, item: T) -> SlabKey {
        let turn = self.turns;
        self.turns = turn.wrapping_add(1);
        let slot = Slot { item: Some(item), turn };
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
        SlabKey { index, turn }
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, id: SlabKey) -> Option<&mut T> {
        let slot = self.slots.get_mut(id.index as usize).filter(|slot| slot.turn == id.turn)?;
        slot.item.as_mut()
    }

    pub(crate) fn remove(&mut self, id: SlabKey) -> Option<T> {
        self.get_mut(id)?;
        self.remove_at(id.index)
    }

    /// What lies in a place now.
    #[inline]
    pub(crate) fn at(&mut self, index: u32) -> Option<&mut T> {
        self.slots.get_mut(index as usize)?.item.as_mut()
    }

    /// Takes what lies in a place now.
    pub(crate) fn remove_at(&mut self, index: u32) -> Option<T> {
        let item = self.slots.get_mut(index as usize)?.item.take()?;
        self.free.push(index);
        Some(item)
    }

    /// Takes everything; no name is given again.
    pub(crate) fn take(&mut self) -> Self {
        let next = Self::after(self.turns);
        std::mem::replace(self, next)
    }

    pub(crate) fn len(&self) -> usize {
        self.slots.len() - self.free.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn into_items(self) -> impl Iterator<Item = T> {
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
        let mut next = Slab::after(slab.turns());
        next.insert("d");
        assert_eq!([a, b, c].map(|id| next.get_mut(id).copied()), [None; 3]);
        assert_eq!(slab.into_items().collect::<Vec<_>>(), ["c", "b"]);
    }
}
