//! A player's quota of stored `#[once]` answers, in bytes for a fixed window. Pure.
//!
//! Over the quota, new requests are refused; no answer is deleted early. A period begins with the player's first request,
//! and lasts as long as an answer is kept. So the store has the answers of two periods at most.

use std::collections::BTreeMap;

/// The players that a node counts. Beyond them it forgets those who have used least.
const PLAYERS: usize = 65_536;

/// What a player has used in one period.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Used {
    /// The end of the period.
    pub until_ms: u64,
    /// Of the stored answers.
    pub bytes: u64,
}

impl Used {
    /// How long new requests are refused, if they are.
    pub fn refuses_for_ms(self, limit: u64, now_ms: u64) -> Option<u64> {
        (self.bytes >= limit && self.until_ms > now_ms).then(|| self.until_ms - now_ms)
    }

    /// With one more answer, which is kept until `answer.until_ms`.
    #[must_use]
    pub fn with(self, answer: Self, now_ms: u64) -> Self {
        if self.until_ms > now_ms {
            Self { bytes: self.bytes.saturating_add(answer.bytes), ..self }
        } else {
            answer
        }
    }
}

/// What players have used in all grains of a type on one node, by a hash of player and type.
#[derive(Default)]
pub struct Allowances(BTreeMap<u128, Used>);

impl Allowances {
    /// Of one player.
    pub fn used(&self, player: u128) -> Used {
        self.0.get(&player).copied().unwrap_or_default()
    }

    /// Counts an answer.
    pub fn add(&mut self, player: u128, answer: Used, now_ms: u64) {
        if self.0.len() >= PLAYERS {
            let mut all = Vec::from_iter(std::mem::take(&mut self.0));
            all.sort_by_key(|(_, used)| (used.until_ms > now_ms, used.bytes));
            self.0.extend(all.split_off(PLAYERS / 2));
        }
        self.0.insert(player, self.used(player).with(answer, now_ms));
        debug_assert!(self.0.len() <= PLAYERS, "the counted players are bounded");
    }
}
