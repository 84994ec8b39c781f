//! Conflation: finds the messages of a tail that a newer value with the same key replaces, so that slow members skip them.
//!
//! A tail has this index only while it keeps a message with a key.

use std::collections::{BTreeMap, VecDeque};

use super::marks::Series;

/// The successor of a message that has none.
const NONE: u64 = u64::MAX;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Newest {
    /// The offset of the tail's oldest message.
    base: u64,
    /// For each message of the tail, the offset of the next one in its series.
    successors: VecDeque<u64>,
    /// The offset of each series' newest message.
    latest: BTreeMap<Series, u64>,
    /// Each message from this offset on is kept, or has a newer value that is kept.
    pub(super) complete_from: u64,
}

impl Newest {
    /// For a tail of so many messages without keys.
    pub(super) fn new(base: u64, messages: usize) -> Self {
        Self { base, successors: vec![NONE; messages].into(), latest: BTreeMap::new(), complete_from: base }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.latest.is_empty()
    }

    pub(super) fn is_replaced_before(&self, offset: u64, end: u64) -> bool {
        self.successors[self.index(offset)] < end
    }

    pub(super) fn push(&mut self, series: Option<Series>) {
        let offset = self.base + self.successors.len() as u64;
        self.successors.push_back(NONE);
        if let Some(older) = series.and_then(|series| self.latest.insert(series, offset)) {
            let at = self.index(older);
            self.successors[at] = offset;
        }
    }

    pub(super) fn drop_oldest(&mut self, series: Option<Series>) {
        debug_assert!(!self.successors.is_empty(), "the index has an entry for each message of the tail");
        self.base += 1;
        if self.successors.pop_front() == Some(NONE) {
            self.complete_from = self.base;
            if let Some(series) = series {
                self.latest.remove(&series);
            }
        }
        if self.successors.capacity() > 4 * self.successors.len() {
            self.successors.shrink_to(2 * self.successors.len());
        }
    }

    fn index(&self, offset: u64) -> usize {
        usize::try_from(offset - self.base).expect("the message is kept")
    }
}

#[cfg(test)]
mod tests {
    use millet_core::BootTime;
    use proptest::{collection::vec, option, prelude::*};

    use crate::{
        hub::Place,
        stream::{Message, Position, Recipients, Tail},
    };

    proptest! {
        #[test]
        fn a_member_skips_only_what_has_a_newer_value_for_the_same_users(
            steps in vec((option::weighted(0.9, ("[ab]", any::<bool>())), prop::bool::weighted(0.3)), 1..40),
        ) {
            let mut tail = Tail::new(Position::default());
            // The messages that had no newer value when they were dropped.
            let mut lost = Vec::new();
            let is_replaced = |at: u64, end: u64| {
                let series = &steps[at as usize].0;
                series.is_some() && (at + 1..end).any(|later| steps[later as usize].0 == *series)
            };
            for (series, drops) in &steps {
                let mut message = Message::new("e", "1").unwrap();
                if let Some((key, is_for_ada)) = series {
                    let to = Recipients::Only([if *is_for_ada { "ada" } else { "bob" }.into()].into());
                    message = message.with_key(key).unwrap().with_recipients(to).unwrap();
                }
                tail.push(message, BootTime(0));
                if *drops {
                    lost.extend(Some(tail.base().offset).filter(|at| !is_replaced(*at, tail.head().offset)));
                    tail.drop_oldest();
                }
            }
            let (base, head) = (tail.base().offset, tail.head().offset);
            for (at, end) in (base..head).flat_map(|at| (at..=head).map(move |end| (at, end))) {
                prop_assert_eq!(tail.is_replaced_before(at, end), is_replaced(at, end));
            }
            for offset in 0..head {
                let mut place = Place::At(Position { offset, ..tail.base() });
                place.skip_replaced(&tail);
                prop_assert_eq!(place.seek(&tail).unwrap().1.is_some(), lost.last() >= Some(&offset));
            }
        }
    }
}
