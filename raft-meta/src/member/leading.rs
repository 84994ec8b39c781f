//! Carries out what `leader::succession` decides: hands leadership over, and keeps this member out of elections (N1, N2, N7).

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use millet_core::links::MemberView;
use parking_lot::Mutex;

use super::{GROUPS, Member, group_name};
use crate::{
    leader::{Advice, Reason, Succession, Voter},
    raft::Group,
};

/// A member's hand-overs.
#[derive(Default)]
pub(crate) struct Leading {
    succession: Mutex<Succession>,
    abstains: AtomicBool,
    /// By [`Reason`].
    counts: [AtomicU64; Reason::ALL.len()],
}

impl Leading {
    /// Begins to hand over those of the groups that this member leads.
    pub(super) fn hand_over(&self, groups: [&Group; 2], to: Option<u64>, reason: Reason) {
        let begun = groups.into_iter().filter(|group| group.begin_transfer(to)).count();
        if begun > 0 {
            self.counts[reason as usize].fetch_add(1, Relaxed);
            tracing::warn!(
                reason = reason.name(),
                to,
                "this member hands its leadership over; see docs/operate/network.md"
            );
        }
    }
}

impl Member {
    /// Takes the views of a round of probes: this member's, and the others' by their addresses.
    #[doc(hidden)]
    pub fn follow_views(&self, own: &MemberView, others: &BTreeMap<String, MemberView>, ttl: Duration) {
        let Some(running) =
            self.shared.running().filter(|running| running.presence_state.waits_for().is_none())
        else {
            return;
        };
        let (members, groups) = (running.status().members, [&running.meta, &running.state]);
        let view = |id, addr| if id == running.member { Some(own) } else { others.get(addr) };
        let voters = members.iter().filter(|member| member.voter);
        let voters =
            Vec::from_iter(voters.map(|m| Voter { id: m.id, addr: &m.addr, view: view(m.id, &m.addr) }));
        let leads = groups.iter().any(|group| group.leadership().borrow().own);
        let (leading, now) = (&running.leading, running.clock.boottime());
        let advice = leading.succession.lock().advise(now, ttl, running.member, &voters, leads);
        let abstains = advice == Advice::Abstain;
        if leading.abstains.swap(abstains, Relaxed) != abstains {
            groups.iter().for_each(|group| group.abstain(abstains));
            match abstains {
                true => {
                    tracing::warn!("this member's links with most members fail, so it stands for no election")
                }
                false => tracing::info!("this member stands for elections again"),
            }
            // Once is enough. If it fails, the missing heartbeats cause an election.
            abstains.then(|| leading.hand_over(groups, None, Reason::Undialled));
        }
        if let Advice::HandTo(id, reason) = advice {
            leading.hand_over(groups, Some(id), reason);
        }
    }

    /// How often this member has handed its leadership over by itself, for each reason.
    #[doc(hidden)]
    pub fn hand_overs(&self) -> Vec<(&'static str, u64)> {
        let Some(running) = self.shared.running() else { return Vec::new() };
        Reason::ALL
            .map(|reason| (reason.name(), running.leading.counts[reason as usize].load(Relaxed)))
            .into()
    }

    /// For each group that this member leads, each follower's id and the entries that it lacks.
    #[doc(hidden)]
    pub fn follower_lags(&self) -> Vec<(&'static str, u64, u64)> {
        let Some(running) = self.shared.running() else { return Vec::new() };
        let mut lags = Vec::new();
        for (group, view) in
            GROUPS.iter().filter_map(|group| Some((group, running.rosters.get(&group.0)?.view())))
        {
            let followers =
                view.nodes.iter().filter(|node| view.leader == running.member && node.id != view.leader);
            lags.extend(
                followers
                    .map(|node| (group_name(*group), node.id, view.last_log.saturating_sub(node.matched))),
            );
        }
        lags
    }
}
