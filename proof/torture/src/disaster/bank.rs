//! A bank whose every balance follows from how far each teller has come. So any moment of it can be judged exactly.

use millet::{NodeBuilder, all::*};
use millet_workload::Dice;
use serde::{Deserialize, Serialize};

/// Each makes one transfer at a time.
pub(super) const TELLERS: u64 = 8;
/// Few, so that transfers meet.
pub(super) const ACCOUNTS: u64 = 100;
/// What one call of [`Teller`]'s `scribble` writes to the log.
pub(super) const SCRIBBLE_BYTES: u64 = 256 << 10;

/// Gives a node the bank's grains.
pub fn install(node: NodeBuilder) -> NodeBuilder {
    node.grain::<Teller>().grain::<Account>()
}

/// Money that moves between two accounts.
#[derive(Clone, Copy, Serialize, Deserialize, Debug)]
pub struct Transfer {
    pub from: u64,
    pub to: u64,
    pub amount: i64,
}

impl Transfer {
    /// A teller's transfers, in their order.
    pub(super) fn all_of(seed: u64, teller: u64) -> impl Iterator<Item = Self> {
        let mut dice = Dice::new(seed, teller);
        std::iter::repeat_with(move || {
            let from = dice.below(ACCOUNTS);
            let to = (from + 1 + dice.below(ACCOUNTS - 1)) % ACCOUNTS;
            Self { from, to, amount: 1 + dice.below(1_000).cast_signed() }
        })
    }
}

/// Counts its transfers, in the same commit that makes them.
#[derive(Grain)]
pub struct Teller {
    #[state("count")]
    count: Persistent<u64>,
    #[state("notes")]
    notes: Persistent<String>,
}

#[millet::grain(name = "disaster.Teller", key = int)]
impl Teller {
    /// Does nothing for a number that it has had.
    #[transaction]
    async fn transfer(&mut self, ctx: &Ctx<Self>, number: u64, what: Transfer) -> Result<(), PlatformError> {
        if number == *self.count {
            *self.count += 1;
            // In the order of the keys, so that no two transfers wait for each other.
            let mut sides = [(what.from, -what.amount), (what.to, what.amount)];
            sides.sort_unstable();
            for (account, amount) in sides {
                ctx.get::<AccountService>(account).add(amount).await?;
            }
        }
        Ok(())
    }

    /// Fills the log, and not the store.
    async fn scribble(&mut self, seed: u64) {
        let mut dice = Dice::new(seed, 0);
        *self.notes = (0..SCRIBBLE_BYTES / 16).map(|_| format!("{:016x}", dice.roll())).collect();
    }

    async fn count(&self) -> u64 {
        *self.count
    }
}

/// It begins at 0, and may be overdrawn.
#[derive(Grain)]
pub struct Account {
    #[state("balance")]
    balance: Persistent<i64>,
}

#[millet::grain(name = "disaster.Account", key = int)]
impl Account {
    #[transaction(join)]
    async fn add(&mut self, amount: i64) {
        *self.balance += amount;
    }

    async fn balance(&self) -> i64 {
        *self.balance
    }
}
