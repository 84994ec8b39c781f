//! How an activation starts: claim the lease, create the grain, load its states, run `activate`.

use std::{pin::pin, sync::Arc};

use millet_core::{BootTime, ErrorKind, GrainId, Grant, Key};
use millet_directory::Claim;

use super::image;
use crate::{
    Create, Ctx, Grain,
    activation::{
        Activation, Lease, flags::Flag, host::Host, off_turn::PackedTimer, panics::drop_caught, phase::Event,
        slots::Slot,
    },
    bounds::{Place, Room},
    calling::message::Header,
    checks::LeaseStatus,
    grain::create::CannotCreate,
    state::{edit, loading, saving},
    unwind::{Caught, caught_now, panic_message},
};

/// Claims, creates, loads and activates. Returns the grain, and the time for the first entry check. `now` was
/// read just before, and serves the claim.
pub(crate) async fn activate<G: Grain>(
    act: &Arc<Activation<G>>,
    now: BootTime,
) -> Result<(Box<G>, BootTime), ErrorKind> {
    let host = &act.host;
    let made = claim_and_create(act, now).await;
    let (mut g, visited, previous) = made.inspect_err(|why| host.orders.refuse(&act.key, why))?;
    edit::carry_out(act, &mut *g).await?;
    if !visited.is_empty() {
        Box::pin(loading::load(act, &mut *g, &visited)).await?;
    }
    let timers = if G::MIGRATES { Box::pin(arrive(act, &mut g, previous)).await? } else { None };
    let began = run_activate(act, &mut g).await?;
    if let Some(timers) = timers.filter(|_| G::MIGRATES) {
        image::restore_timers(act, timers);
    }
    // Whether a lease has ended does not depend on the time.
    if act.lease_status_at(began) == LeaseStatus::Ended {
        return Err(ErrorKind::Fenced);
    }
    // Or it would look idle since the runtime's start.
    act.touch(began);
    act.note_done();
    act.go(Event::Activated);
    host.activated(&act.key);
    // Not earlier: a caller that timed out during activation was told that nothing ran.
    let now = host.deps.clock.boottime();
    act.touch(now);
    Ok((g, now))
}

/// Gives the grain the image that waits for it, if there is one, and returns the image's timers. If that fails, `g` is
/// replaced with a fresh grain.
async fn arrive<G: Grain>(
    act: &Activation<G>,
    g: &mut Box<G>,
    previous: Option<Grant>,
) -> Result<Option<Vec<PackedTimer>>, ErrorKind> {
    let Some(packed) = act.host.deps.arrivals.lock().take(&act.id()) else { return Ok(None) };
    match image::unpack(&mut **g, &packed, previous) {
        Ok(timers) => return Ok(Some(timers)),
        Err(why) => image::lost(act, &why),
    }
    let (fresh, _) = create(&act.key, &act.host).map_err(failed)?;
    drop_caught(act, std::mem::replace(g, fresh));
    let slots = saving::slots(&mut **g);
    loading::load(act, &mut **g, &slots).await?;
    Ok(None)
}

/// A place on a node with bounds.
async fn find_place<G: Grain>(host: &Host<G>, room: &Arc<Room>, id: &GrainId) -> Result<Place, ErrorKind> {
    let reserved = host.deps.arrivals.lock().take_place(id);
    if let Some(place) = reserved.or_else(|| room.take()) {
        return Ok(place);
    }
    let full = host.full(room);
    Err(if host.options.has_leases() { host.deps.owners.decline(id).await } else { full })
}

/// Claims the lease and creates the grain. Loads no state. Also returns the grant that a move has replaced.
async fn claim_and_create<G: Grain>(
    act: &Activation<G>,
    now: BootTime,
) -> Result<(Box<G>, Vec<Arc<Slot>>, Option<Grant>), ErrorKind> {
    let host = &act.host;
    let id = act.id();
    let place = match host.room() {
        Some(room) => Some(Box::pin(find_place(host, room, &id)).await?),
        None => None,
    };
    let claim = match host.deps.owners.claim_at(&id, now) {
        Some(claim) => claim,
        None => {
            act.note_since(now);
            match host.deps.owners.claim(&id).await {
                Ok(claim) => claim,
                Err(kind) => {
                    place.into_iter().for_each(|place| host.deps.arrivals.lock().return_place(&id, place));
                    return Err(kind);
                }
            }
        }
    };
    let number = host.next_number().ok_or_else(|| ErrorKind::Unavailable {
        what: "activation numbers are used up; restart this node".into(),
    })?;
    let Claim { session, grant, shard, previous } = claim;
    place.into_iter().for_each(Place::keep);
    act.lease.get_or_init(|| Lease::new(session, grant, shard, number));
    act.go(Event::Claimed);

    let (mut g, declared) = create(&act.key, &**host).map_err(failed)?;
    let visited = saving::slots(&mut *g);
    check_slots(&declared, &visited).map_err(failed)?;
    Ok((g, visited, previous))
}

/// Creates a grain with its declared states, none of them loaded.
pub(crate) fn create<G: Grain>(key: &Key, host: &Host<G>) -> Result<(Box<G>, Vec<Arc<Slot>>), String> {
    let made = caught_now(|| {
        let mut c = Create::new(key, host);
        let g = Box::new(G::create(&mut c));
        (g, c.declared)
    });
    made.map_err(|panic| match panic.payload.downcast::<CannotCreate>() {
        Ok(why) => why.0,
        Err(payload) => format!("`create` panicked: {}", panic_message(&*payload)),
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

/// Runs the grain's `activate` and saves what it changed. Returns when it began.
async fn run_activate<G: Grain>(act: &Arc<Activation<G>>, g: &mut Box<G>) -> Result<BootTime, ErrorKind> {
    let deps = &act.host.deps;
    let mut now = deps.clock.boottime();
    if act.lease_status_at(now) != LeaseStatus::Valid {
        if !Box::pin(act.may_leave(BootTime::NEVER)).await {
            return Err(ErrorKind::Fenced);
        }
        now = deps.clock.boottime();
    }
    act.note_since(now);
    let ctx = Ctx::new(act.clone(), Header::background(now, deps.fresh_request()), false);
    match Caught(pin!(g.activate(&ctx))).await {
        Ok(Ok(())) => {}
        Ok(Err(why)) => return Err(failed(why)),
        Err(panic) => {
            return Err(failed(format!("`activate` panicked: {}", panic_message(&*panic.payload))));
        }
    }
    if act.flags.has(Flag::SaveFailed) {
        return Err(failed("a save made by `activate` failed".into()));
    }
    if saving::is_dirty(&mut **g) {
        Box::pin(saving::settle(act, g, ctx.deadline())).await.map_err(|e| failed(e.to_string()))?;
    }
    Ok(now)
}

fn failed(why: String) -> ErrorKind {
    ErrorKind::ActivateFailed { why }
}
