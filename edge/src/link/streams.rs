//! The streams that a connection hears, and what it is sent from their copies.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use serde_json::{Value, json};

use super::{Handshake, Link, Now};
use crate::{
    Reason,
    hub::{Gap, Place},
    limits,
    login::{Admit, Membership, Rooms},
    protocol::{EVERYBODY, StreamName},
    stream::{Position, Tail},
    wire::{self, Data, Kind},
};

/// The user's own stream and `everybody` stand before the rooms that were joined.
const FIXED: usize = 2;

struct Heard {
    name: StreamName,
    /// The version of the session's rooms that the join made.
    joined: u64,
    place: Place,
    /// Messages up to this offset were there before the connection heard the stream.
    missed: Option<u64>,
}

#[derive(Default)]
pub(super) struct Streams {
    list: Vec<Heard>,
    /// The version of the rooms. They are listed here only while they have come before the login's answer.
    rooms: Rooms,
    /// The list has changed, and the driver or the client does not know it.
    is_new_to_driver: bool,
    is_new_to_client: bool,
    /// The stream that the client takes the next push to belong to.
    cursor: Option<usize>,
}

impl Streams {
    pub(super) fn begin(&mut self, user: Arc<str>, admit: Admit, shown: &BTreeMap<String, Position>) {
        let heard = |name, place| Heard { name, joined: 0, place, missed: None };
        self.list = vec![
            heard(StreamName::User(user), Place::At(admit.since)),
            heard(StreamName::Room(EVERYBODY.into()), Place::Newest(Position::default())),
        ];
        let early = std::mem::take(&mut self.rooms);
        self.follow(if early.version > admit.rooms.version { early } else { admit.rooms }, admit.inherited);
        for heard in &mut self.list {
            heard.place =
                shown.get(heard.name.for_client()).map_or(heard.place, |at| heard.place.resumed(*at));
        }
    }

    pub(super) fn change(&mut self, rooms: Rooms) {
        match rooms.version > self.rooms.version {
            true if self.list.is_empty() => self.rooms = rooms,
            true => self.follow(rooms, 0),
            false => {}
        }
    }

    pub(super) fn clear(&mut self) {
        *self = Self { is_new_to_driver: true, ..Self::default() };
    }

    /// Whether a resume could tell where each stream goes on.
    pub(super) fn have_begun(&self) -> bool {
        !self.list.iter().any(|heard| matches!(heard.place, Place::Newest(_)))
    }

    pub(super) fn tell_rooms(&mut self) -> Value {
        self.is_new_to_client = false;
        self.list.iter().skip(1).map(|heard| heard.name.for_client()).collect()
    }

    pub(super) fn positions(&self) -> Value {
        let position = |heard: &Heard| match heard.place {
            Place::At(at) => {
                Some((heard.name.for_client().to_owned(), json!([at.stream.to_string(), at.offset])))
            }
            Place::Before(..) | Place::Newest(_) => None,
        };
        self.list.iter().filter_map(position).collect()
    }

    fn follow(&mut self, rooms: Rooms, inherited: u64) {
        let mut before: BTreeMap<u64, Heard> =
            self.list.drain(FIXED..).map(|heard| (heard.joined, heard)).collect();
        self.list.reserve_exact(rooms.list.len());
        for Membership { room, since, history, joined } in rooms.list {
            let place =
                if joined <= inherited { Place::Newest(since) } else { Place::Before(since, history) };
            self.list.push(before.remove(&joined).unwrap_or(Heard {
                name: StreamName::Room(room),
                joined,
                place,
                missed: None,
            }));
        }
        self.rooms.version = rooms.version;
        (self.is_new_to_driver, self.is_new_to_client, self.cursor) = (true, true, None);
    }
}

impl Link {
    /// The streams, if they have changed. [`Link::pull`] numbers them in this order.
    pub(crate) fn changed_streams(&mut self) -> Option<impl ExactSizeIterator<Item = &StreamName>> {
        std::mem::take(&mut self.streams.is_new_to_driver)
            .then(|| self.streams.list.iter().map(|heard| &heard.name))
    }

    /// Tells our own clients of their rooms, if those have changed.
    pub(crate) fn tell_rooms(&mut self, now: Now) {
        if self.streams.is_new_to_client && self.is_ours && self.hears(now) {
            let rooms = self.streams.tell_rooms();
            self.push("millet.rooms", &json!({ "rooms": rooms }));
        }
    }

    /// Adds to the next write what follows the connection's place in a stream. True if that was all of the copy.
    pub(crate) fn pull(&mut self, index: usize, copy: &Tail, now: Now) -> bool {
        let hears = self.hears(now);
        let Some(heard) = self.streams.list.get_mut(index) else { return true };
        if !hears {
            if let Place::Newest(_) = heard.place {
                // It has no gap to tell.
                heard.place.seek(copy);
            }
            return false;
        }
        let Some((at, gap)) = heard.place.seek(copy) else { return true };
        let (head, is_first) = (copy.head().offset, heard.missed.is_none());
        heard.missed = if gap.is_some() && !is_first { Some(0) } else { heard.missed.or(Some(head)) };
        let missed = heard.missed.unwrap_or_default();
        if gap.is_some() {
            self.policy.figures.gaps.fetch_add(1, Relaxed);
            self.tell_position(index, at, true);
        }
        if gap == Some(Gap::FellBehind) && !self.is_ours {
            self.close(Reason::TooSlow.into());
            return true;
        }
        let mut count = 0;
        for message in copy.after(at.offset) {
            // A resume draws no more than the client's rate allows (E32).
            let is_missed = at.offset + count < missed;
            if self.out.len() >= limits::WRITE_BYTES || is_missed && self.rate.free_at() > now.boot {
                break;
            }
            if is_missed {
                self.charge(message.name().len() + message.json().len(), now);
            }
            if self.streams.cursor != Some(index) {
                self.tell_position(index, at, false);
            }
            self.put(Data::Push(message.name().as_bytes()), message.json());
            count += 1;
        }
        self.streams.list[index].place.advance(count);
        self.policy.figures.messages.fetch_add(count, Relaxed);
        at.offset + count == head
    }

    fn hears(&self, now: Now) -> bool {
        let is_ready = self.handshake == Handshake::Done && self.pending.is_none();
        is_ready && self.admission.may_pass(now.is_valid) && self.out.len() < limits::WRITE_BYTES
    }

    fn tell_position(&mut self, index: usize, at: Position, is_gap: bool) {
        self.streams.cursor = Some(index);
        if self.is_ours {
            let name = Value::from(self.streams.list[index].name.for_client());
            let position =
                format!("[{name},\"{}\",{}{}]", at.stream, at.offset, if is_gap { ",\"gap\"" } else { "" });
            wire::put_packet(&mut self.out, Kind::Position, &[position.as_bytes()]);
        }
    }
}
