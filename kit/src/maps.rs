//! Builds the kit's small maps.

use std::collections::BTreeMap;

/// As `collect`, which compiles a whole sort for each caller. Inserts share their code with all maps of the type.
pub(crate) fn map_of<K: Ord, V>(pairs: impl IntoIterator<Item = (K, V)>) -> BTreeMap<K, V> {
    let mut map = BTreeMap::new();
    for (key, value) in pairs {
        map.insert(key, value);
    }
    map
}
