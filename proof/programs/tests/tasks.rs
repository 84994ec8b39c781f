//! Runs a plan as a stored task, and a turn's orders for tasks, through the public API. The history records both.

use std::{
    sync::{Arc, OnceLock},
    time::{Duration, SystemTime},
};

use millet::{
    ErrorKind,
    prelude::*,
    tasks::{Ended, Signal, Step, StepError, Task, TaskOutcome, TaskResult, Tasks},
    testing::pass,
};

use crate::{
    grains::{Actor, Programs, Running, with_type},
    history::{ActId, Value},
    plan::{
        Accepted, Deed, Ending, Note, PUT_OFF_MS, Plan, Reversal, Stage, Stride, TaskEvent, TaskOp, WAIT_MS,
    },
    program::{Build, GRAINS},
};

/// The signal that each wait of a task has got.
pub type Signals = Vec<Option<ActId>>;

/// Its value is the act that has sent it.
const SIGNAL: Signal<ActId> = Signal::new("signal");
/// No fault of a program uses them up.
const TRIES: u32 = 100;
const BACKOFF: Duration = Duration::from_millis(50);
/// An attempt goes on so long after its transaction, so that cancels and deploys meet it.
const LINGER: Duration = Duration::from_millis(40);

/// The arguments of a task.
#[derive(Clone, serde::Serialize, serde::Deserialize)]
pub struct Errand {
    pub program: usize,
    pub start: ActId,
    pub stages: Vec<Stage>,
}

/// A refusal is a value, so that the turn goes on.
pub fn order<G: Actor>(
    tasks: &mut Tasks,
    ctx: &Ctx<G>,
    (name, op): (&str, &TaskOp),
    act: ActId,
) -> Result<Value, PlatformError> {
    let target = tasks.status(name).filter(|status| !status.state.has_ended()).map(|status| status.id);
    let ahead = |ms| Accepted { started: None, target, at: ctx.now() + Duration::from_millis(ms) };
    let accepted = match op {
        TaskOp::Start(plan) | TaskOp::Replace(plan) => {
            let (accepted, Plan { stages, .. }) = (ahead(plan.after_ms), plan.clone());
            let errand = Errand { program: ctx.int_key() as usize / GRAINS, start: act, stages };
            let task = G::new_task(errand).at(accepted.at);
            let id = match op {
                TaskOp::Start(_) => tasks.start(ctx, name, task),
                _ => tasks.replace(ctx, name, task),
            };
            id.map(|id| Some(Accepted { started: Some(id), ..accepted }))
        }
        TaskOp::Cancel => tasks.cancel(ctx, name).map(|is_in_time| is_in_time.then(|| ahead(0))),
        TaskOp::Signal => tasks.signal(ctx, name, SIGNAL, act).map(|()| Some(ahead(0))),
        TaskOp::PutOff => {
            let accepted = ahead(PUT_OFF_MS);
            tasks.put_off(ctx, name, accepted.at).map(|is_in_time| is_in_time.then_some(accepted))
        }
    };
    match accepted {
        Ok(accepted) => Ok(accepted.map_or(Value::TooLate, Value::Accepted)),
        Err(error) if matches!(error.kind(), ErrorKind::BadArgument { .. }) => Ok(Value::Refused),
        Err(error) => Err(error),
    }
}

/// The function of every task.
pub async fn follow(task: &mut Task, Errand { program, start, stages }: Errand) -> TaskResult<Signals> {
    let mut signals = Vec::new();
    for (position, stage) in stages.into_iter().enumerate() {
        let stride = Stride { start, position, is_undo: false };
        match stage {
            Stage::Post { .. } | Stage::Refused { .. } => post(task, program, stride, stage).await?,
            Stage::SleepMs(ms) => task.sleep(("sleep", position), Duration::from_millis(ms)).await,
            Stage::Wait => {
                signals.push(task.wait_for_next(SIGNAL, position, Duration::from_millis(WAIT_MS)).await)
            }
            Stage::GiveUp => return Err("it gives up".into()),
        }
    }
    Ok(signals)
}

/// The turn of every timed method.
pub fn ring<G: Grain>(ctx: &Ctx<G>, start: ActId) -> Note {
    let running = &ctx.resource::<Programs>().unwrap()[ctx.int_key() as usize / GRAINS];
    record(running, Stride { start, position: 0, is_undo: false }, Deed::Ring, ctx.now());
    Note::Rang(start)
}

pub fn ended(Ended { id, outcome, .. }: Ended<Signals>) -> Note {
    let ending = match outcome {
        TaskOutcome::Done(signals) => Ending::Done(signals),
        TaskOutcome::Failed(_) => Ending::Failed,
        TaskOutcome::Cancelled => Ending::Cancelled,
        TaskOutcome::Replaced => Ending::Replaced,
        other => unreachable!("the model does not know {other:?}"),
    };
    Note::Ended(id, ending)
}

async fn post(task: &mut Task, program: usize, stride: Stride, stage: Stage) -> TaskResult<()> {
    // Only a step reaches the node's resources, so it leaves them here.
    let attempted = OnceLock::new();
    let code = |step: Step| {
        attempted.get_or_init(|| (running(&step, program), step.now()));
        attempt(step, program, stride, stage)
    };
    let step = task.step(("post", stride.position), code).tries(TRIES).backoff(BACKOFF);
    let end = match stage {
        Stage::Post { reversal: Reversal::Undo, .. } => {
            step.undo(move |step, ()| attempt(step, program, Stride { is_undo: true, ..stride }, stage)).await
        }
        Stage::Post { reversal: Reversal::NoReturn, .. } => step.no_return().await,
        _ => step.await,
    };
    attempted.get().inspect(|(running, at)| record(running, stride, Deed::Pass, *at));
    end
}

async fn attempt(step: Step, program: usize, stride: Stride, stage: Stage) -> Result<(), StepError> {
    let (running, build) = (running(&step, program), *step.resource::<Build>()?);
    let earlier = running.history.lock().task_events.iter().filter(|event| event.stride == stride).count();
    record(&running, stride, Deed::Attempt(step.effect_key().to_string()), step.now());
    let (grain, failures, is_refused) = match stage {
        Stage::Post { grain, failures, .. } => (grain, failures, false),
        Stage::Refused { grain } => (grain, 0, true),
        Stage::SleepMs(_) | Stage::Wait | Stage::GiveUp => unreachable!("this is no step"),
    };
    with_type!(running.program.grains[grain], build, ty => {
        step.get::<ty::ScriptedService>(running.key(grain)).post(stride, is_refused).await?;
    });
    pass(LINGER).await;
    match failures.saturating_sub(earlier) {
        0 => Ok(()),
        1 => Err(StepError::retry("the plan says so")),
        _ => Err(StepError::unknown("the plan says so")),
    }
}

fn running(step: &Step, program: usize) -> Arc<Running> {
    step.resource::<Programs>().unwrap()[program].clone()
}

fn record(running: &Running, stride: Stride, deed: Deed, at: SystemTime) {
    let mut history = running.history.lock();
    let next_act = history.acts.len();
    history.task_events.push(TaskEvent { stride, deed, at, next_act });
}
