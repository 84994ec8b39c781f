//! A grain with states, a table and a reminder. docs/operate/data.md quotes it.

use std::{cell::Cell, time::Duration};

use millet::{PagedTable, data::DataCtx, prelude::*, reminders::Schedule};

pub const DAY: Duration = Duration::from_secs(24 * 3600);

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
        if IS_SHARDED.get() { GrainOptions::sharded(4) } else { GrainOptions::default() }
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

    async fn count_the_rich(&self, ctx: &Ctx<Self>) -> Result<u64, PlatformError> {
        let mut pages = ctx.stored::<HeroService>().states::<u64>("gold");
        let mut rich = 0;
        while let Some(page) = pages.next_page().await? {
            rich += page.iter().filter(|(_key, gold)| *gold > 1_000).count();
        }
        Ok(rich as u64)
    }
}
