//! A Bloom filter of a paged table's keys, which knows without a read that a key is new. The table of answers has
//! one, and so has the kit's index of names. Pure: `scanning` reads the stored keys, and the table adds those that it saves meanwhile.
//!
//! A filter can neither grow nor forget. When it is full, a second one is built, and then replaces it.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
};

use bytes::Bytes;
use millet_core::store::Page;
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_128;

/// A scan of so many rows is taken to cost as much as the read of one key. A filter is built once the reads that it would
/// have saved have cost as much as its scan.
pub(crate) const ROWS_PER_READ: usize = 32;
/// A busy grain gets its filter after so many requests at the latest. A few that meet by chance are not worth a scan.
const ASKED: usize = 8;
/// With [`PROBES`], a full filter takes one new key in 400 for a stored one, which costs a read.
const KEY_BYTES: usize = 2;
const PROBES: u64 = 4;
/// The largest filter. With more keys than it has room for, more look-ups read the store.
const BYTES: usize = 32 * 1024 * 1024;
/// A table with more rows gets no new filter: most look-ups would read the store anyway.
const ROWS: usize = 4 * BYTES;
/// A filter has room for as many new keys as the table has rows, and at least for these.
const SPARE_KEYS: usize = 512;
/// The rows that a filter keeps whole. Further ones are read from the store.
const KEPT_ROWS: usize = 100_000;

/// The filters of one table.
#[derive(Default)]
pub(crate) struct Filters {
    /// The rows whose scan the reads so far have paid for.
    paid_rows: usize,
    complete: Option<Arc<Mutex<Filter>>>,
    /// Its scan has the only `Weak` of it.
    next: Option<Arc<Mutex<Filter>>>,
}

pub(crate) struct Filter {
    bits: Vec<u8>,
    spare_count: usize,
    /// The scan has passed the keys below this one. `None` when it has passed all.
    scanned_below: Option<Bytes>,
    /// Rows with lower keys are small and often read, so they are kept whole.
    kept_below: Bytes,
    /// No entry ever leaves, so the scan cannot bring back an older value.
    kept: BTreeMap<Bytes, Option<Bytes>>,
}

impl Filters {
    /// Asks for a filter of `len` rows. Returns a new one, if that is due, for the caller to scan into. That of an empty
    /// table needs no scan.
    pub(crate) fn ask(
        &mut self,
        len: usize,
        is_busy: bool,
        kept_below: impl FnOnce() -> Bytes,
    ) -> Option<Weak<Mutex<Filter>>> {
        let ended = self.next.take_if(|next| Arc::weak_count(next) == 0);
        if let Some(next) = ended.filter(|next| next.lock().scanned_below.is_none()) {
            self.complete = Some(next);
        }
        let has_room = self.complete.as_ref().is_some_and(|filter| filter.lock().spare_count > 0);
        if has_room || self.next.is_some() || len > ROWS {
            return None;
        }
        self.paid_rows += ROWS_PER_READ.max(if is_busy { len.div_ceil(ASKED) } else { 0 });
        if self.paid_rows < len {
            return None;
        }
        self.paid_rows = 0;
        let filter = self.next.insert(Arc::new(Filter::new(len, kept_below()).into()));
        (len > 0).then(|| Arc::downgrade(filter))
    }

    /// What the table has under this key, if that is known.
    pub(crate) fn get(&self, key: &[u8]) -> Option<Option<Bytes>> {
        self.all().find_map(|filter| filter.lock().get(key))
    }

    /// The table counts this row as stored.
    pub(crate) fn put(&self, key: &[u8], json: Option<&[u8]>, is_new: bool) {
        for filter in self.all() {
            let mut filter = filter.lock();
            filter.spare_count = filter.spare_count.saturating_sub(is_new.into());
            filter.put(key, json);
        }
    }

    fn all(&self) -> impl Iterator<Item = &Arc<Mutex<Filter>>> {
        self.complete.iter().chain(&self.next)
    }
}

impl Filter {
    /// Adds the next page of the scan.
    pub(crate) fn add_page(&mut self, page: &Page<(Bytes, Bytes)>) {
        for (key, json) in &page.items {
            if *key >= self.kept_below || !self.kept.contains_key(key) {
                self.put(key, Some(json));
            }
        }
        self.scanned_below =
            page.items.last().filter(|_| page.has_more).map(|(key, _)| Bytes::copy_from_slice(key));
    }

    fn new(len: usize, kept_below: Bytes) -> Self {
        let spare_count = len.max(SPARE_KEYS);
        let bits = vec![0; BYTES.min((len + spare_count) * KEY_BYTES)];
        Self {
            bits,
            spare_count,
            scanned_below: (len > 0).then(Bytes::new),
            kept_below,
            kept: BTreeMap::new(),
        }
    }

    fn get(&self, key: &[u8]) -> Option<Option<Bytes>> {
        let is_scanned = self.scanned_below.as_deref().is_none_or(|end| key < end);
        if is_scanned && self.places(key).any(|(at, bit)| self.bits[at] & bit == 0) {
            return Some(None);
        }
        self.kept.get(key).cloned()
    }

    fn put(&mut self, key: &[u8], json: Option<&[u8]>) {
        if json.is_some() {
            self.places(key).for_each(|(at, bit)| self.bits[at] |= bit);
        }
        if key < &self.kept_below[..] && (self.kept.len() < KEPT_ROWS || self.kept.contains_key(key)) {
            self.kept.insert(Bytes::copy_from_slice(key), json.map(Bytes::copy_from_slice));
        }
    }

    /// The bytes and bits of a key, by double hashing.
    fn places(&self, key: &[u8]) -> impl Iterator<Item = (usize, u8)> + use<> {
        let (hash, len) = (xxh3_128(key), self.bits.len() as u64);
        (0..PROBES).map(move |probe| {
            let place = (hash as u64).wrapping_add(probe.wrapping_mul((hash >> 64) as u64));
            ((place / 8 % len) as usize, 1 << (place % 8))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: u32) -> Bytes {
        Bytes::copy_from_slice(&number.to_be_bytes())
    }

    fn ask(filters: &mut Filters, len: usize) -> Option<Weak<Mutex<Filter>>> {
        (0..ASKED).find_map(|_| filters.ask(len, true, || key(10)))
    }

    #[test]
    fn a_scan_is_due_when_reads_have_cost_as_much_and_sooner_for_a_busy_grain() {
        let asks = |len, is_busy| {
            let mut filters = Filters::default();
            (1..1000).find(|_| filters.ask(len, is_busy, || key(10)).is_some())
        };
        assert_eq!([asks(32, false), asks(3200, false), asks(3200, true)], [1, 100, ASKED].map(Some));
    }

    #[test]
    fn an_empty_table_knows_its_keys_without_a_scan() {
        let mut filters = Filters::default();
        assert!(filters.ask(0, false, || key(10)).is_none());
        filters.put(&key(20), Some(b"new"), true);
        assert!(filters.ask(1, false, || key(10)).is_none());
        assert_eq!([20, 21].map(|number| filters.get(&key(number))), [None, Some(None)]);
    }

    fn scan(filter: &Weak<Mutex<Filter>>, keys: std::ops::Range<u32>, has_more: bool) {
        let items = keys.map(|number| (key(number), "old".into())).collect();
        filter.upgrade().unwrap().lock().add_page(&Page { items, has_more });
    }

    #[test]
    fn a_scan_answers_only_for_what_it_has_passed_and_undoes_no_change() {
        let mut filters = Filters::default();
        let filter = ask(&mut filters, 100).unwrap();
        filters.put(&key(1), Some(b"new"), false);
        filters.put(&key(2), None, false);
        scan(&filter, 1..50, true);
        let known = [0, 1, 2, 3, 20, 60].map(|number| filters.get(&key(number)));
        assert_eq!(
            known,
            [Some(None), Some(Some("new".into())), Some(None), Some(Some("old".into())), None, None]
        );
        assert!(ask(&mut filters, 100).is_none());
        drop(filter);
        assert!(ask(&mut filters, 100).is_some(), "a failed scan begins again");
    }

    #[test]
    fn a_full_filter_knows_most_new_keys_until_it_is_replaced() {
        let mut filters = Filters::default();
        scan(&ask(&mut filters, 20_000).unwrap(), 0..20_000, false);
        assert!(ask(&mut filters, 20_000).is_none());
        (20_000..40_000).for_each(|number| filters.put(&key(number), Some(b"new"), true));
        let next = ask(&mut filters, ROWS).unwrap();
        assert_eq!(next.upgrade().unwrap().lock().bits.len(), BYTES);
        assert!((0..40_000).all(|number| filters.get(&key(number)) != Some(None)));
        assert!((40_000..50_000).filter(|number| filters.get(&key(*number)).is_none()).count() < 50);
    }
}
