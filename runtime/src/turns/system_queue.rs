//! Runs the system queue, which goes ahead of calls: timers, results of spawned work, flushes and ends.

use std::{collections::VecDeque, pin::pin, sync::Arc, time::Duration};

use millet_core::{BootTime, BoxFuture};

use super::{
    lent::lend,
    turn::{may_start, settled},
};
use crate::{
    EndReason,
    activation::{
        Activation,
        any_ctx::AnyCtx,
        any_grain::AnyGrain,
        cold::System,
        flags::Flag,
        limit::Stoppable,
        panics::{answer_panic, drop_caught, run_caught, save_caught},
    },
    calling::header::Header,
    checks::LeaseStatus,
    collections::timer_table::TimerId,
    state::{save_policy, show},
    unwind::caught,
};

/// How many system items may go ahead of a waiting call.
const AHEAD: usize = 16;
/// How long calls are held back at the end of a drain, for the later answers that are still owed.
const LAST_ANSWERS: Duration = Duration::from_millis(900);
/// Between two looks at these answers.
const POLL: Duration = Duration::from_millis(5);

/// Runs up to [`AHEAD`] system queue items. The run must have returned its batch to the mailbox. An error ends the
/// activation.
pub(crate) async fn system_queue(act: &Arc<Activation>, g: &mut dyn AnyGrain) -> Result<(), EndReason> {
    let (mut items, mut answers_until) = (act.take_system(AHEAD), None);
    while let Some(item) = items.pop_front() {
        if item.is_own_move() {
            act.answer_before_move(&items);
        }
        if item.is_of_a_drain() && items.iter().any(System::is_result) && act.ends_after_work() {
            items.push_back(item);
            continue;
        }
        let Some(item) = (if item.is_of_a_drain() { act.put_aside(item) } else { Some(item) }) else {
            continue;
        };
        if item.is_of_a_drain() && awaits_answers(act, &mut items, &mut answers_until) {
            if !items.iter().any(System::is_answer) {
                tokio::time::sleep(POLL).await;
            }
            items.push_back(item);
            continue;
        }
        if item.is_optional_end() && items.iter().any(|other| !other.is_optional_end()) {
            // It goes last: it would drop the other items, and a timer may coincide with every sweep.
            items.push_back(item);
            continue;
        }
        if let Err(end) = system_item(act, g, item, !items.is_empty()).await {
            for item in items {
                match item {
                    System::End(_, guard) => act.keep_guard(guard),
                    other => drop(drop_caught(act, other)),
                }
            }
            return Err(end);
        }
    }
    Ok(())
}

/// Whether an end whose time for work is over waits a moment longer, for later answers. While calls overlap, a grain that
/// goes on serving always owes one, however short its waits are. So it begins no call meanwhile (G3c).
fn awaits_answers(act: &Activation, items: &mut VecDeque<System>, until: &mut Option<BootTime>) -> bool {
    if !act.take_answers(items) {
        return false;
    }
    let now = act.host.deps.clock.boottime();
    now < *until.get_or_insert(now.after(LAST_ANSWERS))
}

async fn system_item(
    act: &Arc<Activation>,
    g: &mut dyn AnyGrain,
    item: System,
    has_more: bool,
) -> Result<(), EndReason> {
    match item {
        System::End(reason, guard) => {
            act.keep_guard(guard);
            Err(reason)
        }
        System::Move(to) if to.is_optional && act.has_work() => Ok(()),
        System::Move(to) => {
            act.set_destination(to);
            Err(EndReason::Migrated)
        }
        System::Look(look) => {
            settled(act).await?;
            show::show(act, g, look);
            Ok(())
        }
        System::Collect(idle_ms) => {
            let now = act.host.deps.clock.boottime();
            let idle = act.may_be_collected(act.host.deps.ms(now), idle_ms);
            if idle && act.lease_status_at(now) == LeaseStatus::Valid {
                act.host.deps.counters.shed.add(u64::from(Some(idle_ms) != act.host.idle_ms));
                return Err(EndReason::Idle);
            }
            // Check it again only after another idle period, so that the sweep reaches other activations.
            act.touch(now);
            Ok(())
        }
        System::Flush => {
            act.flush_fired();
            may_start(act).await?;
            Box::pin(save_caught(act, save_policy::flush_and_purge(act, g))).await
        }
        System::WorkPanicked(panic) => {
            answer_panic(act, panic, "(spawned work)");
            Err(EndReason::Panicked)
        }
        System::Continue(work, call) => {
            settled(act).await?;
            let now = may_start(act).await?;
            background_turn(act, g, now, call, work).await
        }
        System::Lend => lend(act, g, has_more).await,
        System::Tick(id) => timer_turn(act, g, id).await,
    }
}

/// Runs a due timer, and arms it again if it repeats. An error ends the activation.
pub(super) async fn timer_turn(
    act: &Arc<Activation>,
    g: &mut dyn AnyGrain,
    id: TimerId,
) -> Result<(), EndReason> {
    // The timer may be cancelled during these waits.
    settled(act).await?;
    let now = may_start(act).await?;
    let Some(due) = act.timer_due(id) else { return Ok(()) };
    let turn = background_turn(act, g, now, None, |g, ctx| (due.fire)(g, ctx)).await;
    let panicked = act.rearm(id, due).is_some_and(|fire| drop_caught(act, fire));
    if panicked { turn.and(Err(EndReason::Panicked)) } else { turn }
}

/// Runs the turn of a timer or continuation, and saves what it changed. The entry check passed at `now`. `call` is
/// that of a later answer.
async fn background_turn(
    act: &Arc<Activation>,
    g: &mut dyn AnyGrain,
    now: BootTime,
    call: Option<Box<Header>>,
    work: impl for<'a> FnOnce(&'a mut dyn AnyGrain, &'a AnyCtx) -> BoxFuture<'a, ()> + Send,
) -> Result<(), EndReason> {
    act.mark_background(now);
    let header = match call {
        Some(call) => call.resumed(now),
        None => Header::background(now, act.host.deps.fresh_request()),
    };
    let ctx = AnyCtx::new(act.clone(), header, false);
    // Call `work` inside `caught`: a synchronous continuation runs, and may panic, as soon as it is called.
    let ran = ctx
        .limited(
            ctx.as_turn(pin!(caught(async { Stoppable::new(work(g, &ctx)).as_mut().await }))),
            "(timer or continuation)",
        )
        .await;
    act.between_turns();
    if let Err(panic) = ran.ok_or(EndReason::Panicked)? {
        answer_panic(act, panic, "(timer or continuation)");
        return Err(EndReason::Panicked);
    }
    if act.flags.has(Flag::SaveFailed) {
        return Err(EndReason::SaveFailed);
    }
    let needs_save = || {
        ctx.note_cause(g, "(timer or continuation)");
        g.is_dirty() || save_policy::note_turn(act)
    };
    if run_caught(act, "persist", needs_save).ok_or(EndReason::Panicked)? {
        Box::pin(save_caught(act, save_policy::end_turn(act, g, ctx.header.deadline))).await?;
    }
    if act.flags.has(Flag::EndAfterTurn) { Err(EndReason::Requested) } else { Ok(()) }
}
