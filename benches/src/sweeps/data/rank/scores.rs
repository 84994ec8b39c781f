//! The entries of a board, and the order that they must have. It shares no code with the kit.

use std::{cmp::Reverse, collections::HashSet};

use crate::drive::draw;

/// Every score is below this.
pub const SCORES: u64 = 1_000_000_000;

/// An id of 19 digits that rises with the user's number, as a snowflake id does.
pub fn user_id(user: u64) -> String {
    ((1 << 60) + (user << 32) + draw(&mut !user, 1 << 32)).to_string()
}

/// The score that a user is loaded with. More than half of the users share theirs with another.
pub fn first_score(user: u64, entries: u64) -> u64 {
    let mut seed = user;
    draw(&mut seed, entries) * SCORES / entries
}

/// Sorts as a board does: of equal scores, the loaded ones are first, in the order of the load.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    pub score: Reverse<u64>,
    pub is_updated: bool,
    pub user: u64,
}

/// What a board must hold once every update is answered.
pub struct Reference {
    /// By user.
    pub entries: Vec<Entry>,
    given: HashSet<u64>,
}

impl Reference {
    /// A board after its load.
    pub fn new(entries: u64) -> Self {
        let entry = |user| Entry { score: Reverse(first_score(user, entries)), is_updated: false, user };
        Self { entries: (0..entries).map(entry).collect(), given: HashSet::new() }
    }

    /// Gives a user a new random score. No two updates get the same, so their order of arrival decides no rank.
    pub fn update(&mut self, user: u64, seed: &mut u64) -> u64 {
        let entry = &mut self.entries[user as usize];
        loop {
            let score = draw(seed, SCORES);
            if score != entry.score.0 && self.given.insert(score) {
                *entry = Entry { score: Reverse(score), is_updated: true, user };
                return score;
            }
        }
    }
}

/// Draws the users of one caller. No other caller has them, so a user's updates have a known order.
pub struct Users {
    pub seed: u64,
    caller: u64,
    callers: u64,
}

impl Users {
    /// One for each caller. It advances `seed`, so the next callers draw other users.
    pub fn split(callers: u64, seed: &mut u64) -> Vec<Self> {
        (0..callers).map(|caller| Self { seed: draw(seed, u64::MAX), caller, callers }).collect()
    }

    /// A user of a board with so many entries.
    pub fn draw(&mut self, entries: u64) -> u64 {
        draw(&mut self.seed, entries / self.callers) * self.callers + self.caller
    }
}
