//! Carries out a committed membership change in every group, step by step (R34). The leader of `meta` coordinates it.
//! Every step is idempotent, so if the coordinator dies, the next leader finds the change in the log and continues.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};

use millet_proto::wire::{self, bootstrap_client::BootstrapClient};

use super::{
    Running,
    change_request::ANSWER_TIMEOUT,
    goal::Goal,
    groups::{GROUPS, group_name},
    removal_notice::{RemovalTracker, notify_removed},
    steps::{Step, settled_at},
};
use crate::{
    identity::Membership,
    log::GroupId,
    machine::{Command, MemberChange, MemberStep, Reply, STANDBY_LEVEL},
    raft::GroupView,
};

/// The polling interval for a change in progress. Also the time by which a new voter may lag.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The coordinator's state between two polls. A new coordinator rebuilds it.
#[derive(Default)]
struct CoordinatorState {
    change: u64,
    /// The new member has answered with the expected identity.
    there: bool,
    /// Each group's last log index at the previous poll.
    ends: BTreeMap<u32, u64>,
}

/// Coordinates changes while this member leads `meta`. Ends with the member.
pub(super) async fn drive(running: Weak<Running>, membership: Membership) {
    let (mut seen, mut removals) = (CoordinatorState::default(), RemovalTracker::default());
    let Some(mut polls) = running.upgrade().map(|running| running.core.grid.every(POLL_INTERVAL)) else {
        return;
    };
    loop {
        polls.tick().await;
        let Some(running) = running.upgrade() else { return };
        if let Some((id, addr)) = removals.gone(&running) {
            running.core.spawn(notify_removed(Arc::downgrade(&running), id, addr));
        }
        if !running.leadership().established {
            seen = CoordinatorState::default();
            continue;
        }
        let Some(change) = running.machine.read().member_change().cloned() else {
            running.stage.send_if_modified(|stage| !std::mem::take(stage).is_empty());
            continue;
        };
        if seen.change != change.id || change.add.is_none() {
            seen = CoordinatorState { change: change.id, ..CoordinatorState::default() };
        }
        let stage = match advance(&running, &membership, &change, &mut seen).await {
            Ok(stage) => stage,
            Err(why) => format!("{why}; trying again"),
        };
        running.stage.send_if_modified(|was| {
            *was != stage && {
                tracing::info!(%change, stage, "members change");
                *was = stage;
                true
            }
        });
        drop(running);
        // Pause for a full interval, however long this poll took.
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Advances a change as far as possible. Returns the condition that it waits for.
async fn advance(
    running: &Running,
    membership: &Membership,
    change: &MemberChange,
    seen: &mut CoordinatorState,
) -> Result<String, String> {
    if let Some((id, addr)) = &change.add
        && let Some(waits) = bring_in(running, membership, change, *id, addr, seen).await?
    {
        return Ok(waits);
    }
    if let Some(old) = change.remove
        && let Some(waits) = move_leadership(running, old).await?
    {
        return Ok(waits);
    }
    match change_voters(running, change).await? {
        Some(waits) => Ok(waits),
        None => end(running, change).await.map(|()| String::new()),
    }
}

/// Adopts the new member and lets it catch up. An id that a group already knows is only verified, not adopted again: an
/// empty directory with that id would have lost the member's votes and acknowledged entries.
async fn bring_in(
    running: &Running,
    membership: &Membership,
    change: &MemberChange,
    id: u64,
    addr: &str,
    seen: &mut CoordinatorState,
) -> Result<Option<String>, String> {
    let views = running.confirmed().await?;
    let knows = |l: &GroupView| l.node(id).is_some();
    let votes = views.iter().any(|(_, l)| l.node(id).is_some_and(|n| n.voter || n.leaving));
    // Once the new member votes, or the change is past the point of no return, the change continues without it: the
    // others may form a quorum. Both groups know it by then, so it is never adopted again.
    let needed = !votes && !is_final(running, change);
    if !seen.there && needed {
        let found = running.inspect(addr, ANSWER_TIMEOUT).await;
        let found = found.map_err(|why| format!("member {id} at {addr} does not answer ({why})"))?;
        let node = commit_directory(running, change, found.node).await?;
        if views.iter().any(|(_, l)| knows(l)) {
            check_identity(running, &found, id, addr)?;
        } else {
            adopt(running, membership, id, addr, node).await?;
        }
        seen.there = true;
    }
    add_learner(running, change, id, addr, needed, seen).await
}

/// Commits the id of the joining data directory, unless one is committed already, and returns the committed id. A
/// member id goes to one directory only, though coordinators may find several empty ones at an address over time. Only
/// the current leader of `meta` can commit it, and only for the change in progress.
async fn commit_directory(running: &Running, change: &MemberChange, found: u64) -> Result<u64, String> {
    let noted = {
        let machine = running.machine.read();
        machine.member_comes().filter(|_| machine.member_change() == Some(change))
    };
    let node = noted.unwrap_or(found);
    if node == 0 {
        return Err(
            "which data directory comes is not known: it was given up, or the new member must be upgraded"
                .into(),
        );
    }
    commit_step(running, MemberStep::Comes { id: change.id, node }).await.map(|_| node)
}

/// Checks that the member adopted earlier is still at its address.
fn check_identity(
    running: &Running,
    found: &wire::InspectResponse,
    id: u64,
    addr: &str,
) -> Result<(), String> {
    if running.is_itself(found, id) {
        return Ok(());
    }
    Err(match found.cluster.is_empty() {
        true => format!("member {id} at {addr} has lost its data since it came: cancel, then begin anew"),
        false => format!("member {id} is not at {addr}, but member {} of {}", found.member, found.cluster),
    })
}

/// Gives the new member its cluster identity. It is in no group yet.
async fn adopt(
    running: &Running,
    membership: &Membership,
    id: u64,
    addr: &str,
    node: u64,
) -> Result<(), String> {
    let members = membership.founders.iter();
    let request = wire::AdoptRequest {
        cluster: membership.cluster.clone(),
        member: id,
        secret: membership.secret.0.to_vec().into(),
        members: members.map(|(id, addr)| wire::MemberAddress { id: *id, addr: addr.clone() }).collect(),
        addr: addr.to_owned(),
        node,
    };
    let mut client = BootstrapClient::new(running.forward.channel(addr));
    match tokio::time::timeout(ANSWER_TIMEOUT, client.adopt(request)).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(status)) => Err(format!("member {id} at {addr} does not join: {}", status.message())),
        Err(_) => Err(format!("member {id} at {addr} does not answer")),
    }
}

/// Adds the new member to every group as a learner. If it is `needed`, the change waits until it lags by at most a
/// poll.
async fn add_learner(
    running: &Running,
    change: &MemberChange,
    id: u64,
    addr: &str,
    needed: bool,
    seen: &mut CoordinatorState,
) -> Result<Option<String>, String> {
    let mut waits = None;
    for group in GROUPS {
        let mut view = running.step(group, Step::Look).await?;
        if view.node(id).is_none() {
            // Commit again, so that a coordinator that was deposed during the adoption stops here. Otherwise it could
            // leave a learner of a cancelled change behind.
            let (noted, at) = (running.machine.read().member_comes(), settled_at(group, &view)?);
            commit_directory(running, change, noted.unwrap_or(0)).await?;
            view = running.step(group, Step::Learner { id, addr: addr.to_owned(), at }).await?;
        }
        let end = seen.ends.insert(group.0, view.last_log);
        let Some(node) = view.node(id) else { return Err("the new member is not in the group yet".into()) };
        if needed && (node.matched == 0 || end.is_none_or(|end| node.matched < end)) {
            if node.snapshot_bytes != 0 {
                // Without figures: each new stage is logged, and a copy takes minutes.
                waits = Some(format!("member {id} catches up: it copies group {}", group_name(group)));
                continue;
            }
            let text = format!(
                "member {id} catches up: group {} at entry {} of {}",
                group_name(group),
                node.matched,
                view.last_log
            );
            waits.get_or_insert(text);
        }
    }
    Ok(waits)
}

/// Transfers leadership away from the leaving member.
async fn move_leadership(running: &Running, old: u64) -> Result<Option<String>, String> {
    for group in GROUPS {
        let view = running.step(group, Step::Look).await?;
        if view.leader == old && view.nodes.iter().any(|n| n.voter && n.id != old) {
            running.step(group, Step::Transfer { to: None, avoid: vec![old] }).await?;
            return Ok(Some(format!("group {} gets another leader", group_name(group))));
        }
    }
    Ok(None)
}

/// Commits a step of a change. Returns the updated change, or `None` if it has ended.
async fn commit_step(running: &Running, step: MemberStep) -> Result<Option<MemberChange>, String> {
    running.raise_level().await.map_err(|e| e.to_string())?;
    match running.put(Command::Members(step)).await.map_err(|e| e.to_string())? {
        Reply::Change(change) => Ok(Some(change)),
        Reply::Done => Ok(None),
        Reply::Refused(why) => Err(why),
        other => Err(format!("the state machine answered {other:?}")),
    }
}

/// Whether this change is past its point of no return, in the state applied here.
fn is_final(running: &Running, change: &MemberChange) -> bool {
    let machine = running.machine.read();
    machine.member_change() == Some(change) && machine.member_change_is_final()
}

/// Changes the voters of the next group; `None` once all groups are done. Handles one group per poll, so that the
/// result and the members' reachability are checked before the next group.
async fn change_voters(running: &Running, change: &MemberChange) -> Result<Option<String>, String> {
    // Confirm leadership: a deposed leader may still report voters that no quorum has.
    let mut views = running.confirmed().await?;
    let goal = Goal::of(change, running.machine.read().standby_member());
    if views.iter().all(|(_, view)| goal.is_met(view)) {
        // A step that was in flight when the change was cancelled would leave a learner behind.
        if must_fence(running) {
            running.fence(&views).await?;
        }
        return Ok(None);
    }
    running.probe(&mut views).await;
    let mut lacking = views.iter().filter(|(_, view)| !goal.is_met(view));
    // All groups must be ready before the first one changes, because that cannot be undone.
    if !is_final(running, change) {
        for (group, view) in lacking.clone() {
            if let Err(waits) = goal.can_begin(*group, view) {
                return Ok(Some(waits));
            }
        }
    }
    let Some((group, view)) = lacking.next() else { return Ok(None) };
    if let Err(waits) = goal.can_commit(*group, view) {
        return Ok(Some(waits));
    }
    let at = settled_at(*group, view)?;
    // Commit this before every step, so that a deposed coordinator stops here. Only the current leader of `meta` can
    // commit it, and only for the change in progress.
    no_return(running, change, &views).await?;
    running.step(*group, Step::Voters { add: goal.votes, remove: goal.leaves, at }).await?;
    Ok(Some(format!("group {} has its new voters", group_name(*group))))
}

fn must_fence(running: &Running) -> bool {
    let machine = running.machine.read();
    machine.member_change_is_given_up() && machine.feature_level() >= STANDBY_LEVEL
}

/// Commits the permission for one more step. Fails if the change has just been cancelled.
async fn no_return(
    running: &Running,
    change: &MemberChange,
    views: &[(GroupId, GroupView)],
) -> Result<(), String> {
    let leaver = change.remove.and_then(|old| views.iter().find_map(|(_, view)| view.node(old)));
    let leaver = leaver.map(|node| node.addr.clone());
    match commit_step(running, MemberStep::NoReturn { id: change.id, leaver }).await? {
        Some(now) if now == *change => Ok(()),
        _ => Err("it was given up".into()),
    }
}

/// Commits the end of the change. The leader that applies it notifies the removed member, even if this reply is lost.
async fn end(running: &Running, change: &MemberChange) -> Result<(), String> {
    commit_step(running, MemberStep::Ended { change: change.clone() }).await?;
    tracing::info!(%change, "members changed: every group has it");
    Ok(())
}

#[cfg(test)]
mod tests;
