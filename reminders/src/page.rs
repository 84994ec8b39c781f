//! The grain `millet.Reminders`: stores one page, and makes the calls that are due, off its turns.

use std::{collections::BTreeMap, time::Duration};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use millet_core::{
    CallError, ErrorKind, GrainId, GrainType, Key, MethodId, Outcome, Service as _, envelope::no_context,
    limits,
};
use millet_runtime::{Create, Ctx, Grain, GrainOptions, Persistent, TimerHandle};

use crate::{
    millis,
    table::{Entry, Id, Table},
};

/// Shards of the type.
pub const SHARDS: u32 = 16;
/// Answered calls are stored after this time; a crash repeats them.
const FLUSH: Duration = Duration::from_secs(1);
/// The wait after a call that failed doubles from the first to the second.
const RETRY_MS: (u64, u64) = (500, 300_000);
/// The wall clock may be set: it is read at least this often.
const LOOK_MS: u64 = 60_000;

pub(crate) fn id(key: u64) -> GrainId {
    GrainId::new(GrainType::new(PageService::NAME).expect("the macro has checked the name"), key)
}

/// One page of the table of reminders.
pub struct Page {
    table: Persistent<Table>,
    /// Reminders whose call is under way or has failed.
    attempts: BTreeMap<Id, Attempt>,
    timer: Option<TimerHandle>,
}

#[derive(Default)]
struct Attempt {
    /// `None` while the call is under way.
    again_ms: Option<u64>,
    wait_ms: u64,
}

impl Grain for Page {
    type Service = PageService;

    fn options() -> GrainOptions {
        GrainOptions::sharded(SHARDS).idle_after(None)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { table: c.state::<Table>("table").write_behind(FLUSH), attempts: BTreeMap::new(), timer: None }
    }

    millet_runtime::states!(table);

    async fn activate(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        self.call_due(ctx);
        Ok(())
    }
}

#[millet_macros::grain(name = "millet.Reminders", key = int, crate = crate)]
impl Page {
    /// Sets or removes a reminder. False if that is up to the next page of its path.
    #[idempotent]
    async fn change(&mut self, ctx: &Ctx<Self>, id: Id, entry: Option<Entry>) -> bool {
        let Key::Int(key) = *ctx.key() else { return false };
        let mut table = self.table.clone();
        let is_done = table.change(key, id.clone(), entry);
        // An answered call may have removed the reminder in memory only.
        if table != *self.table || self.table.is_dirty() {
            *self.table = table;
            self.attempts.retain(|other, attempt| *other != id || attempt.again_ms.is_none());
            // A save that fails ends the activation, and the caller hears `Unknown`.
            if self.table.save(ctx).await.is_ok() {
                self.call_due(ctx);
            }
        }
        is_done
    }

    /// The keys of the pages below.
    async fn children(&self, _ctx: &Ctx<Self>) -> Vec<u64> {
        self.table.children.clone()
    }
}

impl Page {
    /// Starts the calls that are due, and sets the timer for the next.
    fn call_due(&mut self, ctx: &Ctx<Self>) {
        let now_ms = ctx.detached().clock().wall_ms();
        let mut next_ms = LOOK_MS;
        for row @ (id, entry) in &self.table.rows {
            match self.attempts.get(id).map_or(Some(entry.due_ms), |attempt| attempt.again_ms) {
                Some(due_ms) if due_ms <= now_ms => {
                    self.attempts.entry(id.clone()).or_default().again_ms = None;
                    Self::call(ctx, row.clone());
                }
                Some(due_ms) => next_ms = next_ms.min(due_ms - now_ms),
                None => {}
            }
        }
        self.timer.take().into_iter().for_each(TimerHandle::cancel);
        if !self.table.rows.is_empty() {
            let after = Duration::from_millis(next_ms);
            self.timer = Some(ctx.timer(after, None, |page, ctx| Box::pin(async { page.call_due(ctx) })));
        }
    }

    fn call(ctx: &Ctx<Self>, row: (Id, Entry)) {
        let (out, to) = (ctx.detached(), (row.0.grain.clone(), MethodId::of(&row.1.method)));
        let args = BASE64_STANDARD.decode(&row.1.args).unwrap_or_default().into();
        let call = async move { out.call(to, args, no_context(), limits::DEFAULT_DEADLINE).await };
        ctx.spawn(call, move |page, ctx, outcome| page.called(ctx, &row, outcome));
    }

    fn called(&mut self, ctx: &Ctx<Self>, row: &(Id, Entry), outcome: Outcome) {
        let (now_ms, id) = (ctx.detached().clock().wall_ms(), &row.0);
        let before = self.attempts.remove(id).unwrap_or_default();
        match outcome {
            _ if !self.table.rows.contains(row) => {}
            Ok(_) | Err(CallError::App(_)) => self.table.answered(row, now_ms),
            Err(CallError::Platform(error)) => {
                // Quicker repeats of a panic would put the whole grain into quarantine.
                let has_panicked = matches!(error.kind(), ErrorKind::Panicked { .. });
                let least_ms = if has_panicked { millis(limits::PANIC_WINDOW) } else { RETRY_MS.0 };
                let wait_ms = (before.wait_ms * 2).clamp(least_ms, RETRY_MS.1);
                tracing::warn!(grain = %id.grain, name = id.name, %error, wait_ms, "a reminder's call failed and will be repeated");
                self.attempts.insert(id.clone(), Attempt { again_ms: Some(now_ms + wait_ms), wait_ms });
            }
        }
        self.call_due(ctx);
    }
}
