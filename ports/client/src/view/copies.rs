//! A gateway's copies of one view: one for all watchers, or one for each user if the view has parts.
//!
//! Each answer says which it is, because a deploy can change that. All copies number their reads alike, so a client's
//! cursor holds over such a change.

use std::sync::Arc;

use bytes::Bytes;
use millet_core::{SessionId, map::HashMap};

use super::{
    Read, Update, Version,
    by_user::{FullAnswer, FullRead, UserRead, UserUpdate, UserUpdates},
    replica::Replica,
};

/// Users in one read, whose ids fit into a message. The next read takes the others.
const USERS: usize = 4096;

/// `W` wakes a watcher.
pub(crate) struct Copies<W> {
    /// While there is `by_user`, it only counts reads.
    shared: Replica,
    by_user: Option<Box<ByUser>>,
    /// By number, each with its user.
    watchers: HashMap<u64, (Arc<str>, W)>,
}

struct ByUser {
    /// Of the last answer.
    head: Version,
    copies: HashMap<Arc<str>, UserCopy>,
}

struct UserCopy {
    replica: Replica,
    /// The count of its version in the series of `head`.
    has: Option<u64>,
    /// The number of the last read that has named it, and of the last one that has brought it an update.
    asked: u64,
    answered: u64,
    /// Its watchers had left something in it when the last answer came.
    is_slow: bool,
    /// Their numbers, and whether each has taken all that `replica` has for it.
    watchers: Vec<(u64, bool)>,
}

impl<W> Default for Copies<W> {
    fn default() -> Self {
        Self { shared: Replica::default(), by_user: None, watchers: HashMap::default() }
    }
}

impl<W> Copies<W> {
    pub(crate) fn add(&mut self, number: u64, user: &Arc<str>, waker: W) {
        self.watchers.insert(number, (user.clone(), waker));
        if let Some(by_user) = &mut self.by_user {
            by_user.add(number, user, self.shared.reads());
        }
    }

    pub(crate) fn remove(&mut self, number: u64) {
        if let Some((user, _)) = self.watchers.remove(&number)
            && let Some(by_user) = &mut self.by_user
            && let Some(copy) = by_user.copies.get_mut(&user)
        {
            copy.watchers.retain(|(other, _)| *other != number);
            if copy.watchers.is_empty() {
                by_user.copies.remove(&user);
            }
        }
    }

    pub(crate) fn is_unwatched(&self) -> bool {
        self.watchers.is_empty()
    }

    /// Whether a read is needed, also if the view has not changed.
    pub(crate) fn is_due(&self) -> bool {
        self.shared.wants_snapshot() || self.by_user.as_deref().is_some_and(ByUser::is_due)
    }

    /// Begins a read, after the last one has ended.
    pub(crate) fn begin_read(&mut self, method: u32, gateway: SessionId, has_changed: bool) -> FullRead {
        let has = self.shared.begin_read();
        let mut read = Read { method, gateway, has, wants_snapshot: self.shared.wants_snapshot() };
        let Some(by_user) = &mut self.by_user else { return FullRead { read, users: Vec::new() } };
        let users = by_user.begin_read(has_changed);
        let oldest = by_user.copies.values().filter_map(|copy| copy.has).min();
        read.has = oldest.map(|count| Version { count, ..by_user.head });
        read.wants_snapshot = users.iter().any(|(_, has, wants_snapshot)| has.is_none() || *wants_snapshot);
        FullRead { read, users }
    }

    /// Takes the answer to the last read, which has named the users in `asked`.
    pub(crate) fn update(&mut self, asked: &[UserRead], answer: FullAnswer) {
        let Some(updates) = answer.by_user else {
            self.by_user = None;
            return match answer.update {
                Ok(update) => self.shared.update(update),
                Err(failure) => self.shared.fail(failure),
            };
        };
        let reads = self.shared.reads();
        self.shared = Replica::after(reads);
        let by_user = self.by_user.get_or_insert_with(|| {
            let mut new = Box::new(ByUser { head: updates.head, copies: HashMap::default() });
            self.watchers.iter().for_each(|(number, (user, _))| new.add(*number, user, reads));
            new
        });
        by_user.update(asked, updates, reads);
    }

    /// The view cannot be read.
    pub(crate) fn fail_all(&mut self, failure: Bytes) {
        self.by_user = None;
        self.shared.fail_all(failure);
    }

    /// Changes every copy.
    pub(crate) fn each(&mut self, change: impl Fn(&mut Replica)) {
        change(&mut self.shared);
        for copy in self.by_user.iter_mut().flat_map(|by_user| by_user.copies.values_mut()) {
            change(copy.for_change());
        }
    }

    /// Drops what waits for slow users. They go on with snapshots.
    pub(crate) fn trim_slow(&mut self) {
        let copies = self.by_user.iter_mut().flat_map(|by_user| by_user.copies.values_mut());
        copies.filter(|copy| copy.is_slow).for_each(|copy| copy.replica.trim());
    }

    pub(crate) fn bytes(&self) -> usize {
        let copies = self.by_user.iter().flat_map(|by_user| by_user.copies.values());
        self.shared.bytes() + copies.map(|copy| copy.replica.bytes()).sum::<usize>()
    }

    /// Gives `wake` the watchers for whom there may be news.
    pub(crate) fn wake(&self, mut wake: impl FnMut(&W)) {
        let Some(by_user) = &self.by_user else {
            return self.watchers.values().for_each(|(_, waker)| wake(waker));
        };
        let all = by_user.copies.values().flat_map(|copy| &copy.watchers);
        all.filter(|(_, is_current)| !is_current).for_each(|(number, _)| wake(&self.watchers[number].1));
    }

    /// Shows `pull` the copy of a watcher that was added. `pull` returns whether it has taken all.
    pub(crate) fn pull(&mut self, number: u64, pull: impl FnOnce(&mut Replica) -> bool) -> bool {
        let Some(by_user) = &mut self.by_user else { return pull(&mut self.shared) };
        let copy = by_user.copies.get_mut(&self.watchers[&number].0).expect("each watcher's user has a copy");
        let is_done = pull(&mut copy.replica);
        copy.watchers
            .iter_mut()
            .filter(|watcher| watcher.0 == number)
            .for_each(|watcher| watcher.1 = is_done);
        // So only slow clients take memory.
        if copy.watchers.iter().all(|(_, is_current)| *is_current) {
            copy.replica.trim();
        }
        is_done
    }
}

impl ByUser {
    fn add(&mut self, number: u64, user: &Arc<str>, reads: u64) {
        let new = || UserCopy {
            replica: Replica::after(reads),
            has: None,
            asked: 0,
            answered: reads,
            is_slow: false,
            watchers: Vec::new(),
        };
        self.copies.entry(user.clone()).or_insert_with(new).watchers.push((number, false));
    }

    fn is_due(&self) -> bool {
        self.copies.values().any(|copy| copy.is_due(self.head))
    }

    fn begin_read(&mut self, has_changed: bool) -> Vec<UserRead> {
        self.copies.values_mut().for_each(|copy| _ = copy.replica.begin_read());
        let (head, asks_all) = (self.head, has_changed || !self.is_due());
        let mut due: Vec<_> =
            self.copies.iter_mut().filter(|(_, copy)| asks_all || copy.is_due(head)).collect();
        due.sort_unstable_by_key(|(_, copy)| copy.answered);
        let asked = due.into_iter().take(USERS).map(|(user, copy)| {
            copy.asked = copy.replica.reads();
            (user.clone(), copy.has, copy.replica.wants_snapshot())
        });
        asked.collect()
    }

    fn update(&mut self, asked: &[UserRead], UserUpdates { head, users }: UserUpdates, read: u64) {
        if std::mem::replace(&mut self.head, head).series != head.series {
            self.copies.values_mut().for_each(|copy| copy.has = None);
        }
        self.copies.values_mut().for_each(|copy| copy.is_slow = copy.replica.bytes() > 0);
        for ((user, ..), update) in asked.iter().zip(users) {
            // A user who has left and come back during the read has a new copy.
            if let Some(copy) = self.copies.get_mut(user).filter(|copy| copy.asked == read) {
                (copy.has, copy.answered) = (Some(head.count), read);
                copy.update(update, head.series.wrapping_add(read));
            }
        }
    }
}

impl UserCopy {
    fn is_due(&self, head: Version) -> bool {
        self.has != Some(head.count) || self.replica.wants_snapshot()
    }

    /// The replica, which its watchers must look at again.
    fn for_change(&mut self) -> &mut Replica {
        self.watchers.iter_mut().for_each(|watcher| watcher.1 = false);
        &mut self.replica
    }

    /// The replica counts its own patches, since most versions of the parts may bring it none. `series` is a new one.
    fn update(&mut self, update: UserUpdate, series: u64) {
        match (update, self.replica.head()) {
            (UserUpdate::Next(..), None) => self.has = None,
            (UserUpdate::Next(None, None), Some(_)) => {}
            (UserUpdate::Next(patch, snapshot), Some(old)) => {
                let head = Version { count: old.count + u64::from(patch.is_some()), ..old };
                self.for_change().update(Update { head, patches: Some(Vec::from_iter(patch)), snapshot });
            }
            (UserUpdate::Whole(snapshot), _) => {
                let head = Version { series, count: 0 };
                self.for_change().update(Update { head, patches: None, snapshot: Some(snapshot) });
            }
            (UserUpdate::Failure(failure), _) => self.for_change().fail(failure),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::{packet::Part, replica::WatchCursor};

    /// Answers a read with one byte for each user.
    fn read(copies: &mut Copies<()>, count: u64) {
        let asked = copies.begin_read(0, SessionId(1), true).users;
        let users = asked.iter().map(|(_, has, wants_snapshot)| match has {
            Some(_) => UserUpdate::Next(Some("p".into()), wants_snapshot.then(|| "s".into())),
            None => UserUpdate::Whole("s".into()),
        });
        let by_user = Some(UserUpdates { head: Version { series: 7, count }, users: users.collect() });
        copies.update(&asked, FullAnswer { host: SessionId(2), update: Err(Bytes::new()), by_user });
    }

    #[test]
    fn only_a_slow_user_takes_memory_and_only_he_loses_his_patches() {
        let (mut copies, mut cursors) = (Copies::default(), [WatchCursor::New, WatchCursor::New]);
        let mut pull = |copies: &mut Copies<()>, number: u64| {
            let mut parts = Vec::new();
            copies.pull(number, |replica| {
                replica.pull(&mut cursors[number as usize], |part, _| parts.push(part));
                true
            });
            parts
        };
        for (number, user) in [(0, "fast"), (1, "slow")] {
            copies.add(number, &Arc::from(user), ());
            assert_eq!(pull(&mut copies, number), []);
        }
        (0..2).for_each(|_| read(&mut copies, 0));
        (0..2).for_each(|number| assert_eq!(pull(&mut copies, number), [Part::Snapshot]));
        for count in 1..40 {
            read(&mut copies, count);
            assert_eq!(pull(&mut copies, 0), [Part::Patch]);
            assert_eq!(copies.bytes() as u64, count.min(32));
        }
        read(&mut copies, 40);
        copies.trim_slow();
        assert_eq!(pull(&mut copies, 0), [Part::Patch]);
        assert_eq!((copies.bytes(), copies.is_due()), (0, false));
        assert_eq!(pull(&mut copies, 1), []);
        assert!(copies.is_due());
        read(&mut copies, 41);
        assert_eq!(pull(&mut copies, 1), [Part::Snapshot]);
    }

    #[test]
    fn users_beyond_one_read_come_first_in_the_next() {
        let mut copies = Copies::default();
        (0..2 * USERS as u64).for_each(|number| copies.add(number, &Arc::from(number.to_string()), ()));
        for is_due in [true, true, false] {
            read(&mut copies, 0);
            assert_eq!(copies.is_due(), is_due);
        }
    }
}
