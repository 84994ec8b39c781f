//! A stored task. An entry for a tournament takes a seat, pays a fee, and waits for a judge's approval. If a step is
//! declined or the time runs out, the steps before it are compensated.

use std::time::Duration;

use millet::{all::*, stream::Page, tasks::*};

/// The time that a judge has.
pub const DAY: Duration = Duration::from_secs(24 * 60 * 60);

const APPROVAL: Signal<bool> = Signal::new("approval");

/// A player.
#[derive(Grain)]
pub struct Entrant {
    #[tasks]
    tasks: Tasks,
    #[state("news")]
    news: Persistent<Vec<String>>,
}

#[millet::grain(name = "guide.Entrant", key = int)]
impl Entrant {
    #[task(then = entered)]
    async fn enter(task: &mut Task, player: u64, cup: u64, fee: u64) -> TaskResult<()> {
        task.step("seat", async |step| Ok(step.get::<Cup>(cup).reserve().await?))
            .undo(async move |step, ()| Ok(step.get::<Cup>(cup).add_seats(1).await?))
            .await?;
        task.step("fee", async |step| Ok(step.get::<Purse>(player).charge(fee).await?))
            .undo(async move |step, ()| Ok(step.get::<Purse>(player).credit(fee).await?))
            .await?;
        match task.wait_for(APPROVAL, DAY).await {
            Some(true) => Ok(()),
            Some(false) => Err("rejected".into()),
            None => Err("no judge came".into()),
        }
    }

    /// Applies for a tournament.
    #[once]
    async fn apply(&mut self, ctx: &Ctx<Self>, cup: u64, fee: u64) -> Result<TaskId, PlatformError> {
        self.tasks.start(ctx, "entry", Self::enter(ctx.int_key(), cup, fee))
    }

    /// A judge's decision. Open it only to a back office.
    async fn decide(&mut self, ctx: &Ctx<Self>, entry: TaskId, yes: bool) -> Result<(), PlatformError> {
        self.tasks.signal(ctx, entry, APPROVAL, yes)
    }

    /// Takes the application back, unless it has ended.
    async fn withdraw(&mut self, ctx: &Ctx<Self>) -> Result<bool, PlatformError> {
        self.tasks.cancel(ctx, "entry")
    }

    /// Each change of the entry, and at last its outcome.
    #[stream]
    async fn follow(&self, seen: u64) -> Page<TaskStatus, entrant::FollowArgs> {
        self.tasks.follow("entry", seen, |seen| entrant::FollowArgs { seen })
    }

    #[task(timed)]
    async fn went_silent(&mut self) {
        self.news.push("offline".into());
    }

    /// The player counts as offline a minute after the last of these.
    async fn heartbeat(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        let until = ctx.now() + Duration::from_secs(60);
        if !self.tasks.put_off(ctx, "silence", until)? {
            self.tasks.start(ctx, "silence", Self::went_silent().at(until))?;
        }
        Ok(())
    }

    /// What has happened to the player.
    async fn news(&self) -> Vec<String> {
        self.news.clone()
    }
}

impl Entrant {
    async fn entered(&mut self, _: &Ctx<Self>, ended: Ended<()>) {
        self.news.push(format!("{:?}", ended.outcome));
    }
}

/// A tournament.
#[derive(Grain)]
pub struct Cup {
    #[state("seats")]
    seats: Persistent<u64>,
}

#[millet::grain(name = "guide.Cup", key = int)]
impl Cup {
    /// Takes a seat if one is free.
    #[transaction]
    async fn reserve(&mut self) -> CallResult<()> {
        *self.seats = self.seats.checked_sub(1).ok_or("no free seat")?;
        Ok(())
    }

    /// Adds free seats.
    #[transaction]
    async fn add_seats(&mut self, count: u64) -> CallResult<()> {
        *self.seats = self.seats.checked_add(count).ok_or("too many seats")?;
        Ok(())
    }

    /// The seats that no entry has.
    async fn free_seats(&self) -> u64 {
        *self.seats
    }
}

/// One player's coins.
#[derive(Grain)]
pub struct Purse {
    #[state("coins")]
    coins: Persistent<u64>,
}

#[millet::grain(name = "guide.Purse", key = int)]
impl Purse {
    /// Takes the fee if there are enough coins.
    #[transaction]
    async fn charge(&mut self, fee: u64) -> CallResult<()> {
        *self.coins = self.coins.checked_sub(fee).ok_or("too few coins")?;
        Ok(())
    }

    /// Adds coins.
    #[transaction]
    async fn credit(&mut self, coins: u64) -> CallResult<()> {
        *self.coins = self.coins.checked_add(coins).ok_or("too many coins")?;
        Ok(())
    }

    /// The coins in the purse.
    async fn balance(&self) -> u64 {
        *self.coins
    }
}
