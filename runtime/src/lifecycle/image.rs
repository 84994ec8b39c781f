//! The image of a migrating grain: its memory, its unsaved states and its method timers.
//!
//! The old node sends the image, and then moves the lease. The new node uses it only if its grant replaced the image's by a
//! move, and its stores have the image's versions (R23). Whatever fails, the grain gets a fresh activation.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use millet_commit::history::Cause;
use millet_core::{ErrorKind, Grant, MethodId, SessionId, limits, sabotage, store::Version};
use millet_directory::NodeCall;
use serde::{Deserialize, Serialize};

use crate::{
    PackedMemory,
    activation::{
        Activation, any_grain::AnyGrain, cold::TimerCall, off_turn::PackedTimer, panics::run_caught,
    },
    grain::method_timer,
    state::fields::visit,
    unwind::{caught_now, panic_message},
};

/// How long callers wait for an image to be taken. Longer than a dead node's session lasts, so another can be tried.
const SEND_WITHIN: Duration = Duration::from_secs(5);
/// Nodes that an image is offered to, if they refuse it.
const TRIES: usize = 3;

/// It travels between builds: add fields only with a default.
#[derive(Serialize, Deserialize)]
struct Image {
    /// The grant that the activation ran under. It had no other activation.
    grant: Grant,
    states: Vec<PackedState>,
    memory: PackedMemory,
    timers: Vec<PackedTimer>,
}

#[derive(Serialize, Deserialize)]
struct PackedState {
    name: String,
    version: Version,
    /// The value of a `manual` state that differs from the store. Others have been saved.
    unsaved: Option<Bytes>,
    /// The turns that have changed that value, if the type has history.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    causes: Vec<Cause>,
}

/// Sends the image of an activation that has ended in good order. If its destination refuses, the grain goes to another.
pub(super) async fn send(act: &Arc<Activation>, g: &mut dyn AnyGrain, timers: Vec<PackedTimer>) {
    let Some((wanted, is_for_version)) = act.destination() else { return };
    let sent = match hook(|| pack(act, g, timers)) {
        Ok(image) => offer(act, image, wanted, is_for_version).await,
        Err(why) => Err(why),
    };
    match sent {
        Ok(to) => {
            act.redirect(to);
            // They are not dropped: the image has them.
            run_caught(act, "persist", || visit(g, |state| state.saved(state.version(), None)));
        }
        Err(why) => lost(act, &why),
    }
}

fn pack(act: &Arc<Activation>, g: &mut dyn AnyGrain, timers: Vec<PackedTimer>) -> Result<Bytes, String> {
    let (mut memory, mut states) = (PackedMemory::default(), Vec::new());
    g.pack_memory(&mut memory).map_err(|why| format!("`pack_memory` failed: {why}"))?;
    visit(g, |state| {
        let (name, version) = (state.slot().name.to_owned(), state.version());
        let unsaved = state.dirty().then(|| state.encode()).transpose();
        let causes =
            if act.has_history() && state.dirty() { act.active().pack_causes(&name) } else { Vec::new() };
        states.push(unsaved.map(|unsaved| PackedState { name, version, unsaved, causes }));
    });
    let grant = act.lease.get().expect("it has run").grant();
    let image = NodeCall::encode(&Image {
        grant,
        states: states.into_iter().collect::<Result<_, _>>()?,
        memory,
        timers,
    });
    let limit = limits::MESSAGE_BYTES - 4 * limits::KEY_BYTES;
    match image.len() <= limit {
        true => Ok(image),
        false => {
            Err(ErrorKind::TooLarge { what: format!("an image of {} bytes", image.len()), limit }.to_string())
        }
    }
}

/// Returns the session that has taken the image.
async fn offer(
    act: &Activation,
    image: Bytes,
    mut to: SessionId,
    is_for_version: bool,
) -> Result<SessionId, String> {
    let (deps, grain) = (&act.host.deps, act.id());
    let (until, mut refused) = (deps.clock.boottime().after(SEND_WITHIN), Vec::new());
    // Another host of this build would take the image, and the call that waits would have to move the grain again.
    let unfit = if is_for_version { deps.owners.hosts_of_other_versions(&grain.ty, to) } else { Vec::new() };
    while act.may_leave(until).await {
        let call = NodeCall::Image { grain: grain.clone(), image: image.clone() };
        let Err(error) = deps.owners.ask_node(to, call, until.since(deps.clock.boottime())).await else {
            return Ok(to);
        };
        refused.push(to);
        let may_go_on = refused.len() < TRIES && deps.clock.boottime() < until;
        match deps.owners.elsewhere(&grain, &[&refused[..], &unfit[..]].concat()).filter(|_| may_go_on) {
            Some(next) => to = next,
            None => return Err(format!("{to} has not taken its image: {error}")),
        }
    }
    Err("its lease is not valid".into())
}

/// Gives a grain whose states are loaded what its image holds, except the timers, which it returns. `previous` is the grant
/// that this activation's has replaced by a move. After an error the grain is half restored, and must be made anew.
pub(super) fn unpack(
    act: &Arc<Activation>,
    g: &mut dyn AnyGrain,
    image: &[u8],
    previous: Option<Grant>,
) -> Result<Vec<PackedTimer>, String> {
    let image: Image = NodeCall::decode(image).map_err(|kind| kind.to_string())?;
    sabotage!(R23, let previous = Some(image.grant));
    if previous != Some(image.grant) {
        return Err(format!("its image is of grant {}, from which it has not moved here", image.grant));
    }
    hook(|| {
        let mut restored = Ok(());
        visit(g, |state| {
            let Some(packed) = image.states.iter().find(|packed| packed.name == state.slot().name) else {
                return;
            };
            let is_stale = packed.version != state.version();
            sabotage!(R23, let is_stale = false);
            if is_stale {
                restored = Err(format!("state {:?} was written after its image was made", packed.name));
            } else if let Some(Err(why)) = packed.unsaved.as_ref().map(|json| state.load_unsaved(json)) {
                restored = Err(why);
            }
        });
        restored?;
        for timer in &image.timers {
            let known = act.host.grain.service.decode_tell(MethodId(timer.method), timer.args.clone());
            known.map_err(|kind| format!("timer {:?}: {kind}", timer.name))?;
        }
        g.unpack_memory(&image.memory).map_err(|why| format!("`unpack_memory` failed: {why}"))?;
        if act.has_history() {
            visit(g, |state| {
                if let Some(packed) = image.states.iter().find(|packed| packed.name == state.slot().name) {
                    act.active().unpack_causes(state, packed.causes.clone());
                }
            });
        }
        Ok(())
    })?;
    Ok(image.timers)
}

/// Replaces the method timers that `activate` has set with those of the image.
pub(super) fn restore_timers(act: &Arc<Activation>, timers: Vec<PackedTimer>) {
    act.cancel_method_timers();
    for PackedTimer { name, method, args, after, every, times, late } in timers {
        let timer = method_timer::set(act, TimerCall { name, method, args }, after, every).late_ticks(late);
        if let Some(times) = times {
            timer.times(times);
        }
    }
    act.host.deps.counters.migrated_in.add(1);
}

/// The grain goes on without its image.
pub(super) fn lost(act: &Activation, why: &str) {
    act.host.deps.counters.images_lost.add(1);
    act.host.failed(&act.key, "(migrating)", why);
    tracing::warn!(grain = %act.id(), why, "a migrating grain starts afresh, with its stored states only");
}

/// Runs a user's code: a panic is an error like others.
fn hook<T>(run: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    caught_now(run).unwrap_or_else(|panic| Err(format!("panicked: {}", panic_message(&*panic.payload))))
}
