//! The driver of a user's sessions: after each input it stores their records, and then starts and aborts their jobs.

use std::time::Duration;

use futures::{
    FutureExt as _,
    future::{AbortHandle, abortable},
};
use millet_core::{BootTime, BoxFuture};
use millet_edge::{
    login::{Done, Job},
    protocol::{ConnectionId, context},
};
use millet_runtime::Ctx;

use super::{User, jobs};
use crate::players::{hooks::HookCalls, outlet::now, watches::Watch};

/// What is under way for one session.
#[derive(Default)]
pub(super) struct Work {
    /// The jobs that have a task.
    running: Vec<(Job, AbortHandle)>,
    /// [`Job::Watch`], which is an idle session's only job. A session has one at most.
    watch: Option<(ConnectionId, Watch)>,
    /// A JOINED or LEFT whose job has ended in silence.
    hook_calls: Option<Box<HookCalls>>,
    /// When the grace period ends, while its job runs.
    grace_until: BootTime,
}

impl Work {
    pub(super) fn stop(&mut self, is_over: impl Fn(&Job) -> bool) {
        self.running.extract_if(.., |(job, _)| is_over(job)).for_each(|(_, task)| task.abort());
        self.watch.take_if(|(of, _)| is_over(&Job::Watch(*of)));
    }

    fn has(&self, job: &Job) -> bool {
        self.running.iter().any(|(other, _)| other == job)
            || self.watch.as_ref().is_some_and(|(of, _)| Job::Watch(*of) == *job)
    }

    pub(super) fn only_watches(&self) -> bool {
        self.running.is_empty()
    }

    pub(super) fn grace_left(&self, now: BootTime) -> Option<Duration> {
        self.running.iter().any(|(job, _)| matches!(job, Job::Grace(_))).then(|| self.grace_until.since(now))
    }
}

impl User {
    /// Follows every input to the sessions.
    pub(super) fn step<'a>(&'a mut self, ctx: &'a Ctx<Self>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let count = self.devices().sessions().count();
            self.work.reserve_exact(count - self.work.len());
            self.work.resize_with(count, Work::default);
            if let Some(records) = self.devices_mut().unsaved() {
                *self.record = records.into();
                // A save that fails ends the activation, and its caller hears `Unknown`.
                if self.record.save(ctx).await.is_err() {
                    return;
                }
            }
            if self.devices().sessions().all(|session| session.record().unconfirmed.is_empty()) {
                self.kick_positions = Box::default();
            }
            for index in 0..count {
                let jobs = self.devices().session(index).jobs();
                self.work[index].stop(|job| !jobs.contains(job));
                for job in jobs {
                    if !self.work[index].has(&job) {
                        self.start(ctx, index, job);
                    }
                }
                self.work[index].running.shrink_to_fit();
            }
            self.free_sessions_if_idle();
        })
    }

    fn start(&mut self, ctx: &Ctx<Self>, index: usize, job: Job) {
        if let Job::Watch(of) = job {
            let watch = self.shared.watches.watch(&ctx.detached(), self.outlet.name.clone(), of);
            self.work[index].watch = Some((of, watch));
            return;
        }
        let record = self.devices.get().expect("a step wakes the grain").session(index).record();
        let grace = record.grace_left_ms.map_or(Duration::MAX, Duration::from_millis).min(self.shared.grace);
        if matches!(job, Job::Grace(_)) {
            self.work[index].grace_until = now(ctx).after(grace);
        }
        let repeated =
            self.work[index].hook_calls.take_if(|calls| calls.is_of(&job, &record.hooks)).map(|calls| *calls);
        let (work, handle) = abortable(match repeated.or_else(|| HookCalls::of(&job, &record.hooks)) {
            Some(calls) => {
                let (user, incarnation) = (ctx.key().to_string(), self.devices().incarnation());
                calls.tell(ctx.detached(), user, incarnation, self.extra_context(index)).boxed()
            }
            None => jobs::work(ctx, &job, self, index, grace).map(|done| (done, None)).boxed(),
        });
        let started = (job.clone(), handle.clone());
        let is_running = ctx.spawn_async(work, move |user, ctx, done| match done {
            Ok((done, hook_calls)) if !handle.is_aborted() => {
                let kept = &mut user.work[index].hook_calls;
                *kept = hook_calls.map(Box::new).or(kept.take());
                user.done(ctx, index, &job, done)
            }
            Ok(_) | Err(_) => Box::pin(async {}),
        });
        self.work[index].running.extend(is_running.then_some(started));
    }

    fn done<'a>(&'a mut self, ctx: &'a Ctx<Self>, index: usize, job: &Job, done: Done) -> BoxFuture<'a, ()> {
        self.work[index].running.retain(|(other, _)| other != job);
        self.devices_mut().done(index, job, done);
        self.step(ctx)
    }

    /// The class and the values of a session, for JOINED and LEFT.
    fn extra_context(&self, index: usize) -> Vec<(String, String)> {
        let class = self.devices().class(index).map(|class| (context::DEVICE.into(), class.to_string()));
        let values =
            self.devices().values(index).map(|values| (context::VALUES.into(), values.text().into()));
        class.into_iter().chain(values).collect()
    }
}
