//! What each player must have after the repair, from the answers of the game alone: no ledger and no history. Pure.

use std::collections::{BTreeMap, BTreeSet};

use millet_kit::Goods;
use serde::Serialize;

pub(super) const GOLD: &str = "gold";
pub(super) const ORE: &str = "ore";
pub(super) const GEMS: &str = "gems";
/// The gold that a quest should pay.
pub(super) const REWARD: u64 = 10;
pub(super) const START_ORE: u64 = 5;
pub(super) const ORDER_GEMS: u64 = 500;

pub(super) struct Books {
    players: Vec<Player>,
    /// The players who got a wrong reward.
    pub hit: BTreeSet<usize>,
    /// Each paid order, with its player.
    pub orders: Vec<(u64, usize)>,
    pub quest_count: usize,
    pub trade_count: usize,
}

#[derive(Clone)]
struct Player {
    gold: i64,
    /// What the bad build has paid beyond that.
    excess: i64,
    ore: i64,
    gems: i64,
}

/// The last line of a run.
#[derive(Default, Debug, Serialize)]
pub(super) struct Figures {
    /// Players who got a doubled reward.
    pub hit: usize,
    /// Players that the runbook has listed.
    pub found: usize,
    /// Players whose gold, ore or gems differ from the books. A debt counts as a negative amount.
    pub wrong_balances: usize,
    /// Gems that were paid for and are missing.
    pub paid_lost: u64,
    /// Orders that the payment service has seen with several keys.
    pub charged_twice: usize,
    /// Players who were hit and are not listed.
    pub missed: usize,
    pub in_debt: usize,
    pub players: usize,
    pub quests: usize,
    pub trades: usize,
    pub orders: usize,
    /// The calls that the job had left just before its node was killed.
    pub left_at_kill: u64,
}

pub(super) fn user(player: usize) -> String {
    format!("p{player}")
}

impl Books {
    /// So many players who have joined.
    pub fn new(count: usize) -> Self {
        let player =
            Player { gold: 2 * REWARD.cast_signed(), excess: 0, ore: START_ORE.cast_signed(), gems: 0 };
        Self {
            players: vec![player; count],
            hit: BTreeSet::new(),
            orders: Vec::new(),
            quest_count: 0,
            trade_count: 0,
        }
    }

    pub fn quest(&mut self, player: usize, paid: u64) {
        self.quest_count += 1;
        self.players[player].gold += REWARD.cast_signed();
        self.players[player].excess += paid.cast_signed() - REWARD.cast_signed();
        self.hit.extend((paid != REWARD).then_some(player));
    }

    pub fn trade(&mut self, buyer: usize, seller: usize, price: u64) {
        self.trade_count += 1;
        for (player, sign) in [(buyer, 1), (seller, -1)] {
            self.players[player].gold -= sign * price.cast_signed();
            self.players[player].ore += sign;
        }
    }

    pub fn order(&mut self, order: u64, player: usize) {
        self.orders.push((order, player));
        self.players[player].gems += ORDER_GEMS.cast_signed();
    }

    /// A player's gold before the repair.
    pub fn spendable(&self, player: usize) -> u64 {
        (self.players[player].gold + self.players[player].excess).try_into().unwrap_or(0)
    }

    /// Compares each player's goods and debt, the runbook's list of users, and the payment service's lines.
    pub fn judge(&self, held: &[(Goods, Goods)], listed: &str, payments: &str) -> Figures {
        assert_eq!(held.len(), self.players.len());
        let mut keys = BTreeMap::<_, BTreeSet<_>>::new();
        for (order, key) in payments.lines().filter_map(|line| line.split_once(' ')) {
            keys.entry(order).or_default().insert(key);
        }
        let found = BTreeSet::from_iter(listed.lines());
        let mut figures = Figures {
            hit: self.hit.len(),
            found: listed.lines().count(),
            missed: self.hit.iter().filter(|player| !found.contains(&*user(**player))).count(),
            charged_twice: keys.values().filter(|keys| keys.len() > 1).count(),
            players: held.len(),
            quests: self.quest_count,
            trades: self.trade_count,
            orders: keys.len(),
            ..Figures::default()
        };
        for (due, (goods, debt)) in self.players.iter().zip(held) {
            let net = |kind| goods.amount(kind).cast_signed() - debt.amount(kind).cast_signed();
            figures.wrong_balances +=
                usize::from([GOLD, ORE, GEMS].map(net) != [due.gold, due.ore, due.gems]);
            figures.paid_lost += u64::try_from(due.gems - net(GEMS)).unwrap_or(0);
            figures.in_debt += usize::from(!debt.is_empty());
        }
        figures
    }
}

impl Figures {
    pub fn is_repaired(&self) -> bool {
        self.found == self.hit
            && self.paid_lost == 0
            && [self.missed, self.wrong_balances, self.charged_twice] == [0; 3]
    }

    /// Whether the run could have failed: some players were hit and some were not, and they traded and bought.
    pub fn shows_work(&self) -> bool {
        (1..self.players).contains(&self.hit) && self.trades > 0 && self.orders > 0
    }
}
