//! The grain `millet.Reminders`: stores one page of the trie, calls its due reminders, and wakes its children.
//!
//! `Table` is the stored part, and `Agenda` the schedule in memory. After each change, `run` starts the calls that are due
//! and sets one timer for the next. The calls run off the turn, so a slow grain does not block the page.
//!
//! Invariants:
//!
//! - Within a turn a page waits only for its parent, so pages cannot deadlock.
//! - A change is stored before it is answered, and the parent has agreed to its due time before it is stored.
//! - That a call was answered is stored later (write-behind), so that many calls share one save. A crash before that save
//!   repeats those calls.
//!
//! For example, a grain sets a reminder with `change`. The page answers `Below` if the reminder belongs further down, and
//! the caller asks the next page of the path. Otherwise it calls its parent's `wake_by` if the time is earlier than
//! agreed, saves, and answers `Done`.
//!
//! `calling` makes one attempt of a reminder. `alone` has the cluster-wide permit for one that is suspected of crashing
//! nodes.

mod alone;
mod calling;

use std::{fmt::Display, sync::Arc, time::Duration};

use millet_core::{
    CallError, Epoch, ErrorKind, GrainId, GrainType, Key, Method as _, Outcome, Service as _,
    envelope::no_context, limits,
};
use millet_runtime::{Create, Ctx, EndReason, Grain, GrainOptions, Persistent, TimerHandle};
use serde::{Deserialize, Serialize};

use crate::reminders::{
    agenda::{Agenda, Job},
    calls::Calls,
    millis, suspects,
    table::{self, Change, Changed, Id, NEVER, Portable, Row, Table, Terms, Wanted},
};

/// Shards of the type.
pub const SHARDS: u32 = 16;
/// The name of a page's state.
pub const STATE: &str = "page";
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
    calls: Arc<Calls>,
    /// A reminder has changed how its nested calls get their ids. No call begins until that is stored (T14).
    has_unsaved_ids: bool,
    alone: alone::Holder,
}

/// What an operator sees of a reminder, beside its row.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Status {
    pub failures: u32,
    pub is_parked: bool,
    pub version: Option<u32>,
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
            table: c.state::<Table>(STATE).write_behind(FLUSH),
            agenda: Agenda::default(),
            timer: None,
            calls: c.resource(),
            has_unsaved_ids: false,
            alone: alone::Holder::default(),
        }
    }

    millet_runtime::states!(table);

    /// Tells the next activation which tries may have caused a death that is not counted yet (T17).
    async fn deactivate(&mut self, ctx: &Ctx<Self>, _: EndReason) {
        for id in self.agenda.in_doubt() {
            if !self.table.suspects.contains(id) && self.table.row(id).is_some() {
                self.table.suspects.begin(id, now_ms(ctx));
            }
        }
        for id in self.agenda.under_way().chain(self.agenda.in_doubt()) {
            // Asked first, because a mutable borrow of the table costs a save.
            if self.table.suspects.contains(id) {
                self.table.suspects.hand_over(id, ctx.detached().deaths(), now_ms(ctx));
            }
        }
    }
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

    /// As `find`, which older builds call, with each reminder's status.
    async fn inspect(&self, ctx: &Ctx<Self>, wanted: Wanted) -> (Vec<(Row, Status)>, Vec<u64>) {
        let (rows, children) = self.find(ctx, wanted).await;
        let rows = rows.into_iter().map(|(row, failures)| {
            let version = self.table.terms(row.series).version.or(Some(1));
            let is_parked = self.table.suspects.is_parked(row.series);
            (row, Status { failures, is_parked, version })
        });
        (rows.collect(), children)
    }

    /// Has a parked or failing reminder called again. False if the series is gone.
    #[idempotent]
    async fn retry(&mut self, ctx: &Ctx<Self>, series: u64, any_version: bool) -> Result<bool, String> {
        let Some(row) = self.table.rows.iter().find(|row| row.series == series).cloned() else {
            return Ok(false);
        };
        self.ask_parent(ctx, row.timing.due_ms).await?;
        if self.table.suspects.is_parked(series) {
            self.table.suspects.clear(&row.id);
        }
        if any_version {
            self.table.forget_version(series);
        }
        self.table.save(ctx).await.map_err(|e| e.to_string())?;
        self.agenda.retried(&Job::Remind(row.id));
        self.run(ctx);
        Ok(true)
    }

    /// A reminder of this page with its series here, and whether to ask the next page of its path. It counts as parked
    /// only if an import has paused it, since no import may start another.
    async fn export(&self, _ctx: &Ctx<Self>, id: Id) -> (Option<(Portable, u64)>, bool) {
        let parked = self.table.suspects.is_paused(&id);
        (
            self.table.row(&id).map(|row| (self.table.export(row).with_parked(parked), row.series)),
            self.table.sends_on(self.key, &id),
        )
    }

    /// Sets or replaces a reminder as an export has it, and stores that.
    #[idempotent]
    async fn import(
        &mut self,
        ctx: &Ctx<Self>,
        id: Id,
        reminder: Portable,
        is_paused: bool,
    ) -> Result<Changed, String> {
        if self.table.sends_on(self.key, &id) {
            return Ok(Changed::Below);
        }
        self.inherit_era(ctx).await?;
        self.ask_parent(ctx, reminder.timing.due_ms).await?;
        let changed = self.table.import(self.key, &id, reminder, is_paused, now_ms(ctx));
        self.table.save(ctx).await.map_err(|e| e.to_string())?;
        self.agenda.renewed(&Job::Remind(id));
        self.run(ctx);
        Ok(changed)
    }

    /// The era of the series that this page begins.
    async fn era(&self, _ctx: &Ctx<Self>) -> u64 {
        self.table.era().unwrap_or(0)
    }

    /// Raises the era to this one. Returns the pages below; those that come later inherit it.
    #[idempotent]
    async fn raise_era(&mut self, ctx: &Ctx<Self>, era: u64) -> Result<Vec<u64>, String> {
        if era > self.era(ctx).await {
            self.table.begin_era(era);
            self.table.save(ctx).await.map_err(|e| e.to_string())?;
        }
        Ok(self.table.children.iter().map(|child| child.key).collect())
    }

    /// Asks for the cluster's permit to run alone.
    async fn enter_alone(&mut self, ctx: &Ctx<Self>, id: Id) -> bool {
        self.alone.enter(id, ctx.detached().deaths().last_ms, now_ms(ctx))
    }

    /// Gives that permit back.
    async fn leave_alone(&mut self, _ctx: &Ctx<Self>, id: Id) {
        self.alone.leave(&id);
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
            self.inherit_era(ctx).await?;
            let (mut table, due_ms) = (self.table.clone(), change.due_ms());
            changed = table.change_on(self.key, id.clone(), by, change, terms, now_ms(ctx));
            if changed == Changed::Done {
                self.ask_parent(ctx, due_ms).await?;
                if table.row(&id).map(|row| row.series) != self.table.row(&id).map(|row| row.series) {
                    self.begin_series(ctx, &mut table, &id);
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

    /// Completes the `table` in which a reminder was set anew.
    fn begin_series(&self, ctx: &Ctx<Self>, table: &mut Table, id: &Id) {
        let (Some(time), node) = (table.row(id).map(Row::time), ctx.detached()) else { return };
        if !node.has_old_nodes() {
            table.by_callee.insert(time);
        }
        // A method that sets its reminder again and then ends the process leaves nothing overdue (T17).
        if node.deaths().count > 0
            && suspects::is_recent(node.deaths().last_ms, now_ms(ctx))
            && self.agenda.under_way().any(|own| own == id)
        {
            table.suspects.begin(id, now_ms(ctx));
        }
    }

    /// Comes before a page's first series.
    async fn inherit_era(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        let Some(parent) = table::parent(self.key).filter(|_| self.table.era().is_none()) else {
            return Ok(());
        };
        match ctx.get::<PageService>(parent).era().await {
            Ok(era) => self.raise_era(ctx, era).await.map(drop),
            // Builds up to 0.1.1 have no eras.
            Err(CallError::Platform(error)) if matches!(error.kind(), ErrorKind::NoSuchMethod { .. }) => {
                Ok(())
            }
            Err(error) => Err(error.to_string()),
        }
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
                Job::Remind(id) => self.remind_in_turn(ctx, id.clone(), now_ms),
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

fn now_ms(ctx: &Ctx<Page>) -> u64 {
    ctx.detached().clock().wall_ms()
}

fn spawned(is_spawned: bool) -> Result<(), String> {
    is_spawned.then_some(()).ok_or_else(|| "the page has too many calls under way, or is ending".into())
}
