//! How an activation starts: claim the lease, create the grain, load its states, run `activate`.

use std::{pin::pin, sync::Arc};

use millet_core::{BootTime, ErrorKind, Key};
use millet_directory::Claim;

use crate::{
    Create, Ctx, Grain,
    activation::{Activation, Lease, flags::Flag, host::Host, phase::Event, slots::Slot},
    calling::message::Header,
    checks::LeaseStatus,
    grain::create::CannotCreate,
    state::{edit, loading, saving},
    unwind::{Caught, caught_now, panic_message},
};

/// Claims, creates, loads and activates. Returns the grain, and the time for the first entry check.
pub(crate) async fn activate<G: Grain>(act: &Arc<Activation<G>>) -> Result<(Box<G>, BootTime), ErrorKind> {
    let host = &act.host;
    let made = claim_and_create(act).await;
    let (mut g, visited) = made.inspect_err(|why| host.orders.refuse(&act.key, why))?;
    edit::carry_out(act, &mut *g).await?;
    if !visited.is_empty() {
        Box::pin(loading::load(act, &mut *g, &visited)).await?;
    }
    run_activate(act, &mut g).await?;
    let now = host.deps.clock.boottime();
    if act.lease_status_at(now) == LeaseStatus::Ended {
        return Err(ErrorKind::Fenced);
    }
    act.touch(now);
    act.note_done();
    act.go(Event::Activated);
    host.activated(&act.key);
    // Read the clock again: a caller that timed out during activation was told that nothing ran.
    Ok((g, host.deps.clock.boottime()))
}

/// Claims the lease and creates the grain. Loads no state.
async fn claim_and_create<G: Grain>(act: &Activation<G>) -> Result<(Box<G>, Vec<Arc<Slot>>), ErrorKind> {
    let host = &act.host;
    let id = act.id();
    let claim = match host.deps.owners.claim_now(&id) {
        Some(claim) => claim,
        None => {
            act.note_since(host.deps.clock.boottime());
            host.deps.owners.claim(&id).await?
        }
    };
    let number = host.next_number().ok_or_else(|| ErrorKind::Unavailable {
        what: "activation numbers are used up; restart this node".into(),
    })?;
    let Claim { session, grant, shard } = claim;
    act.lease.get_or_init(|| Lease { session, grant, shard, number });
    act.go(Event::Claimed);

    let (mut g, declared) = create(&act.key, &**host).map_err(failed)?;
    let visited = saving::slots(&mut *g);
    check_slots(&declared, &visited).map_err(failed)?;
    Ok((g, visited))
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

async fn run_activate<G: Grain>(act: &Arc<Activation<G>>, g: &mut Box<G>) -> Result<(), ErrorKind> {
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
    if !saving::is_dirty(&mut **g) {
        return Ok(());
    }
    Box::pin(saving::settle(act, g, ctx.deadline())).await.map_err(|e| failed(e.to_string()))
}

fn failed(why: String) -> ErrorKind {
    ErrorKind::ActivateFailed { why }
}
