//! The game, in a good and a bad build: heroes do quests, trade ore, and buy gems with money.

use std::{
    fs::File,
    io::Write,
    path::{Path, PathBuf},
    time::Duration,
};

use millet::{NodeBuilder, prelude::*};
use millet_kit::{
    Goods, Kit, KitError,
    wallet::{Memo, WalletRef, WalletService},
};

use super::books::{GEMS, GOLD, ORDER_GEMS, ORE, REWARD, START_ORE};

/// The payment service: a file in the run's folder, with a line `ORDER KEY` for each request. It charges once for each key.
pub(super) const PAYMENTS: &str = "payments";
const HISTORY: Duration = Duration::from_secs(7 * 24 * 60 * 60);

struct Build {
    reward: u64,
    payments: PathBuf,
}

/// Gives a node the build 1.0, or the bad 1.1, which doubles the reward. `dir` is the node's folder.
pub fn install(node: NodeBuilder, is_bad: bool, dir: &Path) -> NodeBuilder {
    let (name, reward) = if is_bad { ("1.1", 2 * REWARD) } else { ("1.0", REWARD) };
    let build = Build { reward, payments: dir.with_file_name(PAYMENTS) };
    Kit::new().wallets().install(node).build_name(name).resource(build).grain::<Hero>()
}

/// Its key is its user.
pub struct Hero {
    deed_count: Persistent<u64>,
}

impl Grain for Hero {
    type Service = HeroService;
    fn options() -> GrainOptions {
        GrainOptions::sharded(16).history(HISTORY)
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { deed_count: c.state("deeds") }
    }
    millet::states!(deed_count);
}

#[millet::grain(name = "game.Hero", key = text)]
impl Hero {
    /// The welcome gift is as large as a doubled reward, and must stay.
    #[once(id)]
    #[transaction]
    async fn join(&mut self, ctx: &Ctx<Self>, id: u64) -> Result<(), CallError<KitError>> {
        own_wallet(ctx).credit_for([(GOLD, 2 * REWARD)].into(), memo("welcome", id)).await?;
        own_wallet(ctx).credit([(ORE, START_ORE)].into()).await
    }

    /// Returns the gold that it has paid.
    #[once(id)]
    #[transaction]
    async fn quest(&mut self, ctx: &Ctx<Self>, id: u64) -> Result<u64, CallError<KitError>> {
        let reward = ctx.resource::<Build>()?.reward;
        *self.deed_count += 1;
        own_wallet(ctx).credit_for([(GOLD, reward)].into(), memo("quest", id)).await?;
        Ok(reward)
    }

    /// Buys one ore. It changes the same state as a quest, so a search must tell them apart by the method.
    #[once(id)]
    #[transaction]
    async fn trade(
        &mut self,
        ctx: &Ctx<Self>,
        id: u64,
        seller: String,
        price: u64,
    ) -> Result<(), CallError<KitError>> {
        *self.deed_count += 1;
        let buyer = ctx.text_key();
        for (from, to, goods) in [(buyer, &*seller, (GOLD, price)), (&*seller, buyer, (ORE, 1))] {
            ctx.get::<WalletService>(Key::text(from)?)
                .debit_for([goods].into(), memo("trade", id).party(to))
                .await?;
            ctx.get::<WalletService>(Key::text(to)?)
                .credit_for([goods].into(), memo("trade", id).party(from))
                .await?;
        }
        Ok(())
    }

    #[once(order)]
    async fn buy(&mut self, ctx: &Ctx<Self>, order: u64) -> Result<(), CallError<KitError>> {
        charge(ctx, order).await
    }

    /// For a control: each repeat of the order has another effect key.
    async fn buy_without_once(&mut self, ctx: &Ctx<Self>, order: u64) -> Result<(), CallError<KitError>> {
        charge(ctx, order).await
    }

    /// The goods and the debt.
    async fn holdings(&self, ctx: &Ctx<Self>) -> Result<(Goods, Goods), CallError<KitError>> {
        Ok((own_wallet(ctx).balance().await?, own_wallet(ctx).debt().await?))
    }
}

async fn charge(ctx: &Ctx<Hero>, order: u64) -> Result<(), CallError<KitError>> {
    let line = format!("{order} {}\n", ctx.effect_key(0));
    let file = File::options().append(true).open(&ctx.resource::<Build>()?.payments);
    file.and_then(|mut file| file.write_all(line.as_bytes())).expect("the driver has made the file");
    own_wallet(ctx).redeem(order.to_string(), [(GEMS, ORDER_GEMS)].into()).await.map(drop)
}

fn own_wallet(ctx: &Ctx<Hero>) -> WalletRef {
    ctx.get::<WalletService>(ctx.key().clone())
}

fn memo(cause: &str, id: u64) -> Memo {
    Memo::new(cause).note(format!("act {id}"))
}
