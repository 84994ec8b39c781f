//! One turn: its entry check, the grain's method, and what a panic or a failed save makes of it.

use std::{
    future::poll_fn,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use crate::hooks::End;
use futures::FutureExt as _;
use millet_core::{BootTime, ErrorKind, MethodId};

use super::{around::Around, schedule::LastTurn};
use crate::{
    EndReason,
    activation::{
        Activation, Batch, any_ctx::AnyCtx, any_grain::AnyGrain, fence::why_lease_ended, flags::Flag,
        limit::Stoppable, panics::answer_panic,
    },
    calling::{
        message::{Blocker, Message},
        origin::frozen,
    },
    checks::{LeaseStatus, NotAdmitted, turn_outlives_caller},
    unwind::{Caught, Panic, panic_message},
};

/// A shared turn that has ended.
pub(crate) struct Read {
    pub(super) panicked: bool,
    pub(super) wakes_a_lane: bool,
}

pub(crate) async fn read_turn(act: &Arc<Activation>, g: &dyn AnyGrain, mut message: Box<Message>) -> Read {
    let name = message.info.name;
    let around = Around::begin(act, &mut message.header, name);
    let ctx = AnyCtx::new(act.clone(), message.header.take(), true);
    shared_turn(&ctx, g, message, around, name).await
}

/// Runs a shared turn.
pub(crate) async fn shared_turn(
    ctx: &AnyCtx,
    g: &dyn AnyGrain,
    message: Box<Message>,
    around: Option<Box<Around>>,
    name: &'static str,
) -> Read {
    let mut method = Stoppable::new(g.read(ctx, message));
    let mut turn = Caught(method.as_mut());
    let ended = match around {
        None => ctx.as_turn(turn).await,
        Some(around) => {
            let entered = poll_fn(move |cx| {
                let _entered = around.enter();
                Pin::new(&mut turn).poll(cx)
            });
            Box::pin(ctx.as_turn(entered)).await
        }
    };
    Read { panicked: has_panicked(ctx, ended, name), wakes_a_lane: ctx.wakes_a_lane() }
}

/// Whether a turn panicked. If so, answers its callers.
#[inline]
pub(crate) fn has_panicked(ctx: &AnyCtx, ended: Result<(), Panic>, name: &'static str) -> bool {
    ended.map_err(|panic| note_panic(ctx, panic, name)).is_err()
}

#[cold]
fn note_panic(ctx: &AnyCtx, panic: Panic, name: &'static str) {
    ctx.excuse_stored_work();
    let act = ctx.activation();
    // The panic of a marked call is counted where the call was handed over.
    if !ctx.is_lent() || ctx.is_stored_work() {
        let text = || format!("panicked: {}", panic_message(&*panic.payload));
        act.host.meter.note_failed_call(&act.key, MethodId::of(name), &text);
    }
    answer_panic(act, panic, name);
    ctx.hooked().inspect(|turn| turn.end(&End::Panicked));
}

/// After a turn: why the activation is over, if it is.
#[inline]
pub(crate) fn ended(act: &Activation, panicked: bool) -> Option<EndReason> {
    act.between_turns();
    if panicked {
        Some(EndReason::Panicked)
    } else if act.flags.is_last_turn() {
        Some(if act.flags.has(Flag::SaveFailed) { EndReason::SaveFailed } else { EndReason::Requested })
    } else {
        None
    }
}

/// Starts the method of an exclusive turn, for an [`ExclusiveTurn`] to poll.
#[inline(always)]
pub(super) fn write<'a>(
    ctx: &'a AnyCtx,
    g: &'a mut dyn AnyGrain,
    message: Box<Message>,
) -> Stoppable<'a, ()> {
    let method = g.write(ctx, message);
    Stoppable::new(if turn_outlives_caller() {
        method
    } else {
        Box::pin(tokio::time::timeout(ctx.deadline_left(), method).map(drop))
    })
}

/// Polls the method of an exclusive turn; true if it has panicked or is stopped. It is no `async fn`, whose state would cost as much as
/// a short method.
pub(super) struct ExclusiveTurn<'a> {
    pub(super) ctx: &'a AnyCtx,
    pub(super) method: Pin<&'a mut (dyn Future<Output = ()> + Send)>,
    pub(super) around: Option<&'a Around>,
    pub(super) name: &'static str,
}

impl Future for ExclusiveTurn<'_> {
    type Output = bool;

    #[inline(always)]
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<bool> {
        let (ctx, around) = (self.ctx, self.around);
        let mut method = Caught(self.method.as_mut());
        let polled = match around {
            None => Pin::new(&mut method).poll(cx),
            Some(around) => {
                let _entered = (around.enter(), ctx.enter());
                Pin::new(&mut method).poll(cx)
            }
        };
        match polled {
            // It has an arm of its own, or every turn would copy the place of a panic.
            Poll::Ready(Ok(())) => {
                ctx.release_references(true);
                Poll::Ready(false)
            }
            Poll::Ready(Err(panic)) => {
                ctx.release_references(true);
                note_panic(ctx, panic, self.name);
                Poll::Ready(true)
            }
            Poll::Pending if ctx.stops(cx.waker(), self.name) => Poll::Ready(true),
            Poll::Pending => Poll::Pending,
        }
    }
}

/// An exclusive turn with nothing around it. While it waits, it looks after the mailbox as `watching_mailbox` does, whose
/// closures the compiler does not inline in a crate with several grains.
pub(super) struct PlainTurn<'a> {
    turn: ExclusiveTurn<'a>,
    /// The messages behind it that its run has taken. They go back to the mailbox when it waits.
    batch: Option<&'a mut Batch>,
}

impl<'a> PlainTurn<'a> {
    #[inline(always)]
    pub(super) fn new(
        ctx: &'a AnyCtx,
        method: Pin<&'a mut (dyn Future<Output = ()> + Send)>,
        name: &'static str,
        batch: Option<&'a mut Batch>,
    ) -> Self {
        Self { turn: ExclusiveTurn { ctx, method, around: None, name }, batch }
    }
}

impl Future for PlainTurn<'_> {
    type Output = bool;

    #[inline(always)]
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<bool> {
        let polled = Pin::new(&mut self.turn).poll(cx);
        if polled.is_pending() {
            let act = self.turn.ctx.activation();
            if let Some(batch) = &mut self.batch {
                act.return_to_mailbox(batch);
            }
            act.watch_mailbox(cx.waker());
        }
        polled
    }
}

/// Whether a message that finds its grain idle may start at once, which asks no hook. `now` was read just before.
#[inline(always)]
pub(super) fn may_run(act: &Activation, message: &Message, now: BootTime) -> bool {
    act.flags.is_empty()
        && act.host.hooks.is_none()
        && act.lease_status_at(now).admits(now, message.header.deadline).is_ok()
        // Without `map`, even `None` would call its drop code.
        && act.commits_before(Some(message.info.id)).map(drop).is_none()
}

/// Answers a message that failed the entry check. Returns the message instead if the activation has ended.
#[cold]
pub(super) fn refuse(
    act: &Activation,
    message: Box<Message>,
    why: NotAdmitted,
    last: LastTurn,
    now: BootTime,
) -> Option<Box<Message>> {
    let kind = match why {
        NotAdmitted::Ended => return Some(message),
        NotAdmitted::Frozen => frozen(),
        NotAdmitted::Expired => {
            act.host.meter.expired.add(1);
            let blocker = last.map(|(what, since)| {
                Blocker { grain: act.id(), what, busy_for: now.since(since), alone_since: None }.to_string()
            });
            ErrorKind::DeadlineExceeded { blocker }
        }
    };
    act.refuse(message, kind);
    None
}

/// Waits until work that is no call may see the grain.
pub(super) async fn settled(act: &Activation) -> Result<(), EndReason> {
    match act.commits_before(None) {
        Some(stored) => stored.await.map_err(|_| EndReason::SaveFailed),
        None => Ok(()),
    }
}

/// No turn starts in a frozen session. Returns the time at which one may.
pub(super) async fn may_start(act: &Activation) -> Result<BootTime, EndReason> {
    let clock = &act.host.deps.clock;
    let now = clock.boottime();
    if act.lease_status_at(now) == LeaseStatus::Valid {
        Ok(now)
    } else if Box::pin(act.until_unfrozen()).await {
        Ok(clock.boottime())
    } else {
        Err(why_lease_ended(act))
    }
}
