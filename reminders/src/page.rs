//! The grain `millet.Reminders`: stores one page, and makes its calls off its turns. A page waits within a turn only for
//! its parent, so no two wait for each other.

use std::{fmt::Display, time::Duration};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use millet_core::{
    CallError, Epoch, ErrorKind, GrainId, GrainType, Key, Method as _, MethodId, Outcome, Service as _,
    control::{Rule, off},
    envelope::no_context,
    limits,
};
use millet_runtime::{Create, Ctx, Grain, GrainOptions, Persistent, TimerHandle};

use crate::{
    agenda::{Agenda, Job},
    millis, reminded,
    repeat::Timing,
    table::{self, Change, Changed, Id, NEVER, Row, Table},
};

/// Shards of the type.
pub const SHARDS: u32 = 16;
/// Answered calls are stored after this time; a crash repeats them.
const FLUSH: Duration = Duration::from_secs(1);
/// A page that nobody has called for this long leaves memory. Longer than the longest wait after a failure, which it
/// would forget.
const IDLE: Duration = Duration::from_secs(90);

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
}

impl Grain for Page {
    type Service = PageService;

    fn options() -> GrainOptions {
        GrainOptions::sharded(SHARDS).idle_after(IDLE)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        let key = if let Key::Int(key) = c.key() { *key } else { 0 };
        Self {
            key,
            table: c.state::<Table>("page").write_behind(FLUSH),
            agenda: Agenda::default(),
            timer: None,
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
    ) -> Result<Changed, String> {
        let mut changed = Changed::Below;
        if !self.table.sends_on(self.key, &id) {
            let (mut table, due_ms) = (self.table.clone(), change.due_ms());
            changed = table.change(self.key, (id.clone(), by), change, now_ms(ctx));
            if changed == Changed::Done {
                self.ask_parent(ctx, due_ms).await?;
                self.agenda.renewed(&Job::Remind(id));
            }
            if table != *self.table {
                *self.table = table;
            }
        }
        // Also if nothing has changed now: an answered call may have removed the reminder in memory only.
        if self.table.is_dirty() {
            self.table.save(ctx).await.map_err(|e| e.to_string())?;
        }
        if changed == Changed::Done {
            self.run(ctx);
        }
        Ok(changed)
    }

    /// A grain's reminders on this page, and the pages below that may have more.
    async fn list(&self, _ctx: &Ctx<Self>, grain: GrainId) -> (Vec<Row>, Vec<u64>) {
        self.table.of_grain(self.key, grain)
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
                Job::Remind(id) => self.remind(ctx, id, now_ms),
                Job::Wake(child) => Self::wake_child(ctx, *child),
            };
            begun.unwrap_or_else(|why| self.failed(ctx, job, 0, why));
        }
        self.timer.take().into_iter().for_each(TimerHandle::cancel);
        let after = Duration::from_millis(self.agenda.next_ms(&self.table, now_ms).saturating_sub(now_ms));
        if after < IDLE {
            self.timer = Some(ctx.timer(after, None, |page, ctx| Box::pin(async { page.run(ctx) })));
        }
    }

    fn remind(&mut self, ctx: &Ctx<Self>, id: &Id, now_ms: u64) -> Result<(), String> {
        let row = self.table.rows.iter().find(|row| row.id == *id).expect("jobs are made from rows");
        let timing = row.timing.catch_up(now_ms)?;
        let (job, series, next) = (Job::Remind(id.clone()), row.series, timing.next()?);
        if timing.is_skipped(next.as_ref(), now_ms) {
            self.agenda.done(&job);
            self.table.advance(series, next);
            return Ok(());
        }
        let (out, to) = (ctx.detached(), (id.grain.clone(), MethodId::of(&row.call.method)));
        let args = BASE64_STANDARD.decode(&row.call.args).map_err(|e| e.to_string())?.into();
        let (request, context) =
            (reminded::request(id, series, timing.count), reminded::context(id, series, &timing));
        let call = async move { out.call_as(request, to, args, context, limits::DEFAULT_DEADLINE).await };
        spawned(ctx.spawn(call, move |page, ctx, outcome| page.reminded(ctx, job, (series, next), outcome)))
    }

    fn reminded(
        &mut self,
        ctx: &Ctx<Self>,
        job: Job,
        (series, next): (u64, Option<Timing>),
        outcome: Outcome,
    ) {
        match outcome {
            _ if self.table.rows.iter().all(|row| row.series != series) => self.agenda.done(&job),
            Err(CallError::Platform(error)) if !off(Rule::Remind) => {
                // Quicker repeats of a panic would put the whole grain into quarantine.
                let has_panicked = matches!(error.kind(), ErrorKind::Panicked { .. });
                self.failed(ctx, job, if has_panicked { millis(limits::PANIC_WINDOW) } else { 0 }, error);
            }
            Ok(_) | Err(_) => {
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
            Job::Remind(Id { grain, name }) => {
                tracing::warn!(%grain, name, %error, failures, "a reminder's call failed and will be repeated");
            }
            Job::Wake(child) if failures.is_power_of_two() => {
                tracing::warn!(grain = %id(child), %error, failures, "a page of reminders did not answer; they are late");
            }
            Job::Wake(_) => {}
        }
    }
}

fn now_ms(ctx: &Ctx<Page>) -> u64 {
    ctx.detached().clock().wall_ms()
}

fn spawned(is_spawned: bool) -> Result<(), String> {
    is_spawned.then_some(()).ok_or_else(|| "the page has too many calls under way, or is ending".into())
}
