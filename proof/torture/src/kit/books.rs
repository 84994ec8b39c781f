//! What callers of the kit ask for, and what the kit must hold once they are answered. Pure.

use std::collections::{BTreeMap, BTreeSet};

use millet_kit::{Code, rank::Place};
use millet_workload::Dice;
use serde::{Deserialize, Serialize};

/// Each has one caller.
pub const USERS: [&str; 3] = ["north", "south", "west"];
/// The gold for the winner of a cup's season.
pub(super) const PRIZE: u64 = 7;
/// Enough for several buckets of the board, and few enough for scores to be replaced.
const PLAYERS: u64 = 1_000;

/// What a user asks for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Act {
    Found,
    Deposit { amount: u64 },
    Buy { receipt: u64, amount: u64 },
    Mail { amount: u64 },
    Claim { letter: u64 },
    Pay { to: String, amount: u64 },
    Score { player: String, points: i64 },
    WinCup { season: u64 },
}

#[derive(Default)]
pub(super) struct Books {
    users: BTreeMap<String, User>,
    scores: BTreeMap<String, i64>,
    pub(super) act_count: u64,
}

#[derive(Default)]
struct User {
    /// Negative for a moment if a payment was spent before its payer got the answer.
    gold: i64,
    /// `None` until the org is founded.
    treasury: Option<u64>,
    receipts: BTreeSet<u64>,
    letter_count: u64,
    /// The gold in the last letter.
    unclaimed: Option<u64>,
    cup_count: u64,
}

impl Books {
    /// The next act of `USERS[index]`. Some use an old receipt, or claim a letter again.
    pub(super) fn draw(&mut self, index: usize, dice: &mut Dice) -> Act {
        let (user, amount) = (self.user(USERS[index]), 1 + dice.below(100));
        match dice.below(16) {
            _ if user.treasury.is_none() => Act::Found,
            0 => Act::Deposit { amount: 2 * amount },
            1 | 2 => Act::Buy { receipt: dice.below(2 * user.receipts.len() as u64), amount },
            3 if user.unclaimed.is_none() => Act::Mail { amount },
            3 | 4 if user.letter_count > 0 => Act::Claim { letter: user.letter_count },
            5 => Act::WinCup { season: user.cup_count + 1 },
            roll @ (6 | 7) => {
                Act::Pay { to: USERS[(index + roll as usize - 5) % USERS.len()].into(), amount }
            }
            _ => Act::Score { player: dice.below(PLAYERS).to_string(), points: amount.cast_signed() },
        }
    }

    /// Enters an answered act. False if the answer is wrong.
    pub(super) fn enter(&mut self, name: &str, act: &Act, refusal: Option<Code>) -> bool {
        self.act_count += 1;
        let user = self.user(name);
        match (act, refusal) {
            (Act::Deposit { .. } | Act::Pay { .. }, Some(Code::Insufficient)) => {}
            (Act::Claim { .. }, Some(Code::Conflict)) => return user.unclaimed.is_none(),
            (_, Some(_)) => return false,
            (Act::Found, None) => user.treasury = Some(0),
            (Act::Deposit { amount }, None) => {
                user.gold -= amount.cast_signed();
                *user.treasury.get_or_insert(0) += amount;
            }
            (Act::Buy { receipt, amount }, None) => {
                user.gold += if user.receipts.insert(*receipt) { amount.cast_signed() } else { 0 };
            }
            (Act::Mail { amount }, None) => {
                user.letter_count += 1;
                user.unclaimed = Some(*amount);
            }
            (Act::Claim { .. }, None) => match user.unclaimed.take() {
                Some(amount) => user.gold += amount.cast_signed(),
                None => return false,
            },
            (Act::Pay { to, amount }, None) => {
                user.gold -= amount.cast_signed();
                self.user(to).gold += amount.cast_signed();
            }
            (Act::Score { player, points }, None) => {
                *self.scores.entry(player.clone()).or_default() += points
            }
            (Act::WinCup { .. }, None) => {
                user.cup_count += 1;
                user.gold += PRIZE.cast_signed();
            }
        }
        true
    }

    /// Compares what a user's wallet and treasury hold.
    pub(super) fn check_gold(&mut self, name: &str, (gold, treasury): (u64, u64)) -> Result<(), String> {
        let user = self.user(name);
        let (found, due) = ((gold.cast_signed(), treasury), (user.gold, user.treasury.unwrap_or(0)));
        if found == due {
            Ok(())
        } else {
            Err(format!("wallet and treasury of {name} hold {found:?}, not {due:?}"))
        }
    }

    /// Compares the whole board.
    pub(super) fn check_board(&self, places: &[Place]) -> Result<(), String> {
        let (mut missing, mut ahead) = (self.scores.clone(), i64::MAX);
        for (rank, place) in (1..).zip(places) {
            let due = missing.remove(&place.user);
            if place.rank != rank || Some(place.score) != due || place.score > ahead {
                return Err(format!(
                    "{place:?} is at {rank}, after the score {ahead}; its score must be {due:?}"
                ));
            }
            ahead = place.score;
        }
        missing.first_key_value().map_or(Ok(()), |first| Err(format!("the board lacks {first:?}")))
    }

    fn user(&mut self, name: &str) -> &mut User {
        self.users.entry(name.to_owned()).or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_board_must_have_every_sum_once_and_in_order() {
        let mut books = Books::default();
        for (player, points) in [("a", 2), ("b", 3), ("a", 2)] {
            assert!(books.enter("west", &Act::Score { player: player.into(), points }, None));
        }
        let holds = |places: &[(u64, &str, i64)]| {
            books
                .check_board(&serde_json::from_value::<Vec<Place>>(serde_json::json!(places)).unwrap())
                .is_ok()
        };
        assert!(holds(&[(1, "a", 4), (2, "b", 3)]));
        assert!(!holds(&[(1, "a", 4)]));
        assert!(!holds(&[(1, "a", 6), (2, "b", 3)]));
        assert!(!holds(&[(1, "b", 3), (2, "a", 4)]));
        assert!(!holds(&[(1, "a", 4), (3, "b", 3)]));
        assert!(!holds(&[(1, "a", 4), (2, "a", 4), (3, "b", 3)]));
    }

    #[test]
    fn a_receipt_and_a_letter_count_once() {
        let (mut books, buy, claim) =
            (Books::default(), Act::Buy { receipt: 0, amount: 5 }, Act::Claim { letter: 1 });
        for act in [&buy, &buy, &Act::Mail { amount: 2 }, &claim] {
            assert!(books.enter("west", act, None));
        }
        assert!(!books.enter("west", &claim, None));
        assert_eq!(books.check_gold("west", (7, 0)), Ok(()));
        assert!(books.check_gold("west", (12, 0)).is_err());
    }
}
