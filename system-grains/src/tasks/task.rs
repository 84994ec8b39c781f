//! What a task's function works with: steps, sleeps and waits. Each returns its stored end, or gets one and stores it.
//!
//! The generic methods only turn values into JSON and back.

use std::{
    any::TypeId,
    collections::BTreeSet,
    fmt,
    marker::PhantomData,
    sync::Arc,
    time::{Duration, SystemTime},
};

use millet_core::{BoxFuture, GrainId, RequestId, sabotage};
use millet_runtime::RowValue;
use tokio::sync::oneshot;

use super::{
    attempts::Policy,
    entry::{Awaited, Entry, Journal, Role, Standing, Stop},
    error::{StepError, TaskError, TaskResult},
    hang::Whereabouts,
    link::Link,
    names::{Signal, StepName, TaskId, check_name},
    rows::{Part, StepEnd},
    step::{Code, Step, Trial, Tried, to_json},
};

/// The steps, sleeps and waits of one task. Each resumption replays them all.
const STEPS: usize = 1000;
/// With these pauses, ten tries take about three minutes.
const DEFAULTS: Terms = Terms {
    tries: 10,
    first_pause: Duration::from_millis(500),
    limit: Duration::from_secs(300),
    no_return: false,
};

/// Makes a compensation from its step's result. The error says why that cannot be read.
type Undo = Box<dyn FnOnce(&str) -> Result<Code<'static>, String> + Send>;

/// The first parameter of a `#[task]` function.
///
/// The function runs again from the top whenever the task resumes. So all that has an effect, or may differ between two
/// runs, belongs into a step. When the task has to wait or is cancelled, the function is dropped where it stands.
pub struct Task {
    pub(super) link: Link,
    pub(super) journal: Journal,
    pub(super) standing: Standing,
    pub(super) whereabouts: Arc<Whereabouts>,
    /// The names that this run has met.
    names: BTreeSet<String>,
    /// Of the steps that have succeeded, in their order.
    pub(super) undos: Vec<(String, Terms, Code<'static>)>,
    /// Asks the run to drop the function.
    stop: Option<oneshot::Sender<Stop>>,
}

#[derive(Clone, Copy)]
pub(super) struct Terms {
    tries: u32,
    first_pause: Duration,
    limit: Duration,
    no_return: bool,
}

/// A step that runs when it is awaited.
#[must_use = "a step runs only when it is awaited"]
pub struct NewStep<'a, T> {
    any: AnyStep<'a>,
    result: PhantomData<fn() -> T>,
}

struct AnyStep<'a> {
    task: &'a mut Task,
    name: String,
    terms: Terms,
    code: Code<'a>,
    undo: Option<Undo>,
    /// Its result is `()`, so the function can go on without running it.
    is_unit: bool,
}

impl Task {
    pub(super) fn new(link: Link, journal: Journal, standing: Standing, stop: oneshot::Sender<Stop>) -> Self {
        let whereabouts = Arc::new(Whereabouts::default());
        whereabouts.note_behind(!journal.ahead.is_empty());
        Self {
            link,
            journal,
            standing,
            whereabouts,
            names: BTreeSet::new(),
            undos: Vec::new(),
            stop: Some(stop),
        }
    }

    /// The task's grain.
    pub fn grain(&self) -> &GrainId {
        self.link.beside.grain()
    }

    /// This start of the task.
    pub fn id(&self) -> TaskId {
        self.link.id
    }

    /// Runs `code` until it succeeds, and stores its result under `name`. A stored step never runs again.
    pub fn step<'a, T: RowValue, F>(
        &'a mut self,
        name: impl Into<StepName>,
        code: impl FnOnce(Step) -> F + Send + 'a,
    ) -> NewStep<'a, T>
    where
        F: Future<Output = Result<T, StepError>> + Send + 'a,
    {
        let code: Code<'a> = Box::new(|step| Box::pin(async { Ok(to_json(&code(step).await?)) }));
        NewStep {
            any: AnyStep {
                task: self,
                name: name.into().0,
                terms: DEFAULTS,
                code,
                undo: None,
                is_unit: TypeId::of::<T>() == TypeId::of::<()>(),
            },
            result: PhantomData,
        }
    }

    /// Waits so long, counted from the first time that the task comes here. It needs no activation meanwhile.
    pub async fn sleep(&mut self, name: impl Into<StepName>, time: Duration) {
        let until_ms = self.link.beside.now_ms().saturating_add(millis(time));
        self.wait(name.into().0, None, until_ms).await;
    }

    /// As [`sleep`](Self::sleep), until a time of the nodes' wall clocks.
    pub async fn sleep_until(&mut self, name: impl Into<StepName>, time: SystemTime) {
        self.wait(name.into().0, None, epoch_ms(time)).await;
    }

    /// Waits for a signal, which may have come earlier. `None` if it has not come `within` this time.
    pub async fn wait_for<T: RowValue>(&mut self, signal: Signal<T>, within: Duration) -> Option<T> {
        self.signal(signal.name.into(), signal, within).await
    }

    /// As [`wait_for`](Self::wait_for), in a loop. Each `key` gets the next signal, in the order in which they came.
    pub async fn wait_for_next<T: RowValue>(
        &mut self,
        signal: Signal<T>,
        key: impl fmt::Display,
        within: Duration,
    ) -> Option<T> {
        self.signal(StepName::from((signal.name, key)).0, signal, within).await
    }

    async fn signal<T: RowValue>(&mut self, name: String, signal: Signal<T>, within: Duration) -> Option<T> {
        let until_ms = self.link.beside.now_ms().saturating_add(millis(within));
        let awaited = Awaited { name: signal.name, check: |json| from_json::<T>(json).map(drop) };
        let json = self.wait(name.clone(), Some(awaited), until_ms).await?;
        Some(self.read(&name, &json).await)
    }

    async fn read<T: RowValue>(&mut self, name: &str, json: &str) -> T {
        match from_json(json) {
            Ok(value) => value,
            Err(why) => self.stop(unreadable(name, &why)).await,
        }
    }

    /// Never returns: the run drops the function.
    async fn stop<T>(&mut self, why: Stop) -> T {
        if let Some(stop) = self.stop.take() {
            let _run_has_ended = stop.send(why);
        }
        std::future::pending().await
    }

    /// The value of the signal, if one has come.
    async fn wait(&mut self, name: String, signal: Option<Awaited>, until_ms: u64) -> Option<String> {
        let _in_call = self.whereabouts.enter();
        let end = match self.stored(&name) {
            Ok(Some(end)) => Ok(end),
            Ok(None) if self.must_get_past(&name) => Ok(StepEnd::TimeOver),
            Ok(None) if self.standing.is_undoing => Err(Stop::Unwind),
            Ok(None) => self.turn(move |entry| entry.wait(name, signal, until_ms)).await,
            Err(stop) => Err(stop),
        };
        match end {
            Ok(StepEnd::Value(json)) => Some(json),
            Ok(StepEnd::TimeOver | StepEnd::Failed { .. }) => None,
            Err(stop) => self.stop(stop).await,
        }
    }

    /// Whether the task has to compensate a step that comes after this one. So a build has added this one.
    fn must_get_past(&self, name: &str) -> bool {
        self.standing.is_unwinding() && self.journal.ahead.iter().any(|owed| owed != name)
    }

    /// Takes a name into use, and returns what is stored under it (W7).
    fn stored(&mut self, name: &str) -> Result<Option<StepEnd>, Stop> {
        check_name("step", name).map_err(Stop::Failed)?;
        if !self.names.insert(name.into()) {
            let why = format!("the name {name:?} is used twice; in a loop, add a key: `(\"name\", n)`");
            return Err(Stop::Failed(why));
        }
        if self.names.len() > STEPS {
            let why = format!(
                "a task may have {STEPS} steps, sleeps and waits; let its outcome start the next task"
            );
            return Err(Stop::Failed(why));
        }
        sabotage!(W7, return Ok(None));
        Ok(self.journal.steps.get_mut(name).and_then(|row| row.end.take()))
    }

    pub(super) async fn turn<R: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut Entry<'_>) -> Result<R, Stop> + Send + 'static,
    ) -> Result<R, Stop> {
        let (result, standing) = self.link.turn(work).await?;
        self.standing = standing;
        Ok(result)
    }

    /// Runs the attempt that is counted already, and stores how it has ended.
    pub(super) async fn attempt(
        &mut self,
        (part, name): (Part, &str),
        terms: Terms,
        code: Code<'_>,
        role: Role,
    ) -> Result<StepEnd, Stop> {
        let Role { has_undo, outlasts_cancel, .. } = role;
        let (attempts, must_succeed, own) =
            (self.standing.attempts, matches!(part, Part::Undo), name.to_owned());
        let affects_compensations = has_undo || !self.undos.is_empty() || !self.journal.ahead.is_empty();
        let (tries, first_pause_ms) = (terms.tries, millis(terms.first_pause));
        let policy = Policy { tries, first_pause_ms, affects_compensations, must_succeed, outlasts_cancel };
        if attempts.count > tries {
            return self.turn(move |entry| entry.exhaust(own, policy)).await;
        }
        if attempts.is_too_late(self.link.beside.now_ms()) {
            let why = format!(
                "step {name:?} may have taken effect a day ago, and a further attempt could repeat that; check it, and \
                 retry the task with force"
            );
            return self.turn(move |entry| Err(entry.pause(why))).await;
        }
        let identity = [
            &self.journal.seed.to_le_bytes()[..],
            &self.link.id.0.to_le_bytes(),
            &[part as u8],
            name.as_bytes(),
        ];
        let request = RequestId(xxhash_rust::xxh3::xxh3_128(&identity.concat()));
        sabotage!(W8, let request = RequestId(request.0 ^ u128::from(self.link.beside.now_ms())));
        let trial = Trial {
            link: &self.link,
            name,
            request,
            number: attempts.count,
            has_failed_before: attempts.has_failed_before(),
            limit: terms.limit,
            is_interruptible: !has_undo && !must_succeed && !outlasts_cancel,
        };
        match trial.run(code).await? {
            Tried::Value(json) => {
                let end = StepEnd::Value(json);
                self.turn(move |entry| entry.store(part, own, end.clone(), role).map(|()| end)).await
            }
            Tried::Unstorable(why) => {
                self.turn(move |entry| Err(entry.pause_after_effect(own, format!("its result {why}")))).await
            }
            Tried::Failed(why, failure) => {
                self.turn(move |entry| entry.fail(own, why, failure, policy)).await
            }
        }
    }
}

impl<'a, T: RowValue> NewStep<'a, T> {
    /// Gives up after so many attempts, instead of 10.
    pub fn tries(mut self, tries: u32) -> Self {
        self.any.terms.tries = tries.max(1);
        self
    }

    /// Pauses so long after the first failure, instead of half a second. Further pauses double, up to a minute.
    pub fn backoff(mut self, first_pause: Duration) -> Self {
        self.any.terms.first_pause = first_pause.max(Duration::from_millis(1));
        self
    }

    /// Drops an attempt after this time, instead of five minutes.
    pub fn within(mut self, limit: Duration) -> Self {
        self.any.terms.limit = limit;
        self
    }

    /// Makes the step a point of no return, for an effect that has no compensation. Once it has begun, the task cannot be
    /// cancelled. Once it has succeeded, a failure of the task compensates no step before it.
    pub fn no_return(mut self) -> Self {
        self.any.terms.no_return = true;
        self
    }

    /// Compensates the step if the task fails or is cancelled after it. `undo` gets the step's result, and is retried as
    /// the step is. A cancel waits for such a step to end, and drops any other.
    pub fn undo<F>(mut self, undo: impl FnOnce(Step, T) -> F + Send + 'static) -> Self
    where
        F: Future<Output = Result<(), StepError>> + Send + 'static,
    {
        self.any.undo = Some(Box::new(|json| {
            let result = from_json(json)?;
            Ok(Box::new(|step| Box::pin(async { undo(step, result).await.map(|()| Ok("null".into())) })))
        }));
        self
    }
}

impl<'a, T: RowValue> IntoFuture for NewStep<'a, T> {
    type Output = TaskResult<T>;
    type IntoFuture = BoxFuture<'a, TaskResult<T>>;

    fn into_future(self) -> Self::IntoFuture {
        let step = self.any.run();
        Box::pin(async {
            let (task, name, json) = step.await?;
            Ok(task.read(&name, &json).await)
        })
    }
}

impl<'a> AnyStep<'a> {
    /// Returns the task, the step's name and its result.
    fn run(self) -> BoxFuture<'a, TaskResult<(&'a mut Task, String, String)>> {
        let Self { task, name, terms, code, undo, is_unit } = self;
        Box::pin(async move {
            let _in_call = task.whereabouts.enter();
            let (end, is_owed) = match task.end_of(&name, terms, code, (undo.is_some(), is_unit)).await {
                Ok(ended) => ended,
                Err(stop) => task.stop(stop).await,
            };
            let json = match end {
                StepEnd::Value(json) => json,
                StepEnd::Failed { why, may_have_run } => {
                    task.note_passed(&name);
                    return Err(TaskError { why: format!("step {name:?} failed: {why}"), may_have_run });
                }
                StepEnd::TimeOver => task.stop(unreadable(&name, "it was a sleep or a wait")).await,
            };
            match undo.filter(|_| is_owed).map(|undo| undo(&json)).transpose() {
                Ok(undo) => task.undos.extend(undo.map(|code| (name.clone(), terms, code))),
                Err(why) => task.stop(unreadable(&name, &why)).await,
            }
            task.note_passed(&name);
            Ok((task, name, json))
        })
    }
}

impl Task {
    /// Also returns whether the step is one to compensate, if it has a compensation.
    async fn end_of(
        &mut self,
        name: &str,
        terms: Terms,
        code: Code<'_>,
        (has_undo, is_unit): (bool, bool),
    ) -> Result<(StepEnd, bool), Stop> {
        let Standing { is_cancelled, is_undoing, no_return_at, .. } = self.standing;
        let number = self.journal.steps.get(name).map(|row| row.number);
        if let Some(end) = self.stored(name)? {
            return Ok((end, number >= Some(no_return_at)));
        }
        let must_get_past = self.must_get_past(name);
        if must_get_past && is_unit && number.is_none() {
            return Ok((StepEnd::Value("null".into()), false));
        }
        // The function needs this step's result to reach a compensation, so it runs as if the cancel had come later.
        let outlasts_cancel = must_get_past && !terms.no_return;
        if is_undoing || (is_cancelled && !has_undo && !outlasts_cancel) {
            return Err(Stop::Unwind);
        }
        let role = Role { has_undo, no_return: terms.no_return, outlasts_cancel };
        if has_undo || terms.no_return {
            let name = name.to_owned();
            self.turn(move |entry| entry.announce(&name, role)).await?;
        }
        let end = self.attempt((Part::Step, name), terms, code, role).await?;
        if self.standing.no_return_at != no_return_at {
            self.undos.clear();
            self.journal.ahead.clear();
        }
        Ok((end, true))
    }

    fn note_passed(&mut self, name: &str) {
        self.journal.ahead.remove(name);
        self.whereabouts.note_behind(!self.journal.ahead.is_empty());
    }
}

fn unreadable(name: &str, why: &str) -> Stop {
    Stop::Stuck(format!("this build cannot read what {name:?} has stored: {why}"))
}

pub(super) fn from_json<T: RowValue>(json: &str) -> Result<T, String> {
    match millet_codec::json::load(json.as_bytes()) {
        Ok(loaded) => Ok(loaded.value),
        Err(error) => Err(error.to_string()),
    }
}

pub(super) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

pub(super) fn epoch_ms(time: SystemTime) -> u64 {
    time.duration_since(SystemTime::UNIX_EPOCH).map_or(0, millis)
}
