//! Load shedding: when the gateway's buffers are full, it closes the connections that have held bytes longest (C5).
//!
//! A healthy client holds bytes only for moments. One that stops reading, or never completes a packet, is closed first.

use std::collections::BTreeMap;

use millet_core::BootTime;
use parking_lot::Mutex;

/// Since when a connection has held bytes, and its number.
type Age = (BootTime, u64);

/// The connections whose buffers are above the free allowance, by age. `T` is a handle on one.
pub(super) struct LoadShedder<T> {
    limit: usize,
    table: Mutex<Table<T>>,
}

struct Table<T> {
    by_age: BTreeMap<Age, (usize, T)>,
    bytes: usize,
}

impl<T> LoadShedder<T> {
    pub(super) fn new(limit: usize) -> Self {
        Self { limit, table: Mutex::new(Table { by_age: BTreeMap::new(), bytes: 0 }) }
    }

    /// Notes what a connection holds now. Returns those that must be closed for it, which may include itself.
    pub(super) fn hold(&self, age: Age, bytes: usize, holder: T) -> Vec<T> {
        let (mut table, mut shed) = (self.table.lock(), Vec::new());
        let before = table.by_age.insert(age, (bytes, holder)).map_or(0, |(before, _)| before);
        table.bytes = table.bytes - before + bytes;
        while table.bytes > self.limit
            && let Some((_, (bytes, oldest))) = table.by_age.pop_first()
        {
            table.bytes -= bytes;
            shed.push(oldest);
        }
        debug_assert!(table.bytes <= self.limit, "shedding brings the sum within the limit (C5)");
        shed
    }

    pub(super) fn forget(&self, age: Age) {
        let mut table = self.table.lock();
        table.bytes -= table.by_age.remove(&age).map_or(0, |(bytes, _)| bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn c5_the_oldest_holders_give_way_and_only_as_many_as_needed() {
        let shedder = LoadShedder::new(100);
        let hold = |since, bytes| shedder.hold((BootTime(since), 0), bytes, since);
        assert!([hold(1, 30), hold(2, 30), hold(3, 10), hold(3, 40)].iter().all(Vec::is_empty));
        assert_eq!(hold(4, 50), [1, 2]);
        shedder.forget((BootTime(3), 0));
        shedder.forget((BootTime(1), 0));
        assert!(hold(5, 50).is_empty());
        assert_eq!(hold(6, 101), [4, 5, 6]);
    }
}
