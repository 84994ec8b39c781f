//! Delivers messages from the gateway's copies to one connection, and flushes the last ones before a kick's farewell.

use std::{hint::black_box, sync::atomic::Ordering::Relaxed};

use millet_core::BootTime;
use serde_json::json;

use super::{Handshake, Link, Now};
use crate::{
    Farewell, Reason,
    hub::{Gap, Place},
    limits,
    protocol::StreamName,
    stream::{Blocks, Position, Tail, put_position},
};

impl Link {
    /// Brings what [`Link::pull`] reads into the processor's cache.
    pub(crate) fn prefetch(&self, now: Now) {
        black_box((self.can_deliver(now), self.output_while_listening(), self.has_finished_rooms()));
        // Most messages are of the same stream as the last.
        let subscription = self.streams.cursor.and_then(|index| self.streams.list.get(index));
        black_box(subscription.map(|subscription| {
            (subscription.until(), subscription.replay_until, subscription.place.earliest())
        }));
    }

    /// The streams, if they have changed, and whether the session is still a member of each. [`Link::pull`] numbers them
    /// in this order.
    pub(crate) fn changed_streams(&mut self) -> Option<impl ExactSizeIterator<Item = (&StreamName, bool)>> {
        if self.has_finished_rooms() {
            self.streams.retire();
        }
        std::mem::take(&mut self.streams.is_new_to_driver).then(|| {
            self.watches.iter_mut().for_each(|watches| watches.are_new_to_driver = true);
            self.streams.names()
        })
    }

    /// Replaces the streams' names with equal ones, so that a room's members share one allocation.
    pub(crate) fn share_names<'a>(&mut self, names: impl Iterator<Item = &'a StreamName>) {
        for (subscription, name) in self.streams.list.iter_mut().zip(names) {
            debug_assert!(subscription.name == *name, "the names are in the order of the streams");
            subscription.name = name.clone();
        }
    }

    /// Whether [`Link::changed_streams`] will drop a room that was left.
    pub(crate) fn has_finished_rooms(&self) -> bool {
        // The login's answer comes before the gaps, and must not say that the client is done with their leaves.
        let owes_gaps = self.pending.is_some() && !self.streams.pending_gaps.is_empty();
        !self.admission.is_closing() && !owes_gaps && self.streams.finished().is_some()
    }

    /// Sends a client with the extension its rooms, if those have changed.
    pub(crate) fn tell_rooms(&mut self, now: Now) {
        if (self.streams.is_new_to_client || !self.streams.pending_gaps.is_empty()) && self.can_deliver(now) {
            // The rooms follow, so that the client forgets the positions of these gaps.
            self.report_pending_gaps();
            let (rooms, version) = self.streams.tell_rooms();
            if self.has_extension {
                self.push("millet.rooms", &json!({ "rooms": rooms, "rooms_version": version }));
            }
        }
    }

    /// Adds to the next write what follows the subscription's position. True if the copy has no more for it.
    pub(crate) fn pull(&mut self, index: usize, copy: &Tail, blocks: &mut Blocks, now: Now) -> bool {
        let can_deliver = self.can_deliver(now);
        let Some(subscription) =
            self.streams.list.get_mut(index).filter(|subscription| !subscription.is_over())
        else {
            return true;
        };
        if !can_deliver {
            if let Place::Newest(_) = subscription.place {
                // Fixes the starting point, which the login's answer waits for. This cannot find a gap.
                subscription.place.seek(copy);
            }
            return false;
        }
        // A client that shows a position in a room gets its last messages, also if it was away at the leave.
        let has_no_position = matches!(subscription.place, Place::Before(..));
        // After a leave, the newer values may not be the member's.
        if subscription.until().is_none() && subscription.place.skip_replaced(copy) {
            self.streams.cursor = None;
        }
        let Some((at, gap)) = subscription.place.seek(copy) else { return true };
        let (head, is_first) = (copy.head(), subscription.replay_until.is_none());
        subscription.replay_until = if gap.is_some() && !is_first {
            Some(0)
        } else {
            subscription.replay_until.or(Some(head.offset))
        };
        let last = subscription.until().map_or(head, |until| until.min(head)).max(at).offset;
        if gap.is_some() || has_no_position {
            self.tell_position(index, at, gap.is_some());
        }
        if gap == Some(Gap::FellBehind) && !self.has_extension {
            self.close(Reason::TooSlow.into());
            return true;
        }
        let reached = self.put_events(index, (copy, blocks), at, last, now);
        debug_assert!(reached <= last, "nothing is delivered beyond the end of a subscription");
        self.streams.list[index].place.advance(reached - at.offset);
        if self.capabilities.takes_datagrams && reached == last {
            self.put_datagrams(index, copy, at.offset..last, now);
        }
        reached == last
    }

    /// The bytes for the next write, if the connection only listens: no login, call or end is under way.
    pub(crate) fn output_while_listening(&self) -> Option<usize> {
        let is_open = self.session.is_some() && self.pending.is_none() && !self.admission.is_closing();
        let has_calls = self.calls.has_waiting() || self.calls.may_start_turns() || self.parked.is_some();
        (is_open && !has_calls && !self.is_input_over).then_some(self.out.len() + self.control.len())
    }

    /// As [`Link::close`], but the farewell of a kick follows the streams' messages up to `last`, or a gap (C2).
    pub(super) fn close_after(&mut self, farewell: Farewell, last: Vec<(StreamName, Position)>, now: Now) {
        let is_open = self.session.is_some() && self.pending.is_none() && !self.admission.is_closing();
        if !is_open || !matches!(farewell.reason, Reason::Kicked | Reason::Banned) {
            return self.close(farewell);
        }
        let mut streams = std::mem::take(&mut self.streams);
        streams.end_at(last);
        self.deadline = (now.boot.after(limits::LAST_MESSAGES), farewell.reason);
        self.close(farewell);
        self.streams = streams;
    }

    /// Whether it has ended, and its last messages have yet to be taken.
    pub(super) fn has_last_messages(&self) -> bool {
        self.admission.is_closing() && !self.streams.list.is_empty()
    }

    /// Stops waiting for the last messages if they are taken or late. Else tells when they will be late.
    pub(super) fn await_last_messages(&mut self, now: Now) -> Option<BootTime> {
        if !self.has_last_messages() {
            return None;
        }
        if !self.streams.are_over() && now.boot < self.deadline.0 {
            return Some(self.deadline.0);
        }
        self.streams.end_with_gap();
        self.report_pending_gaps();
        self.streams.clear();
        None
    }

    pub(super) fn can_deliver(&self, now: Now) -> bool {
        let is_ready = self.handshake == Handshake::Done && self.pending.is_none();
        let may_pass = self.admission.may_pass(now.is_valid) || self.has_last_messages() && now.is_valid;
        is_ready && may_pass && self.out.len() < limits::WRITE_BYTES
    }

    fn report_pending_gaps(&mut self) {
        for (name, at) in std::mem::take(&mut self.streams.pending_gaps) {
            // A stream that goes on keeps its position.
            let subscription =
                self.streams.list.iter().find(|subscription| subscription.name.for_client() == name);
            self.put_position(
                &name,
                subscription.map_or(at, |subscription| subscription.place.earliest()),
                true,
            );
            self.streams.cursor = None;
        }
    }

    pub(super) fn tell_position(&mut self, index: usize, at: Position, is_gap: bool) {
        self.streams.cursor = Some(index);
        let name = self.streams.list[index].name.clone();
        self.put_position(name.for_client(), at, is_gap);
    }

    fn put_position(&mut self, name: &str, at: Position, is_gap: bool) {
        if is_gap {
            self.policy.figures.gaps.fetch_add(1, Relaxed);
        }
        if self.has_extension {
            put_position(&mut self.out, name, at, is_gap);
        }
    }
}
