//! A grain with state, an error of its own, and a method that is safe to repeat.

use std::collections::VecDeque;

use millet::prelude::*;
use serde::{Deserialize, Serialize};

/// What is stored.
#[derive(Default, Serialize, Deserialize)]
struct Ledger {
    coins: u64,
    paid_orders: VecDeque<u64>,
}

/// One customer's coins.
pub struct Account {
    ledger: Persistent<Ledger>,
}

impl Grain for Account {
    type Service = AccountService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { ledger: c.state("ledger") }
    }
    millet::states!(ledger);
}

/// Why an account does not pay.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct TooPoor {
    /// The coins that are missing.
    pub missing: u64,
}

#[millet::grain(name = "guide.Account", key = int)]
impl Account {
    /// Adds coins and returns the new balance.
    #[outside]
    async fn deposit(&mut self, _ctx: &Ctx<Self>, coins: u64) -> u64 {
        self.ledger.coins = self.ledger.coins.saturating_add(coins);
        self.ledger.coins
    }

    /// Returns the balance.
    #[outside]
    async fn balance(&self, _ctx: &Ctx<Self>) -> u64 {
        self.ledger.coins
    }

    /// Pays for an order. A repeat of one of the last 100 orders costs nothing.
    #[idempotent]
    async fn pay(&mut self, _ctx: &Ctx<Self>, order: u64, coins: u64) -> Result<(), TooPoor> {
        if self.ledger.paid_orders.contains(&order) {
            return Ok(());
        }
        if self.ledger.coins < coins {
            return Err(TooPoor { missing: coins - self.ledger.coins });
        }
        self.ledger.coins -= coins;
        self.ledger.paid_orders.push_front(order);
        self.ledger.paid_orders.truncate(100);
        Ok(())
    }
}
