//! Plain loops in place of serde's `collect_seq` and `collect_map`, whose iterator adapters add about six functions to
//! each type of list or map, in each serializer.

/// Defines both methods inside an `impl Serializer`.
macro_rules! collect_in_loops {
    () => {
        #[inline]
        fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Result<Self::Ok, Self::Error> {
            let items = items.into_iter();
            let mut list = self.serialize_seq($crate::json::collect::exact(items.size_hint()))?;
            for item in items {
                SerializeSeq::serialize_element(&mut list, &item)?;
            }
            SerializeSeq::end(list)
        }

        #[inline]
        fn collect_map<K: Serialize, V: Serialize, I: IntoIterator<Item = (K, V)>>(
            self,
            entries: I,
        ) -> Result<Self::Ok, Self::Error> {
            let entries = entries.into_iter();
            let mut map = self.serialize_map($crate::json::collect::exact(entries.size_hint()))?;
            for (key, value) in entries {
                map.serialize_key(&key)?;
                map.serialize_value(&value)?;
            }
            SerializeMap::end(map)
        }
    };
}
pub(crate) use collect_in_loops;

/// The length of an iterator, if its size hint tells it.
#[inline]
pub(crate) fn exact((least, most): (usize, Option<usize>)) -> Option<usize> {
    most.filter(|most| *most == least)
}
