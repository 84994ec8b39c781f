//! The sending side of a stream: assigns offsets, keeps the tail, and tracks what each gateway has acknowledged.

use millet_core::{BootTime, Epoch, SessionId, sabotage};
use serde::{Deserialize, Serialize};

use super::{Append, Appended, Message, Position, Tail};

/// A stream at its grain. After each change the driver sends [`Owner::appends`], and reports how each has ended.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Owner {
    epoch: Epoch,
    /// The driver trims it.
    pub tail: Tail,
    /// Sorted by gateway.
    followers: Vec<Follower>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Follower {
    gateway: SessionId,
    confirmed: Option<u64>,
    /// An append is under way (E8).
    is_in_flight: bool,
    /// It gets an append even if nothing is new, because its copy may differ from `confirmed`.
    needs_probe: bool,
}

/// What an activation that ends in order stores for the next one (E11).
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Image {
    base: Position,
    messages: Vec<Message>,
    followers: Vec<(SessionId, Option<u64>)>,
    /// The messages before `base`, up to the last one with marks. A build that knows no marks passes over them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    earlier: Vec<Message>,
}

impl Owner {
    /// Continues the stream in `stored`, or begins a new one (E10). The driver saves `stored` as it is left here before
    /// anything is sent (E11).
    pub fn new(epoch: Epoch, stored: &mut Option<Image>, now: BootTime) -> Self {
        let image = stored.take();
        sabotage!(E11, stored.clone_from(&image));
        let Some(Image { base, messages, followers, earlier }) = image else {
            let stream = epoch;
            sabotage!(E10, let stream = Epoch::default());
            return Self { epoch, tail: Tail::new(Position { stream, offset: 0 }), followers: Vec::new() };
        };
        let mut tail =
            Tail::new(Position { offset: base.offset.saturating_sub(earlier.len() as u64), ..base });
        earlier.into_iter().chain(messages).for_each(|message| tail.push(message, now));
        let follower =
            |(gateway, confirmed)| Follower { gateway, confirmed, is_in_flight: false, needs_probe: true };
        Self { epoch, tail, followers: followers.into_iter().map(follower).collect() }
    }

    /// What the next activation needs to continue the stream. Nothing may be published afterwards.
    pub fn image(&self) -> Image {
        let followers = self.followers.iter().map(|f| (f.gateway, f.confirmed)).collect();
        let (mut base, mut earlier) = (self.tail.base(), Vec::from_iter(self.tail.after(0).cloned()));
        let messages =
            earlier.split_off(earlier.iter().rposition(Message::is_marked).map_or(0, |last| last + 1));
        base.offset += earlier.len() as u64;
        Image { base, messages, followers, earlier }
    }

    /// Gives a message the next offset.
    pub fn publish(&mut self, message: Message, now: BootTime) {
        self.tail.push(message, now);
    }

    /// A gateway wants the stream, for the first time or again.
    pub fn attach(&mut self, gateway: SessionId) {
        match self.find(gateway) {
            Ok(at) => self.followers[at].needs_probe = true,
            Err(at) => {
                // Most streams are a user's, with one follower.
                self.followers.reserve_exact(1);
                self.followers.insert(
                    at,
                    Follower { gateway, confirmed: None, is_in_flight: false, needs_probe: true },
                );
            }
        }
    }

    /// The gateways that follow the stream.
    pub fn followers(&self) -> impl Iterator<Item = SessionId> {
        self.followers.iter().map(|follower| follower.gateway)
    }

    /// Whether the messages that some gateway has not confirmed take more than so many bytes.
    pub fn is_ahead_by(&self, bytes: usize) -> bool {
        let slowest = self.followers.iter().filter_map(|follower| follower.confirmed).min();
        self.tail.bytes() > bytes
            && slowest
                .is_some_and(|offset| self.tail.after(offset).map(Message::bytes).sum::<usize>() > bytes)
    }

    /// What is to be sent now: to each gateway that is behind and has no append under way.
    pub fn appends(&mut self) -> Vec<(SessionId, Append)> {
        let (base, head) = (self.tail.base(), self.tail.head().offset);
        let oldest = base.offset;
        sabotage!(E15, let oldest = head);
        let due = self
            .followers
            .iter_mut()
            .filter(|f| !f.is_in_flight && (f.needs_probe || f.confirmed != Some(head)));
        let append = |follower: &mut Follower| {
            (follower.is_in_flight, follower.needs_probe) = (true, false);
            let offset = follower.confirmed.filter(|has| *has >= base.offset).unwrap_or(oldest);
            debug_assert!(offset >= base.offset, "an append begins at a message that is kept");
            sabotage!(E8, follower.confirmed = Some(head));
            let append = Append {
                epoch: self.epoch,
                after: Position { offset, ..base },
                is_oldest: offset == oldest,
                history: self.tail.history,
                messages: self.tail.after(offset).cloned().collect(),
            };
            (follower.gateway, append)
        };
        due.map(append).collect()
    }

    /// The append to `gateway` has ended, with this answer or without one.
    pub fn appended(&mut self, gateway: SessionId, answer: Option<Appended>) {
        let Ok(at) = self.find(gateway) else { return };
        let (follower, head) = (&mut self.followers[at], self.tail.head());
        follower.is_in_flight = false;
        match answer {
            Some(Appended::At(end)) => {
                follower.confirmed =
                    end.filter(|end| end.stream == head.stream).map(|end| end.offset.min(head.offset));
            }
            // The gateway may have attached again after this answer, so it stays a follower.
            Some(Appended::Unwanted) if follower.needs_probe => {}
            Some(Appended::Unwanted) => drop(self.followers.remove(at)),
            None => {
                sabotage!(E8, return);
                follower.needs_probe = true;
            }
        }
    }

    fn find(&self, gateway: SessionId) -> Result<usize, usize> {
        self.followers.binary_search_by_key(&gateway, |follower| follower.gateway)
    }
}
