//! A run: from the message that wakes an activation until both its lanes are empty.
//!
//! The run owns the grain, so that nothing a caller does can drop a turn half-way. Exclusive turns run
//! alone; shared turns overlap one another on this one task and never an exclusive one.

use std::{
    cell::Cell,
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Waker},
};

use millet_core::{BootTime, BoxFuture, RequestId, limits, world::Spawner};

use super::{
    readers::readers,
    schedule::{LastTurn, Schedule, Step},
    system_lane::system_lane,
    traced,
    turn::{ended, exclusive_turn, may_run, read_turn, refuse, shared_turn},
};
use crate::{
    Ctx, EndReason, Grain, Hosted,
    activation::{
        Activation, Batch, Runnable,
        fence::{attended, lost},
        flags::Flag,
        lanes::Next,
    },
    calling::parcel::{FirstPoll, Head, Parcel},
    grain::ctx::{Fire, Work},
    lifecycle,
    lifecycle::end,
    together::{once_more, woke},
};

thread_local! {
    /// First polls of runs on this thread's stack.
    static DEPTH: Cell<u32> = const { Cell::new(0) };
}

impl<G: Grain> Runnable for G {
    type Service = G::Service;
    type Work = Work<G>;
    type Fire = Fire<G>;

    /// The first poll may happen here. What is not ready then goes to the spawner.
    #[inline]
    fn start_run(
        act: Arc<Activation<G>>,
        spawner: &dyn Spawner,
        grain: Option<Box<G>>,
        first: Option<Parcel<G::Service>>,
        poll: FirstPoll<'_>,
    ) {
        if spawner.is_elsewhere() {
            start_away(act, spawner, grain, first, poll);
        } else {
            start_here(act, spawner, grain, first, poll);
        }
    }
}

/// On a thread of somebody else: a timer that the turn starts must not end with that one's runtime.
#[cold]
fn start_away<G: Grain>(
    act: Arc<Activation<G>>,
    spawner: &dyn Spawner,
    grain: Option<Box<G>>,
    first: Option<Parcel<G::Service>>,
    poll: FirstPoll<'_>,
) {
    let mut all = Some((act, grain, first));
    spawner.within(&mut || {
        if let Some((act, grain, first)) = all.take() {
            start_here(act, spawner, grain, first, poll);
        }
    });
}

#[inline]
fn start_here<G: Grain>(
    act: Arc<Activation<G>>,
    spawner: &dyn Spawner,
    grain: Option<Box<G>>,
    first: Option<Parcel<G::Service>>,
    poll: FirstPoll<'_>,
) {
    let depth = DEPTH.get();
    let now = match poll {
        FirstPoll::Inline(now) if depth < limits::INLINE_DEPTH => now,
        FirstPoll::Inline(_) | FirstPoll::Spawned => {
            woke();
            return spawner.spawn("grain-run", later(act, grain, first));
        }
        FirstPoll::With(others) => return others.add(later(act, grain, first)),
    };
    DEPTH.set(depth + 1);
    let rest = match (grain, first) {
        (Some(g), Some(parcel)) if may_run(&act, &parcel, now) => {
            polled(Box::pin(alone(act, g, parcel, now)))
        }
        (grain, first) => polled(Box::pin(run(act, grain, first))),
    };
    DEPTH.set(depth);
    if let Some(rest) = rest {
        woke();
        spawner.spawn("grain-run", rest);
    }
}

/// A run that somebody else polls.
fn later<G: Grain>(
    act: Arc<Activation<G>>,
    grain: Option<Box<G>>,
    first: Option<Parcel<G::Service>>,
) -> BoxFuture<'static, ()> {
    match (grain, first) {
        // More tells follow one, as a rule, and nobody has to hear of it before those.
        (Some(g), Some(parcel)) if !parcel.head.one_way => Box::pin(async move {
            let now = act.host.deps.clock.boottime();
            if may_run(&act, &parcel, now) {
                return alone(act, g, parcel, now).await;
            }
            Box::pin(run(act, Some(g), Some(parcel))).await;
        }),
        (grain, first) => Box::pin(run(act, grain, first)),
    }
}

/// Polls a run for the first time; what is left of it.
#[inline]
fn polled(mut run: Pin<Box<impl Future<Output = ()> + Send + 'static>>) -> Option<BoxFuture<'static, ()>> {
    let polled = run.as_mut().poll(&mut Context::from_waker(Waker::noop()));
    polled.is_pending().then_some(run as _)
}

/// A turn that finds its grain idle. Most are over within the first poll, and so this has room for one turn
/// and nothing else; whatever follows is `turns`'. The entry check was made at `now`.
fn alone<G: Grain>(
    act: Arc<Activation<G>>,
    mut g: Box<G>,
    mut parcel: Parcel<G::Service>,
    now: BootTime,
) -> impl Future<Output = ()> + Send {
    let info = G::Service::info(&parcel.msg);
    act.mark_turn(info.id, &mut parcel.head, now);
    let span = traced::begin(&act, &mut parcel.head, info.name);
    let (shared, msg) = (info.shared, parcel.msg);
    let ctx = Ctx::new(act, parcel.head, shared);
    async move {
        let panicked = if shared {
            let lead = pin!(shared_turn(&ctx, &g, msg, span, info.name));
            let mut none = Batch::<G>::new();
            let turns = pin!(readers(ctx.activation(), &g, lead, &mut none));
            attended(ctx.activation(), turns, || ()).await
        } else {
            let turn = pin!(exclusive_turn(&ctx, &mut g, msg, span, info.name));
            attended(ctx.activation(), turn, || ()).await
        };
        let act = ctx.activation();
        if let Some(end) = ended(act, panicked) {
            return Box::pin(end::finish(act, g, end)).await;
        }
        if let Some(g) = act.rest(g) {
            Box::pin(turns(ctx, g, Batch::<G>::new(), Some((info.name, now)))).await;
        }
    }
}

/// Brings the grain to life if it is not, and runs until both lanes are empty.
async fn run<G: Grain>(
    act: Arc<Activation<G>>,
    grain: Option<Box<G>>,
    mut first: Option<Parcel<G::Service>>,
) {
    if let Some(g) = grain {
        let ctx = Ctx::new(act, Head::background(BootTime(0), RequestId(0)), false);
        return turns(ctx, g, Batch::<G>::from_iter(first), None).await;
    }
    let mut lay_down = || act.lay_down(&mut first.take().into_iter().collect());
    let born = attended(&act, pin!(lifecycle::start::birth(&act)), &mut lay_down).await;
    if born.is_err() {
        lay_down();
    }
    match (born, first) {
        (Err(end), _) => Box::pin(end::stillborn(&act, end)).await,
        (Ok((g, now)), Some(parcel)) if may_run(&act, &parcel, now) => {
            act.note_taken(0);
            alone(act, g, parcel, now).await;
        }
        (Ok((g, _)), first) => {
            let ctx = Ctx::new(act, Head::background(BootTime(0), RequestId(0)), false);
            Box::pin(turns(ctx, g, Batch::<G>::from_iter(first), None)).await;
        }
    }
}

/// Carries out the steps of [`Schedule`] until both lanes are empty or the activation ends.
async fn turns<G: Grain>(mut ctx: Ctx<G>, mut g: Box<G>, mut batch: Batch<G>, last: LastTurn) {
    let mut schedule = Schedule::after(last);
    let end = loop {
        let act = ctx.activation();
        match schedule.next(act.flags.has_system_work(), !batch.is_empty()) {
            Step::Yield => tokio::task::yield_now().await,
            Step::SendReply => once_more().await,
            Step::System => {
                act.lay_down(&mut batch);
                if let Err(end) = attended(act, Box::pin(system_lane(act, &mut g)).as_mut(), || ()).await {
                    break end;
                }
            }
            Step::Refill { .. } if act.flags.has(Flag::EndWhenIdle) && act.may_be_collected(0, 0) => {
                break EndReason::Requested;
            }
            Step::Refill { linger } => match act.refill(g, &mut batch, linger) {
                Next::Idle => return,
                Next::More(back) => g = back,
                Next::Nothing(back) => {
                    g = back;
                    once_more().await;
                }
            },
            Step::Message => {
                let Some(mut parcel) = batch.pop_front() else { continue };
                act.note_taken(batch.len());
                let now = act.host.deps.clock.boottime();
                if let Err(why) = act.standing_at(now).admits(now, parcel.head.deadline) {
                    let Some(parcel) = refuse(act, parcel, why, (schedule.last_turn, now)) else { continue };
                    batch.push_front(parcel);
                    break lost(act);
                }
                let info = G::Service::info(&parcel.msg);
                act.mark_turn(info.id, &mut parcel.head, now);
                schedule.started(info.name, now, parcel.head.one_way, parcel.head.wakes_a_lane());
                let panicked = if info.shared {
                    let lead = pin!(read_turn(act, &g, parcel));
                    attended(act, pin!(readers(act, &g, lead, &mut batch)), || ()).await
                } else {
                    let span = traced::begin(act, &mut parcel.head, info.name);
                    ctx.next(parcel.head);
                    let turn = pin!(exclusive_turn(&ctx, &mut g, parcel.msg, span, info.name));
                    let act = ctx.activation();
                    attended(act, turn, || act.lay_down(&mut batch)).await
                };
                if let Some(end) = ended(ctx.activation(), panicked) {
                    break end;
                }
            }
        }
    };
    ctx.activation().lay_down(&mut batch);
    Box::pin(end::finish(ctx.activation(), g, end)).await;
}
