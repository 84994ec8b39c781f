//! The members of one stream at a gateway, by the numbers of their connections.
//!
//! Most streams are a user's and have one member, which needs no allocation.

use std::collections::BTreeMap;

pub(super) struct Members<T> {
    first: Option<(u64, T)>,
    /// Connections that came together lie together in memory, so a fan-out in this order misses fewer caches.
    others: BTreeMap<u64, T>,
}

impl<T> Members<T> {
    pub(super) fn new() -> Self {
        Self { first: None, others: BTreeMap::new() }
    }

    /// The connection must not be a member yet.
    pub(super) fn insert(&mut self, connection: u64, member: T) {
        match self.first {
            None => self.first = Some((connection, member)),
            Some(_) => drop(self.others.insert(connection, member)),
        }
    }

    pub(super) fn remove(&mut self, connection: u64) {
        if self.first.as_ref().is_some_and(|(first, _)| *first == connection) {
            self.first = self.others.pop_first();
        } else {
            self.others.remove(&connection);
        }
        if self.others.is_empty() {
            // An emptied map keeps its last node.
            self.others = BTreeMap::new();
        }
    }

    pub(super) fn len(&self) -> usize {
        usize::from(self.first.is_some()) + self.others.len()
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &T> {
        self.first.iter().map(|(_, member)| member).chain(self.others.values())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::{collection::vec, prelude::*};

    use super::*;

    proptest! {
        #[test]
        fn members_are_those_that_came_and_have_not_left(changes in vec(0..4_u64, 0..30)) {
            let (mut members, mut expected) = (Members::new(), BTreeSet::new());
            for connection in changes {
                if expected.remove(&connection) {
                    members.remove(connection);
                } else {
                    expected.insert(connection);
                    members.insert(connection, connection);
                }
                prop_assert_eq!(members.len(), expected.len());
                prop_assert_eq!(&members.values().copied().collect::<BTreeSet<_>>(), &expected);
            }
        }
    }
}
