//! Validates requests for membership changes and commits them at the leader of `meta` (R34). `membership_change` then
//! carries them out in every group.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures::future::join_all;
use millet_core::Address;
use millet_proto::wire::{self, BegunChange, bootstrap_client::BootstrapClient};
use tonic::Status;

use super::{
    MemberError, Running,
    groups::group_name,
    quorum::{Refusal, removal},
};
use crate::{
    identity::{Membership, UNNOTED_LEVEL, is_named},
    log::GroupId,
    machine::{Command, MemberChange, MemberStep, OUTCOMES_LEVEL, Reply, STANDBY_LEVEL},
    raft::GroupView,
};

/// The timeout of one request to a joining or leaving member.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// A voter that answers more slowly counts as unreachable for a change.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for committing a command.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// How often a cancel is tried when it loses a race with the coordinator.
const CANCELS: u32 = 3;
/// Advice for the operator when a change has cost the cluster its quorum.
pub(crate) const LAST_RESORT: &str = "if most voters are down, start them again; if they are lost for good, see `millet meta force-new-cluster`";

/// An administrator's request to change the membership.
#[derive(Clone, Debug, Default)]
pub(crate) struct ChangeRequest {
    pub(crate) add: Option<String>,
    /// The new member gets no vote yet.
    pub(crate) standby: bool,
    pub(crate) remove: Option<u64>,
    /// Cancels the change in progress.
    pub(crate) cancel: bool,
    /// The id of the change to cancel; 0: any.
    pub(crate) change: u64,
    /// The cluster's name, as the administrator typed it to confirm.
    pub(crate) confirm: String,
    /// Refuse if the membership has changed after this revision; 0: no check.
    pub(crate) if_revision: u64,
}

/// The action that a request requires.
pub(super) enum Action {
    /// Cancel this change.
    Cancel(MemberChange),
    /// Cancel a change after one of its steps was permitted: fence the groups at these views, then commit the step.
    GiveUp(MemberChange, Vec<(GroupId, GroupView)>, MemberStep),
    /// A change is in progress. The state machine decides whether it is the requested one.
    GoOn(MemberStep),
    /// Every group already has the change. Holds the added or removed member.
    Done(u64),
    /// Begin a new change. Holds the groups' current views.
    Begin(MemberStep, Vec<(GroupId, GroupView)>),
}

pub(super) fn refused(why: impl Into<String>) -> MemberError {
    MemberError::Refused(why.into())
}

impl ChangeRequest {
    /// Validates the new member's address. Call it before forwarding: on the wire, an empty address means no new
    /// member.
    pub(crate) fn check_address(&self) -> Result<(), MemberError> {
        let Some(addr) = &self.add else { return Ok(()) };
        Address::parse(addr).map(drop).map_err(|e| refused(e.to_string()))
    }
}

/// Extracts the change from the state machine's reply to a step.
pub(super) fn change_of(reply: Reply) -> Result<MemberChange, MemberError> {
    match reply {
        Reply::Change(change) => Ok(change),
        Reply::Refused(why) => Err(refused(why)),
        other => Err(MemberError::Unavailable(format!("the state machine answered {other:?}"))),
    }
}

/// Refuses a request whose revision `since` is older than `last`, at which the last change began. 0 is no condition.
fn unless_changed(last: u64, since: u64) -> Result<(), MemberError> {
    if since == 0 || last <= since {
        return Ok(());
    }
    Err(refused(format!("members changed at revision {last}, after {since}: look again, and decide anew")))
}

fn subject(change: &MemberChange) -> BegunChange {
    let member = change.add.as_ref().map(|(id, _)| *id).or(change.remove).unwrap_or(0);
    BegunChange { change: change.id, member }
}

impl Running {
    /// Validates a request and commits it. Runs at the leader of `meta`.
    pub(crate) async fn begin(
        &self,
        membership: &Membership,
        request: ChangeRequest,
    ) -> Result<BegunChange, MemberError> {
        let mut tries = if request.cancel { CANCELS } else { 1 };
        loop {
            let action = self.decide(membership, &request).await?;
            tries -= 1;
            match self.take(action, request.if_revision).await {
                // The coordinator was permitted a step meanwhile. The groups show whether it took effect.
                Err(MemberError::Refused(_)) if tries > 0 => {}
                taken => return taken,
            }
        }
    }

    pub(super) async fn take(&self, action: Action, since: u64) -> Result<BegunChange, MemberError> {
        match action {
            Action::Cancel(change) => self.note(MemberStep::Cancel { id: change.id }).await,
            Action::GiveUp(_, views, give_up) => {
                self.fence(&views).await.map_err(|why| MemberError::Unavailable(format!("{why}; repeat")))?;
                self.note(give_up).await
            }
            Action::GoOn(begin) => self.note_unless_changed(begin, since).await,
            Action::Done(member) => Ok(BegunChange { change: 0, member }),
            Action::Begin(begin, _) => {
                self.raise_level().await?;
                self.note_unless_changed(begin, since).await
            }
        }
    }

    /// Commits the first step of a change, unless another has begun after `since`: deciding has waited for other members.
    async fn note_unless_changed(&self, begin: MemberStep, since: u64) -> Result<BegunChange, MemberError> {
        let _only_one = self.beginning.acquire().await;
        {
            let machine = self.machine.read();
            if let Err(outdated) = unless_changed(machine.last_member_change(), since) {
                // A retry joins its change. It proposes nothing, because that change could end first.
                machine.member_change().ok_or(outdated)?;
                return change_of(machine.weigh_member_step(begin)).map(|change| subject(&change));
            }
        }
        self.note(begin).await
    }

    /// Checks that every member's build understands the request. Call it before forwarding: an older build would ignore
    /// `standby` and add a voter.
    pub(crate) fn check_level(&self, request: &ChangeRequest) -> Result<(), MemberError> {
        if request.standby && self.machine.read().feature_level() < STANDBY_LEVEL {
            let why = "a member can stand by once all members are upgraded and have answered; repeat";
            return Err(MemberError::Unavailable(why.into()));
        }
        Ok(())
    }

    /// Chooses the action for a request, or refuses it. Commits nothing.
    pub(super) async fn decide(
        &self,
        membership: &Membership,
        request: &ChangeRequest,
    ) -> Result<Action, MemberError> {
        request.check_address()?;
        self.check_level(request)?;
        if request.cancel {
            return self.decide_to_cancel(request).await;
        }
        let under_way = self.machine.read().member_change().cloned();
        let mut views = self.views().await.map_err(MemberError::Unavailable)?;
        let above = membership.founders.iter().map(|(id, _)| *id);
        let above = above.chain(views.iter().flat_map(|(_, l)| l.nodes.iter().map(|n| n.id)));
        let above = above.chain([self.machine.read().last_member_id()]).max().unwrap_or(0);
        let begin = match request.add.clone() {
            Some(add) if request.standby => MemberStep::StandBy { above, add },
            add => MemberStep::Begin { above, add, remove: request.remove },
        };
        if under_way.is_some() {
            return Ok(Action::GoOn(begin));
        }
        let standby = self.machine.read().standby_member();
        if let Some(member) = already(&views, request, standby).filter(|id| *id <= above) {
            return Ok(Action::Done(member));
        }
        unless_changed(self.machine.read().last_member_change(), request.if_revision)?;
        if request.add.is_none() {
            self.probe(&mut views).await;
        }
        self.check(&views, request)?;
        if let Some(addr) = &request.add {
            self.fresh(addr).await?;
        }
        Ok(Action::Begin(begin, views))
    }

    async fn decide_to_cancel(&self, request: &ChangeRequest) -> Result<Action, MemberError> {
        // Read the revision before the views: every step permitted up to it was based on earlier views.
        let (under_way, is_late, fenced) = {
            let machine = self.machine.read();
            let is_late = machine.member_change_is_final()
                && !machine.member_change_is_given_up()
                && machine.feature_level() >= STANDBY_LEVEL;
            (machine.member_change().cloned(), is_late, machine.revision().0)
        };
        let Some(change) = under_way else { return Err(refused("no change of members is under way")) };
        if request.change != 0 && request.change != change.id {
            let ended = format!("change {} of members is not under way any more", request.change);
            return Err(refused(format!("{ended}; {change} is, and was not given up")));
        }
        let views = self.views().await.map_err(MemberError::Unavailable)?;
        // `half_way` does not detect a removal that every group has completed.
        let gone = change.remove.filter(|id| is_late && views.iter().any(|(_, l)| l.node(*id).is_none()));
        let gone = gone.map(|id| format!("member {id} has left a group already"));
        if let Some(why) = half_way(&views, &change).or(gone) {
            return Err(refused(format!("{change} can only be completed: {why}; {LAST_RESORT}")));
        }
        let give_up = MemberStep::GiveUp { id: change.id, fenced };
        Ok(if is_late { Action::GiveUp(change, views, give_up) } else { Action::Cancel(change) })
    }

    /// Raises the feature level far enough for every step of a change.
    pub(super) async fn raise_level(&self) -> Result<(), MemberError> {
        if self.machine.read().feature_level() < OUTCOMES_LEVEL {
            self.put(Command::FeatureLevel(OUTCOMES_LEVEL)).await?;
        }
        Ok(())
    }

    async fn note(&self, step: MemberStep) -> Result<BegunChange, MemberError> {
        let change = change_of(self.put(Command::Members(step)).await?)?;
        tracing::info!(%change, "members change");
        Ok(subject(&change))
    }

    pub(super) async fn put(&self, command: Command) -> Result<Reply, MemberError> {
        let proposal = self.meta.propose(command.encode().into());
        let unavailable = |e: String| MemberError::Unavailable(format!("{e}; repeat"));
        match tokio::time::timeout(COMMIT_TIMEOUT, proposal).await {
            Err(_) => Err(unavailable(format!("not committed within {} s", COMMIT_TIMEOUT.as_secs()))),
            Ok(Err(e)) => Err(unavailable(e.to_string())),
            Ok(Ok((_, reply))) => Reply::decode(&reply).map_err(|e| unavailable(e.to_string())),
        }
    }

    /// Checks the ids and addresses, and that every group keeps its quorum.
    fn check(&self, views: &[(GroupId, GroupView)], request: &ChangeRequest) -> Result<(), MemberError> {
        let known = |id: u64| views.iter().any(|(_, l)| l.node(id).is_some());
        if let Some(id) = request.remove.filter(|id| !known(*id)) {
            let mut ids: Vec<_> = views.iter().flat_map(|(_, l)| l.nodes.iter().map(|n| n.id)).collect();
            ids.sort_unstable();
            ids.dedup();
            return Err(refused(format!("there is no member {id}; members are {ids:?}")));
        }
        if let Some(addr) = &request.add {
            let there = views.iter().flat_map(|(_, l)| &l.nodes).find(|n| n.addr == *addr);
            if let Some(there) = there.filter(|n| Some(n.id) != request.remove) {
                return Err(refused(format!("member {} is at {addr}; nothing was changed", there.id)));
            }
            return Ok(());
        }
        let Some(id) = request.remove else { return Err(refused("nobody is to come or go")) };
        for (group, view) in views {
            let voters: Vec<_> = view.nodes.iter().filter(|n| n.voter).map(|n| (n.id, n.answers)).collect();
            match removal(group_name(*group), &voters, id) {
                Ok(()) => {}
                Err(Refusal::Unwise(_)) if is_named(&self.cluster, &request.confirm) => {}
                Err(Refusal::Unwise(why)) => {
                    return Err(refused(format!(
                        "{why}; to do it nevertheless, confirm with the cluster's name"
                    )));
                }
                Err(Refusal::Impossible(why)) => return Err(refused(why)),
            }
        }
        Ok(())
    }

    /// Probes every recently heard member, which must answer with its own identity. A member that has just died still
    /// counts as heard, and a voter set that depends on it would stop the cluster.
    pub(super) async fn probe(&self, views: &mut [(GroupId, GroupView)]) {
        let heard = views.iter().flat_map(|(_, l)| &l.nodes).filter(|n| n.answers && n.id != self.member);
        let heard: BTreeSet<_> = heard.map(|n| (n.id, n.addr.clone())).collect();
        let asked = heard.into_iter().map(async |(id, addr)| {
            let answer = self.inspect(&addr, PROBE_TIMEOUT).await;
            (id, answer.is_ok_and(|found| self.is_itself(&found, id)))
        });
        let mut answers: BTreeMap<u64, bool> = join_all(asked).await.into_iter().collect();
        answers.insert(self.member, true);
        for node in views.iter_mut().flat_map(|(_, l)| &mut l.nodes) {
            node.answers = node.answers && answers.get(&node.id).is_some_and(|itself| *itself);
        }
    }

    /// Asks the process at an address for its identity.
    pub(super) async fn inspect(&self, addr: &str, limit: Duration) -> Result<wire::InspectResponse, String> {
        let mut client = BootstrapClient::new(self.forward.channel(addr));
        match tokio::time::timeout(limit, client.inspect(wire::InspectRequest {})).await {
            Ok(Ok(found)) => Ok(found.into_inner()),
            Ok(Err(status)) => Err(Status::message(&status).to_owned()),
            Err(_) => Err("no answer in time".into()),
        }
    }

    /// Whether `found` is member `id` of this cluster. A joining member must also have the committed data directory.
    pub(super) fn is_itself(&self, found: &wire::InspectResponse, id: u64) -> bool {
        let machine = self.machine.read();
        let comes = machine.member_change().and_then(|change| change.add.as_ref());
        let noted = comes.filter(|(comes, _)| *comes == id).and(machine.member_comes());
        found.cluster == *self.cluster && found.member == id && noted.is_none_or(|node| node == found.node)
    }

    /// Checks that the new member is reachable and empty: an old directory would bring back old votes.
    async fn fresh(&self, addr: &str) -> Result<(), MemberError> {
        let found = self.inspect(addr, ANSWER_TIMEOUT).await.map_err(|why| {
            MemberError::Unavailable(format!(
                "{addr} does not answer ({why}): start the new member there with an empty data directory, then repeat"
            ))
        })?;
        if found.cluster.is_empty() {
            let level = self.machine.read().feature_level().max(OUTCOMES_LEVEL);
            let too_old = too_old(found.level, level);
            return too_old.map_or(Ok(()), |why| Err(refused(format!("{addr} cannot join: {why}"))));
        }
        Err(refused(format!(
            "{addr} is already member {} of cluster {}; a new member needs an empty data directory",
            found.member, found.cluster
        )))
    }

    /// Waits until the end of a change is applied here, and returns whether it was cancelled. Returns `None` when
    /// `limit` completes, or when this member stops.
    pub(crate) async fn change_ended(&self, id: u64, limit: impl Future<Output = ()>) -> Option<bool> {
        let mut progress = self.progress.clone();
        let ended = async {
            loop {
                let applied = self.machine.read().revision().0 >= id;
                if let Some(given_up) = self.machine.read().member_change_ended(id).filter(|_| applied) {
                    return given_up;
                }
                if progress.changed().await.is_err() {
                    std::future::pending::<()>().await;
                }
            }
        };
        tokio::select! {
            biased;
            given_up = ended => Some(given_up),
            () = limit => None,
            () = self.stopped() => None,
        }
    }
}

/// Why a new member's build could not apply the log (R24). `known` is the highest feature level that it reports. Builds
/// that report none know at most [`UNNOTED_LEVEL`].
fn too_old(known: u32, in_force: u32) -> Option<String> {
    let known = if known == 0 { UNNOTED_LEVEL } else { known };
    (known < in_force).then(|| {
        format!(
            "feature level {in_force} is in force, its build knows up to {known}: start it with a newer one"
        )
    })
}

/// The added or removed member, if every group already satisfies the request.
fn already(views: &[(GroupId, GroupView)], request: &ChangeRequest, standby: Option<u64>) -> Option<u64> {
    let gone = |id: u64| views.iter().all(|(_, l)| l.node(id).is_none());
    if request.remove.is_some_and(|id| !gone(id)) {
        return None;
    }
    let Some(addr) = &request.add else { return request.remove };
    let is_in = |n: &&wire::GroupNode| n.voter || (request.standby && standby == Some(n.id));
    let there = |l: &GroupView| l.nodes.iter().filter(is_in).find(|n| n.addr == *addr).map(|n| n.id);
    let first = views.first().and_then(|(_, l)| there(l))?;
    views.iter().all(|(_, l)| there(l) == Some(first) && !l.joint).then_some(first)
}

/// Why a change cannot be cancelled: the groups might be left with different voters.
fn half_way(views: &[(GroupId, GroupView)], change: &MemberChange) -> Option<String> {
    let votes = |l: &GroupView, id: u64| l.node(id).is_some_and(|n| n.voter);
    let has_lost = |id: u64, l: &GroupView| !votes(l, id) && views.iter().any(|(_, other)| votes(other, id));
    views.iter().find_map(|(group, view)| {
        let group = group_name(*group);
        if view.joint {
            return Some(format!("group {group} is between its old voters and the new ones"));
        }
        if let Some((id, _)) = change.add.as_ref().filter(|(id, _)| votes(view, *id)) {
            return Some(format!("member {id} votes in group {group} already"));
        }
        let lost = change.remove.filter(|id| has_lost(*id, view));
        lost.map(|id| format!("group {group} has lost member {id} already"))
    })
}

#[cfg(test)]
mod tests {
    use millet_proto::wire::GroupNode;

    use super::*;
    use crate::member::{META, STATE};

    fn group(voters: &[u64], learners: &[u64]) -> GroupView {
        let node = |id: &u64, voter| GroupNode {
            id: *id,
            addr: format!("m{id}:1"),
            voter,
            leaving: false,
            matched: 1,
            answers: true,
            ..Default::default()
        };
        let nodes = voters.iter().map(|id| node(id, true)).chain(learners.iter().map(|id| node(id, false)));
        GroupView { nodes: nodes.collect(), settled: true, ..GroupView::default() }
    }

    #[test]
    fn r24_a_new_member_knows_the_feature_level_in_force() {
        assert_eq!(too_old(6, 6), None);
        assert!(
            too_old(5, 6).is_some_and(|why| why.contains("level 6 is in force") && why.contains("up to 5"))
        );
        assert_eq!(too_old(0, UNNOTED_LEVEL), None, "its build does not say");
        assert!(too_old(0, UNNOTED_LEVEL + 1).is_some());
    }

    /// R34: what one group has already, the other gets: the groups are never left with different voters.
    #[test]
    fn r34_a_change_that_any_group_has_is_not_given_up() {
        let replace = MemberChange { id: 9, add: Some((4, "m4:1".into())), remove: Some(3) };
        let remove = MemberChange { id: 9, add: None, remove: Some(3) };
        let before = group(&[1, 2, 3], &[4]);
        let why = |change: &MemberChange, meta: &GroupView, state: &GroupView| {
            half_way(&[(META, meta.clone()), (STATE, state.clone())], change)
        };
        assert_eq!(why(&replace, &before, &before), None, "it has only learnt");
        assert_eq!(why(&remove, &before, &before), None);
        let joint = GroupView { joint: true, ..before.clone() };
        assert!(why(&replace, &before, &joint).is_some_and(|why| why.contains("group state is between")));
        let has = group(&[1, 2, 4], &[]);
        assert!(why(&replace, &has, &before).is_some_and(|why| why.contains("member 4 votes in group meta")));
        let lost = group(&[1, 2], &[]);
        let said = why(&remove, &lost, &before).expect("one group has it");
        assert_eq!(said, "group meta has lost member 3 already");
        assert_eq!(why(&remove, &lost, &lost), None, "a learner's removal, or nothing at all");
    }
}
