//! The one grain type of these rows, so that their sides differ only in what they call.

use std::sync::atomic::{AtomicBool, Ordering};

use millet::{
    prelude::*,
    topics::{Batch, Start, Topic, TopicCtx},
};

/// One partition, which drops nothing during a run.
pub const EVENTS: Topic<String> = Topic::new("events").partitions(1).keep_bytes(16 << 30);

/// Whether this process hosts accounts as hot grains. Each side has its own process, and sets it before its node starts.
pub static IS_HOT: AtomicBool = AtomicBool::new(false);

/// A number that is saved with every change.
pub struct Account {
    balance: Persistent<u64>,
}

impl Grain for Account {
    type Service = AccountService;

    fn options() -> GrainOptions {
        let options = GrainOptions::default();
        if IS_HOT.load(Ordering::Relaxed) { options.hot() } else { options }
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { balance: c.state("balance") }
    }

    millet::states!(balance);
}

#[millet::grain(name = "bench.Account", key = int)]
impl Account {
    /// A plain save. Adding nothing only reads the balance.
    async fn add(&mut self, _ctx: &Ctx<Self>, amount: u64) -> u64 {
        if amount > 0 {
            *self.balance += amount;
        }
        *self.balance
    }

    /// Moves money to another account.
    #[transaction]
    async fn transfer(&mut self, ctx: &Ctx<Self>, to: u64, amount: u64) -> Result<(), CallError<String>> {
        *self.balance =
            self.balance.checked_sub(amount).ok_or_else(|| CallError::App("too poor".to_owned()))?;
        ctx.get::<AccountService>(to).credit(amount).await
    }

    /// The other half of a transfer.
    #[transaction(join)]
    async fn credit(&mut self, _ctx: &Ctx<Self>, amount: u64) -> Result<(), String> {
        *self.balance = self.balance.checked_add(amount).ok_or("too rich")?;
        Ok(())
    }

    /// Adds 1, and sends the rest of a chain of so many turns to one of the accounts `0..keys`.
    async fn relay(
        &mut self,
        ctx: &Ctx<Self>,
        seed: u64,
        turns: u64,
        keys: u64,
    ) -> Result<(), CallError<String>> {
        *self.balance += 1;
        if turns > 1 {
            let next = next_seed(seed);
            ctx.send::<AccountService>(next % keys).relay(next, turns - 1, keys)?;
        }
        Ok(())
    }

    /// Subscribes to [`EVENTS`], from its first message on.
    async fn follow(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        ctx.topic(&EVENTS).subscribe::<account::OnEvents>(Start::First).await.map_err(|e| e.to_string())
    }

    /// Adds the numbers of the messages.
    async fn on_events(&mut self, _ctx: &Ctx<Self>, batch: Batch<String>) {
        *self.balance += batch.messages.iter().map(|message| number_of(&message.value)).sum::<u64>();
    }
}

/// The next seed of a chain (MINSTD). JavaScript's numbers hold the product exactly.
pub fn next_seed(seed: u64) -> u64 {
    seed * 48_271 % 2_147_483_647
}

/// The number that a message of [`EVENTS`] begins with, or 0.
pub fn number_of(message: &str) -> u64 {
    message.split_once(' ').and_then(|(number, _)| number.parse().ok()).unwrap_or(0)
}
