//! The replay buffer: the newest messages of a stream, bounded in bytes and age (E16).

use std::{collections::VecDeque, time::Duration};

use millet_core::BootTime;

use super::{Message, Position, newest::Newest};
use crate::{budget::Pressure, limits};

/// The newest messages of a stream, each with the time at which this node got it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Tail {
    base: Position,
    kept: VecDeque<(BootTime, Message)>,
    bytes: usize,
    newest: Option<Box<Newest>>,
    /// This many of the newest messages stay whatever their age, for members that join later.
    pub history: u32,
}

impl Tail {
    pub(crate) fn new(base: Position) -> Self {
        Self { base, kept: VecDeque::new(), bytes: 0, newest: None, history: 0 }
    }

    /// The position before the oldest message that is kept.
    pub fn base(&self) -> Position {
        self.base
    }

    /// The position after the newest message.
    pub fn head(&self) -> Position {
        Position { offset: self.base.offset + self.kept.len() as u64, ..self.base }
    }

    /// The memory that its messages take.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The messages that are kept and follow `offset`.
    pub fn after(&self, offset: u64) -> impl Iterator<Item = &Message> {
        let skipped = usize::try_from(offset.saturating_sub(self.base.offset)).unwrap_or(usize::MAX);
        self.kept.range(skipped.min(self.kept.len())..).map(|(_, message)| message)
    }

    /// Whether the message that follows `offset` is kept, and a newer value of its key comes before `end`.
    pub fn is_replaced_before(&self, offset: u64, end: u64) -> bool {
        let is_kept = (self.base.offset..self.head().offset).contains(&offset);
        is_kept && self.newest.as_ref().is_some_and(|newest| newest.is_replaced_before(offset, end))
    }

    /// Each message after this position is kept, or has a newer value that is kept.
    pub(crate) fn complete_from(&self) -> Position {
        self.newest
            .as_ref()
            .map_or(self.base, |newest| Position { offset: newest.complete_from, ..self.base })
    }

    /// The message that follows `offset`, and when this node got it.
    pub(super) fn entry(&self, offset: u64) -> Option<&(BootTime, Message)> {
        self.kept.get(usize::try_from(offset.checked_sub(self.base.offset)?).ok()?)
    }

    pub(super) fn push(&mut self, message: Message, now: BootTime) {
        let series = message.series();
        if series.is_some() || self.newest.is_some() {
            self.newest
                .get_or_insert_with(|| Box::new(Newest::new(self.base.offset, self.kept.len())))
                .push(series);
        }
        self.bytes += message.bytes();
        self.kept.push_back((now, message));
    }

    /// Drops what is too old or too much. As the node's budget fills, bursts go first, then what quiet streams keep.
    pub fn trim(&mut self, now: BootTime, pressure: Pressure) {
        while let Some((since, _)) = self.kept.front() {
            let age = now.since(*since);
            // A message is kept for its time in `limit`, divided by `haste`.
            let within =
                |(bytes, time): (usize, Duration), haste: u32| self.bytes <= bytes && age * haste < time;
            let is_history = self.kept.len() <= self.history as usize && self.bytes <= limits::TAIL_BYTES;
            let stays = match pressure {
                Pressure::Low => within(limits::BURST_TAIL, 1) || within(limits::TAIL, 1) || is_history,
                Pressure::Medium => within(limits::BURST_TAIL, 5) || within(limits::TAIL, 1) || is_history,
                Pressure::High => within(limits::BURST_TAIL, 10) || within(limits::TAIL, 10),
                Pressure::Over => within(limits::TAIL, 60) || self.kept.len() == 1 && age.is_zero(),
            };
            if stays {
                break;
            }
            self.drop_oldest();
        }
        debug_assert!(
            self.bytes <= limits::BURST_TAIL.0 || self.kept.len() == 1,
            "a trimmed tail is bounded (E16)"
        );
        if self.kept.capacity() > 4 * self.kept.len() {
            self.kept.shrink_to(2 * self.kept.len());
        }
    }

    /// Drops the oldest message, if there is one.
    pub fn drop_oldest(&mut self) {
        if let Some((_, message)) = self.kept.pop_front() {
            self.bytes -= message.bytes();
            self.base.offset += 1;
            self.newest.iter_mut().for_each(|newest| newest.drop_oldest(message.series()));
            self.newest.take_if(|newest| newest.is_empty());
            debug_assert!(!self.kept.is_empty() || self.bytes == 0, "an empty tail counts no bytes");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn e16_a_tail_is_bounded_by_bytes_age_and_the_nodes_sum() {
        let mut tail = Tail { history: 3, ..Tail::new(Position::default()) };
        let kibibyte = Message::new("e", &format!("{:927}", 1)).unwrap();
        (0..2_000).for_each(|_| tail.push(kibibyte.clone(), BootTime(0)));
        let kept = |seconds, pressure| {
            let mut tail = tail.clone();
            tail.trim(BootTime(0).after(Duration::from_secs(seconds)), pressure);
            assert_eq!(tail.head().offset, 2_000);
            tail.after(0).count()
        };
        assert_eq!([9, 10, 59, 60].map(|s| kept(s, Pressure::Low)), [1024, 16, 16, 3]);
        assert_eq!([1, 2, 59, 60].map(|s| kept(s, Pressure::Medium)), [1024, 16, 16, 3]);
        assert_eq!([0, 1, 6].map(|s| kept(s, Pressure::High)), [1024, 16, 0]);
        assert_eq!([0, 1].map(|s| kept(s, Pressure::Over)), [16, 0]);
    }
}
