//! Decides when a member should not lead although Raft lets it (N1, N2, N7).
//!
//! A leader dials its followers, so it keeps its quorum while nobody can dial it. Then no keepalive and no save arrives, and
//! it would expire every other session. Raft sees no fault in that, so these rules hand leadership over:
//!
//! - [`MassExpiry`] is the quick one. It needs no reports, and acts before any session freezes.
//! - [`Succession`] reads the members' probes. It also keeps the member from winning the next election, and finds a member
//!   that is preferred or better connected.
//!
//! A hand-over is always safe. It costs a moment in which writes wait.

use std::{collections::BTreeMap, time::Duration};

use millet_core::{BootTime, links::MemberView, sabotage};

use crate::machine::Machine;

/// A member must be preferred, or nearer, for so many TTLs before it gets the lead.
const STEADY_TTLS: u32 = 4;
/// For these two reasons a member gives the lead away at most once in so many TTLs: five minutes by default.
const PAUSE_TTLS: u32 = 75;
/// A shorter round trip counts only if it saves this much, and half.
const NOTICEABLE: Duration = Duration::from_millis(20);

/// Why a leader hands over.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reason {
    /// Its links with a majority of the members fail.
    Undialled,
    /// Most sessions are about to expire.
    Expiring,
    /// Another member has fewer failing links, or is much nearer to a majority.
    Connected,
    /// Another member is in the zone in which leaders are wanted.
    Preferred,
}

impl Reason {
    /// All reasons, each at the position of its number.
    pub const ALL: [Self; 4] = [Self::Undialled, Self::Expiring, Self::Connected, Self::Preferred];

    /// Its label in metrics and logs.
    pub fn name(self) -> &'static str {
        match self {
            Self::Undialled => "undialled",
            Self::Expiring => "expiring",
            Self::Connected => "connected",
            Self::Preferred => "preferred",
        }
    }
}

/// Notices that most sessions are about to expire, in one leadership (N2).
#[derive(Debug, Default)]
pub struct MassExpiry {
    /// Most sessions have been fresh under this leader. One that has inherited overdue sessions lets them expire.
    is_armed: bool,
}

impl MassExpiry {
    /// Whether the leader should hand over now. It says so once, until most sessions are fresh again.
    pub fn check(&mut self, machine: &Machine) -> bool {
        sabotage!(N2, return false);
        // A node that has restarted leaves an overdue session behind.
        let renewed = machine.sessions().filter(|session| session.has_authority());
        let newest = BTreeMap::from_iter(renewed.map(|s| (s.node.id, s.is_fresh(machine.time_ms()))));
        self.judge(newest.values().filter(|is_fresh| !**is_fresh).count(), newest.len())
    }

    fn judge(&mut self, overdue_count: usize, count: usize) -> bool {
        let is_most = overdue_count * 2 > count;
        std::mem::replace(&mut self.is_armed, !is_most) && is_most
    }
}

/// A voting member.
#[derive(Clone, Debug)]
pub struct Voter<'a> {
    /// Its id as a member.
    pub id: u64,
    /// Its advertised address.
    pub addr: &'a str,
    /// `None` if it has not told its view within a TTL.
    pub view: Option<&'a MemberView>,
}

/// What a member should do now.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Advice {
    /// It may lead.
    Stay,
    /// It must give up its groups, and stand for no election.
    Abstain,
    /// It should hand its groups to this member.
    HandTo(u64, Reason),
}

/// One member's memory between its decisions.
#[derive(Debug, Default)]
pub struct Succession {
    /// Since when another member has been the better leader.
    better_since: Option<BootTime>,
    paused_until: BootTime,
}

impl Succession {
    /// `own` is this member's id among the `voters`. `leads`: it leads a group.
    pub fn advise(
        &mut self,
        now: BootTime,
        ttl: Duration,
        own: u64,
        voters: &[Voter<'_>],
        leads: bool,
    ) -> Advice {
        let Some(own) = voters.iter().find(|voter| voter.id == own) else { return Advice::Stay };
        let voters = Voters(voters);
        if voters.is_cut_off(own) {
            return Advice::Abstain;
        }
        let mend = voters.better_linked(own).map(|id| (id, Reason::Connected, ttl));
        sabotage!(N1, let mend = None);
        let tune = || {
            let (id, reason) = voters.better_placed(own).filter(|_| now >= self.paused_until)?;
            Some((id, reason, ttl * STEADY_TTLS))
        };
        let better = mend.or_else(tune).filter(|_| leads);
        self.better_since = better.map(|_| self.better_since.unwrap_or(now));
        match better.zip(self.better_since) {
            Some(((id, reason, wait), since)) if now.since(since) >= wait => {
                (self.better_since, self.paused_until) = (None, now.after(ttl * PAUSE_TTLS));
                Advice::HandTo(id, reason)
            }
            Some(_) | None => Advice::Stay,
        }
    }
}

#[derive(Clone, Copy)]
struct Voters<'a>(&'a [Voter<'a>]);

impl<'a> Voters<'a> {
    fn majority(self) -> usize {
        self.0.len() / 2 + 1
    }

    /// The other voters that have told their views.
    fn others(self, own: &Voter<'_>) -> impl Iterator<Item = (&'a Voter<'a>, &'a MemberView)> {
        self.0.iter().filter(|voter| voter.id != own.id).filter_map(|voter| Some((voter, voter.view?)))
    }

    /// Whether its links with a majority fail, while such a majority works without it. Otherwise it may be the best there is.
    fn is_cut_off(self, own: &Voter<'_>) -> bool {
        sabotage!(N1, return false);
        let could_lead = |(leader, view): (&Voter<'_>, &MemberView)| {
            let follows =
                |voter: &&Voter<'_>| view.round_trips.contains_key(voter.addr) && !are_cut(leader, voter);
            1 + self.0.iter().filter(|voter| voter.id != own.id).filter(follows).count() >= self.majority()
        };
        self.0.iter().filter(|voter| are_cut(own, voter)).count() >= self.majority()
            && self.others(own).any(could_lead)
    }

    /// The links of a voter that fail, or that may be about to, in either direction.
    fn bad_links(self, voter: &Voter<'_>, own_count: usize) -> usize {
        own_count
            + self.others(voter).filter(|(other, _)| fails(other, voter) && !fails(voter, other)).count()
    }

    /// A peer that is gone fails for all members, but they notice that one after the other. So the own links count only when
    /// they fail, and those of the others as soon as they are in doubt.
    fn better_linked(self, own: &Voter<'_>) -> Option<u64> {
        let own_count = self.bad_links(own, own.view?.failing.len());
        let counts = self
            .others(own)
            .map(|(voter, view)| (self.bad_links(voter, view.doubtful_count as usize), voter));
        let better = counts.filter(|(count, voter)| *count < own_count && !are_cut(own, voter));
        better
            .min_by_key(|(count, voter)| (*count, !voter.view.is_some_and(|view| view.is_preferred)))
            .map(|(_, v)| v.id)
    }

    fn better_placed(self, own: &Voter<'_>) -> Option<(u64, Reason)> {
        let (own_view, own_time) = (own.view?, self.time_to_majority(own.view?)?);
        let own_count = self.bad_links(own, own_view.failing.len());
        let fit = self
            .others(own)
            .filter(|(voter, view)| self.bad_links(voter, view.doubtful_count as usize) <= own_count);
        let timed = fit
            .filter_map(|(voter, view)| Some((!view.is_preferred, self.time_to_majority(view)?, voter.id)));
        let (is_elsewhere, time, id) = timed.min()?;
        match (own_view.is_preferred, !is_elsewhere) {
            (false, true) => Some((id, Reason::Preferred)),
            (true, false) => None,
            _ => (time * 2 <= own_time && time + NOTICEABLE <= own_time).then_some((id, Reason::Connected)),
        }
    }

    /// The round trip that a commit would take with this member as the leader.
    fn time_to_majority(self, view: &MemberView) -> Option<Duration> {
        let mut times = Vec::from_iter(self.0.iter().filter_map(|voter| view.round_trips.get(voter.addr)));
        times.sort();
        times.get(self.majority().checked_sub(2)?).copied().copied()
    }
}

fn fails(from: &Voter<'_>, to: &Voter<'_>) -> bool {
    from.view.is_some_and(|view| view.failing.iter().any(|addr| addr == to.addr))
}

fn are_cut(a: &Voter<'_>, b: &Voter<'_>) -> bool {
    fails(a, b) || fails(b, a)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TTL: Duration = Duration::from_secs(4);
    const NAMES: [&str; 3] = ["a", "b", "c"];

    /// The views of three members. `ms` gives a round trip, or `None` for a link that fails.
    fn views(ms: impl Fn(&str, &str) -> Option<u64>) -> [MemberView; 3] {
        NAMES.map(|from| {
            let peers = ["a", "b", "c", "worker"].into_iter().filter(|to| *to != from);
            let failing = Vec::from_iter(peers.clone().filter(|to| ms(from, to).is_none()).map(String::from));
            let round_trips = peers.filter_map(|to| Some((to.into(), Duration::from_millis(ms(from, to)?))));
            let doubtful_count = failing.len().try_into().unwrap();
            MemberView { failing, doubtful_count, round_trips: round_trips.collect(), is_preferred: false }
        })
    }

    /// The seconds of ten minutes in which `a`, which leads throughout, is advised to do something.
    fn advised(views: &[MemberView; 3]) -> Vec<(u64, Advice)> {
        let voters = Vec::from_iter((1..).zip(NAMES).zip(views).map(|((id, addr), view)| Voter {
            id,
            addr,
            view: Some(view),
        }));
        let mut succession = Succession::default();
        let advice =
            |s| (s, succession.advise(BootTime(0).after(Duration::from_secs(s)), TTL, 1, &voters, true));
        (0..600).map(advice).filter(|(_, advice)| *advice != Advice::Stay).collect()
    }

    #[test]
    fn n1_a_member_that_a_majority_cannot_dial_abstains_unless_the_others_are_apart_too() {
        assert_eq!(advised(&views(|_, to| (to != "a").then_some(1)))[0], (0, Advice::Abstain));
        assert_eq!(advised(&views(|from, _| (from != "a").then_some(1)))[0], (0, Advice::Abstain));
        assert_eq!(advised(&views(|from, to| (from == "a" || to == "worker").then_some(1))), []);
        assert_eq!(advised(&views(|_, _| None)), []);
    }

    #[test]
    fn n2_a_leader_hands_over_once_and_not_for_sessions_that_it_has_inherited() {
        let said = |overdue: &[usize]| {
            let mut expiry = MassExpiry::default();
            Vec::from_iter(overdue.iter().map(|count| expiry.judge(*count, 4)))
        };
        assert_eq!(said(&[0, 2, 3, 4, 1, 3]), [false, false, true, false, false, true]);
        assert_eq!(said(&[3, 4]), [false, false]);
    }

    #[test]
    fn n7_the_lead_goes_to_a_member_whose_links_hold_but_not_for_a_peer_that_is_gone() {
        let cut = |a, b| views(move |from, to| (![(a, b), (b, a)].contains(&(from, to))).then_some(1));
        assert_eq!(advised(&cut("a", "b"))[0], (4, Advice::HandTo(3, Reason::Connected)));
        assert_eq!(advised(&cut("a", "worker"))[0], (4, Advice::HandTo(2, Reason::Connected)));
        assert_eq!(advised(&cut("b", "c")), []);
        let mut gone = views(|_, to| (to != "worker").then_some(1));
        gone[1].failing.clear();
        assert_eq!(advised(&gone), []);
    }

    #[test]
    fn n7_the_lead_seldom_goes_to_a_nearer_or_preferred_member() {
        let far = |ms| views(move |from, to| Some(if from == "a" || to == "a" { ms } else { 1 }));
        let to_b = |reason| [16, 332].map(|second| (second, Advice::HandTo(2, reason)));
        assert_eq!(advised(&far(200)), to_b(Reason::Connected));
        assert_eq!(advised(&far(15)), []);
        let (mut near, mut far) = (far(1), far(200));
        (near[1].is_preferred, far[0].is_preferred) = (true, true);
        assert_eq!(advised(&near), to_b(Reason::Preferred));
        assert_eq!(advised(&far), []);
    }
}
