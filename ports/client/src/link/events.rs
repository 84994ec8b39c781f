//! Writes a stream's messages for one connection: those that are for its user, in the form that its client reads.

use std::sync::atomic::Ordering::Relaxed;

use super::{Link, Now};
use crate::{
    limits,
    stream::{Blocks, Message, Position, Tail, put_event},
    wire::{self, Data},
};

/// The heads of a push and of its WebSocket frame.
const HEADS_BYTES: usize = 10;
/// The most that is reserved on a guess. Room that stays unused counts against the gateway's buffers too.
const RESERVED_BYTES: usize = 4096;

impl Link {
    /// Adds the messages after `at` and up to `last` to the next write, as far as they fit. Returns the offset reached.
    pub(super) fn put_events(
        &mut self,
        index: usize,
        (copy, blocks): (&Tail, &mut Blocks),
        mut at: Position,
        last: u64,
        now: Now,
    ) -> u64 {
        let (first, replay_until) = (at.offset, self.streams.list[index].replay_until.unwrap_or_default());
        let mut next_block = if self.capabilities.takes_lz4 { first } else { u64::MAX };
        let (mut messages, mut sent) = (copy.after(first), 0);
        while let Some(message) = messages.next().filter(|_| at.offset < last) {
            if !message.is_for_all()
                && (copy.is_replaced_before(at.offset, last) || !self.is_recipient(message))
            {
                (at.offset, self.streams.cursor) = (at.offset + 1, None);
                continue;
            }
            // Replayed messages count against the client's rate, which limits amplification (E32).
            let is_replay = at.offset < replay_until;
            if self.out.len() >= limits::WRITE_BYTES || is_replay && self.rate.free_at() > now.boot {
                break;
            }
            let mut screened = None;
            if self.policy.routes.push_middleware.covers(message.name()) {
                screened = self.screen_push(index, at, message);
                if screened.is_none() {
                    self.charge(if is_replay { message.size() } else { 0 }, now);
                    at.offset += 1;
                    continue;
                }
            }
            if sent == 0 {
                self.reserve_for(last - at.offset, message);
            }
            if self.streams.cursor != Some(index) {
                self.tell_position(index, at, false);
            }
            let mut block = None;
            if at.offset >= next_block && screened.is_none() {
                let (count, packet) = blocks.after(copy, at, self.capabilities.takes_binary);
                next_block = at.offset + count;
                block = packet.filter(|_| next_block <= last && !self.screens_any(copy, at, count));
            }
            let count = if let Some(packet) = block {
                self.out.extend_from_slice(packet);
                messages = copy.after(next_block);
                next_block - at.offset
            } else {
                self.put_event(screened.as_ref().unwrap_or(message));
                1
            };
            if is_replay {
                let sizes = (0..count).zip(copy.after(at.offset)).map(|(_, message)| message.size());
                self.charge(sizes.sum(), now);
            }
            (at.offset, sent) = (at.offset + count, sent + count);
        }
        if at.offset > first && self.streams.cursor != Some(index) {
            // A resume from before the skipped messages would be a gap once they are dropped (C2).
            self.tell_position(index, at, false);
        }
        self.policy.figures.messages.fetch_add(sent, Relaxed);
        at.offset
    }

    /// Whether the middleware must see one of these messages, so that their block cannot be shared.
    fn screens_any(&self, copy: &Tail, at: Position, count: u64) -> bool {
        let chain = &self.policy.routes.push_middleware;
        !chain.is_empty()
            && (0..count).zip(copy.after(at.offset)).any(|(_, message)| chain.covers(message.name()))
    }

    /// Makes room for so many messages like this one. A buffer that grows step by step holds the copy's lock longer.
    fn reserve_for(&mut self, count: u64, message: &Message) {
        let bytes = usize::try_from(count).unwrap_or(usize::MAX).saturating_mul(message.size() + HEADS_BYTES);
        self.out.reserve(bytes.min(RESERVED_BYTES));
    }

    fn is_recipient(&self, message: &Message) -> bool {
        self.user.as_deref().is_some_and(|user| message.is_for(user))
    }

    fn put_event(&mut self, message: &Message) {
        if self.has_extension {
            return put_event(&mut self.out, message, self.capabilities.takes_binary);
        }
        let (name, json) = (message.name(), message.as_json());
        match &self.dictionary {
            Some(dictionary) => {
                wire::put_coded_push(dictionary, &mut self.out, name, &wire::as_object(&json))
            }
            None => self.put(Data::Push(name.as_bytes()), &json),
        }
    }
}
