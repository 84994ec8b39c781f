//! How an activation starts: claim the lease, create the grain, load its states, run `activate`.

use std::{
    future::poll_fn,
    pin::{Pin, pin},
    sync::Arc,
};

use millet_commit::fields::starting::EarlyOpen;
use millet_core::{BootTime, ErrorKind, GrainId, Grant, Key, SessionId};
use millet_directory::Claim;

use super::image;
use crate::{
    activation::{
        Activation, Lease,
        any_ctx::AnyCtx,
        any_grain::{AnyGrain, Made},
        flags::Flag,
        host::Host,
        limit::Stoppable,
        off_turn::PackedTimer,
        panics::drop_caught,
        phase::Event,
        slots::Slot,
    },
    bounds::{Place, Room},
    calling::header::Header,
    checks::LeaseStatus,
    grain::create::CannotCreate,
    state::{edit, fields, loading, save_policy},
    unwind::{Caught, caught_now, panic_message},
};

/// A grain whose states are not loaded yet.
pub(crate) struct Created {
    pub(crate) grain: Box<dyn AnyGrain>,
    pub(crate) slots: Vec<Arc<Slot>>,
}

/// How far an activation is when its run starts.
pub(crate) enum Progress {
    /// Nothing is done. A clock read made just before, if there is one, serves the claim.
    Unclaimed(Option<BootTime>),
    /// It has its lease, and [`create_checked`] has returned this.
    Created(Result<Created, String>),
}

/// What a claim has brought besides the lease.
#[derive(Default)]
struct Claimed {
    /// The grant that a move has replaced.
    previous: Option<Grant>,
    early: Option<Box<EarlyOpen>>,
}

/// Claims, creates, loads and activates. Returns the grain, and the time for the first entry check.
pub(crate) async fn activate(
    act: &Arc<Activation>,
    progress: Progress,
) -> Result<(Box<dyn AnyGrain>, BootTime), ErrorKind> {
    let host = &act.host;
    let refuse_order = |why: &ErrorKind| host.orders.refuse(&act.key, why);
    let (claimed, created) = match progress {
        Progress::Unclaimed(now) => {
            let claimed = claim(act, now).await.inspect_err(refuse_order)?;
            if act.flags.has(Flag::Commits) {
                Box::pin(run_dormant(act, claimed.previous.is_some())).await?;
            }
            (claimed, create_checked(act))
        }
        Progress::Created(created) => (Claimed::default(), created),
    };
    let Created { grain: mut g, slots } = created.map_err(failed).inspect_err(refuse_order)?;
    let prepared = Caught(pin!(prepare(act, &mut g, &slots, claimed))).await;
    let began = match prepared.unwrap_or_else(|panic| Err(failed(panic.in_hook("persist")))) {
        Ok(began) => began,
        Err(kind) => {
            drop_caught(act, g);
            return Err(kind);
        }
    };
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

/// An activation that was begun for its inbox waits here until its grain is needed. One that has moved here has timers.
async fn run_dormant(act: &Arc<Activation>, has_moved: bool) -> Result<(), ErrorKind> {
    let active = act.active();
    if has_moved {
        active.end_dormancy();
    }
    act.note_done();
    active.run_dormant(&|waker| act.needs_grain(waker)).await.then_some(()).ok_or(ErrorKind::Fenced)
}

/// Loads the states and runs `activate`. Returns when that began. A panic of `persist` is left to the caller.
async fn prepare(
    act: &Arc<Activation>,
    g: &mut Box<dyn AnyGrain>,
    slots: &[Arc<Slot>],
    Claimed { previous, mut early }: Claimed,
) -> Result<BootTime, ErrorKind> {
    if edit::carry_out(act, &mut **g, slots).await? {
        early = None;
    }
    if act.host.options.renamed_from.is_some() {
        Box::pin(millet_commit::renamed::require_moved(&**act)).await?;
    }
    if !slots.is_empty() {
        Box::pin(loading::load(act, &mut **g, slots, early)).await?;
    }
    let timers = if act.host.grain.migrates { Box::pin(arrive(act, g, previous)).await? } else { None };
    let began = run_activate(act, &mut **g).await?;
    if let Some(timers) = timers {
        image::restore_timers(act, timers);
    }
    // Whether a lease has ended does not depend on the time.
    if act.lease_status_at(began) == LeaseStatus::Ended { Err(ErrorKind::Fenced) } else { Ok(began) }
}

/// Gives the grain the image that waits for it, if there is one, and returns the image's timers. If that fails, `g` is
/// replaced with a fresh grain.
async fn arrive(
    act: &Arc<Activation>,
    g: &mut Box<dyn AnyGrain>,
    previous: Option<Grant>,
) -> Result<Option<Vec<PackedTimer>>, ErrorKind> {
    let Some(packed) = act.host.deps.arrivals.lock().take(&act.id()) else { return Ok(None) };
    match image::unpack(act, &mut **g, &packed, previous) {
        Ok(timers) => return Ok(Some(timers)),
        Err(why) => image::lost(act, &why),
    }
    let (fresh, _) = create(&act.key, &act.host).map_err(failed)?;
    drop_caught(act, std::mem::replace(g, fresh));
    let slots = fields::slots(&mut **g);
    loading::load(act, &mut **g, &slots, None).await?;
    Ok(None)
}

/// A place on a node with bounds.
async fn find_place(host: &Host, room: &Arc<Room>, id: &GrainId) -> Result<Place, ErrorKind> {
    let reserved = host.deps.arrivals.lock().take_place(id);
    if let Some(place) = reserved.or_else(|| room.take()) {
        return Ok(place);
    }
    let full = host.full(room);
    Err(if host.options.has_leases() { host.deps.owners.decline(id).await } else { full })
}

/// Prepares the opens that go with the request for a lease, and returns their session and activation number. Not where
/// the states may change before they are loaded, or may not be needed: in a rename, and for work on the inbox.
fn open_early(act: &Activation, id: &GrainId) -> Option<(SessionId, u32, Box<EarlyOpen>)> {
    let host = &act.host;
    let is_plain = host.options.has_leases()
        && host.options.renamed_from.is_none()
        && !act.commits().is_some_and(|commits| commits.is_dormant());
    let plan = host.plan.get()?.as_ref().filter(|_| is_plain)?;
    let (session, number) = (host.deps.owners.own_session()?.id(), host.next_number()?);
    Some((session, number, Box::new(plan.open_early(id.clone(), session, number))))
}

/// Claims the lease.
async fn claim(act: &Activation, now: Option<BootTime>) -> Result<Claimed, ErrorKind> {
    let host = &act.host;
    let now = now.unwrap_or_else(|| host.deps.clock.boottime());
    let id = act.id();
    let place = match host.room() {
        Some(room) => Some(Box::pin(find_place(host, room, &id)).await?),
        None => None,
    };
    let mut early = None;
    let claim = match host.deps.owners.claim_at(&id, now) {
        Some(claim) => claim,
        None => {
            act.note_since(now);
            early = open_early(act, &id);
            let mut claim = host.deps.owners.claim(&id);
            let both = poll_fn(|cx| {
                let claimed = claim.as_mut().poll(cx);
                if let Some((_, _, opens)) = early.as_mut().filter(|_| claimed.is_pending()) {
                    // Its answer stays in it until the states are loaded.
                    let _ = Pin::new(&mut **opens).poll(cx);
                }
                claimed
            });
            match both.await {
                Ok(claim) => claim,
                Err(kind) => {
                    place.into_iter().for_each(|place| host.deps.arrivals.lock().return_place(&id, place));
                    return Err(kind);
                }
            }
        }
    };
    let early = early.filter(|(session, ..)| *session == claim.session.id() && claim.shard.is_none());
    let (number, early) = early.map(|(_, number, opens)| (number, opens)).unzip();
    let number = number.or_else(|| host.next_number()).ok_or_else(|| ErrorKind::Unavailable {
        what: "activation numbers are used up; restart this node".into(),
    })?;
    let Claim { session, grant, shard, previous } = claim;
    let has_place = place.is_some();
    if let Some(place) = place {
        place.keep();
        act.flags.set(Flag::Placed);
    }
    act.lease.get_or_init(|| Lease::new(session, grant, shard, number));
    act.note_claimed();
    if !has_place {
        host.give_place(act);
    }
    Ok(Claimed { previous, early })
}

/// Creates the grain of an activation that has its lease.
#[inline(always)]
pub(crate) fn create_checked(act: &Activation) -> Result<Created, String> {
    let (mut grain, declared) = create(&act.key, &act.host)?;
    let checked = caught_now(|| {
        let slots = fields::slots(&mut *grain);
        check_slots(&declared, &slots).map(|()| slots)
    });
    match checked.unwrap_or_else(|panic| Err(panic.in_hook("persist"))) {
        Ok(slots) => Ok(Created { grain, slots }),
        Err(why) => {
            drop_caught(act, grain);
            Err(why)
        }
    }
}

/// Creates a grain with its declared states, none of them loaded.
#[inline(always)]
pub(crate) fn create(key: &Key, host: &Host) -> Result<Made, String> {
    let made = caught_now(|| (host.grain.create)(key, host));
    made.map_err(|panic| match panic.payload.downcast::<CannotCreate>() {
        Ok(why) => why.0,
        Err(payload) => format!("`create` panicked: {}", panic_message(&*payload)),
    })
}

/// Every declared state must be visited, or it would be neither loaded nor saved.
#[inline]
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
async fn run_activate(act: &Arc<Activation>, g: &mut dyn AnyGrain) -> Result<BootTime, ErrorKind> {
    let deps = &act.host.deps;
    let mut now = deps.clock.boottime();
    if act.lease_status_at(now) != LeaseStatus::Valid {
        if !Box::pin(act.may_leave(BootTime::NEVER)).await {
            return Err(ErrorKind::Fenced);
        }
        now = deps.clock.boottime();
    }
    act.note_since(now);
    let ctx = AnyCtx::new(act.clone(), Header::background(now, deps.fresh_request()), false);
    // Called inside the block: it may panic before it returns its future.
    let ran = ctx
        .limited(
            ctx.as_turn(Caught(pin!(async { Stoppable::new(g.activate(&ctx)).as_mut().await }))),
            "(being activated)",
        )
        .await;
    let ran =
        ran.ok_or_else(|| failed("`activate` was stopped, at its turn limit or by an operator".into()))?;
    ran.unwrap_or_else(|panic| Err(panic.in_hook("activate"))).map_err(failed)?;
    if act.flags.has(Flag::SaveFailed) {
        return Err(failed("a save made by `activate` failed".into()));
    }
    ctx.note_cause(g, "(being activated)");
    if g.is_dirty() || save_policy::has_sent(act) {
        Box::pin(save_policy::end_turn(act, g, ctx.header.deadline))
            .await
            .map_err(|e| failed(e.to_string()))?;
    }
    Ok(now)
}

fn failed(why: String) -> ErrorKind {
    ErrorKind::ActivateFailed { why }
}
