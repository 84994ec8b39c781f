//! Grains with everything that the console shows: states, a table, a reminder, sends that are parked, shards, a task
//! and an index.

use std::time::Duration;

use millet::{
    PagedTable,
    prelude::*,
    reminders::Schedule,
    tasks::{StepError, Task, TaskResult, Tasks},
};

/// A leased grain.
pub struct Hero {
    gold: Persistent<u64>,
    motto: Persistent<String>,
    bag: PagedTable<u64, String>,
}

impl Grain for Hero {
    type Service = HeroService;
    fn options() -> GrainOptions {
        GrainOptions::default().message_tries(1).history(Duration::from_secs(86_400))
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { gold: c.state("gold"), motto: c.state("motto"), bag: c.paged_table("bag") }
    }
    millet::states!(gold, motto, bag);
}

#[millet::grain(name = "game.Hero", key = text)]
impl Hero {
    /// Puts `text` into a state, 60 rows, a reminder, and a bill that a hero without gold cannot pay.
    #[outside]
    #[once]
    async fn equip(&mut self, ctx: &Ctx<Self>, text: String) -> Result<(), PlatformError> {
        self.bag.insert_all((0..60).map(|n| (n, text.clone()))).await?;
        let tomorrow = Schedule::after(Duration::from_secs(86_400));
        ctx.reminder("interest").set_in_commit::<hero::Earn>(ctx, hero::EarnArgs { gold: 1 }, tomorrow)?;
        self.motto.clone_from(&text);
        ctx.send::<HeroService>(ctx.key().clone()).pay(7, text)
    }

    #[outside]
    async fn earn(&mut self, _: &Ctx<Self>, gold: u64) -> u64 {
        *self.gold += gold;
        *self.gold
    }

    async fn pay(&mut self, _: &Ctx<Self>, gold: u64, excuse: String) -> Result<(), String> {
        *self.gold = self.gold.checked_sub(gold).ok_or(excuse)?;
        Ok(())
    }

    /// Hits each monster of a range, and monster 0 in between.
    #[outside]
    async fn hunt(&self, ctx: &Ctx<Self>, from: u64, to: u64) {
        for key in (from..to).flat_map(|key| [key, 0, 0]) {
            let _missed = ctx.get::<MonsterService>(key).hit().await;
        }
    }
}

/// A sharded grain without state.
pub struct Monster;

impl Grain for Monster {
    type Service = MonsterService;
    fn options() -> GrainOptions {
        GrainOptions::sharded(48)
    }
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "game.Monster", key = int)]
impl Monster {
    /// Fails for every tenth key.
    async fn hit(&self, ctx: &Ctx<Self>) -> Result<(), String> {
        if ctx.int_key() % 10 == 9 { Err("missed".into()) } else { Ok(()) }
    }
}

/// A grain with a stored task, and an index with more entries than a page has.
#[derive(millet::all::Grain)]
pub struct Quest {
    #[state("goal")]
    #[index(BY_STAGE: (u64, String) = |goal| Vec::from_iter((0..60).map(|n| (n, goal.clone()))), show: String = String::clone)]
    goal: Persistent<String>,
    #[tasks]
    tasks: Tasks,
}

#[millet::grain(name = "game.Quest", key = int)]
impl Quest {
    /// Its last step never gets an answer, so it is paused.
    #[task]
    async fn escort(task: &mut Task, text: String) -> TaskResult<()> {
        let hire = task.step("hire", async |step| step.progress(&text).await);
        hire.undo(async |_, ()| Ok(())).await?;
        // tidy: sleep: a stored sleep of the task.
        task.sleep("rest", Duration::ZERO).await;
        task.step("travel", async |_| Err(StepError::unknown(&text))).tries(1).await
    }

    /// Starts the task, with `text` as its name, its progress and its error. It is also the goal.
    #[outside]
    #[once]
    async fn begin(&mut self, ctx: &Ctx<Self>, text: String) -> Result<(), PlatformError> {
        self.goal.clone_from(&text);
        self.tasks.start(ctx, &text, Self::escort(text.clone())).map(drop)
    }
}
