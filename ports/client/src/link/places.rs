//! A connection's subscriptions, and its position in each stream.
//!
//! The user's grain sends the session's rooms as a versioned list, and this file applies the difference. A leave has a
//! position too: the subscription stays until the client has got everything up to that position, or a gap (C2). If the user
//! joins the same room again meanwhile, the new subscription is queued behind the old one.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, LazyLock},
};

use serde_json::{Value, json};

use crate::{
    hub::Place,
    limits,
    login::{Admit, Departure, Membership, Rooms},
    protocol::{EVERYBODY, StreamName},
    stream::Position,
};

/// The user's own stream and `everybody` stand before the rooms that were joined.
const FIXED: usize = 2;
/// The most rooms that were left and still have messages to deliver. Beyond this, the oldest ends with a gap.
const ENDING: usize = 2 * limits::DEPARTURES;
/// All sessions share the bytes of this name.
static EVERYBODY_STREAM: LazyLock<StreamName> = LazyLock::new(|| StreamName::Room(EVERYBODY.into()));

/// The connection's subscription to one stream, from a join to its leave.
pub(super) struct Subscription {
    pub(super) name: StreamName,
    /// The version of the session's rooms that the join made.
    joined: u64,
    pub(super) place: Place,
    /// The copy's head at the first read. Messages before it are replayed, and count against the client's rate (E32).
    pub(super) replay_until: Option<u64>,
    end: Option<Box<End>>,
}

struct End {
    until: Position,
    /// The version of the session's rooms that the leave made.
    version: u64,
}

/// Where a resuming client says that it stopped.
#[derive(Default)]
pub(super) struct ResumePoint {
    pub(super) positions: BTreeMap<String, Position>,
    /// The version of the rooms that the client was told last. Older clients do not keep it.
    pub(super) version: Option<u64>,
}

#[derive(Default)]
pub(super) struct Subscriptions {
    /// Each stream is here once.
    pub(super) list: Vec<Subscription>,
    /// Memberships that wait for the end of an earlier one in the same room.
    queued: Vec<Subscription>,
    /// Gaps to report that no read of a copy would find, by the client's name for the stream.
    pub(super) pending_gaps: BTreeMap<String, Position>,
    pub(super) version: u64,
    /// The client is done with the leaves up to this version; `u64::MAX` if its resume has shown no version.
    retired: u64,
    /// A room in the list was left. Without one, a write need not look through the list.
    has_ending: bool,
    /// Rooms that have come before the login's answer.
    early: Option<Box<Rooms>>,
    /// The list has changed, and the driver or the client does not know it.
    pub(super) is_new_to_driver: bool,
    pub(super) is_new_to_client: bool,
    /// The stream of the last position packet. The client attributes the next push to it.
    pub(super) cursor: Option<usize>,
}

impl Subscription {
    fn new(name: StreamName, joined: u64, place: Place) -> Self {
        Self { name, joined, place, replay_until: None, end: None }
    }

    fn of(Membership { room, since, history, joined }: Membership, inherited: u64) -> Self {
        let place = if joined <= inherited { Place::Newest(since) } else { Place::Before(since, history) };
        Self::new(StreamName::Room(room), joined, place)
    }

    /// The position after the last message that the client is owed, once the membership has ended.
    pub(super) fn until(&self) -> Option<Position> {
        self.end.as_ref().map(|end| end.until)
    }

    pub(super) fn is_over(&self) -> bool {
        self.until().is_some_and(|until| self.place.earliest() >= until)
    }

    fn left(&self) -> Option<u64> {
        self.end.as_ref().map(|end| end.version)
    }

    fn end_at(&mut self, until: Position, version: u64) {
        let end = self.end.get_or_insert_with(|| Box::new(End { until, version }));
        end.until = end.until.min(until);
    }

    /// Ends the subscription at once. If messages were still owed, the client gets a gap.
    fn end_with_gap(&mut self, version: u64, pending_gaps: &mut BTreeMap<String, Position>) {
        // A client with this many unreported gaps does not read, and is disconnected soon.
        if !self.is_over() && pending_gaps.len() < 4 * limits::ROOMS {
            pending_gaps.insert(self.name.for_client().to_owned(), self.place.earliest());
        }
        self.end_at(Position::default(), version);
    }
}

impl Subscriptions {
    /// `shown` is `None` for a login that is no resume.
    pub(super) fn begin(&mut self, user: Arc<str>, admit: Admit, shown: Option<ResumePoint>) {
        self.list = vec![
            Subscription::new(StreamName::User(user), 0, Place::At(admit.since)),
            Subscription::new(EVERYBODY_STREAM.clone(), 0, Place::Newest(Position::default())),
        ];
        let early = self.early.take().filter(|early| early.version > admit.rooms.version);
        let mut rooms = early.map_or(admit.rooms, |early| *early);
        let ResumePoint { positions, version } =
            shown.unwrap_or(ResumePoint { version: Some(0), ..ResumePoint::default() });
        if version.is_none() {
            // Such a client forgets its position when it is told of a leave.
            rooms.left.list.retain(|left| positions.contains_key(&*left.membership.room));
            rooms.left.forgotten = 0;
        }
        let resume = |subscription: &mut Subscription| {
            subscription.place = positions
                .get(subscription.name.for_client())
                .map_or(subscription.place, |at| subscription.place.resumed(*at));
        };
        self.list.iter_mut().for_each(resume);
        self.version = version.unwrap_or_default().max(admit.inherited);
        self.retired = version.map_or(u64::MAX, |_| self.version);
        // Each join and each leave makes one version. A join that replaces an inherited room looks like a leave, which
        // only tells a gap to a client that shows a room it was never in.
        let has_left_any = rooms.version > rooms.list.len() as u64;
        self.apply_rooms(rooms, |membership| {
            let mut subscription = Subscription::of(membership, admit.inherited);
            resume(&mut subscription);
            subscription
        });
        let known: BTreeSet<&str> =
            self.list.iter().map(|subscription| subscription.name.for_client()).collect();
        self.pending_gaps
            .extend(positions.into_iter().filter(|(name, _)| has_left_any && !known.contains(name.as_str())));
    }

    pub(super) fn change(&mut self, rooms: Rooms) {
        if self.list.is_empty() {
            if self.early.as_ref().is_none_or(|early| early.version < rooms.version) {
                self.early = Some(Box::new(rooms));
            }
        } else if rooms.version > self.version {
            self.apply_rooms(rooms, |membership| Subscription::of(membership, 0));
        }
    }

    pub(super) fn clear(&mut self) {
        *self = Self { is_new_to_driver: true, ..Self::default() };
    }

    /// Ends every stream at its position in `last`. One without a position has a gap, and so has a room in `last` whose
    /// join has not arrived.
    pub(super) fn end_at(&mut self, last: Vec<(StreamName, Position)>) {
        let mut last = BTreeMap::from_iter(last);
        for subscription in self.list.iter_mut().chain(&mut self.queued) {
            match last.get(&subscription.name) {
                Some(until) => subscription.end_at(*until, u64::MAX),
                None if subscription.end.is_some() => {}
                None => subscription.end_with_gap(u64::MAX, &mut self.pending_gaps),
            }
        }
        for subscription in &self.list {
            last.remove(&subscription.name);
        }
        self.pending_gaps.extend(last.into_iter().map(|(name, until)| (name.for_client().to_owned(), until)));
        self.is_new_to_driver = true;
    }

    pub(super) fn are_over(&self) -> bool {
        self.list.iter().all(Subscription::is_over)
    }

    /// Ends every stream that is not over with a gap.
    pub(super) fn end_with_gap(&mut self) {
        self.list
            .iter_mut()
            .chain(&mut self.queued)
            .for_each(|subscription| subscription.end_with_gap(u64::MAX, &mut self.pending_gaps));
    }

    /// The oldest leave, if the client has got that room's last message.
    ///
    /// Rooms go in the order in which they were left, so one version says which of them the client is done with.
    pub(super) fn finished(&self) -> Option<usize> {
        if !self.has_ending {
            return None;
        }
        let ending =
            self.list.iter().enumerate().filter_map(|(at, subscription)| Some((subscription.left()?, at)));
        ending.min().map(|(_, at)| at).filter(|at| self.list[*at].is_over())
    }

    /// Drops the rooms that are finished.
    pub(super) fn retire(&mut self) {
        while let Some(at) = self.finished() {
            self.retired = self.retired.max(self.list[at].left().unwrap_or_default());
            let name = self.list.remove(at).name;
            if let Some(next) = self.queued.iter().position(|subscription| subscription.name == name) {
                self.list.push(self.queued.remove(next));
            }
            self.changed();
        }
    }

    /// Each stream, and whether the session is still its member.
    pub(super) fn names(&self) -> impl ExactSizeIterator<Item = (&StreamName, bool)> {
        let is_back = |name: &StreamName| {
            self.queued.iter().any(|subscription| subscription.name == *name && subscription.end.is_none())
        };
        self.list.iter().map(move |subscription| {
            (&subscription.name, subscription.end.is_none() || is_back(&subscription.name))
        })
    }

    /// Whether each subscription's starting point is known, so that the client could resume from it.
    pub(super) fn have_begun(&self) -> bool {
        !self
            .list
            .iter()
            .any(|subscription| matches!(subscription.place, Place::Newest(_)) && !subscription.is_over())
    }

    /// The rooms, and the version that a resume shows for them.
    ///
    /// The client forgets its positions in all other rooms. So a room with an unreported gap stays in the list, and the
    /// version stays below its leave. If the connection breaks now, the next resume finds that gap again.
    pub(super) fn tell_rooms(&mut self) -> (Value, u64) {
        self.is_new_to_client = false;
        let ending = self.list.iter().filter_map(Subscription::left).min();
        let version = ending.map_or(self.version, |version| version - 1);
        let subscription = self.list.iter().skip(1).map(|subscription| subscription.name.for_client());
        let rooms = subscription.chain(self.rooms_with_only_a_gap().map(|(name, _)| name)).collect();
        (rooms, if self.pending_gaps.is_empty() { version } else { version.min(self.retired) })
    }

    pub(super) fn positions(&self) -> Value {
        let subscription = self.list.iter().filter_map(|subscription| match subscription.place {
            Place::At(at) => Some((subscription.name.for_client(), at)),
            Place::Before(..) | Place::Newest(_) => None,
        });
        subscription
            .chain(self.rooms_with_only_a_gap())
            .map(|(name, at)| (name, json!([at.stream.to_string(), at.offset])))
            .collect()
    }

    /// The rooms that have an unreported gap and no subscription.
    fn rooms_with_only_a_gap(&self) -> impl Iterator<Item = (&str, Position)> {
        let pending_gaps = self.pending_gaps.iter().map(|(name, at)| (name.as_str(), *at));
        pending_gaps
            .filter(|(name, _)| self.list.iter().all(|subscription| subscription.name.for_client() != *name))
    }

    /// Applies the joins and leaves after `self.version`. `new` makes the subscription for a join.
    fn apply_rooms(
        &mut self,
        Rooms { version, list, left }: Rooms,
        new: impl Fn(Membership) -> Subscription,
    ) {
        let (mut all, mut before) = (Vec::new(), BTreeMap::new());
        for subscription in self.list.drain(FIXED..).chain(self.queued.drain(..)) {
            match subscription.end {
                Some(_) => all.push(subscription),
                None => drop(before.insert(subscription.joined, subscription)),
            }
        }
        let mut take = |it: Membership| before.remove(&it.joined).unwrap_or_else(|| new(it));
        let known = self.version;
        for Departure { membership, until, version } in left.list.into_iter().filter(|it| it.version > known)
        {
            let mut subscription = take(membership);
            match until {
                Some(until) => subscription.end_at(until, version),
                None => subscription.end_with_gap(version, &mut self.pending_gaps),
            }
            all.push(subscription);
        }
        all.extend(list.into_iter().map(take));
        if left.forgotten > known {
            before
                .values_mut()
                .for_each(|subscription| subscription.end_with_gap(version, &mut self.pending_gaps));
            // Rooms that this connection never knew may be among them, so the gap goes to the user's own stream.
            self.pending_gaps.insert(String::new(), Position::default());
        }
        self.version = version;
        self.arrange(all);
    }

    fn arrange(&mut self, mut all: Vec<Subscription>) {
        debug_assert_eq!(self.list.len(), FIXED, "the rooms were taken out of the list");
        debug_assert!(self.queued.is_empty(), "the rooms were taken out of the queue");
        let mut ending: Vec<u64> = all.iter().filter_map(Subscription::left).collect();
        ending.sort_unstable();
        if let Some(&too_old) = ending.iter().rev().nth(ENDING) {
            for mut subscription in
                all.extract_if(.., |subscription| subscription.left().is_some_and(|left| left <= too_old))
            {
                subscription.end_with_gap(too_old, &mut self.pending_gaps);
            }
        }
        all.sort_unstable_by_key(|subscription| subscription.joined);
        self.list.reserve_exact(all.len());
        let mut names = BTreeSet::new();
        for subscription in all {
            let is_first = ending.is_empty() || names.insert(subscription.name.clone());
            if is_first { &mut self.list } else { &mut self.queued }.push(subscription);
        }
        self.changed();
    }

    fn changed(&mut self) {
        self.has_ending = self.list.iter().any(|subscription| subscription.end.is_some());
        (self.is_new_to_driver, self.is_new_to_client, self.cursor) = (true, true, None);
    }
}
