//! The grain `millet.Reminders`: stores one page, and makes its calls off its turns. A page waits within a turn only for
//! its parent, so no two wait for each other.

use std::{fmt::Display, pin::pin, sync::Arc, time::Duration};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use millet_client::codec;
use millet_core::{
    AppError, CallError, Epoch, ErrorKind, GrainId, GrainType, Key, Method as _, MethodId, Outcome, Ran,
    Service as _, envelope::no_context, error::beginning, limits, sabotage,
};
use millet_runtime::{Create, Ctx, Grain, GrainOptions, Persistent, StoredCall, TimerHandle};
use tokio::sync::OwnedSemaphorePermit;

use crate::{
    agenda::{Agenda, Job},
    calls::{Calls, Counted},
    millis, reminded,
    repeat::Timing,
    table::{self, Change, Changed, Id, NEVER, Row, Table, Terms, Wanted},
};

/// Shards of the type.
pub const SHARDS: u32 = 16;
/// Answered calls are stored after this time; a crash repeats them.
const FLUSH: Duration = Duration::from_secs(1);
/// A page that nobody has called for this long leaves memory. Longer than the longest wait after a failure, which it
/// would forget.
const IDLE: Duration = Duration::from_secs(90);
/// A call that takes longer leaves its place to the next, so that grains which hang hold up no others for long.
const PLACE_FOR: Duration = Duration::from_secs(5);
/// See [`Counted::Late`].
const LATE_MS: u64 = 10_000;

pub(crate) fn id(key: u64) -> GrainId {
    GrainId::new(GrainType::new(PageService::NAME).expect("the macro has checked the name"), key)
}

/// The pages at the top. They have no parent: the nodes must wake them.
pub fn roots() -> impl Iterator<Item = GrainId> {
    table::ROOTS.map(id)
}

/// One page of reminders.
pub struct Page {
    key: u64,
    table: Persistent<Table>,
    agenda: Agenda,
    timer: Option<TimerHandle>,
    calls: Arc<Calls>,
}

impl Grain for Page {
    type Service = PageService;

    fn options() -> GrainOptions {
        // A sent change fails only while another page is out of reach or full. If it were parked, later ones would overtake it.
        GrainOptions::sharded(SHARDS).idle_after(IDLE).message_tries(u32::MAX)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        let key = if let Key::Int(key) = c.key() { *key } else { 0 };
        Self {
            key,
            table: c.state::<Table>("page").write_behind(FLUSH),
            agenda: Agenda::default(),
            timer: None,
            calls: c.resource(),
        }
    }

    millet_runtime::states!(table);
}

#[millet_macros::grain(name = "millet.Reminders", key = int, crate = crate)]
impl Page {
    /// Sets, changes or removes a reminder for the activation `by`, and stores that.
    #[idempotent]
    async fn change(
        &mut self,
        ctx: &Ctx<Self>,
        id: Id,
        by: Epoch,
        change: Change,
        terms: Terms,
    ) -> Result<Changed, String> {
        let changed = self.apply(ctx, id, by, change, terms).await?;
        if changed == Changed::Done {
            self.run(ctx);
        }
        Ok(changed)
    }

    /// As `change`, for a send. The changes of one reminder take one path, so they keep their order.
    async fn change_sent(
        &mut self,
        ctx: &Ctx<Self>,
        id: Id,
        by: Epoch,
        change: Change,
        terms: Terms,
    ) -> Result<(), String> {
        match self.apply(ctx, id.clone(), by, change.clone(), terms).await? {
            // The change is stored only after this turn, and no call may be made for it before (R14).
            Changed::Done => self.run_after(ctx, Duration::ZERO),
            Changed::Below => {
                let below = id.below(self.key).ok_or("the table of reminders is full")?;
                ctx.send::<PageService>(below)
                    .change_sent(id, by, change, terms)
                    .map_err(|e| e.to_string())?;
            }
            Changed::NotFound | Changed::Fenced => {}
        }
        Ok(())
    }

    /// A grain's reminders on this page, and the pages below that may have more.
    async fn list(&self, _ctx: &Ctx<Self>, grain: GrainId) -> (Vec<Row>, Vec<u64>) {
        self.table.of_grain(self.key, grain)
    }

    /// The wanted reminders on this page with their failures, and the pages below that may have more.
    async fn find(&self, _ctx: &Ctx<Self>, wanted: Wanted) -> (Vec<(Row, u32)>, Vec<u64>) {
        let rows = self.table.rows.iter().filter(|row| wanted.matches(&row.id));
        let rows = rows.map(|row| (row.clone(), self.agenda.failures(&Job::Remind(row.id.clone()))));
        let children = self.table.children.iter().map(|child| child.key);
        (rows.collect(), children.filter(|child| wanted.may_lie_below(*child)).collect())
    }

    /// Begins what is due. Returns when to wake this page next.
    #[idempotent]
    async fn wake(&mut self, ctx: &Ctx<Self>) -> u64 {
        self.run(ctx);
        // A crash before the flush repeats answered calls: now, not whenever this page is next used.
        let by_ms = if self.table.is_dirty() { now_ms(ctx) + millis(FLUSH) } else { NEVER };
        self.agenda.answer(&self.table, by_ms, now_ms(ctx))
    }

    /// Sees to it that `child` is woken by `due_ms`, whatever crashes.
    #[idempotent]
    async fn wake_by(&mut self, ctx: &Ctx<Self>, child: u64, due_ms: u64) -> Result<(), String> {
        self.ask_parent(ctx, due_ms).await?;
        self.agenda.wake_by(&self.table, child, due_ms);
        if let Some(child) = self.table.lowered(child, due_ms, now_ms(ctx)) {
            self.table.put(child);
            self.table.save(ctx).await.map_err(|e| e.to_string())?;
        }
        self.run(ctx);
        Ok(())
    }
}

impl Page {
    async fn apply(
        &mut self,
        ctx: &Ctx<Self>,
        id: Id,
        by: Epoch,
        change: Change,
        terms: Terms,
    ) -> Result<Changed, String> {
        let mut changed = Changed::Below;
        if !self.table.sends_on(self.key, &id) {
            let (mut table, due_ms) = (self.table.clone(), change.due_ms());
            changed = table.change_on(self.key, id.clone(), by, change, terms, now_ms(ctx));
            if changed == Changed::Done {
                self.ask_parent(ctx, due_ms).await?;
                if table.row(&id).map(|row| row.series) != self.table.row(&id).map(|row| row.series) {
                    self.agenda.renewed(&Job::Remind(id));
                }
            }
            if table != *self.table {
                *self.table = table;
            }
        }
        // Also if nothing has changed now: an answered call may have removed the reminder in memory only.
        if self.table.is_dirty() {
            self.table.save(ctx).await.map_err(|e| e.to_string())?;
        }
        Ok(changed)
    }

    async fn ask_parent(&mut self, ctx: &Ctx<Self>, due_ms: u64) -> Result<(), String> {
        if let Some(parent) = table::parent(self.key).filter(|_| self.agenda.needs_parent(due_ms)) {
            ctx.get::<PageService>(parent).wake_by(self.key, due_ms).await.map_err(|e| e.to_string())?;
            self.agenda.parent_agreed(due_ms);
        }
        Ok(())
    }

    /// Begins the jobs that are due, and sets the timer for the next.
    fn run(&mut self, ctx: &Ctx<Self>) {
        let now_ms = now_ms(ctx);
        for job in self.agenda.begin(&self.table, now_ms) {
            let begun = match &job {
                Job::Remind(id) => self.remind_in_turn(ctx, id, now_ms),
                Job::Wake(child) => Self::wake_child(ctx, *child),
            };
            begun.unwrap_or_else(|why| self.failed(ctx, job, 0, why));
        }
        let after = Duration::from_millis(self.agenda.next_ms(&self.table, now_ms).saturating_sub(now_ms));
        self.run_after(ctx, after);
    }

    fn run_after(&mut self, ctx: &Ctx<Self>, after: Duration) {
        self.timer.take().into_iter().for_each(TimerHandle::cancel);
        if after < IDLE {
            self.timer = Some(ctx.timer(after, None, |page, ctx| Box::pin(async { page.run(ctx) })));
        }
    }

    /// Makes the call when the node has a place for it.
    fn remind_in_turn(&mut self, ctx: &Ctx<Self>, id: &Id, now_ms: u64) -> Result<(), String> {
        let places = self.calls.places(&id.grain.ty);
        if let Ok(place) = places.clone().try_acquire_owned() {
            return self.remind(ctx, id, now_ms, Some(place));
        }
        let id = id.clone();
        spawned(ctx.spawn(places.acquire_owned(), move |page, ctx, place| {
            page.remind(ctx, &id, now_ms, place.ok())
                .unwrap_or_else(|why| page.failed(ctx, Job::Remind(id), 0, why));
            page.run(ctx);
        }))
    }

    /// Goes by the time at which the job began: a wait for its place makes no time a missed one.
    fn remind(
        &mut self,
        ctx: &Ctx<Self>,
        id: &Id,
        began_ms: u64,
        place: Option<OwnedSemaphorePermit>,
    ) -> Result<(), String> {
        let job = Job::Remind(id.clone());
        // It may have been changed while it waited for its place.
        let Some(row) = self.table.row(id).filter(|row| row.timing.due_ms <= began_ms) else {
            self.agenda.done(&job);
            return Ok(());
        };
        let timing = row.timing.catch_up(began_ms)?;
        let (series, next) = (row.series, timing.next()?);
        if timing.is_skipped(next.as_ref(), began_ms) {
            self.agenda.done(&job);
            self.table.advance(series, next);
            return Ok(());
        }
        if now_ms(ctx).saturating_sub(timing.due_ms) > LATE_MS {
            self.calls.note(Counted::Late);
        }
        let (out, to) = (ctx.detached(), (id.grain.clone(), MethodId::of(&row.call.method)));
        let args = BASE64_STANDARD.decode(&row.call.args).map_err(|e| e.to_string())?.into();
        let (request, context) =
            (reminded::request(id, series, timing.count), reminded::context(id, series, &timing));
        let call = StoredCall {
            request,
            version: self.table.terms(series).version.or(Some(1)),
            within: self.agenda.time_for(&job),
        };
        let answer = async move {
            let began = out.clock().boottime();
            let outcome = keeping(place, out.call_stored(call, to, args, context)).await;
            // The callee ends a call a little before its deadline.
            (outcome, out.clock().boottime().since(began) > call.within / 2)
        };
        let id = id.clone();
        spawned(ctx.spawn(answer, move |page, ctx, (outcome, was_slow)| {
            page.reminded(ctx, id, series, next, outcome, was_slow)
        }))
    }

    fn reminded(
        &mut self,
        ctx: &Ctx<Self>,
        id: Id,
        series: u64,
        next: Option<Timing>,
        outcome: Outcome,
        was_slow: bool,
    ) {
        let job = Job::Remind(id.clone());
        let Some(method) =
            self.table.row(&id).filter(|row| row.series == series).map(|row| row.call.method.clone())
        else {
            self.agenda.done(&job);
            return self.run(ctx);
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
                // Every panic ends the grain's activation, with all that it has in memory.
                let has_panicked = matches!(error.kind(), ErrorKind::Panicked { .. });
                let least_ms = if has_panicked { millis(limits::PANIC_WINDOW) } else { 0 };
                self.failed(ctx, job, least_ms, format!("{method}: {error}"));
            }
            Err(CallError::App(error)) if self.table.terms(series).repeats_errors => {
                self.failed(ctx, job, 0, format!("{method}: {}", shown(&error)));
            }
            answer @ (Ok(_) | Err(_)) => {
                if let Err(CallError::App(error)) = answer {
                    let (Id { grain, name }, error) = (id, shown(&error));
                    tracing::warn!(%grain, name, method, error, "a reminder's method returned an error; it is not repeated");
                }
                self.agenda.done(&job);
                self.table.advance(series, next);
            }
        }
        self.run(ctx);
    }

    fn wake_child(ctx: &Ctx<Self>, child: u64) -> Result<(), String> {
        let args = page::Wake::encode_args(&page::WakeArgs {}).map_err(|e| e.to_string())?;
        let (out, to) = (ctx.detached(), (id(child), page::Wake::INFO.id));
        let call = async move { out.call(to, args, no_context(), limits::DEFAULT_DEADLINE).await };
        spawned(ctx.spawn(call, move |page, ctx, outcome| page.child_woken(ctx, child, outcome)))
    }

    fn child_woken(&mut self, ctx: &Ctx<Self>, child: u64, outcome: Outcome) {
        match page::Wake::decode_result(outcome) {
            Ok(next_ms) => {
                let next_ms = self.agenda.woken(child, next_ms, now_ms(ctx));
                if let Some(child) = self.table.raised(child, next_ms, now_ms(ctx)) {
                    self.table.put(child);
                }
            }
            Err(error) => self.failed(ctx, Job::Wake(child), 0, error),
        }
        self.run(ctx);
    }

    fn failed(&mut self, ctx: &Ctx<Self>, job: Job, least_ms: u64, error: impl Display) {
        let failures = self.agenda.failed(job.clone(), least_ms, now_ms(ctx));
        match job {
            _ if !failures.is_power_of_two() => {}
            Job::Remind(Id { grain, name }) => {
                let error = error.to_string();
                tracing::warn!(%grain, name, error, failures, "a reminder's call failed and will be repeated");
            }
            Job::Wake(child) => {
                tracing::warn!(grain = %id(child), %error, failures, "a page of reminders did not answer; they are late");
            }
        }
    }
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

fn now_ms(ctx: &Ctx<Page>) -> u64 {
    ctx.detached().clock().wall_ms()
}

fn spawned(is_spawned: bool) -> Result<(), String> {
    is_spawned.then_some(()).ok_or_else(|| "the page has too many calls under way, or is ending".into())
}
