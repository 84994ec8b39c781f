//! A bank that neither loses a coin nor makes one, whichever node crashes. `cargo run -p bank` opens it for a moment,
//! and `cargo test -p bank` crashes it at every commit.

use millet::{Table, prelude::*};

/// The key of the bank's one ledger.
pub const LEDGER: u64 = 0;

/// One customer's coins.
pub struct Account {
    coins: Persistent<u64>,
}

impl Grain for Account {
    type Service = AccountService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { coins: c.state("coins") }
    }
    millet::states!(coins);
}

#[millet::grain(name = "bank.Account", key = int)]
impl Account {
    /// Returns the new balance. A receipt that comes again gets its first answer, and adds nothing.
    #[once(receipt)]
    async fn deposit(
        &mut self,
        ctx: &Ctx<Self>,
        receipt: String,
        coins: u64,
    ) -> Result<u64, CallError<String>> {
        self.credit(ctx, coins).await.map_err(CallError::App)?;
        ctx.send::<LedgerService>(LEDGER).note(format!("{} deposits {coins} by {receipt}", ctx.key()))?;
        Ok(*self.coins)
    }

    /// Both accounts change and the ledger hears of it, or nothing happens.
    #[transaction]
    async fn pay(&mut self, ctx: &Ctx<Self>, to: u64, coins: u64) -> Result<(), CallError<String>> {
        *self.coins = self.coins.checked_sub(coins).ok_or(CallError::App("too few coins".to_owned()))?;
        ctx.send::<LedgerService>(LEDGER).note(format!("{} pays {coins} to {to}", ctx.key()))?;
        ctx.get::<AccountService>(to).credit(coins).await
    }

    /// Other grains can call this only within a transaction.
    #[transaction(join)]
    async fn credit(&mut self, _: &Ctx<Self>, coins: u64) -> Result<(), String> {
        *self.coins = self.coins.checked_add(coins).ok_or("too many coins")?;
        Ok(())
    }

    /// The coins in the account. An audit reads them within its transaction.
    #[transaction]
    async fn balance(&self, _: &Ctx<Self>) -> u64 {
        *self.coins
    }
}

/// What has happened in the bank, line by line.
pub struct Ledger {
    lines: Table<u64, String>,
}

impl Grain for Ledger {
    type Service = LedgerService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { lines: c.table("lines") }
    }
    millet::states!(lines);
}

#[millet::grain(name = "bank.Ledger", key = int)]
impl Ledger {
    /// Accounts send their lines here. Each arrives exactly once, and no payment waits for it.
    async fn note(&mut self, _: &Ctx<Self>, line: String) {
        self.lines.insert(self.lines.len() as u64, line);
    }

    /// The lines that have arrived, oldest first.
    async fn lines(&self, _: &Ctx<Self>) -> Vec<String> {
        self.lines.iter().map(|(_, line)| line.clone()).collect()
    }

    /// The balances of these accounts at one instant: no payment is seen half done.
    #[transaction]
    async fn audit(&self, ctx: &Ctx<Self>, accounts: Vec<u64>) -> Result<Vec<u64>, PlatformError> {
        let mut balances = Vec::new();
        for account in accounts {
            balances.push(ctx.get::<AccountService>(account).balance().await?);
        }
        Ok(balances)
    }
}
