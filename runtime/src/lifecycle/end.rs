//! How an activation ends. An orderly end runs `deactivate` and saves. Then the lease is given up (R1).
//! Waiting calls go to the next activation or are sent elsewhere, never both (R13).

use std::{pin::pin, sync::Arc, time::Duration};

use millet_core::{BoxFuture, ErrorKind, model::Ownership};
use millet_directory::{HandedTo, Holder, NodeCall};
use tokio::sync::oneshot;

use super::image;
use crate::{
    EndReason,
    activation::{
        Activation, Batch, Runs as _,
        any_ctx::AnyCtx,
        any_grain::AnyGrain,
        cold::{Destination, Leftovers},
        fence::{watching_mailbox, why_lease_ended},
        flags::Flag,
        panics::{answer_panic, drop_caught, run_caught, save_caught},
        phase::Event,
    },
    calling::{header::Header, message::FirstPoll},
    checks::LeaseStatus,
    state::{fields, save_policy},
    unwind::caught,
};

/// How long messages wait for the metadata store to move their grain's lease, before they look for it themselves.
const MOVE_PATIENCE: Duration = Duration::from_secs(5);
/// A `deactivate` that takes longer is dropped, or its grain could never be called again.
const DEACTIVATE_LIMIT: Duration = Duration::from_secs(60);
/// How long the new holder has to confirm that it activates the grain.
const WAKE_WITHIN: Duration = Duration::from_millis(500);

/// Ends an activation that failed to start. Every waiting caller gets the reason.
pub(crate) async fn activation_failed(act: &Arc<Activation>, mut kind: ErrorKind) {
    let host = &act.host;
    let now = host.deps.clock.boottime();
    let event = if act.lease.get().is_none() { Event::Refused } else { Event::Failed };
    if let ErrorKind::ActivateFailed { why } = &kind
        && act.lease.get().is_some()
    {
        if act.lease_status() == LeaseStatus::Ended {
            kind = ErrorKind::Fenced;
        } else {
            tracing::warn!(grain = %act.id(), why, "activation failed");
            host.activation_failed(&act.key, why, now);
        }
    }
    if let ErrorKind::Unavailable { what } | ErrorKind::ActivateFailed { why: what } = &kind
        && act.lease.get().is_some()
    {
        host.failed(&act.key, "(being activated)", what);
    }
    wait_for_work(act).await;
    give_up(act, false);
    let _hold = host.deps.hold_tells(act.id());
    // Remove before closing: an operator's write that found a closed activation would neither wait nor start a new one.
    host.catalog.remove(act);
    let (waiting, leftovers) = act.close(event);
    for message in waiting {
        act.refuse(message, kind.clone());
    }
    leftovers.refuse(&kind);
    leftovers.drop_caught(act);
}

/// Ends an activation that had started.
pub(crate) async fn deactivate(act: &Arc<Activation>, mut g: Box<dyn AnyGrain>, reason: EndReason) {
    if act.host.grain.migrates && reason == EndReason::Migrated {
        act.flags.set(Flag::TimersMove);
    }
    act.go(Event::Ending);
    // Whatever ends it, the turns that were staged before get their commit and their answers.
    let reason = match save_policy::wait_for_staged(&**act).await {
        Err(_) if reason.is_orderly() => EndReason::SaveFailed,
        Ok(()) | Err(_) => reason,
    };
    let timers =
        if act.host.grain.migrates && reason == EndReason::Migrated { act.pack_timers() } else { Vec::new() };
    let reason = match reason.is_orderly() {
        true => watching_mailbox(act, pin!(deactivate_and_save(act, &mut *g, reason)), || ()).await,
        false => reason,
    };
    if act.host.grain.migrates && reason == EndReason::Migrated {
        watching_mailbox(act, Box::pin(image::send(act, &mut *g, timers)).as_mut(), || ()).await;
    }
    let reason = if act.lease_status() == LeaseStatus::Ended { why_lease_ended(act) } else { reason };
    watching_mailbox(act, pin!(wait_for_work(act)), || ()).await;
    count_dirty(act, &mut *g, reason);
    drop_caught(act, g);
    count_and_unregister(act, reason);
}

/// As [`deactivate`] after a panic, if that has dropped the grain already.
pub(crate) async fn without_grain(act: Arc<Activation>) {
    act.go(Event::Ending);
    let _ends_anyway = save_policy::wait_for_staged(&*act).await;
    let reason =
        if act.lease_status() == LeaseStatus::Ended { why_lease_ended(&act) } else { EndReason::Panicked };
    watching_mailbox(&act, pin!(wait_for_work(&act)), || ()).await;
    count_and_unregister(&act, reason);
}

fn count_and_unregister(act: &Arc<Activation>, reason: EndReason) {
    if reason == EndReason::Panicked && !act.flags.has(Flag::Excused) {
        act.host.panicked(&act.key, act.host.deps.clock.boottime());
    }
    unregister(act, reason);
}

/// Gives up the lease and leaves the catalog. The claim is dead before the next activation can ask for one (R1). Waiting
/// messages go to that activation, in order and before newer ones, or are sent elsewhere, never both (R13).
pub(crate) fn unregister(act: &Arc<Activation>, reason: EndReason) {
    let moving = give_up(act, reason == EndReason::Migrated);
    let onward = if reason.loses_claim() { Err(ErrorKind::Fenced) } else { act.host.may_activate(&act.key) };
    let hold = onward.is_err().then(|| act.host.deps.hold_tells(act.id()));
    let (mut leftovers, mut stranded) = (Leftovers(None), Batch::new());
    let next = act.host.catalog.succeed(act, |found| {
        let (waiting, left) = act.close(Event::Ended);
        leftovers = left;
        if found && onward.is_ok() && (!waiting.is_empty() || moving.is_some()) {
            return Some(Activation::successor(act, waiting));
        }
        stranded = waiting;
        None
    });
    tracing::debug!(grain = %act.id(), %reason, "activation ended");
    let kind = onward.err().unwrap_or(ErrorKind::Fenced);
    for message in stranded {
        act.refuse(message, kind.clone());
    }
    leftovers.refuse(&kind);
    drop(hold);
    next.iter().for_each(Activation::watch);
    let deps = &act.host.deps;
    match (moving, next) {
        (Some(moving), next) => {
            let act = act.clone();
            // The end guards last until the lease has moved: a drain waits for that.
            let follow = async move {
                follow_move(&act, moving, next).await;
                leftovers.drop_caught(&act);
            };
            return deps.spawner.spawn("follow-move", Box::pin(follow));
        }
        (None, Some(next)) => Activation::start_run(next, &*deps.spawner, None, None, FirstPoll::Spawned),
        (None, None) => {}
    }
    leftovers.drop_caught(act);
}

/// A lease on its way to another session, and who waits for the result.
type Moving = (BoxFuture<'static, HandedTo>, oneshot::Sender<HandedTo>);

/// Waits until the lease has moved. Meanwhile `next` never starts and only collects the grain's messages, so that they
/// follow in their order. Then the new holder is asked to activate the grain: its timers must not wait for a call.
async fn follow_move(act: &Activation, (mut handed, told): Moving, next: Option<Arc<Activation>>) {
    let in_time = tokio::time::timeout(MOVE_PATIENCE, &mut handed).await;
    if let Some(next) = next {
        let kind = match &in_time {
            Ok(HandedTo::Holder(Holder { session, node, grant })) => {
                ErrorKind::Moved { holder: Some(*session), node: Some(*node), grant: Some(*grant) }
            }
            Ok(HandedTo::Nobody | HandedTo::Unknown(_)) | Err(_) => ErrorKind::Fenced,
        };
        act.host.orders.refuse(&act.key, &kind);
        activation_failed(&next, kind).await;
    }
    let handed = match in_time {
        Ok(handed) => handed,
        Err(_) => handed.await,
    };
    if let HandedTo::Holder(holder) = &handed {
        // If this is lost, a node that has the grain's image wakes it by itself.
        let _ = act.host.deps.owners.ask_node(holder.session, NodeCall::Wake(act.id()), WAKE_WITHIN).await;
    }
    // Whoever asked for the move may have stopped waiting.
    let _ = told.send(handed);
}

/// Runs the grain's `deactivate` and a last save. Returns the final reason for the end.
async fn deactivate_and_save(act: &Arc<Activation>, g: &mut dyn AnyGrain, reason: EndReason) -> EndReason {
    act.note_since(act.host.deps.clock.boottime());
    wait_for_work(act).await;
    if act.lease_status() != LeaseStatus::Valid && !act.until_unfrozen().await {
        return why_lease_ended(act);
    }
    let deps = &act.host.deps;
    let ctx =
        AnyCtx::new(act.clone(), Header::background(deps.clock.boottime(), deps.fresh_request()), false);
    // Called inside the block: it may panic before it returns its future.
    let hook = caught(async { tokio::time::timeout(DEACTIVATE_LIMIT, g.deactivate(&ctx, reason)).await });
    let ran = ctx.as_turn(pin!(hook)).await;
    match ran {
        Ok(Ok(())) => {}
        Ok(Err(_)) => {
            let why = format!("`deactivate` has not returned within {DEACTIVATE_LIMIT:?}");
            tracing::error!(grain = %act.id(), why, "the activation ends without its last save");
            act.host.failed(&act.key, "deactivate", &why);
            return EndReason::Panicked;
        }
        Err(panic) => {
            answer_panic(act, panic, "deactivate");
            return EndReason::Panicked;
        }
    }
    if act.flags.has(Flag::SaveFailed) {
        return EndReason::SaveFailed;
    }
    let saved = async {
        ctx.note_cause(g, "(ending)");
        save_policy::flush(act, g).await
    };
    save_caught(act, saved).await.err().unwrap_or(reason)
}

/// Timers stop, spawned work is aborted and has ended when this returns (R8).
async fn wait_for_work(act: &Activation) {
    act.stop_off_turn();
    if let Some(gone) = act.work_gone() {
        // The signal is that the sender is dropped, so an error is expected.
        let _ = gone.await;
    }
}

/// R28: what was not saved is dropped, counted and logged.
pub(crate) fn count_dirty(act: &Activation, g: &mut dyn AnyGrain, reason: EndReason) -> u64 {
    let dirty = run_caught(act, "persist", || fields::dirty_count(g)).unwrap_or(0);
    if dirty > 0 {
        act.host.deps.counters.dirty_dropped.add(dirty);
        tracing::warn!(grain = %act.id(), states = dirty, %reason, "changed states dropped unsaved");
    }
    dirty
}

/// Revokes the lease, so that no reference made by this activation can send any more. Then releases a leased grain's
/// claim, or hands it to the migration's destination. The directory keeps the old claim dead for good (R1). A write with
/// an unknown outcome is refused once the next owner has opened the grain (R2, R3).
fn give_up(act: &Activation, moves: bool) -> Option<Moving> {
    let (lease, deps) = (act.lease.get()?, &act.host.deps);
    act.revoke();
    if act.commits().is_some_and(|commits| commits.is_ahead()) {
        act.host.mark_unsettled(&act.key);
    }
    if act.flags.has(Flag::Placed) {
        deps.room.give_back();
    }
    if act.host.options.ownership != Ownership::Leased || lease.session.is_dead() {
        return None;
    }
    match act.take_destination() {
        Some(Destination { to, told, .. }) if moves => {
            Some((deps.owners.move_to(&act.id(), &lease.claim(), to), told))
        }
        // A cancelled move's sender drops after the claim is given up, which tells the operator.
        _not_told => {
            deps.owners.give_up(&act.id(), &lease.claim());
            None
        }
    }
}
