//! A bank that neither loses a coin nor makes one, whichever node crashes. `cargo run -p bank` opens it for a moment,
//! and `cargo test -p bank` crashes it at every commit.

use millet::all::*;

/// The key of the bank's one ledger.
pub const LEDGER: u64 = 0;

/// One customer's coins.
#[derive(Grain)]
pub struct Account {
    #[state("coins")]
    coins: Persistent<u64>,
}

#[millet::grain(name = "bank.Account", key = int)]
impl Account {
    /// Returns the new balance. A receipt that comes again gets its first answer, and adds nothing.
    #[once(receipt)]
    async fn deposit(&mut self, ctx: &Ctx<Self>, receipt: String, coins: u64) -> CallResult<u64> {
        self.credit(coins).await?;
        ctx.send::<Ledger>(LEDGER).note(format!("{} deposits {coins} by {receipt}", ctx.key()))?;
        Ok(*self.coins)
    }

    /// Both accounts change and the ledger hears of it, or nothing happens.
    #[transaction]
    async fn pay(&mut self, ctx: &Ctx<Self>, to: u64, coins: u64) -> CallResult<()> {
        *self.coins = self.coins.checked_sub(coins).ok_or("too few coins")?;
        ctx.send::<Ledger>(LEDGER).note(format!("{} pays {coins} to {to}", ctx.key()))?;
        ctx.get::<Account>(to).credit(coins).await
    }

    /// Other grains can call this only within a transaction.
    #[transaction(join)]
    async fn credit(&mut self, coins: u64) -> CallResult<()> {
        *self.coins = self.coins.checked_add(coins).ok_or("too many coins")?;
        Ok(())
    }

    /// The coins in the account. An audit reads them within its transaction.
    #[transaction]
    async fn balance(&self) -> u64 {
        *self.coins
    }
}

/// What has happened in the bank, line by line.
#[derive(Grain)]
pub struct Ledger {
    #[state("lines")]
    lines: Table<u64, String>,
}

#[millet::grain(name = "bank.Ledger", key = int)]
impl Ledger {
    /// Accounts send their lines here. Each arrives exactly once, and no payment waits for it.
    async fn note(&mut self, line: String) {
        self.lines.insert(self.lines.len() as u64, line);
    }

    /// The lines that have arrived, oldest first.
    async fn lines(&self) -> Vec<String> {
        self.lines.iter().map(|(_, line)| line.clone()).collect()
    }

    /// The balances of these accounts at one instant: no payment is seen half done.
    #[transaction]
    async fn audit(&self, ctx: &Ctx<Self>, accounts: Vec<u64>) -> Result<Vec<u64>, PlatformError> {
        let mut balances = Vec::new();
        for account in accounts {
            balances.push(ctx.get::<Account>(account).balance().await?);
        }
        Ok(balances)
    }
}
