//! A paged table's cache of stored rows, as JSON: an approximate LRU of two generations. It also caches that a key is
//! absent.

use std::collections::BTreeMap;

use bytes::Bytes;

/// What an entry takes beside its key and value: its place in the map, and its allocations.
const ENTRY_BYTES: usize = 160;

type Generation = BTreeMap<Bytes, Option<Bytes>>;

/// Two generations, each of half the limit. When the young one is full, the old one is dropped.
#[derive(Default)]
pub(crate) struct Cache {
    young: Generation,
    /// Boxed, because most tables never have one.
    old: Option<Box<Generation>>,
    young_bytes: usize,
    limit_bytes: usize,
}

impl Cache {
    pub(crate) fn new(limit_bytes: usize) -> Self {
        Self { limit_bytes, ..Self::default() }
    }

    /// What the store has under this key, if that is known.
    pub(crate) fn get(&mut self, key: &[u8]) -> Option<Option<Bytes>> {
        if let Some(json) = self.young.get(key) {
            return Some(json.clone());
        }
        let json = self.take_old(key)?;
        self.put(key, json.as_deref());
        Some(json)
    }

    /// Copies the row, because a slice would keep its whole page in memory.
    pub(crate) fn put(&mut self, key: &[u8], json: Option<&[u8]>) {
        let size = |json: Option<&[u8]>| ENTRY_BYTES + key.len() + json.map_or(0, <[u8]>::len);
        self.take_old(key);
        self.young_bytes -= self.young.remove(key).map_or(0, |was| size(was.as_deref()));
        if size(json) > self.limit_bytes / 2 {
            return;
        }
        if self.young_bytes + size(json) > self.limit_bytes / 2 {
            (self.old, self.young_bytes) = (Some(Box::new(std::mem::take(&mut self.young))), 0);
        }
        self.young_bytes += size(json);
        self.young.insert(Bytes::copy_from_slice(key), json.map(Bytes::copy_from_slice));
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::new(self.limit_bytes);
    }

    fn take_old(&mut self, key: &[u8]) -> Option<Option<Bytes>> {
        self.old.as_mut()?.remove(key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_keeps_what_is_used_within_its_limit_and_never_an_old_value() {
        let mut cache = Cache::new(10 * ENTRY_BYTES);
        cache.put(b"hot", Some(b"1"));
        for key in 0..100 {
            cache.put(&[key], None);
            assert_eq!(cache.get(b"hot"), Some(Some("1".into())));
            assert!(cache.young.len() + cache.old.as_ref().map_or(0, |old| old.len()) <= 10);
        }
        cache.put(b"hot", Some(&[0; 10 * ENTRY_BYTES]));
        assert_eq!(cache.get(b"hot"), None);
    }
}
