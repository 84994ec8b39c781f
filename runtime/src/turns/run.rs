//! A run: from the message that wakes an activation until both its queues are empty.
//!
//! The run owns the grain, so that nothing a caller does can drop a turn half-way. Exclusive turns run
//! alone; shared turns overlap one another on this one task and never an exclusive one.
//!
//! `start_run` → `start_here` is the plain entry; `start_call`, `start_created` and `timer_run` are shortcuts.
//! Measure a change with its row of `benches/src/rows`. The grain is idle unless the situation says otherwise.
//!
//! | situation | entry → future | bench row |
//! |---|---|---|
//! | local call of a short method | `start_call` → `first_turn` | `ask-one`, `ask-key` |
//! | it activates a sharded grain that is ready at once | `start_call` → `first_turn` | `activate` |
//! | that grain has states or an `activate` | `start_created` → `first_run` | none |
//! | it activates any other grain | `start_here` → `first_run` | `lease` |
//! | it fails the entry check, or the node has hooks | `start_here` → `run` | none |
//! | it is nested beyond `INLINE_DEPTH` | `start_here` → `later`, spawned | none |
//! | call from a peer's connection | `start_here` → `later`, in a `RunGroup` | `remote-64`, `remote-256` |
//! | other encoded call of a short method | `start_here` → `later`, spawned | none |
//! | method not known to be short, unless from a peer | `start_apart` → `later` | none: it protects deadlines |
//! | local tell | `start_here` → `later`, spawned | `tell` |
//! | timer | `timer_run`, in a `RunGroup` | `timers` |
//! | other system work; activation without a message | `start_here` → `later` | none |
//! | sender outside the node's tokio runtime | `start_away` → `start_here` | none: it protects timers |
//! | the grain is busy | no new run: `turns` takes the message | `tell`, `overload` |
//!
//! `later` picks `first_turn` for a call, `first_run` without a grain, else `run`. Further turns run in `drain::turns`.
//! A single call skips that loop. Both run the bodies of `turn`. For a plain exclusive turn, `first_turn` takes the grain's
//! own `run_alone`.

use std::{
    future::poll_fn,
    pin::pin,
    sync::Arc,
    task::{Context, Waker},
};

use millet_core::{BootTime, BoxFuture, RequestId, limits, world::Spawner};

use super::{
    around::Around,
    drain::turns,
    readers::readers,
    system_queue::timer_turn,
    turn::{ExclusiveTurn, ended, may_run, shared_turn, write},
};
use crate::{
    EndReason,
    activation::{Activation, Batch, Runs, any_ctx::AnyCtx, any_grain::AnyGrain, fence::watching_mailbox},
    calling::{
        header::Header,
        message::{FirstPoll, IntoBox, Message},
    },
    checks::turn_outlives_caller,
    collections::timer_table::TimerId,
    lifecycle::{
        end, start,
        start::{Created, Progress},
    },
    tasks::{DEPTH, note_woken_task},
};

impl Runs for Activation {
    /// The first poll may happen here. What is not ready then goes to the spawner.
    #[inline(never)]
    fn start_run(
        act: Arc<Activation>,
        spawner: &dyn Spawner,
        grain: Option<Box<dyn AnyGrain>>,
        first: Option<Box<Message>>,
        poll: FirstPoll<'_>,
    ) {
        if spawner.is_elsewhere() {
            start_away(act, spawner, grain, first, poll);
        } else {
            start_here(act, spawner, grain, first, poll);
        }
    }

    /// Most timers' runs have this one turn, so it goes past the system queue and the loop of `turns`.
    fn timer_run(act: Arc<Activation>, mut g: Box<dyn AnyGrain>, timer: TimerId) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let turn = watching_mailbox(&act, pin!(timer_turn(&act, &mut *g, timer)), || ()).await;
            if let Err(end) = turn {
                Box::pin(end::deactivate(&act, g, end)).await;
            } else if let Some(g) = act.rest(g) {
                Box::pin(run(act, g, None)).await;
            }
        })
    }
}

/// As [`Runs::start_run`] for the most common case, a local call of an idle grain.
#[inline(always)]
pub(crate) fn start_call(
    act: Arc<Activation>,
    spawner: &dyn Spawner,
    g: Box<dyn AnyGrain>,
    message: &mut Message,
    now: BootTime,
) {
    if may_poll_here(spawner) && may_run(&act, message, now) {
        poll_here(spawner, act.host.grain.service.name, first_turn(act, g, message, now));
    } else {
        Activation::start_run(act, spawner, Some(g), Some(message.into_box()), FirstPoll::Inline(now));
    }
}

/// Whether a run may have its first poll on this stack, as it is.
#[inline(always)]
pub(crate) fn may_poll_here(spawner: &dyn Spawner) -> bool {
    DEPTH.get() < limits::INLINE_DEPTH && !spawner.is_elsewhere()
}

/// Starts the run of an activation that has come as far as `create`. The caller has asked [`may_poll_here`].
#[inline(never)]
pub(crate) fn start_created(
    act: Arc<Activation>,
    spawner: &dyn Spawner,
    created: Result<Created, String>,
    message: Box<Message>,
) {
    let name = act.host.grain.service.name;
    poll_here(spawner, name, boxed(|| first_run(act, Some(message), Progress::Created(created))));
}

/// Starts a run from a foreign thread. Enters the node's tokio runtime, so that the turn's timers do not end with the
/// caller's.
#[cold]
fn start_away(
    act: Arc<Activation>,
    spawner: &dyn Spawner,
    grain: Option<Box<dyn AnyGrain>>,
    first: Option<Box<Message>>,
    poll: FirstPoll<'_>,
) {
    let mut all = Some((act, grain, first));
    spawner.within(&mut || {
        if let Some((act, grain, first)) = all.take() {
            start_here(act, spawner, grain, first, poll);
        }
    });
}

#[inline(always)]
fn start_here(
    act: Arc<Activation>,
    spawner: &dyn Spawner,
    grain: Option<Box<dyn AnyGrain>>,
    first: Option<Box<Message>>,
    poll: FirstPoll<'_>,
) {
    let name = act.host.grain.service.name;
    let now = match poll {
        FirstPoll::Inline(now) if DEPTH.get() < limits::INLINE_DEPTH => now,
        FirstPoll::Inline(_) | FirstPoll::Spawned => {
            note_woken_task();
            return spawner.spawn(name, later(act, grain, first));
        }
        FirstPoll::Apart(_) => return start_apart(act, spawner, grain, first),
        FirstPoll::With(others) => return others.add(name, later(act, grain, first)),
    };
    match (grain, first) {
        (Some(g), Some(message)) if may_run(&act, &message, now) => {
            poll_here(spawner, name, first_turn(act, g, message, now));
        }
        (Some(g), first) => poll_here(spawner, name, boxed(|| run(act, g, first))),
        (None, first) => {
            poll_here(spawner, name, boxed(|| first_run(act, first, Progress::Unclaimed(Some(now)))))
        }
    }
}

/// Spawns the run of a call, and measures its first poll.
#[inline(never)]
fn start_apart(
    act: Arc<Activation>,
    spawner: &dyn Spawner,
    grain: Option<Box<dyn AnyGrain>>,
    first: Option<Box<Message>>,
) {
    let name = act.host.grain.service.name;
    let (host, was_idle) = (act.host.clone(), grain.is_some());
    let mut method = first.as_ref().map(|message| message.info.id);
    let may_be_long = method.is_some_and(|method| !host.meter.is_short(method));
    let mut run = later(act, grain, first);
    let measured = poll_fn(move |cx| {
        let Some(method) = method.take() else { return run.as_mut().poll(cx) };
        let began = host.deps.clock.boottime();
        let polled = run.as_mut().poll(cx);
        let took = host.deps.clock.boottime().since(began);
        // An activation that waits has not come to the method.
        match was_idle || polled.is_ready() {
            true => host.meter.note_pace(method, took),
            false => host.meter.note_if_long(method, took),
        }
        polled
    });
    note_woken_task();
    spawner.spawn(name, Box::pin(measured));
    if may_be_long {
        // A second thread wakes up. If the turn blocks, that one looks after the timers and sockets.
        spawner.share_woken();
    }
}

/// A run whose first poll happens on another task.
#[inline(never)]
fn later(
    act: Arc<Activation>,
    grain: Option<Box<dyn AnyGrain>>,
    first: Option<Box<Message>>,
) -> BoxFuture<'static, ()> {
    match (grain, first) {
        // A tell takes the general loop instead: more tells usually follow, and no caller waits for it.
        (Some(g), Some(message)) if !message.header.one_way => Box::pin(async move {
            let now = act.host.deps.clock.boottime();
            if may_run(&act, &message, now) {
                return first_turn(act, g, message, now).await;
            }
            Box::pin(run(act, g, Some(message))).await;
        }),
        (Some(g), first) => Box::pin(run(act, g, first)),
        (None, first) => Box::pin(first_run(act, first, Progress::Unclaimed(None))),
    }
}

/// Allocates first, so that the future is built in its place and not copied there.
#[inline(always)]
fn boxed<F: Future<Output = ()> + Send + 'static>(run: impl FnOnce() -> F) -> BoxFuture<'static, ()> {
    let run: Box<F> = Box::write(Box::new_uninit(), run());
    Box::into_pin(run)
}

/// Gives a run its first poll on this stack, and spawns it if it is pending.
#[inline(always)]
fn poll_here(spawner: &dyn Spawner, name: &'static str, mut run: BoxFuture<'static, ()>) {
    let depth = DEPTH.replace(DEPTH.get() + 1);
    let polled = run.as_mut().poll(&mut Context::from_waker(Waker::noop()));
    DEPTH.set(depth);
    if polled.is_pending() {
        note_woken_task();
        spawner.spawn(name, run);
    }
}

/// The turn of a message that finds its grain idle. Most end within the first poll, so this future holds one turn only
/// and leaves the rest to `turns`. The entry check passed at `now`.
#[inline(always)]
fn first_turn(
    act: Arc<Activation>,
    mut g: Box<dyn AnyGrain>,
    mut message: impl IntoBox,
    now: BootTime,
) -> BoxFuture<'static, ()> {
    let info = message.info;
    act.mark_turn(info.id, &mut message.header, now);
    let around = Around::begin(&act, &mut message.header, info.name);
    let ctx = AnyCtx::new(act, message.header.take(), info.shared);
    if !info.shared && around.is_none() && turn_outlives_caller() {
        // It owns nothing, and its drop code would be a call.
        std::mem::forget(around);
        return g.run_alone(ctx, &mut message, now);
    }
    let message = message.into_box();
    boxed(|| async move {
        let act = ctx.activation();
        let has_panicked = if info.shared {
            let lead = pin!(shared_turn(&ctx, &*g, message, around, info.name));
            watching_mailbox(act, pin!(readers(act, &*g, lead, info.name, None)), || ()).await
        } else {
            let around = around; // It ends with this turn, not with the run.
            let mut method = write(&ctx, &mut *g, message);
            let turn = ExclusiveTurn {
                ctx: &ctx,
                method: method.as_mut(),
                around: around.as_deref(),
                name: info.name,
            };
            watching_mailbox(act, turn, || ()).await
        };
        if let Some(rest) = after_first_turn(ctx, g, has_panicked, (info.name, now)) {
            rest.await;
        }
    })
}

/// Ends the activation if a destructor of a stopped turn unwinds `run_alone`, and the grain with it (W12). That future holds
/// its method in place. To catch the panic there would add instructions to every call, and functions to every grain type.
pub(super) struct EndsIfUnwound<'a>(pub(super) &'a AnyCtx);

impl Drop for EndsIfUnwound<'_> {
    #[cold]
    fn drop(&mut self) {
        if std::thread::panicking() {
            let act = self.0.activation();
            act.between_turns();
            act.host
                .deps
                .spawner
                .spawn(act.host.grain.service.name, Box::pin(end::without_grain(act.clone())));
        }
    }
}

/// Puts the grain back after a run's first turn, or returns the rest of the run.
#[inline(always)]
pub(super) fn after_first_turn(
    ctx: AnyCtx,
    g: Box<dyn AnyGrain>,
    has_panicked: bool,
    turn: (&'static str, BootTime),
) -> Option<BoxFuture<'static, ()>> {
    let end = ended(ctx.activation(), has_panicked);
    let g = if end.is_some() { g } else { ctx.activation().rest(g)? };
    Some(rest_of_run(ctx, g, end, turn))
}

#[inline(never)]
fn rest_of_run(
    ctx: AnyCtx,
    g: Box<dyn AnyGrain>,
    end: Option<EndReason>,
    turn: (&'static str, BootTime),
) -> BoxFuture<'static, ()> {
    match end {
        Some(end) => Box::pin(async move { end::deactivate(ctx.activation(), g, end).await }),
        None => Box::pin(turns(ctx, g, Batch::new(), Some(turn))),
    }
}

/// Runs an active grain until both queues are empty.
fn run(act: Arc<Activation>, g: Box<dyn AnyGrain>, first: Option<Box<Message>>) -> impl Future<Output = ()> {
    let ctx = AnyCtx::new(act, Header::background(BootTime(0), RequestId(0)), false);
    turns(ctx, g, Batch::from_iter(first), None)
}

/// Activates the grain, and runs until both queues are empty.
async fn first_run(act: Arc<Activation>, mut first: Option<Box<Message>>, progress: Progress) {
    let mut return_to_mailbox = || {
        if let Some(message) = first.take() {
            act.return_to_mailbox(&mut [message].into());
            act.watch();
        }
    };
    let activated =
        watching_mailbox(&act, pin!(start::activate(&act, progress)), &mut return_to_mailbox).await;
    if activated.is_err() {
        return_to_mailbox();
    }
    match (activated, first) {
        (Err(end), _) => Box::pin(end::activation_failed(&act, end)).await,
        (Ok((g, now)), Some(message)) if may_run(&act, &message, now) => {
            act.note_taken(0);
            first_turn(act, g, message, now).await;
        }
        (Ok((g, _)), first) => Box::pin(run(act, g, first)).await,
    }
}
