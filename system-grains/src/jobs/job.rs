//! The grain `millet.Job`, whose key is the job's id.
//!
//! Each call is a send. One commit has a step's sends, the position behind them and the message for the next step. So
//! after a crash the job goes on by itself, and calls nobody twice (G8, G9).

use std::{
    ops::Bound,
    time::{Duration, SystemTime},
};

use bytes::Bytes;
use futures::future::{join_all, try_join_all};
use millet_core::{CallError, ErrorKind, GrainId, PlatformError, limits};
use millet_runtime::{Create, Ctx, Grain, GrainOptions, PagedTable, Persistent};
use serde::{Deserialize, Serialize};

use crate::jobs::{
    calls::{self, Fate, Run},
    plan::{BATCH, Call, Change, Cursor, Pace, Plan, Progress, State},
};

/// Its tables are read once, from start to end.
const CACHE_BYTES: usize = 64 * 1024;
/// The bytes that are kept of an error. The parked message has all of it.
const ERROR_BYTES: usize = 300;
/// A scan asks for so many keys at least, because those of cleared states count too.
const SCAN_KEYS: usize = 128;

/// A key, with the encoded arguments for its grain if they are not those of the job.
type Target = (String, Option<Bytes>);

/// At most [`BATCH`] grains of a job's list.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct ListPart {
    /// How many come before them.
    pub offset: u64,
    /// Each key, with the encoded arguments for its grain if they are not those of the job.
    pub targets: Vec<Target>,
}

/// One job. It stays until an operator erases it, so that its id never runs twice.
pub struct Job {
    call: Persistent<Option<Call>>,
    plan: Persistent<Option<Plan>>,
    /// By key: the position in the list, and the grain's own arguments.
    list: PagedTable<String, (u64, Option<Bytes>)>,
    /// By key: the error.
    failures: PagedTable<String, String>,
}

impl Grain for Job {
    type Service = JobService;

    fn options() -> GrainOptions {
        GrainOptions::default().message_tries(u32::MAX)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self {
            call: c.state::<Option<Call>>("call").never_restored(),
            plan: c.state::<Option<Plan>>("plan").never_restored(),
            list: c.paged_table("list").cache_bytes(CACHE_BYTES).never_restored(),
            failures: c.paged_table("failures").cache_bytes(CACHE_BYTES).never_restored(),
        }
    }

    millet_runtime::states!(call, plan, list, failures);
}

#[millet_macros::grain(name = "millet.Job", key = text, crate = crate)]
impl Job {
    /// Stores the job or a part of its list, and begins when the list is whole. A retry changes nothing.
    #[idempotent]
    async fn start(
        &mut self,
        ctx: &Ctx<Self>,
        call: Call,
        pace: Pace,
        total: u64,
        part: ListPart,
    ) -> Result<Progress, CallError<String>> {
        let is_same = self.call.iter().all(|stored| *stored == call);
        if !(is_same && self.load(part).await?) {
            return Err(CallError::App("a job of this id has another call or list; choose a new id".into()));
        }
        let mut plan = Option::clone(&self.plan).unwrap_or_else(|| Plan::new(total, pace, now_ms(ctx)));
        if plan.progress.state == State::Loading && self.list.len() as u64 == call.listed.unwrap_or(0) {
            plan.progress.state = State::Running;
            ctx.send::<JobService>(ctx.key().clone()).step(plan.step)?;
        }
        *self.call = Some(call);
        Ok(self.plan.insert(plan).progress.clone())
    }

    /// Counts the calls that have ended, and sends the next ones. Only its own message calls it: that is stored with
    /// the calls before it, so a call that is in no inbox has run.
    async fn step(&mut self, ctx: &Ctx<Self>, step: u64) -> Result<(), PlatformError> {
        let plan = Option::clone(&self.plan).filter(|plan| plan.step == step);
        let Some((call, mut plan)) = Option::clone(&self.call).zip(plan) else { return Ok(()) };
        let (began_ms, state, position) = (now_ms(ctx), plan.progress.state, plan.sent.clone());
        let ended_count = self.check(ctx, &call, &mut plan).await?;
        let sent_count = match plan.room() {
            0 => 0,
            _ if plan.retried != Cursor::End => self.retry(ctx, &call, &mut plan).await?,
            _ if plan.sent != Cursor::End => self.send(ctx, &call, &mut plan).await?,
            _ => 0,
        };
        let pause_ms = plan.end_step(sent_count, ended_count + sent_count > 0 || plan.sent != position);
        if plan.progress.state != state && plan.progress.failed > 0 {
            let (job, Progress { state, failed, .. }) = (ctx.text_key(), &plan.progress);
            tracing::warn!(job, ?state, failed, "calls of a job have failed; see `milletctl job failures`");
        }
        self.go_on(ctx, plan, pause_ms.map(|pause_ms| began_ms + pause_ms))
    }

    /// Pauses, resumes, cancels or retries, and sets the rate if one is given. Does nothing if there is no such job.
    async fn change(
        &mut self,
        ctx: &Ctx<Self>,
        change: Change,
        rate: Option<u32>,
    ) -> Result<(), CallError<String>> {
        let Some(mut plan) = Option::clone(&self.plan) else { return Ok(()) };
        plan.change(change).map_err(|why| CallError::App(why.into()))?;
        plan.progress.pace.rate = rate.unwrap_or(plan.progress.pace.rate);
        let due_ms = plan.end_step(0, true).map(|pause_ms| now_ms(ctx) + pause_ms);
        Ok(self.go_on(ctx, plan, due_ms)?)
    }

    /// `None` if there is no such job.
    async fn status(&self, _ctx: &Ctx<Self>) -> Option<(Call, Progress)> {
        Some((Option::clone(&self.call)?, self.plan.as_ref()?.progress.clone()))
    }

    /// The next keys whose call has failed, with their errors.
    async fn failures(
        &self,
        _ctx: &Ctx<Self>,
        after: Option<String>,
    ) -> Result<Vec<(String, String)>, PlatformError> {
        self.failures.range(keys_after(after.as_deref()), BATCH).await
    }
}

impl Job {
    /// Adds what the list lacks of a part. False if the part contradicts the list or leaves a gap.
    async fn load(&mut self, ListPart { offset, targets }: ListPart) -> Result<bool, PlatformError> {
        let length = self.list.len() as u64;
        let reads = Vec::from_iter(targets.iter().map(|(key, _)| self.list.get(key)));
        let (stored, mut new) = (try_join_all(reads).await?, Vec::new());
        for ((position, (key, args)), stored) in (offset..).zip(targets).zip(stored) {
            match (stored, (position, args)) {
                (None, row) if position == length + new.len() as u64 => new.push((key, row)),
                (Some(stored), row) if stored == row => {}
                _ => return Ok(false),
            }
        }
        self.list.insert_all(new).await.map(|()| true)
    }

    /// Returns how many calls have ended.
    async fn check(&mut self, ctx: &Ctx<Self>, call: &Call, plan: &mut Plan) -> Result<usize, PlatformError> {
        let (count, keys) = (plan.progress.under_way.len(), plan.take_checks());
        let (out, job, receivers) = (ctx.detached(), run(ctx, plan), grains(call, &keys)?);
        let reads = Vec::from_iter(receivers.iter().map(|receiver| calls::fate(&out, &job, receiver)));
        let mut failures = Vec::new();
        for (fate, key) in try_join_all(reads).await?.into_iter().zip(keys) {
            match fate {
                Fate::Waiting => plan.progress.under_way.push_back(key),
                Fate::Gone => plan.progress.succeeded += 1,
                Fate::Parked(_, why) => {
                    failures.push((key, why));
                    plan.count_failure();
                }
                // Its method has not run, so it is no reason to pause the job.
                Fate::Stuck(why) => {
                    failures.push((key, why));
                    plan.progress.failed += 1;
                }
            }
        }
        failures.iter_mut().for_each(|(_, why)| why.truncate(why.floor_char_boundary(ERROR_BYTES)));
        self.failures.insert_all(failures).await?;
        Ok(count - plan.progress.under_way.len())
    }

    /// Returns how many calls it has sent. It stops in front of a grain whose inbox is full.
    async fn send(&self, ctx: &Ctx<Self>, call: &Call, plan: &mut Plan) -> Result<usize, PlatformError> {
        let (room, mut count, mut bytes) = (plan.room(), 0, 0);
        let (targets, end) = self.targets(ctx, call, plan.sent.last_key(), room).await?;
        plan.progress.problem = None;
        // No message of the job is older than this time, also if this node's clock is behind.
        plan.progress.started_ms = plan.progress.started_ms.min(now_ms(ctx));
        for (key, args) in targets {
            if count == room || bytes > limits::PAGE_BYTES {
                return Ok(count);
            }
            let args = args.unwrap_or_else(|| call.args.clone());
            bytes += args.len();
            if let Err(error) =
                ctx.send_for_version(call.grain(&key)?, &call.method, args, Some(call.version))
            {
                plan.progress.problem = Some(error.to_string());
                return Ok(count);
            }
            plan.progress.under_way.push_back(key.clone());
            (plan.sent, count) = (Cursor::After(key), count + 1);
        }
        plan.sent = end.map_or(Cursor::End, Cursor::After);
        Ok(count)
    }

    /// The next grains, and the key to go on after them, if more may follow.
    async fn targets(
        &self,
        ctx: &Ctx<Self>,
        call: &Call,
        after: Option<&str>,
        count: usize,
    ) -> Result<(Vec<Target>, Option<String>), PlatformError> {
        if call.listed.is_some() {
            let rows = self.list.range(keys_after(after), count).await?;
            let end = rows.last().map(|(key, _)| key.clone());
            return Ok((rows.into_iter().map(|(key, (_, args))| (key, args)).collect(), end));
        }
        let after = after.map(|key| call.grain(key)).transpose()?.map(|grain| grain.key);
        let stores = crate::data::stores(&ctx.detached());
        let (keys, end) = crate::data::keys_after(&stores, &call.ty, after, count.max(SCAN_KEYS)).await?;
        Ok((keys.iter().map(|key| (key.to_string(), None)).collect(), end.map(|key| key.to_string())))
    }

    /// Puts the next failed calls under way again, with the messages that they have. Returns their number.
    async fn retry(&mut self, ctx: &Ctx<Self>, call: &Call, plan: &mut Plan) -> Result<usize, PlatformError> {
        let rows = self.failures.range(keys_after(plan.retried.last_key()), plan.room()).await?;
        let keys = Vec::from_iter(rows.into_iter().map(|(key, _)| key));
        let (out, job, receivers) = (ctx.detached(), run(ctx, plan), grains(call, &keys)?);
        let orders = Vec::from_iter(receivers.iter().map(|receiver| calls::retry(&out, &job, receiver)));
        join_all(orders).await;
        self.failures.remove_all(keys.clone()).await?;
        plan.retried = keys.last().cloned().map_or(Cursor::End, Cursor::After);
        plan.progress.failed = self.failures.len() as u64;
        plan.progress.under_way.extend(keys);
        Ok(receivers.len())
    }

    /// Puts the plan and the message for its next step into the turn's commit, or neither.
    fn go_on(&mut self, ctx: &Ctx<Self>, plan: Plan, due_ms: Option<u64>) -> Result<(), PlatformError> {
        if let Some(due_ms) = due_ms {
            let time = SystemTime::UNIX_EPOCH + Duration::from_millis(due_ms);
            ctx.send_at::<JobService>(ctx.key().clone(), time).step(plan.step)?;
        }
        *self.plan = Some(plan);
        Ok(())
    }
}

fn run(ctx: &Ctx<Job>, plan: &Plan) -> Run {
    Run { grain: ctx.grain(), started_ms: plan.progress.started_ms }
}

fn grains(call: &Call, keys: &[String]) -> Result<Vec<GrainId>, ErrorKind> {
    keys.iter().map(|key| call.grain(key)).collect()
}

fn keys_after(key: Option<&str>) -> (Bound<String>, Bound<String>) {
    (key.map(String::from).map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded)
}

fn now_ms(ctx: &Ctx<Job>) -> u64 {
    ctx.detached().clock().wall_ms()
}
