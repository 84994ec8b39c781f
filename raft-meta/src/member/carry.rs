//! A noted change of members, carried out by whoever leads `meta`, step by step, until every group has it
//! (R34). A coordinator that dies leaves nothing to repair: the next leader finds the note and goes on. Every
//! step may be repeated.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};

use millet_proto::wire::{self, bootstrap_client::BootstrapClient};

use super::{
    Running,
    change::ANSWER,
    farewell::{Goes, farewell},
    goal::Goal,
    groups::{GROUPS, group_name},
    steps::{Step, settled_at},
};
use crate::{
    identity::Membership,
    log::GroupId,
    machine::{Command, MemberChange, MemberStep, Reply, STANDBY_LEVEL},
    raft::Look,
};

/// Between two looks at a change under way; also what a new voter may lag behind, in time.
const LOOK: Duration = Duration::from_millis(100);
/// What a coordinator remembers between two looks; lost with it, and learnt again.
#[derive(Default)]
struct Seen {
    change: u64,
    /// Who comes is there, as itself.
    there: bool,
    /// Where the logs ended at the last look.
    ends: BTreeMap<u32, u64>,
}

/// Carries out what is noted, while this member leads `meta`; ends with the member.
pub(super) async fn drive(running: Weak<Running>, place: Membership) {
    let (mut seen, mut goes) = (Seen::default(), Goes::default());
    let Some(mut looks) = running.upgrade().map(|running| running.core.grid.every(LOOK)) else { return };
    loop {
        looks.tick().await;
        let Some(running) = running.upgrade() else { return };
        if let Some((id, addr)) = goes.gone(&running) {
            running.core.spawn(farewell(Arc::downgrade(&running), id, addr));
        }
        if !running.leadership().established {
            seen = Seen::default();
            continue;
        }
        let Some(change) = running.machine.read().member_change().cloned() else {
            running.stage.send_if_modified(|stage| !std::mem::take(stage).is_empty());
            continue;
        };
        if seen.change != change.id || change.add.is_none() {
            seen = Seen { change: change.id, ..Seen::default() };
        }
        let stage = match advance(&running, &place, &change, &mut seen).await {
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
        // A whole one, however long this look has taken.
        tokio::time::sleep(LOOK).await;
    }
}

/// As far as a change can go now; what it waits for.
async fn advance(
    running: &Running,
    place: &Membership,
    change: &MemberChange,
    seen: &mut Seen,
) -> Result<String, String> {
    if let Some((id, addr)) = &change.add
        && let Some(waits) = bring(running, place, change, (*id, addr), seen).await?
    {
        return Ok(waits);
    }
    if let Some(old) = change.remove
        && let Some(waits) = relieve(running, old).await?
    {
        return Ok(waits);
    }
    match vote(running, change).await? {
        Some(waits) => Ok(waits),
        None => end(running, change).await.map(|()| String::new()),
    }
}

/// Brings in who comes and lets it catch up. An id that a group knows is only looked at: an empty directory
/// under it would have forgotten what its member has acknowledged, and the votes that it gave.
async fn bring(
    running: &Running,
    place: &Membership,
    change: &MemberChange,
    (id, addr): (u64, &str),
    seen: &mut Seen,
) -> Result<Option<String>, String> {
    let looks = running.confirmed().await?;
    let knows = |l: &Look| l.node(id).is_some();
    let votes = looks.iter().any(|(_, l)| l.node(id).is_some_and(|n| n.voter || n.leaving));
    // Who votes already need not be there, nor anybody from the point of no return on: the others may be enough,
    // and the change goes on without it. Both groups have known it since before: it is never adopted again.
    let needed = !votes && !is_final(running, change);
    if !seen.there && needed {
        let found = running.inspect(addr, ANSWER).await;
        let found = found.map_err(|why| format!("member {id} at {addr} does not answer ({why})"))?;
        let node = comes(running, change, found.node).await?;
        if looks.iter().any(|(_, l)| knows(l)) {
            itself(running, &found, id, addr)?;
        } else {
            adopt(running, place, (id, addr), node).await?;
        }
        seen.there = true;
    }
    learn(running, change, (id, addr), needed, seen).await
}

/// Notes which data directory comes, unless one is noted already; which one that is. An id is given to one
/// directory only: coordinators may find several at an address, one after the other, each of them empty.
/// Only who leads `meta` now can note it, and only for the change that is under way.
async fn comes(running: &Running, change: &MemberChange, found: u64) -> Result<u64, String> {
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
    note(running, MemberStep::Comes { id: change.id, node }).await.map(|_| node)
}

/// Makes sure that who was brought in before is still there.
fn itself(running: &Running, found: &wire::InspectResponse, id: u64, addr: &str) -> Result<(), String> {
    if running.is_itself(found, id) {
        return Ok(());
    }
    Err(match found.cluster.is_empty() {
        true => format!("member {id} at {addr} has lost its data since it came: cancel, then begin anew"),
        false => format!("member {id} is not at {addr}, but member {} of {}", found.member, found.cluster),
    })
}

/// Brings the new member into the cluster; it takes part in nothing yet.
async fn adopt(
    running: &Running,
    place: &Membership,
    (id, addr): (u64, &str),
    node: u64,
) -> Result<(), String> {
    let members = place.founders.iter();
    let request = wire::AdoptRequest {
        cluster: place.cluster.clone(),
        member: id,
        secret: place.secret.0.to_vec().into(),
        members: members.map(|(id, addr)| wire::MemberAddress { id: *id, addr: addr.clone() }).collect(),
        addr: addr.to_owned(),
        node,
    };
    let mut client = BootstrapClient::new(running.forward.channel(addr));
    match tokio::time::timeout(ANSWER, client.adopt(request)).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(status)) => Err(format!("member {id} at {addr} does not join: {}", status.message())),
        Err(_) => Err(format!("member {id} at {addr} does not answer")),
    }
}

/// Sends every group's log to the new member, until it is no further behind than one look. If it is
/// not `needed`, it is not waited for.
async fn learn(
    running: &Running,
    change: &MemberChange,
    (id, addr): (u64, &str),
    needed: bool,
    seen: &mut Seen,
) -> Result<Option<String>, String> {
    let mut waits = None;
    for group in GROUPS {
        let mut look = running.step(group, Step::Look).await?;
        if look.node(id).is_none() {
            // Also once more: a coordinator that was deposed while it waited for the adoption stops here, and
            // leaves no learner of a change that was given up.
            let (noted, at) = (running.machine.read().member_comes(), settled_at(group, &look)?);
            comes(running, change, noted.unwrap_or(0)).await?;
            look = running.step(group, Step::Learner { id, addr: addr.to_owned(), at }).await?;
        }
        let end = seen.ends.insert(group.0, look.last_log);
        let Some(node) = look.node(id) else { return Err("the new member is not in the group yet".into()) };
        if needed && (node.matched == 0 || end.is_none_or(|end| node.matched < end)) {
            let text = format!(
                "member {id} catches up: group {} at entry {} of {}",
                group_name(group),
                node.matched,
                look.last_log
            );
            waits.get_or_insert(text);
        }
    }
    Ok(waits)
}

/// Takes leadership off who goes.
async fn relieve(running: &Running, old: u64) -> Result<Option<String>, String> {
    for group in GROUPS {
        let look = running.step(group, Step::Look).await?;
        if look.leader == old && look.nodes.iter().any(|n| n.voter && n.id != old) {
            running.step(group, Step::Transfer { to: None, avoid: vec![old] }).await?;
            return Ok(Some(format!("group {} gets another leader", group_name(group))));
        }
    }
    Ok(None)
}

/// Commits a step of a change; the change as it is then, if it goes on.
async fn note(running: &Running, step: MemberStep) -> Result<Option<MemberChange>, String> {
    running.raise_level().await.map_err(|e| e.to_string())?;
    match running.put(Command::Members(step)).await.map_err(|e| e.to_string())? {
        Reply::Change(change) => Ok(Some(change)),
        Reply::Done => Ok(None),
        Reply::Refused(why) => Err(why),
        other => Err(format!("the state machine answered {other:?}")),
    }
}

/// Whether a step of this very change was allowed, as applied here.
fn is_final(running: &Running, change: &MemberChange) -> bool {
    let machine = running.machine.read();
    machine.member_change() == Some(change) && machine.member_change_is_final()
}

/// Gives one group that lacks them its new voters; `None` once every group has them. One group a look: what
/// became of it, and who answers then, is seen before the next one follows.
async fn vote(running: &Running, change: &MemberChange) -> Result<Option<String>, String> {
    // Confirmed: a leader that was deposed may still show voters that no quorum has.
    let mut looks = running.confirmed().await?;
    let goal = Goal::of(change, running.machine.read().standby_member());
    if looks.iter().all(|(_, look)| goal.is_met(look)) {
        // A step that was on its way when the change was given up would leave a learner behind.
        if must_fence(running) {
            running.fence(&looks).await?;
        }
        return Ok(None);
    }
    running.probe(&mut looks).await;
    let mut lacking = looks.iter().filter(|(_, look)| !goal.is_met(look));
    // Before the first one all must be able to: once a group has it, there is no way back.
    if !is_final(running, change) {
        for (group, look) in lacking.clone() {
            if let Err(waits) = goal.can_begin(*group, look) {
                return Ok(Some(waits));
            }
        }
    }
    let Some((group, look)) = lacking.next() else { return Ok(None) };
    if let Err(waits) = goal.can_commit(*group, look) {
        return Ok(Some(waits));
    }
    let at = settled_at(*group, look)?;
    // Before every step, also once more: only who leads `meta` now can commit it, and only for the change that
    // is under way. A coordinator that was deposed while it looked stops here.
    no_return(running, change, &looks).await?;
    running.step(*group, Step::Voters { add: goal.votes, remove: goal.leaves, at }).await?;
    Ok(Some(format!("group {} has its new voters", group_name(*group))))
}

fn must_fence(running: &Running) -> bool {
    let machine = running.machine.read();
    machine.member_change_is_given_up() && machine.feature_level() >= STANDBY_LEVEL
}

/// Has the log allow one more step, unless the change was given up just before.
async fn no_return(
    running: &Running,
    change: &MemberChange,
    looks: &[(GroupId, Look)],
) -> Result<(), String> {
    let leaver = change.remove.and_then(|old| looks.iter().find_map(|(_, look)| look.node(old)));
    let leaver = leaver.map(|node| node.addr.clone());
    match note(running, MemberStep::NoReturn { id: change.id, leaver }).await? {
        Some(now) if now == *change => Ok(()),
        _ => Err("it was given up".into()),
    }
}

/// Notes what was carried out. Who goes is told by whoever leads when that is applied, heard of or not.
async fn end(running: &Running, change: &MemberChange) -> Result<(), String> {
    note(running, MemberStep::Ended { change: change.clone() }).await?;
    tracing::info!(%change, "members changed: every group has it");
    Ok(())
}

#[cfg(test)]
mod tests;
