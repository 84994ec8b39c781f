//! One try of a reminder: it waits for its place, is stored first if a node has died (T17), calls, and notes the answer.

use std::{future::ready, pin::pin, sync::Arc, time::Duration};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use bytes::Bytes;
use millet_codec::calls as codec;
use millet_core::{
    AppError, CallError, ErrorKind, MethodId, Outcome, PlatformError, Ran, error::beginning, limits, sabotage,
};
use millet_runtime::{Ctx, Detached, StoredCall, commit::Retry};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use super::{
    Page,
    alone::{self, Permit},
    now_ms, spawned,
};
use crate::reminders::{
    agenda::Job,
    calls::Counted,
    millis, nested, reminded,
    repeat::Timing,
    suspects::{self, DEATH_SEEN_WITHIN_MS, Ending, Verdict},
    table::{Id, Row},
};

/// A call that takes longer leaves its place to the next, so that grains which hang hold up no others for long.
const PLACE_FOR: Duration = Duration::from_secs(5);
/// See [`Counted::Late`].
const LATE_MS: u64 = 10_000;

/// What lets a call begin. Dropping it lets the next one.
#[derive(Default)]
struct Place {
    of_type: Option<OwnedSemaphorePermit>,
    alone: Option<oneshot::Sender<()>>,
}

/// A call for one time of a reminder.
struct Try {
    id: Id,
    series: u64,
    next: Option<Timing>,
    call: StoredCall,
    method: MethodId,
    args: Bytes,
    context: Arc<Vec<(String, String)>>,
    place: Place,
}

struct Answer {
    outcome: Outcome,
    was_slow: bool,
    ending: Ending,
}

impl Page {
    /// Makes the call when there is a place for it.
    pub(super) fn remind_in_turn(&mut self, ctx: &Ctx<Self>, id: Id, now_ms: u64) -> Result<(), String> {
        match self.judge(ctx, &id, now_ms) {
            Verdict::Shared => {
                let places = self.calls.places(&id.grain.ty);
                if let Ok(place) = places.clone().try_acquire_owned() {
                    return self.remind(ctx, &id, now_ms, Place { of_type: Some(place), alone: None });
                }
                spawned(ctx.spawn(places.acquire_owned(), move |page, ctx, place| {
                    let begun = page.remind(ctx, &id, now_ms, Place { of_type: place.ok(), alone: None });
                    page.go_on(ctx, id, begun);
                }))
            }
            Verdict::Alone => {
                spawned(ctx.spawn(Permit::acquire(ctx.detached(), id.clone()), move |page, ctx, permit| {
                    let (alone, ended) = oneshot::channel();
                    let begun = spawned(ctx.spawn(permit.keep_until(ended), |_, _, ()| {})).and_then(|()| {
                        page.remind(ctx, &id, now_ms, Place { of_type: None, alone: Some(alone) })
                    });
                    page.go_on(ctx, id, begun);
                }))
            }
            Verdict::Pending => {
                let (out, known_count) = (ctx.detached(), ctx.detached().deaths().count);
                let waiting = async move { alone::sees_death(&out, known_count).await };
                spawned(ctx.spawn(waiting, move |page, ctx, _| {
                    page.agenda.done(&Job::Remind(id));
                    page.run(ctx);
                }))
            }
            Verdict::Parked => {
                self.agenda.done(&Job::Remind(id.clone()));
                self.calls.note(Counted::Parked);
                let (method, Id { grain, name }) = (self.table.row(&id).map(|row| &row.call.method), &id);
                tracing::error!(
                    %grain, name, method,
                    "a reminder was parked, because nodes keep dying during its call; mend its method or its grain's \
                     activation, then run `milletctl reminder retry`"
                );
                after_save(ctx, |_, _| {})
            }
        }
    }

    fn judge(&mut self, ctx: &Ctx<Self>, id: &Id, now_ms: u64) -> Verdict {
        // Asked first, because a mutable borrow of the table costs a save.
        let suspected = self.table.suspects.contains(id).then(|| self.table.row(id)).flatten();
        let Some(series) = suspected.map(|row| row.series) else { return Verdict::Shared };
        self.table.suspects.judge(id, series, ctx.detached().deaths(), now_ms)
    }

    fn go_on(&mut self, ctx: &Ctx<Self>, id: Id, begun: Result<(), String>) {
        begun.unwrap_or_else(|why| self.failed(ctx, Job::Remind(id), 0, why));
        self.run(ctx);
    }

    /// Goes by the time at which the job began: a wait for its place makes no time a missed one.
    fn remind(&mut self, ctx: &Ctx<Self>, id: &Id, began_ms: u64, place: Place) -> Result<(), String> {
        let (job, now_ms) = (Job::Remind(id.clone()), now_ms(ctx));
        // It may have been changed while it waited for its place.
        let Some(row) = self.table.row(id).filter(|row| row.timing.due_ms <= began_ms) else {
            self.agenda.done(&job);
            self.end_try(id, Ending::Inconclusive);
            return Ok(());
        };
        let timing = row.timing.catch_up(began_ms)?;
        let next = timing.next()?;
        if timing.is_skipped(next.as_ref(), began_ms) {
            self.advance(ctx, id, next);
            return Ok(());
        }
        if now_ms.saturating_sub(timing.due_ms) > LATE_MS {
            self.calls.note(Counted::Late);
        }
        let attempt = Try { next, place, ..self.prepare(row, &timing)? };
        let death_ms = ctx.detached().deaths().last_ms;
        let is_counted = (row.timing.due_ms <= death_ms && suspects::is_recent(death_ms, now_ms))
            || self.agenda.is_in_doubt(&job)
            || self.table.suspects.contains(id);
        if is_counted {
            self.table.suspects.begin(id, now_ms);
        }
        if !is_counted && !self.has_unsaved_ids {
            return attempt.start(ctx);
        }
        after_save(ctx, |page, ctx| page.go_on(ctx, attempt.id.clone(), attempt.start(ctx)))
    }

    fn prepare(&self, row: &Row, timing: &Timing) -> Result<Try, String> {
        let (job, terms) = (Job::Remind(row.id.clone()), self.table.terms(row.series));
        let series = self.table.original_series(row).unwrap_or(row.series);
        let request = reminded::request(&row.id, series, timing.count);
        let retry = Retry::of_reminder(request)
            .by_position(!self.table.by_callee.contains(row.time()))
            .after_panic(self.agenda.failures(&job) > 0)
            .reruns_refusals(terms.repeats_errors);
        Ok(Try {
            id: row.id.clone(),
            series: row.series,
            next: None,
            call: StoredCall {
                request,
                version: terms.version.or(Some(1)),
                within: self.agenda.time_for(&job),
            },
            method: MethodId::of(&row.call.method),
            args: BASE64_STANDARD.decode(&row.call.args).map_err(|e| e.to_string())?.into(),
            context: Arc::new(vec![reminded::entry(&row.id, series, timing), retry.entry()]),
            place: Place::default(),
        })
    }

    fn reminded(&mut self, ctx: &Ctx<Self>, Try { id, series, next, place, .. }: Try, answer: Answer) {
        let (job, Answer { outcome, was_slow, ending }) = (Job::Remind(id.clone()), answer);
        if self.end_try(&id, ending) {
            // Until this is stored, the next reminder's death would count against this one.
            let _else_it_is_flushed = after_save(ctx, move |_, _| drop(place));
        }
        let Some(method) =
            self.table.row(&id).filter(|row| row.series == series).map(|row| row.call.method.clone())
        else {
            return self.agenda.done(&job);
        };
        self.calls.note(match &outcome {
            Ok(_) => Counted::Done,
            Err(CallError::App(_)) => Counted::Refused,
            Err(CallError::Platform(_)) => Counted::Failed,
        });
        sabotage!(Remind, let outcome = match outcome {
            Err(CallError::Platform(_)) => Ok(Default::default()),
            answer => answer,
        });
        match outcome {
            Err(CallError::Platform(error)) => {
                if was_slow && error.ran() == Ran::Unknown {
                    self.agenda.timed_out(&job);
                }
                if let Ending::InDoubt { .. } = ending {
                    self.agenda.doubted(&job);
                }
                // Every panic ends the grain's activation, with all that it has in memory.
                let has_panicked = matches!(error.kind(), ErrorKind::Panicked { .. });
                let least_ms = if has_panicked { millis(limits::PANIC_WINDOW) } else { 0 };
                let advice = advice(&id, self.table.terms(series).version, &error).unwrap_or_default();
                self.failed(ctx, job, least_ms, format!("{method}: {error}{advice}"));
            }
            Err(CallError::App(error)) if self.table.terms(series).repeats_errors => {
                self.failed(ctx, job, 0, format!("{method}: {}", shown(&error)));
            }
            answer @ (Ok(_) | Err(_)) => {
                if let Err(CallError::App(error)) = answer {
                    let (Id { grain, name }, error) = (&id, shown(&error));
                    tracing::warn!(%grain, name, method, error, "a reminder's method returned an error; it is not repeated");
                }
                self.advance(ctx, &id, next);
            }
        }
    }

    /// Returns whether the try was counted.
    fn end_try(&mut self, id: &Id, ending: Ending) -> bool {
        let is_counted = self.table.suspects.contains(id);
        if is_counted {
            self.table.suspects.end(id, ending);
        }
        is_counted
    }

    /// The reminder's due time is dealt with.
    fn advance(&mut self, ctx: &Ctx<Self>, id: &Id, next: Option<Timing>) {
        self.agenda.done(&Job::Remind(id.clone()));
        let Some(time @ (series, _)) = self.table.row(id).map(Row::time) else { return };
        if let Some(next) = &next {
            let (was, is_due) = (self.table.by_callee.contains(time), next.due_ms <= now_ms(ctx));
            let is_by_callee = nested::next_is_by_callee(was, is_due, ctx.detached().has_old_nodes());
            self.has_unsaved_ids |= is_by_callee != was;
            if is_by_callee {
                self.table.by_callee.insert((series, next.count));
            }
        }
        self.table.advance(series, next);
    }
}

impl Try {
    fn start(self, ctx: &Ctx<Page>) -> Result<(), String> {
        spawned(ctx.spawn(self.call(ctx.detached()), |page, ctx, (attempt, answer)| {
            page.reminded(ctx, attempt, answer);
            page.run(ctx);
        }))
    }

    async fn call(mut self, out: Detached) -> (Self, Answer) {
        let (began, deaths, to) =
            (out.clock().boottime(), out.deaths(), (self.id.grain.clone(), self.method));
        let call = out.call_stored(self.call, to, self.args.clone(), self.context.clone());
        let outcome = keeping(self.place.of_type.take(), call).await;
        // The callee ends a call a little before its deadline.
        let was_slow = out.clock().boottime().since(began) > self.call.within / 2;
        let ending = match &outcome {
            Ok(_) | Err(CallError::App(_)) => Ending::Harmless,
            Err(CallError::Platform(error)) if !may_follow_death(error) => Ending::Inconclusive,
            Err(_) if self.place.alone.is_some() && !alone::sees_death(&out, deaths.count).await => {
                Ending::Harmless
            }
            Err(_) => Ending::InDoubt { until_ms: out.clock().wall_ms() + DEATH_SEEN_WITHIN_MS },
        };
        (self, Answer { outcome, was_slow, ending })
    }
}

/// Runs `then` in a later turn, once the table is stored. All that wait by then share one save. If that fails, the
/// activation ends.
fn after_save(
    ctx: &Ctx<Page>,
    then: impl FnOnce(&mut Page, &Ctx<Page>) + Send + 'static,
) -> Result<(), String> {
    spawned(ctx.spawn_async(ready(()), |page, ctx, ()| {
        Box::pin(async move {
            if !page.table.is_dirty() || page.table.save(ctx).await.is_ok() {
                page.has_unsaved_ids = false;
                then(page, ctx);
            }
        })
    }))
}

/// A transaction aborts when the node of one of its other grains dies.
fn may_follow_death(error: &PlatformError) -> bool {
    error.ran() == Ran::Unknown || matches!(error.kind(), ErrorKind::Aborted { .. })
}

/// For a reminder that may wait for a build that is gone.
fn advice(Id { grain, name }: &Id, version: Option<u32>, error: &PlatformError) -> Option<String> {
    let version = version.filter(|_| matches!(error.kind(), ErrorKind::Unavailable { .. }))?;
    Some(format!(
        "; if version {version} was rolled back, `milletctl reminder retry {} --name '{name}' --any-version` lets an older one run it",
        grain.ty
    ))
}

/// Awaits a call, and keeps its place for [`PLACE_FOR`] at most.
async fn keeping(place: Option<OwnedSemaphorePermit>, call: impl Future<Output = Outcome>) -> Outcome {
    let mut call = pin!(call);
    let in_time = tokio::time::timeout(PLACE_FOR, &mut call).await;
    drop(place);
    match in_time {
        Ok(outcome) => outcome,
        Err(_) => call.await,
    }
}

/// The beginning of a method's own error, for the log.
fn shown(error: &AppError) -> String {
    let text = match error {
        AppError::Encoded(bytes) => {
            codec::decode_named::<serde_json::Value>(bytes, "").ok().map(|json| json.to_string())
        }
        AppError::Refusal(_) => None,
    };
    beginning(&text.unwrap_or_else(|| error.to_string()), 512).to_owned()
}
