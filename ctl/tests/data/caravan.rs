//! The grain of the tests of stored tasks, under an old and a new name, and the record of what its steps have done.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use millet::{all::*, tasks::*};

use super::hero::DAY;

const GO: Signal<()> = Signal::new("go");
/// Users' text that would clear a terminal.
const HOSTILE: &str = "\u{1b}[2J\u{202e}";

/// What has happened outside the cluster on one trip.
#[derive(Default)]
pub(super) struct Trip {
    pub(super) effects: Vec<&'static str>,
    /// Deliveries get no answer.
    pub(super) is_blocked: bool,
}

/// By the trip's number, which no two tests share.
pub(super) fn trips() -> MutexGuard<'static, BTreeMap<u64, Trip>> {
    static TRIPS: Mutex<BTreeMap<u64, Trip>> = Mutex::new(BTreeMap::new());
    TRIPS.lock().expect("no test panics with it")
}

fn effect(trip: u64, name: &'static str) -> Result<(), StepError> {
    let mut trips = trips();
    let trip = trips.entry(trip).or_default();
    if trip.is_blocked && name == "deliver" {
        return Err(StepError::unknown(format!("no answer {HOSTILE}")));
    }
    trip.effects.push(name);
    Ok(())
}

/// Between its two steps it sleeps so long, or else waits for a signal.
async fn travel(task: &mut Task, trip: u64, rest_ms: Option<u64>) -> TaskResult<u64> {
    task.step("load", async move |step| {
        step.progress(&HOSTILE.to_owned()).await?;
        effect(trip, "load")
    })
    .undo(async move |_, ()| effect(trip, "unload"))
    .await?;
    match rest_ms {
        // tidy: sleep: a stored sleep of the task.
        Some(ms) => task.sleep("rest", Duration::from_millis(ms)).await,
        None => task.wait_for(GO, DAY).await.ok_or("no word came")?,
    }
    let deliver = task.step("deliver", async move |_| effect(trip, "deliver"));
    deliver.tries(2).backoff(Duration::from_millis(1)).await?;
    Ok(trip)
}

#[derive(Grain)]
pub struct Caravan {
    #[tasks]
    tasks: Tasks,
    #[state("heard")]
    heard: Persistent<u64>,
}

#[millet::grain(name = "game.Caravan", key = int)]
impl Caravan {
    #[task(then = ended)]
    async fn trip(task: &mut Task, trip: u64, rest_ms: Option<u64>) -> TaskResult<u64> {
        travel(task, trip, rest_ms).await
    }

    #[task]
    async fn chore(task: &mut Task) -> TaskResult<()> {
        // tidy: sleep: a stored sleep of the task.
        task.sleep("rest", DAY).await;
        Ok(())
    }

    async fn start(
        &mut self,
        ctx: &Ctx<Self>,
        name: String,
        trip: u64,
        rest_ms: Option<u64>,
    ) -> CallResult<()> {
        Ok(self.tasks.start(ctx, &name, Self::trip(trip, rest_ms)).map(drop)?)
    }

    /// Starts a task, and is rolled back.
    #[transaction]
    async fn regret(&mut self, ctx: &Ctx<Self>) -> CallResult<()> {
        self.tasks.start(ctx, "regret", Self::chore())?;
        Err("regretted".into())
    }

    /// Starts so many chores for tomorrow, and may cancel them at once.
    async fn plan(&mut self, ctx: &Ctx<Self>, first: u64, count: u64, cancels: bool) -> CallResult<()> {
        for n in first..first + count {
            let id = self.tasks.start(ctx, &format!("chore-{n}"), Self::chore().at(ctx.now() + DAY))?;
            if cancels {
                self.tasks.cancel(ctx, id)?;
            }
        }
        Ok(())
    }

    async fn go(&mut self, ctx: &Ctx<Self>, name: String) -> CallResult<()> {
        Ok(self.tasks.signal(ctx, &name, GO, ())?)
    }
}

impl Caravan {
    async fn ended(&mut self, _: &Ctx<Self>, _: Ended<u64>) {
        *self.heard += 1;
    }
}

#[derive(Grain)]
#[grain(options = GrainOptions::default().renamed_from("game.Caravan"))]
pub struct Convoy {
    #[tasks]
    tasks: Tasks,
    #[state("heard")]
    heard: Persistent<u64>,
}

#[millet::grain(name = "game.Convoy", key = int)]
impl Convoy {
    #[task(then = ended)]
    async fn trip(task: &mut Task, trip: u64, rest_ms: Option<u64>) -> TaskResult<u64> {
        travel(task, trip, rest_ms).await
    }

    async fn go(&mut self, ctx: &Ctx<Self>, name: String) -> CallResult<()> {
        Ok(self.tasks.signal(ctx, &name, GO, ())?)
    }
}

impl Convoy {
    async fn ended(&mut self, _: &Ctx<Self>, _: Ended<u64>) {
        *self.heard += 1;
    }
}
