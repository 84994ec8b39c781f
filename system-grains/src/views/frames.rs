//! The newest results of a view that has parts, and each user's update from them. Pure.
//!
//! Nothing is kept for a watcher. A user's snapshot or patch is put together when a gateway asks for it, and only from
//! the parts that this user sees (C7).

use std::{
    borrow::Cow,
    collections::{BTreeMap, VecDeque},
};

use bytes::Bytes;
use millet_codec::patch::{Changes, Members};
use millet_core::{SessionId, map::HashMap, sabotage};
use millet_edge::view::{
    Read, VIEW_BYTES, Version,
    by_user::{FullRead, UserUpdate, UserUpdates},
    draft::Draft,
    failure,
};

/// So many older results are kept for slow gateways, with so many bytes. The newest of them stays whatever its size.
/// The users of a gateway that is further behind get snapshots.
const OLDER: usize = 16;
const OLDER_BYTES: usize = 4 << 20;
/// An answer with so many bytes takes no further user. With that user's patch and snapshot it fits into a message.
const ANSWER_BYTES: usize = 1 << 20;
/// Each part that is looked at counts as so many of those bytes, which bounds the work for one answer.
const PART_COST: usize = 4;
/// What a user in a frame counts as, beside id and list: an estimate.
const USER_BYTES: usize = 64;

/// One result of the view's method.
#[derive(PartialEq)]
pub(crate) struct Frame {
    members: Members,
    public: Vec<u32>,
    /// What each user sees besides.
    users: HashMap<Box<str>, Vec<u32>>,
    pub(crate) bytes: usize,
}

impl Frame {
    /// The error is the draft's failure.
    pub(crate) fn new(mut draft: Draft) -> Result<Self, Bytes> {
        if let Some(failure) = draft.failure {
            return Err(failure);
        }
        let numbers = draft.members.sort();
        let sorted = |old: &u32| numbers[*old as usize];
        let mut public: Vec<u32> = draft.public.iter().map(sorted).collect();
        let mut users: HashMap<Box<str>, Vec<u32>> = HashMap::default();
        for (user, parts) in draft.lists() {
            users.entry(user.into()).or_default().extend(parts.iter().map(sorted));
        }
        sabotage!(C7Parts, public.extend(&numbers));
        let members = draft.members;
        members.select(&mut public);
        let mut bytes = members.bytes() + 4 * public.capacity();
        for (user, parts) in &mut users {
            members.select(parts);
            bytes += USER_BYTES + user.len() + 4 * parts.capacity();
        }
        Ok(Self { members, public, users, bytes })
    }

    fn own(&self, user: &str) -> &[u32] {
        self.users.get(user).map(Vec::as_slice).unwrap_or_default()
    }

    /// The public parts with a user's `own`. `None` if they are too large.
    fn object<'a>(&'a self, own: &'a [u32]) -> Option<Cow<'a, [u32]>> {
        let public = &self.public[..];
        let (few, mut many) = if own.len() < public.len() { (own, public) } else { (public, own) };
        let object = if few.is_empty() {
            Cow::Borrowed(many)
        } else {
            let mut all = Vec::with_capacity(few.len() + many.len());
            for number in few {
                let (before, after) = many.split_at(many.partition_point(|other| other < number));
                all.extend_from_slice(before);
                all.push(*number);
                many = after;
            }
            all.extend_from_slice(many);
            self.members.select(&mut all);
            Cow::Owned(all)
        };
        (self.bytes <= VIEW_BYTES || self.members.object_bytes(&object) <= VIEW_BYTES).then_some(object)
    }
}

/// What is known so far of the way from an older frame to the newest.
#[derive(Default)]
struct Compared {
    changes: Changes,
    /// The patch of the public parts, once it was needed.
    public: Option<Option<Bytes>>,
}

pub(crate) struct Frames {
    head: Version,
    newest: Frame,
    /// Those before `newest`, the latest first.
    older: VecDeque<(Frame, Compared)>,
    /// The count of the oldest frame that each gateway may still ask about.
    needed: BTreeMap<SessionId, u64>,
}

impl Frames {
    pub(crate) fn new(series: u64, newest: Frame) -> Self {
        Self { head: Version { series, count: 0 }, newest, older: VecDeque::new(), needed: BTreeMap::new() }
    }

    /// Takes the newest result. False if it is the same.
    pub(crate) fn set(&mut self, new: Frame) -> bool {
        if self.newest == new {
            return false;
        }
        self.older.iter_mut().for_each(|(_, compared)| *compared = Compared::default());
        self.older.push_front((std::mem::replace(&mut self.newest, new), Compared::default()));
        self.head.count += 1;
        // A gateway that has gone holds no frames for long.
        self.needed.retain(|_, count| self.head.count - *count <= OLDER as u64);
        let behind = self.needed.values().map(|count| self.head.count - count).max();
        self.older.truncate(behind.unwrap_or(1) as usize);
        while self.older.len() > 1 && self.older_bytes() > OLDER_BYTES {
            self.older.pop_back();
        }
        true
    }

    /// What is compared later counts as much as the older frames: an estimate.
    pub(crate) fn bytes(&self) -> usize {
        self.newest.bytes + 2 * self.older_bytes()
    }

    /// Whether there is news for this read, and it needs nothing else. Then the view need not be computed for it.
    pub(crate) fn has_patches_for(&self, read: &Read) -> bool {
        !read.wants_snapshot && self.count_of(read).is_some_and(|count| count < self.head.count)
    }

    pub(crate) fn updates(&mut self, FullRead { read, users: asked }: &FullRead) -> UserUpdates {
        let oldest = self.count_of(read);
        let (mut users, mut bytes) = (Vec::with_capacity(asked.len()), 0);
        for (user, has, wants_snapshot) in asked {
            let update = self.update(user, oldest.and(*has), *wants_snapshot, &mut bytes);
            bytes += match &update {
                UserUpdate::Next(patch, snapshot) => {
                    patch.iter().chain(snapshot).map(Bytes::len).sum::<usize>()
                }
                UserUpdate::Whole(bytes) | UserUpdate::Failure(bytes) => bytes.len(),
            };
            users.push(update);
            if bytes >= ANSWER_BYTES {
                break;
            }
        }
        // Users that this answer leaves out stay at their versions.
        let earliest = self.head.count.saturating_sub(OLDER as u64 / 2);
        self.needed.insert(read.gateway, oldest.unwrap_or(self.head.count).max(earliest));
        UserUpdates { head: self.head, users }
    }

    /// The count of the read's version, if that is one of this series.
    fn count_of(&self, read: &Read) -> Option<u64> {
        read.has
            .filter(|has| has.series == self.head.series && has.count <= self.head.count)
            .map(|has| has.count)
    }

    fn older_bytes(&self) -> usize {
        self.older.iter().map(|(frame, _)| frame.bytes).sum()
    }

    /// Adds the parts that it looks at to `cost`.
    fn update(&mut self, user: &str, has: Option<u64>, wants_snapshot: bool, cost: &mut usize) -> UserUpdate {
        let (new, own) = (&self.newest, self.newest.own(user));
        let behind = has.and_then(|has| usize::try_from(self.head.count.checked_sub(has)?).ok());
        let mut older = behind.and_then(|behind| self.older.get_mut(behind.checked_sub(1)?));
        *cost += PART_COST * own.len();
        if !wants_snapshot
            && let Some((old, compared)) = older.as_deref_mut()
            && let Some(patch) = compared.shared_patch(old, new, user)
        {
            return UserUpdate::Next(patch, None);
        }
        *cost += PART_COST * new.public.len();
        let Some(after) = new.object(own) else {
            let message = "the parts that this user sees are over the limit of 1 MiB; show less";
            return UserUpdate::Failure(failure("view_too_large", message));
        };
        let snapshot = || Bytes::from(new.members.snapshot(&after));
        if behind == Some(0) {
            return UserUpdate::Next(None, wants_snapshot.then(snapshot));
        }
        if let Some((old, compared)) = older
            && let Some(before) = old.object(old.own(user))
        {
            let patch = compared.changes.patch((&old.members, &before[..]), (&new.members, &after[..]));
            return UserUpdate::Next(patch.map(Bytes::from), wants_snapshot.then(snapshot));
        }
        UserUpdate::Whole(snapshot())
    }
}

impl Compared {
    /// The patch of the public parts, if that is also this user's: the user sees nothing else, or nothing has changed.
    fn shared_patch(&mut self, old: &Frame, new: &Frame, user: &str) -> Option<Option<Bytes>> {
        let (before, after) = (old.own(user), new.own(user));
        // With few public parts this saves nothing. In a large frame, each user's size must be checked.
        if new.public.len() <= after.len() || old.members.bytes().max(new.members.bytes()) > VIEW_BYTES {
            return None;
        }
        let mut patch =
            |from: &[u32], to: &[u32]| self.changes.patch((&old.members, from), (&new.members, to));
        let public = self.public.get_or_insert_with(|| patch(&old.public, &new.public).map(Bytes::from));
        let is_spectator = before.is_empty() && after.is_empty();
        // With the same numbers, the same part wins where a public one and an own one share a key.
        let is_same = !is_spectator
            && public.is_none()
            && before == after
            && old.public == new.public
            && patch(before, after).is_none();
        (is_spectator || is_same).then(|| public.clone())
    }
}
