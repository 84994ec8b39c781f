//! Play money. A payment and a refund each move coins between a wallet and the till in one transaction.

use millet::all::*;

/// The key of the one till.
pub const TILL: u64 = 0;
/// The coins that a top-up adds.
pub const TOP_UP: u64 = 10;

/// One user's coins.
#[derive(Grain)]
pub struct Wallet {
    #[state("coins")]
    coins: Persistent<u64>,
}

#[millet::grain(name = "assistant.Wallet", key = int)]
impl Wallet {
    /// Moves coins to the till.
    #[transaction]
    async fn pay(&mut self, ctx: &Ctx<Self>, price: u64) -> CallResult<()> {
        *self.coins = self.coins.checked_sub(price).ok_or("too few coins")?;
        ctx.get::<Till>(TILL).put(price).await
    }

    /// Moves coins back from the till.
    #[transaction]
    async fn refund(&mut self, ctx: &Ctx<Self>, price: u64) -> CallResult<()> {
        *self.coins = self.coins.checked_add(price).ok_or("too many coins")?;
        ctx.get::<Till>(TILL).take(price).await
    }

    /// Adds coins for free, where a real program would sell them.
    #[once]
    #[outside]
    async fn top_up(&mut self) -> CallResult<()> {
        *self.coins = self.coins.checked_add(TOP_UP).ok_or("too many coins")?;
        Ok(())
    }

    /// The coins in the wallet.
    #[outside]
    async fn balance(&self) -> u64 {
        *self.coins
    }
}

/// What the assistant has earned.
#[derive(Grain)]
pub struct Till {
    #[state("coins")]
    coins: Persistent<u64>,
}

#[millet::grain(name = "assistant.Till", key = int)]
impl Till {
    /// Adds a payment.
    #[transaction(join)]
    async fn put(&mut self, coins: u64) -> CallResult<()> {
        *self.coins = self.coins.checked_add(coins).ok_or("the till is full")?;
        Ok(())
    }

    /// Takes out a refund.
    #[transaction(join)]
    async fn take(&mut self, coins: u64) -> CallResult<()> {
        *self.coins = self.coins.checked_sub(coins).ok_or("the till has too few coins")?;
        Ok(())
    }

    /// The coins in the till.
    async fn balance(&self) -> u64 {
        *self.coins
    }
}
