//! Cuts the end of a stream into datagrams for one member (docs/clients/webtransport.md).
//!
//! A datagram names a position, and has all that the member gets from there to its end. A client that has reached that
//! position can go on with it, so no loss or reordering of datagrams breaks the stream's order (C2).

use std::{ops::Range, time::Duration};

use millet_core::BootTime;

use super::{Message, Position, Tail, put_event};
use crate::wire;

/// With the heads of QUIC and HTTP/3, it fits into the 1,200 bytes that every QUIC path carries.
const DATAGRAM_BYTES: usize = 1100;
/// The datagrams of one write. What follows them travels only on the reliable stream.
const DATAGRAMS: usize = 8;
/// Earlier events that are repeated for each new one. The client then waits only after three losses in a row.
const REPEATS: usize = 2;
/// An older event is not repeated: the reliable stream has had time for a retransmission.
const REPEAT_AGE: Duration = Duration::from_millis(500);
/// How many more messages a datagram reaches back over. It bounds the work for each member.
const LOOK_BACK: u64 = 128;

/// What a member has just been sent of a stream.
pub(crate) struct Excerpt<'a> {
    pub(crate) copy: &'a Tail,
    /// The client's name for the stream.
    pub(crate) name: &'a str,
    pub(crate) user: &'a str,
    pub(crate) takes_binary: bool,
    pub(crate) rooms_version: u64,
    /// Nothing before this offset is shown (E27).
    pub(crate) earliest: u64,
    pub(crate) sent: Range<u64>,
    /// Whether middleware may hide or change the event of this name. No datagram has it, or reaches over it.
    pub(crate) is_screened: &'a dyn Fn(&str) -> bool,
}

/// The packets that take a client from an offset through its next event.
struct Step {
    from: u64,
    packets: Vec<u8>,
}

impl Excerpt<'_> {
    /// Adds its datagrams, if it has a newest value.
    pub(crate) fn cut(&self, datagrams: &mut Vec<Vec<u8>>, now: BootTime) {
        let first = self.sent.start.max(self.earliest);
        if !self.events(first).any(|(_, message)| message.has_key()) {
            return;
        }
        let count = self.events(first).count();
        let steps = self.steps(self.start(first, count, now));
        let (room, mut next) =
            (DATAGRAM_BYTES.saturating_sub(self.head(self.sent.end).len()), steps.len() - count);
        while datagrams.len() < DATAGRAMS {
            let mut left = room;
            let mut fits =
                |step: &Step| left.checked_sub(step.packets.len()).map(|rest| left = rest).is_some();
            let new = steps[next..].iter().take_while(|step| fits(step)).count();
            if new == 0 {
                return;
            }
            let start = next - steps[..next].iter().rev().take_while(|step| fits(step)).count();
            next += new;
            let mut datagram = self.head(steps[start].from);
            steps[start..next].iter().for_each(|step| datagram.extend_from_slice(&step.packets));
            datagrams.push(datagram);
        }
    }

    /// The offset from which the events before `count` new ones are repeated.
    fn start(&self, first: u64, count: usize, now: BootTime) -> u64 {
        let reach = LOOK_BACK + REPEATS as u64 * (self.sent.end - first);
        let (mut repeats, mut bytes) = (0, 0);
        let covered = (first.saturating_sub(reach).max(self.earliest)..first).rev().take_while(|offset| {
            let Some((since, message)) = self.copy.entry(*offset) else { return false };
            if !self.is_delivered(*offset, message) {
                return true;
            }
            (repeats, bytes) = (repeats + 1, bytes + message.size());
            repeats <= REPEATS * count
                && bytes < DATAGRAM_BYTES
                && now.since(*since) < REPEAT_AGE
                && !(self.is_screened)(message.name())
        });
        first - covered.count() as u64
    }

    fn steps(&self, mut from: u64) -> Vec<Step> {
        let mut steps = Vec::new();
        for (offset, message) in self.events(from) {
            let mut packets = Vec::new();
            if offset > from {
                self.put_position(&mut packets, offset);
            }
            put_event(&mut packets, message, self.takes_binary);
            steps.push(Step { from, packets });
            from = offset + 1;
        }
        steps
    }

    fn events(&self, from: u64) -> impl Iterator<Item = (u64, &Message)> {
        (from..self.sent.end)
            .zip(self.copy.after(from))
            .filter(move |(offset, message)| self.is_delivered(*offset, message))
            .take_while(move |(_, message)| !(self.is_screened)(message.name()))
    }

    fn is_delivered(&self, offset: u64, message: &Message) -> bool {
        !self.copy.is_replaced_before(offset, self.sent.end) && message.is_for(self.user)
    }

    fn head(&self, offset: u64) -> Vec<u8> {
        let mut head = self.rooms_version.to_be_bytes()[4..].to_vec();
        self.put_position(&mut head, offset);
        head
    }

    fn put_position(&self, out: &mut Vec<u8>, offset: u64) {
        put_position(out, self.name, Position { offset, ..self.copy.head() }, false);
    }
}

/// Adds the packet that sets a client's position in a stream.
pub(crate) fn put_position(out: &mut Vec<u8>, name: &str, at: Position, is_gap: bool) {
    let (name, gap) = (serde_json::Value::from(name), if is_gap { ",\"gap\"" } else { "" });
    let position = format!("[{name},\"{}\",{}{gap}]", at.stream, at.offset);
    wire::put_packet(out, wire::Kind::Position, &[position.as_bytes()]);
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use proptest::{collection::vec, option, prelude::*};

    use super::*;
    use crate::{
        stream::Recipients,
        wire::{Data, Kind},
    };

    /// Publishes an event whose body is its offset.
    fn publish(copy: &mut Tail, key: Option<&str>, bytes: usize, to: &str) {
        let mut message = Message::new("e", &format!("{:bytes$}", copy.head().offset)).unwrap();
        if let Some(key) = key {
            message = message.with_key(key).unwrap();
        }
        copy.push(message.with_recipients(Recipients::Only([to.to_owned()].into())).unwrap(), BootTime(0));
    }

    /// Where each of Ada's datagrams begins, and its events.
    fn cut(copy: &Tail, earliest: u64, first: u64, now: BootTime) -> Vec<(u64, Vec<u64>)> {
        let (mut datagrams, sent) = (Vec::new(), first..copy.head().offset);
        Excerpt {
            copy,
            name: "inn",
            user: "ada",
            takes_binary: true,
            rooms_version: 1,
            earliest,
            sent,
            is_screened: &|name| name == "screened",
        }
        .cut(&mut datagrams, now);
        datagrams.iter().map(|datagram| read(datagram)).collect()
    }

    fn read(datagram: &[u8]) -> (u64, Vec<u64>) {
        assert!(datagram.len() <= DATAGRAM_BYTES);
        let mut rest = BytesMut::from(datagram.strip_prefix(&[0, 0, 0, 1]).unwrap());
        let (mut from, mut cursor, mut events) = (None, 0, Vec::new());
        while let Some((kind, body)) = wire::take_packet(&mut rest, DATAGRAM_BYTES).unwrap() {
            if kind == Kind::Position {
                cursor = serde_json::from_slice::<(String, String, u64)>(&body).unwrap().2;
                from = from.or(Some(cursor));
            } else {
                assert_eq!(serde_json::from_slice::<u64>(Data::read(&body).unwrap().1).unwrap(), cursor);
                events.push(cursor);
                cursor += 1;
            }
        }
        (from.unwrap(), events)
    }

    #[test]
    fn a_datagram_makes_up_for_those_before_it() {
        let (mut copy, now) = (Tail::new(Position::default()), BootTime(0));
        for key in ["a", "b", "c", "d", "d", "d"] {
            publish(&mut copy, Some(key), 1, "ada");
        }
        assert_eq!(cut(&copy, 0, 5, now), [(1, vec![1, 2, 5])]);
        assert_eq!(cut(&copy, 0, 5, now.after(REPEAT_AGE)), [(3, vec![5])]);
        publish(&mut copy, None, 1, "ada");
        assert!(cut(&copy, 0, 6, now).is_empty(), "no newest value");
        publish(&mut copy, Some("d"), DATAGRAM_BYTES, "ada");
        assert!(cut(&copy, 0, 7, now).is_empty(), "too large");
    }

    #[test]
    fn no_datagram_passes_an_event_that_middleware_sees() {
        let mut copy = Tail::new(Position::default());
        publish(&mut copy, Some("a"), 1, "ada");
        copy.push(Message::new("screened", "1").unwrap(), BootTime(0));
        publish(&mut copy, Some("b"), 1, "ada");
        assert_eq!(cut(&copy, 0, 0, BootTime(0)), [(0, vec![0])]);
        assert_eq!(cut(&copy, 0, 2, BootTime(0)), [(2, vec![2])]);
    }

    proptest! {
        #[test]
        fn a_datagram_has_exactly_the_members_events_from_its_position_on(
            all in vec((option::weighted(0.8, "[a-e]"), 1..500_usize, prop::bool::weighted(0.8)), 20..40),
            earliest in 0..20_u64,
            first in 0..20_u64,
        ) {
            let mut copy = Tail::new(Position::default());
            for (key, bytes, is_for_ada) in &all {
                publish(&mut copy, key.as_deref(), *bytes, if *is_for_ada { "ada" } else { "bob" });
            }
            let is_owed = |offset: &u64| {
                let ((key, _, is_for_ada), later) = all[*offset as usize..].split_first().unwrap();
                *is_for_ada && (key.is_none() || !later.iter().any(|it| it.0 == *key && it.2))
            };
            let mut position = first.max(earliest);
            for (from, events) in cut(&copy, earliest, first, BootTime(0)) {
                prop_assert!((earliest..=position).contains(&from));
                position = events.last().unwrap() + 1;
                prop_assert_eq!(events, (from..position).filter(is_owed).collect::<Vec<_>>());
            }
        }
    }
}
