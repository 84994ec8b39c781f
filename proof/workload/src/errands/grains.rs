//! The grain that runs an errand as a stored task, and the grains in which its steps post.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use millet::{
    all::*,
    tasks::{Ended, Step, StepError, Task, TaskOutcome, TaskResult, Tasks},
};
use millet_oracle::{
    errands::{Diary, Ending, Errand, ErrandRecord, Stride},
    history::Observed,
};
use parking_lot::Mutex;

use crate::Recorder;

/// Few, so that the transactions of steps conflict.
pub(super) const TILLS: u64 = 6;
/// No fault may use up the tries of a step or a message: the oracle would count its errand as lost.
const TRIES: u32 = 1_000;
const BACKOFF: Duration = Duration::from_millis(100);
const NAME: &str = "errand";

/// The system outside the cluster that steps talk to. All nodes share it, and no crash touches it.
#[derive(Clone)]
pub struct Outside {
    recorder: Arc<Recorder>,
    attempted: Arc<Mutex<BTreeSet<Stride>>>,
}

impl Outside {
    /// It writes each attempt into this history.
    pub fn new(recorder: Arc<Recorder>) -> Self {
        Self { recorder, attempted: Arc::default() }
    }

    pub(super) fn record(&self, record: ErrandRecord) {
        self.recorder.observe(Observed::Errand { record });
    }

    pub(super) fn new_number(&self) -> u64 {
        self.recorder.number()
    }
}

/// It has one errand, so no other task's alarm finds that after a crash.
#[derive(Grain)]
#[grain(options = GrainOptions::default().idle_after(Duration::from_secs(2)).message_tries(TRIES))]
pub struct Runner {
    #[tasks]
    tasks: Tasks,
    #[state("diary")]
    diary: Persistent<Diary>,
}

#[millet::grain(name = "proof.Runner", key = int)]
impl Runner {
    #[task(then = ended)]
    async fn walk(task: &mut Task, errand: Errand) -> TaskResult<()> {
        for step in 0..errand.steps {
            let stride = Stride { errand: errand.number, step, is_undo: false };
            task.step(("post", step), move |step| attempt(step, errand, stride))
                .tries(TRIES)
                .backoff(BACKOFF)
                .undo(move |step, ()| attempt(step, errand, Stride { is_undo: true, ..stride }))
                .await?;
            if step == 1 {
                task.sleep("rest", Duration::from_millis(errand.sleep_ms)).await;
            }
        }
        if errand.fails { Err("it gives up".into()) } else { Ok(()) }
    }

    #[outside]
    #[transaction]
    async fn start(&mut self, ctx: &Ctx<Self>, errand: Errand) -> Result<(), String> {
        self.tasks.start(ctx, NAME, Self::walk(errand)).map_err(|error| error.to_string())?;
        self.diary.is_started = true;
        if errand.is_rolled_back { Err("it is rolled back".into()) } else { Ok(()) }
    }

    #[outside]
    async fn cancel(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        self.diary.is_cancelled |= self.tasks.cancel(ctx, NAME).map_err(|error| error.to_string())?;
        Ok(())
    }

    #[outside]
    async fn read(&self) -> Diary {
        (*self.diary).clone()
    }
}

impl Runner {
    async fn ended(&mut self, _ctx: &Ctx<Self>, ended: Ended<()>) {
        self.diary.endings.push(match ended.outcome {
            TaskOutcome::Done(()) => Ending::Done,
            TaskOutcome::Failed(_) => Ending::Failed,
            _ => Ending::Cancelled,
        });
    }
}

async fn attempt(step: Step, errand: Errand, stride: Stride) -> Result<(), StepError> {
    let outside = step.resource::<Outside>()?;
    outside.record(ErrandRecord::Attempted(stride, step.effect_key().to_string()));
    let is_first = outside.attempted.lock().insert(stride);
    step.get::<Till>((errand.number + u64::from(stride.step)) % TILLS).post(stride).await?;
    tokio::time::sleep(Duration::from_millis(errand.work_ms)).await;
    if errand.is_flaky && is_first { Err(StepError::retry("it is flaky")) } else { Ok(()) }
}

/// It keeps each posting, also a repeated one.
#[derive(Grain)]
#[grain(options = GrainOptions::sharded(3))]
pub struct Till {
    #[state("postings")]
    postings: Persistent<Vec<Stride>>,
}

#[millet::grain(name = "proof.Till", key = int)]
impl Till {
    #[transaction]
    async fn post(&mut self, stride: Stride) {
        self.postings.push(stride);
    }

    #[outside]
    async fn read(&self) -> Vec<Stride> {
        self.postings.to_vec()
    }
}
