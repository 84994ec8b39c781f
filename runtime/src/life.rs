//! How an activation begins and ends.
//!
//! Birth: claim, create, load, `activate`. End: `deactivate` and a last save where the end is orderly,
//! the claim given up (R1), waiting calls re-delivered or sent elsewhere: never both (R13).

use std::{pin::pin, sync::Arc};

use millet_core::{BootTime, ErrorKind, Key, model::Ownership};
use millet_directory::Claim;

use crate::{
    Create, Ctx, EndReason, Grain,
    activation::{
        Activation, Batch, Born, Stillborn,
        cold::{Destination, Remains},
        fence::{attended, lost},
        host::Host,
        panics::answer_panic,
        phase::Event,
        slots::Slot,
    },
    calling::{
        origin::Standing,
        parcel::{FirstPoll, Head},
    },
    grain::create::CannotCreate,
    state::{edit, loading, loading::LoadError, saving},
    turns::run,
    unwind::{Caught, caught, caught_now, said},
};

/// Claims, creates, loads and activates. With the grain comes the time at which its right was last looked at.
pub(crate) async fn birth<G: Grain>(act: &Arc<Activation<G>>) -> Result<(Box<G>, BootTime), Stillborn> {
    let host = &act.host;
    let made = made(act).await;
    let (mut g, visited) = made.inspect_err(|why| host.orders.refuse(&act.key, why))?;
    edit::carry_out(act, &mut *g).await?;
    if !visited.is_empty() {
        Box::pin(loading::load(act, &mut *g, &visited)).await.map_err(|e| match e {
            LoadError::Fenced => Stillborn::Fenced,
            LoadError::Unavailable(why) => Stillborn::Unavailable(why),
            LoadError::Unusable(why) => Stillborn::Failed(why),
        })?;
    }
    activate(act, &mut g).await?;
    let now = host.deps.clock.boottime();
    if act.standing_at(now) == Standing::Ended {
        return Err(Stillborn::Fenced);
    }
    act.touch(now);
    act.note_done();
    act.go(Event::Activated);
    host.activated(&act.key);
    // Read again: a caller who gave up while it was being activated was told that nothing ran.
    Ok((g, host.deps.clock.boottime()))
}

/// Claims and creates: with the right to the grain, before any of its states is loaded.
async fn made<G: Grain>(act: &Activation<G>) -> Result<(Box<G>, Vec<Arc<Slot>>), Stillborn> {
    let host = &act.host;
    let id = act.id();
    let claim = match host.deps.owners.claim_now(&id) {
        Some(claim) => claim,
        None => {
            act.note_since(host.deps.clock.boottime());
            host.deps.owners.claim(&id).await.map_err(Stillborn::Refused)?
        }
    };
    let number = host.next_number().ok_or_else(|| {
        Stillborn::Refused(ErrorKind::Unavailable {
            what: "activation numbers are used up; restart this node".into(),
        })
    })?;
    let Claim { session, grant, shard, previous: _ } = claim;
    act.born.get_or_init(|| Born { session, grant, shard, number });
    act.go(Event::Claimed);

    let (mut g, declared) = create(&act.key, &**host)?;
    let visited = saving::slots(&mut *g);
    check_slots(&declared, &visited).map_err(Stillborn::Failed)?;
    Ok((g, visited))
}

/// Makes a grain; it knows its states, and has loaded none.
pub(crate) fn create<G: Grain>(key: &Key, host: &Host<G>) -> Result<(Box<G>, Vec<Arc<Slot>>), Stillborn> {
    let made = caught_now(|| {
        let mut c = Create::new(key, host);
        let g = Box::new(G::create(&mut c));
        (g, c.declared)
    });
    made.map_err(|panic| match panic.payload.downcast::<CannotCreate>() {
        Ok(why) => Stillborn::Failed(why.0),
        Err(payload) => Stillborn::Panicked(format!("`create` panicked: {}", said(&*payload))),
    })
}

/// Every declared state must be visited, or it would be neither loaded nor saved.
fn check_slots(declared: &[Arc<Slot>], visited: &[Arc<Slot>]) -> Result<(), String> {
    match declared.iter().find(|d| !visited.iter().any(|v| Arc::ptr_eq(d, v))) {
        None => Ok(()),
        Some(missing) => Err(format!(
            "state {:?} is declared in `create` but not visited by `persist`: name its field in `millet::states!(…)` inside `impl Grain`",
            missing.name
        )),
    }
}

async fn activate<G: Grain>(act: &Arc<Activation<G>>, g: &mut Box<G>) -> Result<(), Stillborn> {
    let deps = &act.host.deps;
    let mut now = deps.clock.boottime();
    if act.standing_at(now) != Standing::Valid {
        if !Box::pin(act.may_leave(BootTime::NEVER)).await {
            return Err(Stillborn::Fenced);
        }
        now = deps.clock.boottime();
    }
    act.note_since(now);
    let ctx = Ctx::new(act.clone(), Head::background(now, deps.fresh_request()), false);
    match Caught(pin!(g.activate(&ctx))).await {
        Ok(Ok(())) => {}
        Ok(Err(why)) => return Err(Stillborn::Failed(why)),
        Err(panic) => {
            return Err(Stillborn::Panicked(format!("`activate` panicked: {}", said(&*panic.payload))));
        }
    }
    if act.is_broken() {
        return Err(Stillborn::Failed("a save made by `activate` failed".into()));
    }
    if !saving::is_dirty(&mut **g) {
        return Ok(());
    }
    Box::pin(saving::settle(act, g, ctx.deadline())).await.map_err(|e| Stillborn::Failed(e.to_string()))
}

/// Ends an activation that did not come to life: every waiter gets the reason.
pub(crate) async fn stillborn<G: Grain>(act: &Arc<Activation<G>>, why: Stillborn) {
    let host = &act.host;
    let now = host.deps.clock.boottime();
    let (event, kind) = match why {
        Stillborn::Refused(kind) => {
            let event = if act.born.get().is_none() { Event::Refused } else { Event::Failed };
            (event, kind)
        }
        Stillborn::Fenced => (Event::Failed, ErrorKind::Fenced),
        Stillborn::Unavailable(what) => (Event::Failed, ErrorKind::Unavailable { what }),
        Stillborn::Failed(why) | Stillborn::Panicked(why) if act.standing() != Standing::Ended => {
            tracing::warn!(grain = %act.id(), why, "activation failed");
            host.activation_failed(&act.key, &why, now);
            (Event::Failed, ErrorKind::ActivateFailed { why })
        }
        Stillborn::Failed(_) | Stillborn::Panicked(_) => (Event::Failed, ErrorKind::Fenced),
    };
    if let ErrorKind::Unavailable { what } | ErrorKind::ActivateFailed { why: what } = &kind
        && act.born.get().is_some()
    {
        host.failed(&act.key, "(being activated)", what);
    }
    wait_for_work(act).await;
    give_up(act, false);
    // In this order: an operator's write that found a closed activation would neither wait for it nor begin a new one.
    host.catalog.remove(act);
    let (waiting, remains) = act.close(event);
    for parcel in waiting {
        act.refuse(parcel, kind.clone());
    }
    remains.let_go(act);
}

/// Ends an activation that has lived.
pub(crate) async fn finish<G: Grain>(act: &Arc<Activation<G>>, mut g: Box<G>, reason: EndReason) {
    act.go(Event::Ending);
    let reason = match reason.is_orderly() {
        true => attended(act, pin!(orderly(act, &mut g, reason)), || ()).await,
        false => reason,
    };
    let reason = if act.standing() == Standing::Ended { lost(act) } else { reason };
    attended(act, pin!(wait_for_work(act)), || ()).await;
    count_dirty(act, &mut *g, reason);
    drop_grain(act, g).await;
    if reason == EndReason::Panicked {
        act.host.panicked(&act.key, act.host.deps.clock.boottime());
    }
    bury(act, reason);
}

/// The last steps. The claim is dead before the next activation can ask for one (R1); what waits goes to
/// that one, in order and before anything newer, or is sent elsewhere: never both (R13).
pub(crate) fn bury<G: Grain>(act: &Arc<Activation<G>>, reason: EndReason) {
    give_up(act, reason == EndReason::Migrated);
    let onward = if reason.loses_claim() { Err(ErrorKind::Fenced) } else { act.host.may_activate(&act.key) };
    let (mut remains, mut stranded) = (Remains(None), Batch::<G>::new());
    let next = act.host.catalog.succeed(act, |found| {
        let (waiting, left) = act.close(Event::Ended);
        remains = left;
        if found && onward.is_ok() && !waiting.is_empty() {
            return Some(Activation::successor(act, waiting));
        }
        stranded = waiting;
        None
    });
    tracing::debug!(grain = %act.id(), %reason, "activation ended");
    let kind = onward.err().unwrap_or(ErrorKind::Fenced);
    for parcel in stranded {
        act.refuse(parcel, kind.clone());
    }
    if let Some(next) = next {
        run::start(next, &*act.host.deps.spawner, None, None, FirstPoll::Spawned);
    }
    remains.let_go(act);
}

/// `deactivate`, and a last save. Returns why it ends in the end.
async fn orderly<G: Grain>(act: &Arc<Activation<G>>, g: &mut Box<G>, reason: EndReason) -> EndReason {
    act.note_since(act.host.deps.clock.boottime());
    wait_for_work(act).await;
    if act.standing() != Standing::Valid && !act.thawed().await {
        return lost(act);
    }
    let deps = &act.host.deps;
    let ctx = Ctx::new(act.clone(), Head::background(deps.clock.boottime(), deps.fresh_request()), false);
    if let Err(panic) = caught(g.deactivate(&ctx, reason)).await {
        answer_panic(act, panic, "deactivate");
        return EndReason::Panicked;
    }
    if act.is_broken() || saving::flush(act, g).await.is_err() {
        return EndReason::SaveFailed;
    }
    reason
}

/// Timers stop, spawned work is aborted and has ended when this returns (R8).
async fn wait_for_work<G: Grain>(act: &Activation<G>) {
    act.stop_off_turn();
    if let Some(gone) = act.work_gone() {
        // An error says that the sender was dropped: that is the signal.
        let _ = gone.await;
    }
}

/// R28: what was not saved is dropped, counted and logged.
pub(crate) fn count_dirty<G: Grain>(act: &Activation<G>, g: &mut G, reason: EndReason) -> u64 {
    let dirty = saving::dirty_count(g);
    if dirty > 0 {
        act.host.deps.counters.dirty_dropped.add(dirty);
        tracing::warn!(grain = %act.id(), states = dirty, %reason, "changed states dropped unsaved");
    }
    dirty
}

/// A grain's own `Drop` may panic too.
async fn drop_grain<G: Grain>(act: &Activation<G>, g: Box<G>) {
    if let Err(panic) = caught(async move { drop(g) }).await {
        answer_panic(act, panic, "drop");
    }
}

/// Nothing leaves the activation any more, whoever still holds a reference of its making; then gives a
/// leased grain's claim up, to whom it moves or to nobody, which the directory keeps dead for ever (R1). A write whose
/// outcome is unknown is refused once the next owner has opened the grain (R2, R3).
fn give_up<G: Grain>(act: &Activation<G>, moves: bool) {
    let Some(born) = act.born.get() else { return };
    act.revoke();
    if act.host.options.ownership != Ownership::Leased || born.session.is_dead() {
        return;
    }
    match act.take_destination() {
        Some(Destination { to, told }) if moves => {
            let handed = act.host.deps.owners.move_to(&act.id(), &born.claim(), to);
            // Who asked for it need not wait.
            let _ = told.send(handed);
        }
        // Who asked for a move that does not happen hears so when the claim is given up.
        _not_told => act.host.deps.owners.give_up(&act.id(), &born.claim()),
    }
}
