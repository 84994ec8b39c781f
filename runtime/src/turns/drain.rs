//! The loop of a run that has more than one thing to do: it carries out the steps of [`Schedule`] until both queues are
//! empty or the activation ends.
//!
//! [`Drain::next`] does all that needs no waiting, above all the entry check of each message. [`turns`] awaits the rest.
//! Plain exclusive turns that follow one another run inside the grain's own `write_each`, so they share one allocation.

use std::{panic::AssertUnwindSafe, pin::pin};

use futures::FutureExt as _;
use millet_core::{BoxFuture, ErrorKind, wait::yield_once};

use super::{
    around::Around,
    readers::readers,
    schedule::{LastTurn, Schedule, Step},
    system_queue::system_queue,
    turn::{ExclusiveTurn, ended, read_turn, refuse, write},
};
use crate::{
    EndReason,
    activation::{
        Batch,
        any_ctx::AnyCtx,
        any_grain::{AnyGrain, PlainTurns},
        fence::{watching_mailbox, why_lease_ended},
        flags::Flag,
        limit::note_destructor_panic,
        queues::Next,
    },
    calling::message::{Message, spares},
    checks::turn_outlives_caller,
    lifecycle::end,
};

/// The length of [`Step::Gather`]: about ten microseconds. Without it, a stream of tells from another core took up to
/// twice as long. A yield in its place gains nothing, because it wakes another thread.
const GATHER_SPINS: u32 = 512;

/// What a run holds between its turns, beside the grain.
struct Drain {
    ctx: AnyCtx,
    batch: Batch,
    schedule: Schedule,
    /// The message of the plain turn that is about to run, or runs.
    plain: Option<Box<Message>>,
    /// What has ended the last row of plain turns.
    after_plain: Option<Due>,
}

/// What the run does next. A turn has passed its entry check.
enum Due {
    /// An exclusive turn with nothing around it. The message is in [`Drain::plain`], and its header in the context.
    Plain,
    /// Any other exclusive turn. Its header is in the context too.
    Exclusive(Box<Message>, Option<Box<Around>>),
    /// A shared turn, which others may join.
    Shared(Box<Message>),
    /// The next message waits for these commits, in the mailbox.
    Commits(BoxFuture<'static, Result<(), ErrorKind>>),
    /// A step that starts no message's turn.
    Step(Step),
    End(EndReason),
}

/// Runs the grain until both queues are empty or the activation ends.
pub(super) async fn turns(ctx: AnyCtx, mut g: Box<dyn AnyGrain>, batch: Batch, last: LastTurn) {
    let mut drain = Drain { ctx, batch, schedule: Schedule::after(last), plain: None, after_plain: None };
    let end = loop {
        let due = drain.after_plain.take().unwrap_or_else(|| drain.next());
        let Drain { ctx, batch, schedule, .. } = &mut drain;
        let act = ctx.activation();
        match due {
            Due::Plain => {
                // It catches the panics of methods, but not that of a stopped one's destructor (W12).
                if let Err(panic) = AssertUnwindSafe(g.write_each(&mut drain)).catch_unwind().await {
                    note_destructor_panic(&*panic);
                    drain.goes_on(true);
                }
            }
            Due::Exclusive(message, around) => {
                let has_panicked = {
                    let (name, around) = (message.info.name, around);
                    let mut method = write(ctx, &mut *g, message);
                    let turn =
                        ExclusiveTurn { ctx, method: method.as_mut(), around: around.as_deref(), name };
                    watching_mailbox(act, turn, || act.return_to_mailbox(batch)).await
                };
                if let Some(end) = ended(act, has_panicked) {
                    break end;
                }
            }
            Due::Shared(message) => {
                let has_panicked = {
                    let name = message.info.name;
                    let lead = pin!(read_turn(act, &*g, message));
                    watching_mailbox(act, pin!(readers(act, &*g, lead, name, Some(batch))), || ()).await
                };
                if let Some(end) = ended(act, has_panicked) {
                    break end;
                }
            }
            Due::Commits(stored) => {
                if watching_mailbox(act, stored, || ()).await.is_err() {
                    break EndReason::SaveFailed;
                }
                schedule.waited();
            }
            Due::Step(Step::Yield) => tokio::task::yield_now().await,
            Due::Step(Step::Gather) => (0..GATHER_SPINS).for_each(|_| std::hint::spin_loop()),
            Due::Step(Step::SendReply) => yield_once().await,
            Due::Step(Step::System) => {
                act.return_to_mailbox(batch);
                if let Err(end) =
                    watching_mailbox(act, Box::pin(system_queue(act, &mut *g)).as_mut(), || ()).await
                {
                    break end;
                }
            }
            Due::Step(Step::Refill { .. })
                if act.flags.has(Flag::EndWhenIdle) && act.may_be_collected(0, 0) =>
            {
                break EndReason::Requested;
            }
            Due::Step(Step::Refill { linger }) => match act.refill(g, batch, linger) {
                Next::Idle => return,
                Next::More(back) => g = back,
                Next::Nothing(back) => {
                    g = back;
                    yield_once().await;
                }
            },
            Due::Step(Step::Message) => unreachable!("`next` takes the message"),
            Due::End(end) => break end,
        }
    };
    drain.ctx.activation().return_to_mailbox(&mut drain.batch);
    Box::pin(end::deactivate(drain.ctx.activation(), g, end)).await;
}

impl Drain {
    /// Asks the schedule, and answers the messages that may not run, until there is something to await.
    #[inline(always)]
    fn next(&mut self) -> Due {
        let Self { ctx, batch, schedule, plain, .. } = self;
        loop {
            let act = ctx.activation();
            let step = schedule.next(act.flags.has_system_work(), !batch.is_empty());
            if step != Step::Message {
                return Due::Step(step);
            }
            let Some(mut message) = batch.pop_front() else { continue };
            let info = message.info;
            if let Some(stored) = act.commits_before(Some(info.id)) {
                batch.push_front(message);
                act.return_to_mailbox(batch);
                return Due::Commits(stored);
            }
            act.note_taken(batch.len());
            let now = act.host.deps.clock.boottime();
            if let Err(why) = act.lease_status_at(now).admits(now, message.header.deadline) {
                let Some(message) = refuse(act, message, why, schedule.last_turn, now) else { continue };
                batch.push_front(message);
                return Due::End(why_lease_ended(act));
            }
            if message.header.trail.is_abandoned() {
                act.refuse_abandoned(message);
                continue;
            }
            if act.mark_turn(info.id, &mut message.header, now)
                && let Some(hooks) = &act.host.hooks
                && let Err(denial) = message.header.ask_hooks(hooks, act.id(), info.name)
            {
                act.between_turns();
                act.refuse(message, denial);
                continue;
            }
            schedule.started(info.name, now, message.header.one_way, message.header.wakes_a_lane());
            if info.shared {
                return Due::Shared(message);
            }
            let around = Around::begin(act, &mut message.header, info.name);
            ctx.next(message.header.take());
            if around.is_some() || !turn_outlives_caller() {
                return Due::Exclusive(message, around);
            }
            *plain = Some(message);
            return Due::Plain;
        }
    }
}

impl PlainTurns for Drain {
    fn current(&mut self) -> (&AnyCtx, &mut Message, &mut Batch) {
        (&self.ctx, self.plain.as_mut().expect("a plain turn is due"), &mut self.batch)
    }

    fn goes_on(&mut self, has_panicked: bool) -> bool {
        if let Some(spent) = self.plain.take() {
            spares::keep(spent);
        }
        let due = match ended(self.ctx.activation(), has_panicked) {
            Some(end) => Due::End(end),
            None => self.next(),
        };
        if matches!(due, Due::Plain) {
            // It owns nothing, and its drop code would be a call.
            std::mem::forget(due);
            return true;
        }
        self.after_plain = Some(due);
        false
    }
}
