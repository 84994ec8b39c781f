//! Whether this member is in touch with its cluster: what "ready" means for it.

use super::{
    Member,
    groups::{GROUPS, group_name},
};
use crate::raft::Contact;

impl Member {
    /// What it waits for, in words for people. `None`: it takes part, and in every group the leader reaches this very
    /// process and it has caught up; or it has left its cluster for good, and its node serves without it.
    pub fn waits_for(&self) -> Option<String> {
        let Some(running) = self.shared.running() else {
            return Some(match self.shared.membership() {
                Some(_) if self.shared.has_left() => return None,
                Some(_) => "this member is starting or stopping".into(),
                None => "this member belongs to no cluster yet (millet init, or milletctl meta add)".into(),
            });
        };
        if let Some(why) = running.greetings.waits_for() {
            return Some(format!("member {} does not take part yet: {why}", running.member));
        }
        GROUPS.iter().find_map(|group| {
            let roster = running.rosters.get(&group.0)?;
            waits(group_name(*group), roster.contact())
        })
    }

    /// What is to be done if another member is too far away for the heartbeats that are set.
    pub fn is_far(&self) -> Option<String> {
        self.shared.running()?.distances.far()
    }
}

fn waits(group: &str, contact: Contact) -> Option<String> {
    Some(match contact {
        Contact::Good => return None,
        Contact::Leaderless => format!("group {group} has no leader"),
        Contact::Beginning => format!("this member begins to lead group {group}"),
        Contact::Silent(id, addr) => {
            format!("member {id} at {addr}, which leads group {group}, does not reach this member")
        }
        Contact::Behind(at, end) => format!("this member catches up: group {group} at entry {at} of {end}"),
    })
}
