//! Forms teams from waiting tickets. Pure and greedy: the party that has waited longest takes its nearest neighbours by
//! rating.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use serde::{Deserialize, Serialize};

/// Parties on each side of a rating that are tried, beyond the size of a match. This bounds the work of a round.
const SPARE_NEIGHBOURS: usize = 16;

/// One user's search.
#[derive(Serialize, Deserialize)]
pub struct Ticket {
    /// The queue's answer names it.
    pub id: u64,
    /// All who want to be in one team, with the user.
    pub party: BTreeSet<String>,
    pub rating: i64,
    pub since_ms: u64,
}

#[derive(Clone, Copy)]
pub(super) struct Pairing {
    pub team_count: usize,
    pub team_size: usize,
    pub spread: u64,
    pub spread_per_second: u64,
}

struct Party<'a> {
    users: &'a BTreeSet<String>,
    rating: i64,
    since_ms: u64,
    /// The widest range of ratings that it accepts now.
    spread: u64,
}

impl Pairing {
    pub fn match_size(&self) -> usize {
        self.team_count * self.team_size
    }

    /// Up to `limit` matches, each a list of teams.
    pub fn matches<'a>(
        &self,
        tickets: impl Iterator<Item = &'a Ticket>,
        now_ms: u64,
        limit: usize,
    ) -> Vec<Vec<Vec<String>>> {
        let parties = self.complete_parties(tickets, now_ms);
        let mut free: BTreeSet<(i64, usize)> = parties.iter().map(|party| party.rating).zip(0..).collect();
        let around = |(at, first): (usize, &Party<'_>)| {
            let (own, reach) = (*free.get(&(first.rating, at))?, self.match_size() + SPARE_NEIGHBOURS);
            let mut near: Vec<_> =
                free.range(own..).take(reach).chain(free.range(..own).rev().take(reach)).copied().collect();
            near.sort_by_key(|&(rating, other)| (other != at, rating.abs_diff(first.rating), other));
            let teams = self.fill(&parties, near.into_iter().map(|(_, other)| other))?;
            for &taken in teams.iter().flatten() {
                free.remove(&(parties[taken].rating, taken));
            }
            Some(
                teams
                    .iter()
                    .map(|team| team.iter().flat_map(|&at| parties[at].users).cloned().collect())
                    .collect(),
            )
        };
        parties.iter().enumerate().filter_map(around).take(limit).collect()
    }

    /// The parties of which every user has a ticket that names the same party, oldest first.
    fn complete_parties<'a>(&self, tickets: impl Iterator<Item = &'a Ticket>, now_ms: u64) -> Vec<Party<'a>> {
        let mut groups = BTreeMap::<_, Vec<&Ticket>>::new();
        tickets.for_each(|ticket| groups.entry(&ticket.party).or_default().push(ticket));
        let mut parties = Vec::new();
        for (users, tickets) in groups.into_iter().filter(|(users, tickets)| users.len() == tickets.len()) {
            let sum: i128 = tickets.iter().map(|ticket| i128::from(ticket.rating)).sum();
            let since_ms = tickets.iter().map(|ticket| ticket.since_ms).fold(0, u64::max);
            let widened = self.spread_per_second.saturating_mul(now_ms.saturating_sub(since_ms) / 1000);
            let rating = (sum / users.len() as i128) as i64;
            parties.push(Party { users, rating, since_ms, spread: self.spread.saturating_add(widened) });
        }
        parties.sort_by_key(|party| party.since_ms);
        parties
    }

    /// Takes each candidate that fits, until all teams are full.
    fn fill(
        &self,
        parties: &[Party<'_>],
        candidates: impl Iterator<Item = usize>,
    ) -> Option<Vec<Vec<usize>>> {
        let (mut chosen, mut user_count) = (Vec::new(), 0);
        let (mut low, mut high, mut spread) = (i64::MAX, i64::MIN, u64::MAX);
        for at in candidates {
            let party = &parties[at];
            let range = high.max(party.rating).abs_diff(low.min(party.rating));
            if range > spread.min(party.spread) || user_count + party.users.len() > self.match_size() {
                continue;
            }
            let Some(teams) = self.seat(parties, [&chosen[..], &[at]].concat()) else { continue };
            chosen.push(at);
            user_count += party.users.len();
            (low, high, spread) = (low.min(party.rating), high.max(party.rating), spread.min(party.spread));
            if user_count == self.match_size() {
                return Some(teams);
            }
        }
        None
    }

    /// Seats large and strong parties first, each in the emptiest and then weakest team. `None` if one does not fit.
    fn seat(&self, parties: &[Party<'_>], mut chosen: Vec<usize>) -> Option<Vec<Vec<usize>>> {
        chosen.sort_by_key(|&at| Reverse((parties[at].users.len(), parties[at].rating)));
        let mut teams = vec![(0, 0, Vec::new()); self.team_count];
        for at in chosen {
            let (size, strength, seated) =
                teams.iter_mut().min_by_key(|(size, strength, _)| (*size, *strength))?;
            *size += parties[at].users.len();
            *strength += i128::from(parties[at].rating) * parties[at].users.len() as i128;
            seated.push(at);
        }
        teams.into_iter().map(|(size, _, seated)| (size <= self.team_size).then_some(seated)).collect()
    }
}
