//! Runs a script as a grain's turn, through the public API, and records each step in the history.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::future::{BoxFuture, join_all};
use millet::{
    counters::CounterCtx as _, prelude::*, reminders::Schedule, testing::pass, topics::TopicCtx as _,
};

use crate::{
    entry::Entry,
    grains::{Actor, CAUSE, Callee, Fields, Later, Programs, REQUEST, Running, SharedFields, with_type},
    history::{ActId, End, Error, Turn, TurnId, Value},
    program::{Build, Field, Flow, GRAINS, Script, Step, Via},
    subscriber::NEWS,
    tasks,
};

/// Millet repeats a failing reminder for ever. After so many tries its turn does nothing, so that the run ends.
const REMINDER_TRIES: usize = 2;
const REMINDER_DELAY: Duration = Duration::from_millis(200);
const TIMER_DELAY: Duration = Duration::from_millis(100);
/// More than a program adds.
const ALL_ROWS: usize = 10_000;

/// The fields of a grain that are not stored.
#[derive(Default)]
pub struct Memory {
    /// The [`Flow::Cached`] blocks that have run, by script and position.
    cached: BTreeSet<(usize, usize)>,
    /// References by grain, and by whether they were detached.
    kept: BTreeMap<(usize, bool), Box<dyn Callee>>,
}

/// What a method has of its grain.
pub enum Access<'a> {
    Alone(Fields<'a>, &'a mut Memory),
    Shared(SharedFields<'a>),
}

struct Interpreter<'a, G: Grain> {
    ctx: &'a Ctx<G>,
    access: Access<'a>,
    running: Arc<Running>,
    build: Build,
    turn: TurnId,
    script: usize,
    earlier_runs: usize,
}

/// The argument of a call, and so its receipt. It is the same in every try.
pub fn call_name(script: &Script) -> String {
    format!("script {}", script.id)
}

/// The argument of the message or reminder that this act stores.
pub fn stored_name(act: ActId) -> String {
    format!("<act {act}>")
}

/// The act that has stored a message or reminder, from any text that contains its argument.
pub fn stored_by(text: &str) -> Option<ActId> {
    text.split_once("<act ")?.1.split_once('>')?.0.parse().ok()
}

/// If this turn has ended with [`Via::LaterMs`]: the length of the wait, and the argument of the second turn.
pub fn wait_of<G: Grain>(ctx: &Ctx<G>, turn: TurnId) -> Option<(Duration, String)> {
    let programs = ctx.resource::<Programs>().unwrap();
    let history = programs[ctx.int_key() as usize / GRAINS].history.lock();
    let last = *history.turns[turn].acts.last()?;
    let Step::Invoke(Via::LaterMs(ms), _) = history.acts[last].step else { return None };
    Some((Duration::from_millis(ms), stored_name(last)))
}

pub async fn turn<'a, G: Actor>(
    ctx: &'a Ctx<G>,
    access: Access<'a>,
    name: String,
    has_new_argument: bool,
) -> Result<TurnId, Error> {
    let running = ctx.resource::<Programs>()?[ctx.int_key() as usize / GRAINS].clone();
    let named = |wanted: &str| -> Vec<ActId> {
        ctx.context().iter().filter(|(name, _)| name == wanted).map(|(_, act)| act.parse().unwrap()).collect()
    };
    let served = named(REQUEST);
    let cause = stored_by(&name).or(named(CAUSE).into_iter().max()).expect("a call names its act");
    let (turn, script, earlier_runs, gives_up) = {
        let mut history = running.history.lock();
        let Step::Invoke(via, script) = history.acts[cause].step.clone() else {
            panic!("act {cause} starts no turn")
        };
        let earlier_runs = history.turns.iter().filter(|turn| turn.script.id == script.id).count();
        let gives_up = ctx.reminded().is_some() && history.tries(cause).len() >= REMINDER_TRIES;
        let (at, acts) = (ctx.now(), Vec::new());
        history.turns.push(Turn {
            cause,
            via,
            script: script.clone(),
            at,
            epoch: ctx.epoch(),
            version: access.shared().states[Field::WriteThrough as usize].version(),
            has_new_argument,
            served,
            acts,
            end: End::Cut,
        });
        (history.turns.len() - 1, script, earlier_runs, gives_up)
    };
    let build = *ctx.resource::<Build>()?;
    let mut interpreter = Interpreter { ctx, access, running, build, turn, script: script.id, earlier_runs };
    let (end, answer) = match interpreter.steps(if gives_up { &[] } else { &script.steps }).await {
        Ok(()) => (End::Ok, Ok(turn)),
        Err(CallError::Platform(error)) if !script.method.has_alias() => {
            (End::PlatformError(error.clone()), Err(error.into()))
        }
        Err(_) => (End::OwnError, Err(CallError::App(turn))),
    };
    interpreter.end(end);
    answer
}

impl<G: Actor> Interpreter<'_, G> {
    fn steps<'s>(&'s mut self, steps: &'s [Step]) -> BoxFuture<'s, Result<(), Error>> {
        Box::pin(async move {
            for (position, step) in steps.iter().enumerate() {
                if let Step::Block(flow, steps) = step {
                    self.block(*flow, steps, position).await?;
                    continue;
                }
                let act = self.running.history.lock().begin_act(Some(self.turn), self.build, step.clone());
                let result = self.step(step, act).await;
                self.running.history.lock().acts[act].result = Some(result.clone());
                result?;
            }
            Ok(())
        })
    }

    async fn block(&mut self, flow: Flow, steps: &[Step], position: usize) -> Result<(), Error> {
        match flow {
            Flow::AnyOrder => {
                let (last, first) = steps.split_at(self.earlier_runs % steps.len().max(1));
                self.steps(&[first, last].concat()).await
            }
            Flow::Cached if !self.access.memory().cached.insert((self.script, position)) => Ok(()),
            Flow::Cached => self.steps(steps).await,
            Flow::Twice => self.steps(&[steps, steps].concat()).await,
            Flow::IgnoreError => self.steps(steps).await.or(Ok(())),
            Flow::MapError => self.steps(steps).await.or(Err(CallError::App(self.turn))),
            Flow::Parallel => self.parallel(steps).await,
        }
    }

    async fn parallel(&mut self, calls: &[Step]) -> Result<(), Error> {
        let history = &self.running.history;
        let calls = calls.iter().map(|step| {
            let Step::Invoke(Via::Call, script) = step else { unreachable!("only calls run side by side") };
            let act = history.lock().begin_act(Some(self.turn), self.build, step.clone());
            let callee = self.callee(script.grain);
            async move {
                let result = callee.run(script.method, call_name(script), act).await;
                history.lock().acts[act].result = Some(result.clone().map(Value::AnswerOf));
                result.map(drop)
            }
        });
        let calls = join_all(calls);
        calls.await.into_iter().collect()
    }

    fn callee(&self, grain: usize) -> Box<dyn Callee> {
        let (kind, key) = (self.running.program.grains[grain], self.running.key(grain));
        with_type!(kind, self.build, ty => Box::new(self.ctx.get::<ty::ScriptedService>(key)))
    }

    async fn step(&mut self, step: &Step, act: ActId) -> Result<Value, Error> {
        let (ctx, access) = (self.ctx, &mut self.access);
        match step {
            Step::Add(Field::Table) => _ = access.fields().table.insert(act as u64, Entry::of(act)),
            Step::Add(Field::PagedTable) => {
                _ = access.fields().paged.insert(act as u64, Entry::of(act)).await?
            }
            Step::Add(state) => access.fields().states[*state as usize].push(Entry::of(act)),
            Step::RemoveOldest(field) => return Ok(Value::Entries(remove_oldest(access, *field).await?)),
            Step::Clear(Field::Table) => access.fields().table.clear(),
            Step::Clear(Field::PagedTable) => access.fields().paged.clear().await?,
            Step::Clear(state) => access.fields().states[*state as usize].clear(ctx).await?,
            Step::Save(state) => access.fields().states[*state as usize].save(ctx).await?,
            Step::Read(field) => return Ok(Value::Entries(read(access.shared(), *field).await?)),
            Step::Invoke(via, script) => return self.invoke(*via, script, act).await,
            Step::Task(name, op) => return Ok(tasks::order(access.fields().tasks, ctx, (name, op), act)?),
            Step::Publish => ctx.topic(&NEWS).publish(ctx.key().to_string(), &(self.running.number, act))?,
            Step::SequenceId => {
                return Ok(Value::Id(ctx.id_sequence(&format!("ids {}", self.running.number)).next().await?));
            }
            Step::NewId => return Ok(Value::Id(ctx.new_id().await?)),
            Step::Effect => return Ok(Value::EffectKey(ctx.effect_key(0).to_string())),
            Step::PauseMs(ms) => pass(Duration::from_millis(*ms)).await,
            Step::Deactivate => ctx.deactivate_when_idle(),
            Step::Migrate => _ = ctx.migrate(),
            Step::Fail(runs) | Step::Panic(runs) if self.earlier_runs >= *runs => {}
            Step::Fail(_) => return Err(CallError::App(self.turn)),
            Step::Panic(_) => {
                self.end(End::Panic);
                // Unlike `panic!`, this prints nothing.
                std::panic::resume_unwind(Box::new("the script panics"));
            }
            Step::Block(..) => unreachable!("a block is no act"),
        }
        Ok(Value::Done)
    }

    async fn invoke(&mut self, via: Via, script: &Script, act: ActId) -> Result<Value, Error> {
        let (ctx, build, Script { grain, method, .. }) = (self.ctx, self.build, script);
        let (kind, key) = (self.running.program.grains[*grain], self.running.key(*grain));
        let (now, stored_name) = (ctx.now(), stored_name(act));
        let send = |delay: Option<Duration>| {
            with_type!(kind, build, ty => ty::Scripted::send(ctx, key, delay, *method, stored_name.clone()))?;
            Ok(Value::Due(now + delay.unwrap_or_default()))
        };
        match via {
            Via::Call => {
                let callee = self.callee(*grain);
                callee.run(*method, call_name(script), act).await.map(Value::AnswerOf)
            }
            Via::DetachedCall | Via::KeptCall => {
                let (fresh, is_detached) = (self.callee(*grain), via == Via::DetachedCall);
                let kept = self.access.memory().kept.entry((*grain, is_detached));
                let callee = kept.or_insert_with(|| if is_detached { fresh.detach() } else { fresh });
                callee.run(*method, call_name(script), act).await.map(Value::AnswerOf)
            }
            Via::Job => unreachable!("grains start no jobs"),
            Via::Send => send(None),
            Via::SendAfterMs(ms) => send(Some(Duration::from_millis(ms))),
            Via::Reminder { in_commit, repeat_on_error } => {
                let when = Schedule::after(REMINDER_DELAY);
                let when = if repeat_on_error { when.repeat_on_error() } else { when };
                let later = if in_commit { Later::ReminderInCommit(when) } else { Later::Reminder(when) };
                G::call_later(ctx, later, *method, stored_name).await?;
                Ok(Value::Due(now + REMINDER_DELAY))
            }
            // The method begins the wait when the script has ended.
            Via::LaterMs(ms) => Ok(Value::Due(now + Duration::from_millis(ms))),
            Via::Timer => {
                G::call_later(ctx, Later::Timer(TIMER_DELAY), *method, stored_name).await?;
                Ok(Value::Due(now + TIMER_DELAY))
            }
        }
    }

    fn end(&self, end: End) {
        self.running.history.lock().turns[self.turn].end = end;
    }
}

impl<'a> Access<'a> {
    fn shared(&self) -> SharedFields<'_> {
        match self {
            Self::Alone(Fields { states: [through, behind, manual], table, paged, .. }, _) => {
                SharedFields { states: [through, behind, manual], table, paged }
            }
            Self::Shared(fields) => *fields,
        }
    }

    fn fields(&mut self) -> &mut Fields<'a> {
        let Self::Alone(fields, _) = self else { unreachable!("a reader's script changes nothing") };
        fields
    }

    fn memory(&mut self) -> &mut Memory {
        let Self::Alone(_, memory) = self else { unreachable!("a reader's script remembers nothing") };
        memory
    }
}

async fn read(fields: SharedFields<'_>, field: Field) -> Result<Vec<ActId>, PlatformError> {
    Ok(match field {
        Field::Table => fields.table.iter().map(|(_, entry)| entry.act()).collect(),
        Field::PagedTable => {
            fields.paged.range(.., ALL_ROWS).await?.into_iter().map(|(_, entry)| entry.act()).collect()
        }
        state => fields.states[state as usize].iter().map(Entry::act).collect(),
    })
}

async fn remove_oldest(access: &mut Access<'_>, field: Field) -> Result<Vec<ActId>, PlatformError> {
    let Some(&oldest) = read(access.shared(), field).await?.first() else { return Ok(Vec::new()) };
    let fields = access.fields();
    match field {
        Field::Table => _ = fields.table.remove(&(oldest as u64)),
        Field::PagedTable => _ = fields.paged.remove(&(oldest as u64)).await?,
        state => _ = fields.states[state as usize].remove(0),
    }
    Ok(vec![oldest])
}
