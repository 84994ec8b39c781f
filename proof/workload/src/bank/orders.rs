//! Draws what a caller asks for next. Pure.

use millet_oracle::bank::{Leg, Order, Via};

use super::{Bank, accounts::is_hot, book::SUBSCRIBER};
use crate::Dice;

/// The most accounts that an audit reads.
const AUDITED: u64 = Bank::BUSY_ACCOUNTS;
/// Long enough for a fault to begin before a timed send is due.
pub(super) const DELAY_MS: u64 = 3_000;
/// Enough for every worker to have one, mostly.
const STEADY_ACCOUNTS: usize = 6;
/// The accounts at which the orders of a rush meet: two of each type.
const SHOPS: u64 = 6;

pub(super) struct Orders {
    pub(super) dice: Dice,
    pub(super) accounts: u64,
}

impl Orders {
    /// Orders to make at once. They have no numbers yet.
    pub(super) fn draw(&mut self, now_ms: u64) -> Vec<Order> {
        let accounts = self.distinct_accounts();
        let (a, b, c) = (accounts[0], accounts[1], accounts[2]);
        let trees = match self.dice.below(100) {
            0..30 => vec![self.transfer(a, b, c, now_ms), self.transfer(b, a, c, now_ms)],
            30..50 => vec![self.transfer(a, b, c, now_ms), vec![read(b, 0, Via::Call)]],
            50..60 => vec![self.audit(&accounts)],
            60..85 => vec![self.sends(a, b, c, now_ms)],
            _ => self.burst(&accounts),
        };
        trees.into_iter().map(|legs| self.order(legs)).collect()
    }

    /// Orders that all meet at one shop. Most are plain purchases, because the queue empties while others hold the shop.
    pub(super) fn rush(&mut self, now_ms: u64) -> Vec<Order> {
        let shop = self.dice.below(SHOPS);
        let other = (shop + 1 + self.dice.below(SHOPS - 1)) % SHOPS;
        let [first, buyers @ ..] = [(); 6].map(|()| SHOPS + self.dice.below(self.accounts - SHOPS));
        let mut trees = Vec::from(buyers.map(|buyer| self.purchase(&[buyer], shop)));
        // Two purchases make the shop send to one receiver, so merged commits must keep the order of sends.
        trees[..2].iter_mut().for_each(|legs| self.pay(legs, read(SHOPS + shop, 1, Via::Send)));
        trees.push(match self.dice.below(5) {
            0 => self.transfer(first, shop, other, now_ms),
            1 => self.transfer(shop, other, first, now_ms),
            2 => self.purchase(&[first, other], shop),
            3 => self.purchase(&[first, shop], shop),
            _ => vec![read(other, 0, Via::Transaction), read(shop, 0, Via::Transaction)],
        });
        trees.push(vec![read(shop, 0, Via::Transaction)]);
        trees.push(vec![read(shop, 0, Via::Call)]);
        let legs = vec![Leg { amount: Some(0), ..read(shop, 0, Via::Call) }];
        let change = Order { legs, is_once: self.dice.percent(70), ..Order::default() };
        trees.into_iter().map(|legs| self.order(legs)).chain([change]).collect()
    }

    /// The first of these accounts reads the others, and pays the shop.
    fn purchase(&mut self, accounts: &[u64], shop: u64) -> Vec<Leg> {
        let mut legs = accounts.iter().map(|account| read(*account, 0, Via::Transaction)).collect();
        self.pay(&mut legs, read(shop, 0, Via::Transaction));
        legs
    }

    /// A change of each of the last hot accounts. Transactions seldom hold these, so they run on while their store is away.
    pub(super) fn hot_changes(&self) -> Vec<Order> {
        let accounts = (0..self.accounts).rev().filter(|account| is_hot(*account)).take(STEADY_ACCOUNTS);
        let change = |account| Leg { amount: Some(0), ..read(account, 0, Via::Call) };
        accounts.map(|account| Order { legs: vec![change(account)], ..Order::default() }).collect()
    }

    fn order(&mut self, legs: Vec<Leg>) -> Order {
        let is_once = legs[0].amount.is_some() && self.dice.percent(25);
        let ignores_errors = legs[0].via == Via::Transaction && self.dice.percent(20);
        Order { number: 0, legs, is_once, ignores_errors, is_hasty: self.dice.percent(5) }
    }

    /// Those that are not busy get few calls, so only its own wake or a sweep delivers a message to them.
    fn distinct_accounts(&mut self) -> Vec<u64> {
        let (mut accounts, busy_percent) = (Vec::new(), if self.dice.percent(40) { 90 } else { 10 });
        while accounts.len() < AUDITED as usize {
            let among = if self.dice.percent(busy_percent) { Bank::BUSY_ACCOUNTS } else { self.accounts };
            let account = self.dice.below(among);
            if !accounts.contains(&account) {
                accounts.push(account);
            }
        }
        accounts
    }

    /// A transaction in which `a` pays `b`. Some have a third leg, and some are refused.
    fn transfer(&mut self, a: u64, b: u64, c: u64, now_ms: u64) -> Vec<Leg> {
        let (mut legs, either) = (vec![read(a, 0, Via::Transaction)], self.dice.below(2) as usize);
        self.pay(&mut legs, read(b, 0, Via::Transaction));
        match self.dice.below(10) {
            0 | 1 => self.pay(&mut legs, read(c, 1, Via::Transaction)),
            2 => self.pay(&mut legs, read(b, 0, Via::Transaction)),
            3 | 4 => legs.push(read(c, either, Via::Transaction)),
            5..=7 => self.send(&mut legs, either, c, a, now_ms),
            _ => {}
        }
        legs[self.dice.below(2) as usize].refuses = self.dice.percent(10);
        legs
    }

    /// A transaction that only reads, as a tree with three children a leg.
    fn audit(&mut self, accounts: &[u64]) -> Vec<Leg> {
        let audited = accounts.iter().take(3 + self.dice.below(AUDITED - 2) as usize).enumerate();
        audited.map(|(leg, account)| read(*account, leg.saturating_sub(1) / 3, Via::Transaction)).collect()
    }

    /// A plain turn with several messages.
    fn sends(&mut self, a: u64, b: u64, c: u64, now_ms: u64) -> Vec<Leg> {
        let mut legs = vec![read(a, 0, Via::Call)];
        (0..=self.dice.below(3)).for_each(|_| self.send(&mut legs, 0, b, c, now_ms));
        legs
    }

    /// Adds a message. If that begins a transaction, its receiver pays `onward`.
    fn send(&mut self, legs: &mut Vec<Leg>, parent: usize, to: u64, onward: u64, now_ms: u64) {
        let leg = match self.dice.below(10) {
            0 | 1 => {
                read(self.dice.below(self.accounts), parent, Via::SendAt(now_ms + self.dice.below(DELAY_MS)))
            }
            2 | 3 => read(SUBSCRIBER, parent, Via::Topic),
            4 => read(to, parent, Via::SendTransaction),
            roll => Leg { refuses: roll == 5, ..read(to, parent, Via::Send) },
        };
        self.pay(legs, leg);
        if leg.via == Via::SendTransaction {
            let parent = legs.len() - 1;
            self.pay(legs, read(onward, parent, Via::Transaction));
        }
    }

    /// Turns of a hot account that share commits, and one output of each kind that can show their changes.
    /// The witness is not hot, so plain calls form no circle.
    fn burst(&mut self, accounts: &[u64]) -> Vec<Vec<Leg>> {
        let hot = accounts.iter().copied().find(|account| is_hot(*account)).unwrap_or(2);
        let witness = accounts.iter().copied().find(|account| !is_hot(*account)).unwrap_or(0);
        let mut trees = vec![vec![read(hot, 0, Via::Call)]; 5];
        trees[..3].iter_mut().for_each(|legs| self.pay(legs, read(witness, 0, Via::Send)));
        let via = if self.dice.percent(50) { Via::Call } else { Via::Tell };
        trees[4].push(Leg { amount: Some(0), ..read(witness, 0, via) });
        trees
    }

    /// Adds a leg that gets money from its parent.
    fn pay(&mut self, legs: &mut Vec<Leg>, leg: Leg) {
        let amount = 1 + self.dice.below(1_000).cast_signed();
        *legs[leg.parent].amount.get_or_insert(0) -= amount;
        legs.push(Leg { amount: Some(amount), ..leg });
    }
}

fn read(account: u64, parent: usize, via: Via) -> Leg {
    Leg { account, amount: None, parent, via, refuses: false }
}
