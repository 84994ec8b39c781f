//! The grain `millet.PushJob`: drives the [`Plan`] of one push. The port `api` does not offer it.
//!
//! Each step's commit has the send of the next step, so the job goes on after a crash without a call (G9).

use std::time::{Duration, SystemTime};

use futures::future::join_all;
use millet_core::{ErrorKind, PlatformError};
use millet_runtime::{Create, Ctx, EndReason, Grain, GrainOptions, PagedTable, Persistent};

use crate::{
    data::DataCtx as _,
    push::{
        Progress, State, bad, delivery,
        plan::{BATCH, Plan, Tried},
        request::{Content, Request},
    },
};

const SHARDS: u32 = 64;
/// Most pushes end with their first call.
const IDLE: Duration = Duration::from_secs(30);
/// The list is read once, from its start to its end.
const CACHE_BYTES: usize = 64 * 1024;

/// One push.
pub struct Job {
    plan: Persistent<Option<Plan>>,
    content: Persistent<Content>,
    /// Rows of [`BATCH`] receivers. Empty if the first batch takes them all.
    list: PagedTable<u64, Vec<String>>,
    /// The step whose batch this activation has claimed, until it begins to deliver it.
    own_claim: Option<u64>,
}

impl Grain for Job {
    type Service = JobService;

    fn options() -> GrainOptions {
        GrainOptions::sharded(SHARDS).idle_after(IDLE).message_tries(u32::MAX)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        let list = c.paged_table("list").cache_bytes(CACHE_BYTES);
        Self { plan: c.state("plan"), content: c.state("content"), list, own_claim: None }
    }

    millet_runtime::states!(plan, content, list);

    /// Gives an unused claim back, so that a move leaves nobody in doubt.
    async fn deactivate(&mut self, _: &Ctx<Self>, _: EndReason) {
        if let Some(step) = self.own_claim.take()
            && let Some(plan) = self.plan.as_mut().filter(|plan| plan.step == step)
        {
            plan.is_claimed = false;
        }
    }
}

#[millet_macros::grain(name = "millet.PushJob", key = text, crate = crate)]
impl Job {
    /// Stores a new push with the claim of its first batch, which step 0 delivers. A repeat changes nothing.
    #[idempotent]
    async fn start(&mut self, ctx: &Ctx<Self>, request: Request) -> Result<Progress, PlatformError> {
        let digest = request.digest();
        match &*self.plan {
            Some(plan) if plan.digest == digest => return Ok(plan.progress.clone()),
            Some(_) => return Err(bad("this key was used with other arguments; give each push its own key")),
            None => {}
        }
        let (Request { content, receivers, per_second }, now_ms) = (request, now_ms(ctx));
        if content.is_confirmed() && ctx.resource::<crate::outbox::Installed>().is_err() {
            return Err(bad("confirmed pushes are off; build the nodes with .confirmed_pushes()"));
        }
        let mut plan = Plan::new(receivers.len(), per_second, digest, now_ms);
        plan.begin_batch(&receivers, now_ms);
        if let Some(due_ms) = plan.age(now_ms) {
            ctx.send_at::<JobService>(ctx.key().clone(), time(due_ms)).age()?;
        }
        if plan.progress.waiting > 0 {
            let rows: Vec<_> = (0..).zip(receivers.chunks(BATCH).map(<[String]>::to_vec)).collect();
            self.list.insert_all(rows).await?;
        }
        *self.content = content;
        self.own_claim = Some(plan.step);
        self.go_on(ctx, plan)
    }

    /// Claims a batch, or delivers the claimed one.
    #[idempotent]
    async fn step(&mut self, ctx: &Ctx<Self>, step: u64) -> Result<Option<Progress>, PlatformError> {
        let Some(mut plan) = Option::clone(&self.plan) else { return Ok(None) };
        if plan.step != step || plan.due_ms().is_none() {
            return Ok(Some(plan.progress));
        }
        plan.step += 1;
        let is_own_claim = self.own_claim.take() == Some(step);
        if plan.is_claimed {
            self.deliver(ctx, &mut plan, is_own_claim).await;
        } else {
            self.claim(ctx, &mut plan).await?;
            self.own_claim = Some(plan.step);
        }
        self.go_on(ctx, plan).map(Some)
    }

    /// Pauses, resumes or cancels.
    async fn change(&mut self, ctx: &Ctx<Self>, state: State) -> Result<Progress, PlatformError> {
        let mut plan = self.known()?.clone();
        if plan.change(state, now_ms(ctx)) { self.go_on(ctx, plan) } else { Ok(plan.progress) }
    }

    /// How far it is.
    async fn progress(&self, _ctx: &Ctx<Self>) -> Result<Progress, PlatformError> {
        Ok(self.known()?.progress.clone())
    }

    /// Erases the grain when its time is over. Until then, one such message is always under way.
    async fn age(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        match self.plan.as_mut().and_then(|plan| plan.age(now_ms(ctx))) {
            Some(due_ms) => ctx.send_at::<JobService>(ctx.key().clone(), time(due_ms)).age(),
            None => ctx.erase().await,
        }
    }
}

impl Job {
    fn known(&self) -> Result<&Plan, ErrorKind> {
        let why = "no push has this key: it was never accepted, or it ended over 24 hours ago";
        self.plan.as_ref().ok_or_else(|| ErrorKind::BadKey { why: why.into() })
    }

    /// Puts the plan and its next step into the turn's commit, or neither.
    fn go_on(&mut self, ctx: &Ctx<Self>, plan: Plan) -> Result<Progress, PlatformError> {
        if let Some(due_ms) = plan.due_ms() {
            ctx.send_at::<JobService>(ctx.key().clone(), time(due_ms)).step(plan.step)?;
        }
        Ok(self.plan.insert(plan).progress.clone())
    }

    async fn claim(&self, ctx: &Ctx<Self>, plan: &mut Plan) -> Result<(), PlatformError> {
        if !plan.batch.is_empty() {
            plan.is_claimed = true;
            return Ok(());
        }
        let position = plan.position();
        let row = self.list.get(&((position / BATCH) as u64)).await?.unwrap_or_default();
        let names = row.get(position % BATCH..).filter(|names| !names.is_empty());
        let missing = || bad(format!("the stored list lacks user {position}; cancel this push"));
        plan.begin_batch(names.ok_or_else(missing)?, now_ms(ctx));
        Ok(())
    }

    async fn deliver(&self, ctx: &Ctx<Self>, plan: &mut Plan, is_own_claim: bool) {
        // A key that was forgotten can name another push.
        let key = xxhash_rust::xxh3::xxh3_128(ctx.text_key().as_bytes());
        let id = format!("millet.Push:{key:x}:{}", plan.started_ms);
        let outcomes = match plan.doubt(is_own_claim, now_ms(ctx)) {
            Some(why) => vec![Tried::Unknown(why.into()); plan.batch.len()],
            None => {
                let tries = plan
                    .batch
                    .iter()
                    .map(|to| delivery::try_once(ctx.detached(), &self.content, &id, &to.name));
                join_all(tries).await
            }
        };
        plan.settle(outcomes, self.content.is_confirmed(), now_ms(ctx));
        let Progress { state, failed, unknown, .. } = plan.progress;
        if state == State::Done && failed + unknown > 0 {
            tracing::warn!(
                key = ctx.text_key(),
                failed,
                unknown,
                "a push has ended with problems; see its status"
            );
        }
    }
}

fn now_ms(ctx: &Ctx<Job>) -> u64 {
    ctx.detached().clock().wall_ms()
}

fn time(wall_ms: u64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(wall_ms)
}
