//! Checks an administrator's request to move or pin a shard, and builds the proposal. The handover is the usual one:
//! the owner is asked, and gives the shard up when its turns have ended.

use std::sync::Arc;

use millet_core::{GrainType, SessionId, ShardId, limits, model::ShardState};
use millet_placement::Ring;

use super::chosen::Chosen;
use crate::machine::{Decision, Machine, Pinning, ShardSet, TypeEntry};

/// An administrator's request to move a shard.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Steering {
    /// The grain type that the shard belongs to.
    pub ty: GrainType,
    /// The shard that is to move.
    pub shard: ShardId,
    /// The session that is to get the shard.
    pub to: SessionId,
    /// A dry run: the planner remembers nothing.
    pub only_check: bool,
}

/// The decision, or the reason for refusing. `None`: the row already names the receiver, so a repeat succeeds.
pub(super) fn decide(
    machine: &Machine,
    wish: &Steering,
    ring: &mut Arc<Ring>,
) -> Result<Option<Decision>, String> {
    let Steering { ty, shard, to, only_check: _ } = wish;
    let (entry, state) = row(machine, ty, *shard)?;
    if entry.is_blocked() || machine.is_quiet() {
        return Err(format!(
            "what was held of {ty} before its last change is not given up yet, so nothing is granted; repeat later"
        ));
    }
    let chosen = receiver(machine, ty, entry, *to, ring)?;
    if let Some(pinned) = chosen.pins(machine, ty.id()).get(shard)
        && chosen.sessions.get(pinned) != Some(to)
    {
        return Err(format!(
            "{ty}/{} is pinned to another node, which would get it back at once; pin it to this one, or unpin it first",
            shard.0
        ));
    }
    let owner = state.holder().and_then(|(session, _)| machine.session(session));
    let set = match (state, owner) {
        (_, None) => ShardSet::Assign { to: *to },
        (ShardState::Revoking { to: under_way, .. }, _) if under_way == *to => return Ok(None),
        (ShardState::Assigned { .. }, Some(owner)) if owner.id == *to => return Ok(None),
        (ShardState::Revoking { .. }, Some(owner)) if owner.id == *to => ShardSet::Cancel,
        (ShardState::Revoking { .. }, Some(_)) => ShardSet::Revoke { to: *to },
        (ShardState::Assigned { .. } | ShardState::Free, Some(_)) => {
            let under_way =
                entry.shards().iter().filter(|row| matches!(row, ShardState::Revoking { .. })).count();
            if under_way >= limits::REVOKING_PER_TYPE {
                return Err(format!(
                    "{under_way} shards of {ty} change hands now, the limit; repeat in a moment"
                ));
            }
            ShardSet::Revoke { to: *to }
        }
    };
    let generation = entry.row().generation;
    Ok(Some(Decision { ty: ty.id(), generation, shard: *shard, expect: state, set }))
}

/// The pin to propose, or why there is none. `to`: a session of its node; `None`: the pin comes off.
pub(super) fn pin(
    machine: &Machine,
    ty: &GrainType,
    shard: ShardId,
    to: Option<SessionId>,
    ring: &mut Arc<Ring>,
) -> Result<Pinning, String> {
    let (entry, _) = row(machine, ty, shard)?;
    let Some(to) = to else { return Ok(Pinning { ty: ty.id(), shard, node: None }) };
    receiver(machine, ty, entry, to, ring)?;
    let node = machine.session(to).map(|session| session.node.clone()).ok_or("its session has just ended")?;
    if machine.sessions().any(|other| other.node.name == node.name && other.node.id != node.id) {
        return Err(format!(
            "two nodes are called {}, and a pin names its node; give each a `node.name` of its own",
            node.name
        ));
    }
    Ok(Pinning { ty: ty.id(), shard, node: Some(node.name.clone()) })
}

/// Looks up a shard, or explains why it does not exist.
fn row<'a>(
    machine: &'a Machine,
    ty: &GrainType,
    shard: ShardId,
) -> Result<(&'a TypeEntry, ShardState), String> {
    let entry = machine.type_entry(ty.id()).ok_or_else(|| format!("there is no grain type {ty}"))?;
    if entry.shards().is_empty() {
        return Err(format!("{ty} is leased: it has no shards; move its grains one by one"));
    }
    if machine.is_resharding(ty.id()) {
        return Err(format!("the number of shards of {ty} is changing; repeat afterwards"));
    }
    let state = entry.shards().get(shard.0 as usize).copied().ok_or_else(|| {
        let last = entry.shards().len() - 1;
        format!("{ty} has no shard {}; they are 0 to {last}", shard.0)
    })?;
    Ok((entry, state))
}

/// The sessions that may be given shards of the type, or the reason why `to` is not one of them.
fn receiver(
    machine: &Machine,
    ty: &GrainType,
    entry: &TypeEntry,
    to: SessionId,
    ring: &mut Arc<Ring>,
) -> Result<Chosen, String> {
    let Some(target) = machine.session(to) else {
        return Err(format!("session {to} has ended, or is not known yet; look at the list of nodes"));
    };
    let name = &target.node.name;
    if !target.has_authority() {
        return Err(format!("{name} has not been renewed yet; repeat in a moment"));
    }
    if !target.may_be_chosen() {
        return Err(format!("{name} is draining: it is given nothing"));
    }
    if target.declared(ty.id()).is_none() {
        return Err(format!("{name} does not host {ty}"));
    }
    if !machine.is_eligible(target, ty.id()) {
        return Err(format!("{name} declares {ty} other than the cluster does; it is not eligible"));
    }
    let chosen = Chosen::of(machine, ty.id(), entry, ring);
    match chosen.sessions.get(&target.node.id) {
        Some(session) if *session == to => Ok(chosen),
        Some(newer) => Err(format!("{name} has a newer session, {newer}")),
        None => Err(format!(
            "{name} is given no shard of {ty} now: it has crashed repeatedly, or others have a newer version or preferred labels"
        )),
    }
}
