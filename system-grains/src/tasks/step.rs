//! One attempt of a step: what its code can do, and how it is run beside the grain's turns.

use std::{
    panic::AssertUnwindSafe,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, SystemTime},
};

use futures::FutureExt as _;
use millet_core::{
    BoxFuture, GrainId, PlatformError, RequestId,
    callee::{Addressable, IntoKey},
};
use millet_runtime::{Address, Addressee, EffectKey, Hosted, RowValue, beside::Attempt};

use super::{
    attempts::Failure,
    entry::Stop,
    error::{Refusal, StepError, panic_text},
    link::Link,
};

/// How often a step that takes long looks for a drain. After the first time, operators see its name.
pub(super) const LOOK: Duration = Duration::from_millis(250);

/// A step's code. Its inner `Result` is its value as JSON, or why that cannot be stored.
pub(super) type Code<'a> =
    Box<dyn FnOnce(Step) -> BoxFuture<'a, Result<Result<String, String>, StepError>> + Send + 'a>;

/// What the code of a step works with. All attempts of a step have one effect key, and give their calls the same request
/// ids. So a `#[transaction]` or `#[once]` method takes effect once.
#[derive(Clone)]
pub struct Step(Arc<Shared>);

struct Shared {
    link: Link,
    attempt: Attempt,
    request: RequestId,
    number: u32,
    has_effect_key: AtomicBool,
}

impl Step {
    /// A reference to a grain, which may be the task's own. Its calls have no user and no request context.
    pub fn get<S: Addressable<Interface: Hosted>>(
        &self,
        key: impl IntoKey<S>,
    ) -> <S::Interface as Hosted>::Ref {
        self.0.attempt.reference::<S::Interface>(key.into_key()).into()
    }

    /// As [`get`](Self::get), for calls with another deadline than the default.
    pub fn get_with_deadline<S: Addressable<Interface: Hosted>>(
        &self,
        key: impl IntoKey<S>,
        deadline: Duration,
    ) -> <S::Interface as Hosted>::Ref {
        self.0.attempt.reference::<S::Interface>(key.into_key()).with_deadline(deadline).into()
    }

    /// As [`get`](Self::get), for an address.
    pub fn at<S: Addressee>(&self, address: &Address<S>) -> S::Ref {
        self.0.attempt.at(address)
    }

    /// The idempotency key for a request to an outside system.
    pub fn effect_key(&self) -> EffectKey {
        self.0.has_effect_key.store(true, Relaxed);
        EffectKey { grain: self.grain().clone(), request: self.0.request, n: 0 }
    }

    /// The task's grain.
    pub fn grain(&self) -> &GrainId {
        self.0.link.beside.grain()
    }

    /// Which of the step's tries this is, from 1.
    pub fn attempt(&self) -> u32 {
        self.0.number
    }

    /// The node's wall clock.
    pub fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_millis(self.0.link.beside.now_ms())
    }

    /// A resource given to the builder.
    ///
    /// # Errors
    /// `Unavailable` names its type if there is none.
    pub fn resource<T: Send + Sync + 'static>(&self) -> Result<Arc<T>, PlatformError> {
        self.0.attempt.resource()
    }

    /// Stores how far the task is, for [`TaskStatus::progress`](super::TaskStatus::progress). Each report is a commit.
    ///
    /// # Errors
    /// The value cannot be stored, or the attempt has ended.
    ///
    /// Cancel safety: may be dropped at any time.
    pub async fn progress<T: RowValue>(&self, progress: &T) -> Result<(), StepError> {
        self.report(to_json(progress)).await
    }

    async fn report(&self, json: Result<String, String>) -> Result<(), StepError> {
        let json = json.map_err(|why| StepError::unknown(format_args!("the progress {why}")))?;
        match self.0.link.turn(|entry| Ok(entry.report(json))).await {
            Ok((stored, _)) => stored.map_err(StepError::unknown),
            Err(_) => Err(StepError::unknown("the attempt has ended")),
        }
    }
}

/// A value as it is stored. The error goes on from the value's name.
pub(super) fn to_json<T: RowValue>(value: &T) -> Result<String, String> {
    match millet_codec::json::save(value, None) {
        Ok(saved) => Ok(saved.json),
        Err(error) => Err(cannot_store(&error)),
    }
}

fn cannot_store(error: &millet_codec::json::Error) -> String {
    format!("cannot be stored: {error}")
}

/// An attempt that is about to run.
pub(super) struct Trial<'a> {
    pub(super) link: &'a Link,
    pub(super) name: &'a str,
    pub(super) request: RequestId,
    pub(super) number: u32,
    pub(super) has_failed_before: bool,
    pub(super) limit: Duration,
    /// A cancel drops it.
    pub(super) is_interruptible: bool,
}

/// How an attempt has ended.
pub(super) enum Tried {
    Value(String),
    Unstorable(String),
    Failed(String, Failure),
}

impl Trial<'_> {
    pub(super) async fn run(self, code: Code<'_>) -> Result<Tried, Stop> {
        let attempt =
            self.link.beside.attempt(self.request, self.has_failed_before).ok_or(Stop::Suspended)?;
        let (link, has_effect_key) = (self.link.clone(), AtomicBool::new(false));
        let step = Step(Arc::new(Shared {
            link,
            attempt,
            request: self.request,
            number: self.number,
            has_effect_key,
        }));
        let (own, attempt) = (step.clone(), &step.0.attempt);
        let mut work = pin!(AssertUnwindSafe(async { code(own).await }).catch_unwind());
        let work = std::future::poll_fn(|cx| {
            let _entered = attempt.running().enter();
            work.as_mut().poll(cx)
        });
        let ended = tokio::select! {
            biased;
            () = self.link.cancelled.notified(), if self.is_interruptible => return Err(Stop::Unwind),
            ended = work => ended.unwrap_or_else(|panic| Err(StepError::unknown(panic_text(&*panic)))),
            stop = self.watch() => return Err(stop),
            () = tokio::time::sleep(self.limit) => {
                Err(StepError::unknown(format_args!("it took longer than {:?}; see `within`", self.limit)))
            }
        };
        Ok(match ended {
            Ok(Ok(json)) => Tried::Value(json),
            Ok(Err(why)) => Tried::Unstorable(why),
            Err(StepError { why, is_final, refusal, may_have_run }) => {
                let (running, has_left_the_cluster) =
                    (attempt.running(), step.0.has_effect_key.load(Relaxed));
                let may_have_run = may_have_run || running.has_effects();
                let is_answer = match refusal {
                    Some(Refusal::OfRequest) => true,
                    Some(Refusal::OfCall) => running.is_refused_at_once(),
                    None => false,
                };
                Tried::Failed(
                    why,
                    Failure {
                        fault: running.fault(),
                        is_final,
                        is_answer,
                        may_have_run,
                        has_left_the_cluster,
                    },
                )
            }
        })
    }

    /// Stores the name of a slow step, and that a drain waits for it. Ends only if the run has.
    async fn watch(&self) -> Stop {
        let mut stored = None;
        loop {
            tokio::time::sleep(LOOK).await;
            let (name, is_moving) = (self.name.to_owned(), self.link.beside.is_draining());
            if stored.replace(is_moving) != Some(is_moving) {
                let noted = self.link.turn(move |entry| {
                    entry.note_slow(name, is_moving);
                    Ok(())
                });
                if let Err(stop) = noted.await {
                    return stop;
                }
            }
        }
    }
}
