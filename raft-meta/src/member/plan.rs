//! Describes the steps of a membership change for an administrator. A dry run at the leader of `meta`: commits nothing.

use super::{
    MemberError, Running,
    change_request::{Action, ChangeRequest, change_of},
    goal::Goal,
    groups::group_name,
    quorum,
};
use crate::{
    identity::Membership,
    log::GroupId,
    machine::{MemberChange, MemberStep},
    raft::GroupView,
};

impl Running {
    /// The steps that a request would take, in order. Refuses the same requests as [`Running::begin`].
    pub(crate) async fn weigh(
        &self,
        membership: &Membership,
        request: ChangeRequest,
    ) -> Result<Vec<String>, MemberError> {
        match self.decide(membership, &request).await? {
            Action::Cancel(change) => {
                self.answer(MemberStep::Cancel { id: change.id }).map(|_| given_up(change))
            }
            Action::GiveUp(change, _, step) => self.answer(step).map(|_| given_up(change)),
            Action::GoOn(begin) => {
                Ok(vec![format!("{} is under way: this waits for its end", self.answer(begin)?)])
            }
            Action::Done(member) => {
                Ok(vec![format!("every group has it already (member {member}): nothing is left to do")])
            }
            Action::Begin(begin, mut views) => {
                // `decide` does not probe the members when one is added.
                if request.add.is_some() {
                    self.probe(&mut views).await;
                }
                let change = self.answer(begin)?;
                let standby = match request.standby {
                    true => change.add.as_ref().map(|(id, _)| *id),
                    false => self.machine.read().standby_member(),
                };
                Ok(steps(&change, &Goal::of(&change, standby), &views))
            }
        }
    }

    /// The state machine's reply to a step, without applying it.
    fn answer(&self, step: MemberStep) -> Result<MemberChange, MemberError> {
        change_of(self.machine.read().weigh_member_step(step))
    }
}

fn given_up(change: MemberChange) -> Vec<String> {
    let mut steps = vec![format!("{change} is given up")];
    steps.extend(change.add.map(|(id, _)| goes(id)));
    steps
}

fn goes(member: u64) -> String {
    format!("member {member} leaves every group, and its data directory never takes part again")
}

/// Describes the effect of a new change on the groups.
fn steps(change: &MemberChange, goal: &Goal, views: &[(GroupId, GroupView)]) -> Vec<String> {
    let comes = change.add.as_ref();
    if let Some((id, addr)) = comes.filter(|_| goal.stands_by.is_some()) {
        return vec![format!(
            "member {id} at {addr} copies everything, and votes once another member is added"
        )];
    }
    let mut steps = Vec::new();
    steps.extend(
        comes.map(|(id, addr)| format!("member {id} at {addr} copies everything; only then it votes")),
    );
    let led = views.iter().filter(|(_, view)| Some(view.leader) == change.remove);
    steps.extend(led.map(|(group, view)| {
        format!("group {} gets another leader than member {}", group_name(*group), view.leader)
    }));
    let how = match (comes, change.remove) {
        (Some((new, _)), None) => match goal.promoted_standby() {
            Some(too) => format!("with members {too} and {new}"),
            None => format!("with member {new}"),
        },
        (Some((new, _)), Some(old)) => format!("with member {new} for member {old}"),
        (None, Some(old)) => format!("without member {old}"),
        (None, None) => "as before".into(),
    };
    for (group, view) in views {
        let (now, mut then) = goal.voters(view);
        // The new member has just answered, but no group knows it yet.
        then.extend(comes.filter(|(id, _)| view.node(*id).is_none()).map(|(id, _)| (*id, true)));
        steps.push(quorum::balance(group_name(*group), &now, &how, &then));
        if let Err(waits) = quorum::joint(group_name(*group), &now, &then) {
            steps.push(format!("it waits until enough answer: {waits}"));
        }
    }
    steps.extend(change.remove.map(goes));
    steps
}

#[cfg(test)]
mod tests {
    use millet_proto::wire::GroupNode;

    use super::*;
    use crate::member::{META, STATE};

    fn group(leader: u64, voters: &[(u64, bool)]) -> GroupView {
        let node = |(id, answers): &(u64, bool)| GroupNode {
            id: *id,
            addr: format!("m{id}:1"),
            voter: true,
            leaving: false,
            matched: 1,
            answers: *answers,
            ..Default::default()
        };
        GroupView { leader, nodes: voters.iter().map(node).collect(), settled: true, ..GroupView::default() }
    }

    #[test]
    fn a_plan_counts_out_what_each_group_can_bear_before_and_after() {
        let replace = MemberChange { id: 9, add: Some((4, "m4:1".into())), remove: Some(3) };
        let (meta, state) =
            (group(1, &[(1, true), (2, true), (3, false)]), group(3, &[(1, true), (2, false), (3, true)]));
        let told = steps(&replace, &Goal::of(&replace, None), &[(META, meta), (STATE, state)]);
        let wanted = [
            "member 4 at m4:1 copies everything; only then it votes",
            "group state gets another leader than member 3",
            "group meta has 3 voters, 2 answer, 2 must: it bears the loss of 0; with member 4 for member 3 it has 3, 3 answer, 2 must: it bears the loss of 1",
            "group state has 3 voters, 2 answer, 2 must: it bears the loss of 0; with member 4 for member 3 it has 3, 2 answer, 2 must: it bears the loss of 0",
            "member 3 leaves every group, and its data directory never takes part again",
        ];
        assert_eq!(told, wanted);
        let silent = group(1, &[(1, true), (2, false), (3, false)]);
        let told = steps(&replace, &Goal::of(&replace, None), &[(META, silent)]);
        assert!(
            told.iter()
                .any(|s| s.contains("waits until enough answer") && s.contains("2 must (silent: 2, 3)")),
            "{told:?}"
        );
    }
}
