//! Checks that a value with `Some(None)` arrives as it was sent.
//!
//! The value, and what its receiver would read, are both written with a mark before each such `Some` and each tuple. The
//! two are then compared by a digest of the bytes, so a type needs no second serializer for this rare check.

use super::{Value, Writer, depth, input::SOME};
use crate::json::{
    Error,
    digest::{mix, text},
    stack,
};

/// Hashes a value. The order within maps and lists does not count, because serde writes a set like a list.
pub(crate) fn digest(value: Value<'_>) -> Result<u64, Error> {
    let marked = Writer::new().marking().write(value)?;
    Ok(digest_of_next(&mut &marked.bytes[..], 0))
}

fn digest_of_next(bytes: &mut &[u8], level: usize) -> u64 {
    let start = *bytes;
    let Some(count) = depth::next(bytes) else {
        // A type's own `Serialize` has announced more than it wrote.
        *bytes = &[];
        return 0;
    };
    let head = &start[..start.len() - bytes.len()];
    let (entries, parts) = match (head, &**bytes) {
        // A tuple is one entry, so the order of its parts counts.
        ([SOME], [0x90..=0x9f | 0xdc | 0xdd, ..]) => (1, depth::next(bytes).unwrap_or(0)),
        ([SOME], _) => (1, 1),
        ([0x80..=0x8f | 0xde | 0xdf, ..], _) => (count / 2, 2),
        _ => (count, 1),
    };
    let mut part = || stack::ensure_stack(level + 1, || digest_of_next(bytes, level + 1));
    let entries = (0..entries).map(|_| (0..parts).fold(0, |entry, _| mix(entry, part())));
    mix(text(head), entries.fold(0, u64::wrapping_add))
}

/// Compares an ambiguous value with the [`digest`] of what was read from it, if it could be read.
pub(crate) fn check(written: Value<'_>, read: Option<Result<u64, Error>>) -> Result<(), Error> {
    match read.transpose()? == Some(digest(written)?) {
        true => Ok(()),
        false => {
            Err(Error::new("Some(None), Some(()) or Some(null) would arrive as None; use an enum there"))
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::{collection, prelude::*};
    use serde::Serialize;

    use super::*;

    type Levels = Option<Option<Option<bool>>>;

    /// Each place where serde keeps an order, and each where it does not.
    #[derive(Clone, Debug, Serialize)]
    enum Shape {
        Tuple((Levels, Levels)),
        Variant(Levels, Levels),
        Named { first: Levels, second: Levels },
        Optional(Option<Option<(Levels, Levels)>>),
        List(Vec<Levels>),
        Map(BTreeMap<bool, Levels>),
    }

    /// The same values in every shape.
    fn shapes(first: Levels, second: Levels) -> [Shape; 6] {
        [
            Shape::Tuple((first, second)),
            Shape::Variant(first, second),
            Shape::Named { first, second },
            Shape::Optional(first.map(|inner| inner.map(|_| (first, second)))),
            Shape::List(vec![first, second]),
            Shape::Map([(false, first), (true, second)].into()),
        ]
    }

    proptest! {
        /// That digest sees the value through serde, so it needs no marks.
        #[test]
        fn values_are_equal_where_the_digest_of_saves_says_so(pool in collection::vec(any::<Levels>(), 3)) {
            let all = Vec::from_iter(pool.iter().flat_map(|a| pool.iter().flat_map(|b| shapes(*a, *b))));
            let both = |value| (digest(&value).expect("written"), crate::json::digest::digest(value).expect("seen"));
            let all = Vec::from_iter(all.iter().map(|value| (value, both(value))));
            for (a, (marked_a, seen_a)) in &all {
                for (b, (marked_b, seen_b)) in &all {
                    prop_assert_eq!(marked_a == marked_b, seen_a == seen_b, "{:?} and {:?}", a, b);
                }
            }
        }
    }

    #[test]
    fn every_level_of_some_counts_and_where_it_lies_but_not_the_order() {
        let of = |value: &Vec<BTreeMap<&str, Option<Option<()>>>>| digest(&value).expect("written");
        let map = |a, b| BTreeMap::from([("a", a), ("b", b)]);
        let levels = [None, Some(None), Some(Some(()))];
        let mut all: Vec<_> = levels.iter().flat_map(|a| levels.map(|b| of(&vec![map(*a, b)]))).collect();
        all.sort_unstable();
        all.dedup();
        assert_eq!(all.len(), 9);
        let (first, second) = (map(None, Some(None)), map(Some(None), None));
        assert_eq!(of(&vec![first.clone(), second.clone()]), of(&vec![second, first]));
    }
}
