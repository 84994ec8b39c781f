//! A grain with states, a table and a reminder. docs/operate/data.md quotes it.

use std::{
    cell::Cell,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use millet::{
    PagedTable,
    data::DataCtx,
    prelude::*,
    reminders::Schedule,
    topics::{Batch, Start, Topic, TopicCtx as _},
};

pub const DAY: Duration = Duration::from_secs(24 * 3600);
pub const NEWS: Topic<u64> = Topic::new("news");

/// For all nodes of this process.
pub static HAS_HISTORY: AtomicBool = AtomicBool::new(false);

thread_local! {
    /// For the nodes that this thread builds.
    pub static IS_SHARDED: Cell<bool> = const { Cell::new(false) };
}

pub struct Hero {
    /// Set by `activate`, so that a needless activation brings an erased hero back.
    born: Persistent<bool>,
    gold: Persistent<u64>,
    bag: PagedTable<u64, String>,
}

impl Grain for Hero {
    type Service = HeroService;
    fn options() -> GrainOptions {
        let options = if IS_SHARDED.get() { GrainOptions::sharded(4) } else { GrainOptions::default() };
        if !HAS_HISTORY.load(Ordering::Relaxed) {
            return options.message_tries(1);
        }
        options.history(30 * DAY)
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { born: c.state("born"), gold: c.state("gold"), bag: c.paged_table("bag") }
    }
    millet::states!(born, gold, bag);
    async fn activate(&mut self, _: &Ctx<Self>) -> Result<(), String> {
        *self.born = true;
        Ok(())
    }
}

#[millet::grain(name = "game.Hero", key = int)]
impl Hero {
    /// Returns all gold, and the number of all items.
    async fn earn(&mut self, _ctx: &Ctx<Self>, gold: u64, items: u64) -> Result<(u64, u64), PlatformError> {
        let had = self.bag.len() as u64;
        self.bag.insert_all((had..had + items).map(|n| (n, format!("item {n}\u{85}")))).await?;
        *self.gold += gold;
        Ok((*self.gold, had + items))
    }

    async fn invest(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        let args = hero::EarnArgs { gold: 1, items: 0 };
        ctx.remind::<hero::Earn>("interest", args, Schedule::after(100 * DAY)).await
    }

    async fn play_as_guest(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.expire_after(30 * DAY).await
    }

    async fn register(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.cancel_expiry().await
    }

    async fn delete_account(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.erase().await
    }

    async fn pay(&mut self, _ctx: &Ctx<Self>, gold: u64) -> Result<(), String> {
        *self.gold = self.gold.checked_sub(gold).ok_or("too poor")?;
        Ok(())
    }

    async fn bill(
        &mut self,
        ctx: &Ctx<Self>,
        heroes: Vec<u64>,
        gold: u64,
        seconds: u64,
    ) -> Result<(), PlatformError> {
        let delay = Duration::from_secs(seconds);
        heroes.into_iter().try_for_each(|hero| ctx.send_after::<HeroService>(hero, delay).pay(gold))
    }

    #[once]
    async fn redeem(&mut self, _ctx: &Ctx<Self>, gold: u64) -> u64 {
        *self.gold += gold;
        *self.gold
    }

    /// Each deposit costs one coin, and brings two tomorrow.
    #[transaction]
    async fn deposit(&mut self, ctx: &Ctx<Self>, names: Vec<String>) -> Result<(), CallError<String>> {
        for name in names {
            let args = hero::EarnArgs { gold: 2, items: 0 };
            ctx.reminder(name).set_in_commit::<hero::Earn>(ctx, args, Schedule::after(DAY))?;
            self.pay(ctx, 1).await.map_err(CallError::App)?;
        }
        Ok(())
    }

    async fn waive(&mut self, ctx: &Ctx<Self>, name: String) -> Result<(), PlatformError> {
        ctx.reminder(name).cancel_in_commit(ctx)
    }

    async fn listen(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.topic(&NEWS).subscribe::<hero::Hear>(Start::First).await
    }

    async fn hear(&mut self, _ctx: &Ctx<Self>, news: Batch<u64>) {
        *self.gold += news.messages.len() as u64;
    }

    /// Ignores the refusal.
    #[transaction]
    async fn vanish(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        *self.gold = 0;
        let _refused = ctx.erase().await;
        Ok(())
    }

    async fn count_the_rich(&self, ctx: &Ctx<Self>) -> Result<u64, PlatformError> {
        let mut pages = ctx.stored::<HeroService>().states::<u64>("gold");
        let mut rich = 0;
        while let Some(page) = pages.next_page().await? {
            rich += page.iter().filter(|(_key, gold)| *gold > 1_000).count();
        }
        Ok(rich as u64)
    }
}
