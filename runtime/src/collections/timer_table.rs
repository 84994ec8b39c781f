//! The timers of one activation, by ids that never repeat.
//!
//! An idle activation frees its table, and a grain may keep a timer's handle for longer. The keys of a new slot map start
//! again, so each timer also has a serial number, which goes on from one table to the next.

use slotmap::{DefaultKey, SlotMap};

/// Identifies one timer of an activation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct TimerId {
    key: DefaultKey,
    serial: u32,
}

/// Timers by id. The id of a removed timer finds nothing.
pub(crate) struct TimerTable<T> {
    /// `None` until the first timer, because even an empty slot map allocates.
    timers: Option<SlotMap<DefaultKey, (u32, T)>>,
    inserted: u32,
}

impl<T> TimerTable<T> {
    /// An empty table that repeats no id of an earlier one with this many [`inserted`](Self::inserted) timers.
    pub(crate) fn after(inserted: u32) -> Self {
        Self { timers: None, inserted }
    }

    /// How many ids were given out, including those of earlier tables.
    pub(crate) fn inserted(&self) -> u32 {
        self.inserted
    }

    pub(crate) fn insert(&mut self, timer: T) -> TimerId {
        let serial = self.inserted;
        self.inserted = serial.wrapping_add(1);
        let key = self.timers.get_or_insert_with(|| SlotMap::with_capacity(1)).insert((serial, timer));
        TimerId { key, serial }
    }

    pub(crate) fn get_mut(&mut self, id: TimerId) -> Option<&mut T> {
        let (serial, timer) = self.timers.as_mut()?.get_mut(id.key)?;
        (*serial == id.serial).then_some(timer)
    }

    pub(crate) fn remove(&mut self, id: TimerId) -> Option<T> {
        self.get_mut(id)?;
        self.timers.as_mut()?.remove(id.key).map(|(_, timer)| timer)
    }

    /// Removes all timers.
    pub(crate) fn take_all(&mut self) -> impl Iterator<Item = T> + use<T> {
        self.timers.take().into_iter().flatten().map(|(_, (_, timer))| timer)
    }

    pub(crate) fn len(&self) -> usize {
        self.timers.as_ref().map_or(0, SlotMap::len)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (TimerId, &T)> {
        self.timers.iter().flatten().map(|(key, (serial, timer))| (TimerId { key, serial: *serial }, timer))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_finds_no_later_timer_in_its_table_or_the_next() {
        let mut table = TimerTable::after(0);
        let (a, b) = (table.insert("a"), table.insert("b"));
        assert_eq!(table.remove(a), Some("a"));
        let c = table.insert("c");
        assert_eq!([a, b, c].map(|id| table.get_mut(id).copied()), [None, Some("b"), Some("c")]);
        let mut next = TimerTable::after(table.inserted());
        let d = next.insert("d");
        assert_eq!(a.key, d.key);
        assert_eq!([a, b, c].map(|id| next.remove(id)), [None; 3]);
        assert_eq!(table.take_all().collect::<Vec<_>>(), ["c", "b"]);
    }
}
