//! Forms teams from waiting tickets. Pure. The party that has waited longest gets the legal match with the narrowest
//! range of ratings, if its neighbours allow any. Then the next party does.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use serde::{Deserialize, Serialize};

use super::packing::{Lineup, Packing};

/// Parties of each size that are tried on each side of a rating, beyond those that fill a match. This bounds the work
/// of a round.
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

impl Party<'_> {
    fn size(&self) -> usize {
        self.users.len()
    }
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
        let entry = |at: usize| (parties[at].size(), parties[at].rating, at);
        let mut round = Round {
            rules: self,
            parties: &parties,
            free: (0..parties.len()).map(entry).collect(),
            packing: Packing::new(self.team_count, self.team_size),
        };
        let users = |team: Vec<usize>| team.into_iter().flat_map(|at| parties[at].users).cloned().collect();
        let around = |first| {
            // A party that gets no match now is in no later one either.
            round.free.take(&entry(first))?;
            let teams = round.match_for(first)?;
            teams.iter().flatten().for_each(|&taken| _ = round.free.remove(&entry(taken)));
            Some(teams.into_iter().map(users).collect())
        };
        (0..parties.len()).filter_map(around).take(limit).collect()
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
        // A deploy may have made the teams smaller.
        parties.retain(|party| party.size() <= self.team_size);
        parties.sort_by_key(|party| party.since_ms);
        parties
    }
}

/// One pass over a queue. It names a party by its index, so a lower one has waited longer.
struct Round<'a> {
    rules: &'a Pairing,
    parties: &'a [Party<'a>],
    /// The size, rating and index of each party that can still be taken.
    free: BTreeSet<(usize, i64, usize)>,
    packing: Packing,
}

impl Round<'_> {
    fn match_for(&mut self, first: usize) -> Option<Vec<Vec<usize>>> {
        let (parties, own) = (self.parties, &self.parties[first]);
        let mut near = self.neighbours(own);
        loop {
            let (low, high, lineup) = self.narrowest_range(own, &near)?;
            let (width, before) = (high.abs_diff(low), near.len());
            if width > own.spread {
                return None;
            }
            // No match with `first` is narrower, so a party that refuses this one refuses them all.
            near.retain(|&at| parties[at].spread >= width);
            if near.len() == before {
                near.retain(|&at| (low..=high).contains(&parties[at].rating));
                let (chosen, lineup) = self.choose(first, near, lineup);
                return self.seat(&chosen, None).or_else(|| self.seat(&chosen, Some(lineup)));
            }
        }
    }

    /// The nearest free parties of each size that would play with `own`, by rating.
    fn neighbours(&self, own: &Party<'_>) -> Vec<usize> {
        let low = own.rating.saturating_sub_unsigned(own.spread);
        let high = own.rating.saturating_add_unsigned(own.spread);
        let mut near = Vec::new();
        for size in 1..=self.rules.team_size {
            let (middle, reach) = ((size, own.rating, 0), self.rules.match_size() / size + SPARE_NEIGHBOURS);
            let below = self.free.range((size, low, 0)..middle).rev().take(reach);
            let above = self.free.range(middle..(size, high, usize::MAX)).take(reach);
            near.extend(below.chain(above).map(|&(.., at)| at));
        }
        near.retain(|&at| self.parties[at].rating.abs_diff(own.rating) <= self.parties[at].spread);
        near.sort_by_key(|&at| self.parties[at].rating);
        near
    }

    /// Slides a window over `near`, to find the closest two ratings around `own` between which the teams can be filled.
    fn narrowest_range(&mut self, own: &Party<'_>, near: &[usize]) -> Option<(i64, i64, Lineup)> {
        let (parties, all) = (self.parties, self.counts(near));
        let range_of = |window: &[usize]| {
            let rating = |at: Option<&usize>| at.map_or(own.rating, |&at| parties[at].rating);
            (rating(window.first()).min(own.rating), rating(window.last()).max(own.rating))
        };
        let ((mut low, mut high), mut best) = (range_of(near), self.packing.lineup(own.size(), &all)?);
        let (mut counts, mut start) = (self.counts(&[]), 0);
        for (end, &at) in near.iter().enumerate() {
            counts[parties[at].size()] += 1;
            while start <= end
                && let Some(lineup) = self.packing.lineup(own.size(), &counts)
            {
                let (from, to) = range_of(&near[start..=end]);
                if to.abs_diff(from) < high.abs_diff(low) {
                    (low, high, best) = (from, to, lineup);
                }
                counts[parties[near[start]].size()] -= 1;
                start += 1;
            }
        }
        Some((low, high, best))
    }

    /// Drops each candidate that the teams can do without: the farthest first, and of those the newest.
    /// Returns the match's parties, large and strong ones first.
    fn choose(&mut self, first: usize, mut others: Vec<usize>, mut lineup: Lineup) -> (Vec<usize>, Lineup) {
        let (parties, own, mut counts) = (self.parties, &self.parties[first], self.counts(&others));
        others.sort_by_key(|&at| (parties[at].rating.abs_diff(own.rating), at));
        for size in others.iter().rev().map(|&at| parties[at].size()) {
            counts[size] -= 1;
            match self.packing.lineup(own.size(), &counts) {
                Some(without) => lineup = without,
                None => counts[size] += 1,
            }
        }
        let mut sizes = lineup.concat();
        let all = [first].into_iter().chain(others);
        let mut chosen = Vec::from_iter(all.filter(|&at| take_size(&mut sizes, parties[at].size())));
        chosen.sort_by_key(|&at| Reverse((parties[at].size(), parties[at].rating)));
        (chosen, lineup)
    }

    /// Seats each party in the emptiest and then weakest team. That balances best without a lineup, but may not fit.
    fn seat(&self, chosen: &[usize], mut lineup: Option<Lineup>) -> Option<Vec<Vec<usize>>> {
        let mut teams = vec![(0, 0, Vec::new()); self.rules.team_count];
        for &at in chosen {
            let (size, mut order) = (self.parties[at].size(), Vec::from_iter(0..teams.len()));
            order.sort_by_key(|&team| (teams[team].0, teams[team].1));
            let team = order.into_iter().find(|&team| match &mut lineup {
                Some(lineup) => take_size(&mut lineup[team], size),
                None => teams[team].0 + size <= self.rules.team_size,
            })?;
            let (user_count, strength, seated) = &mut teams[team];
            *user_count += size;
            *strength += i128::from(self.parties[at].rating) * size as i128;
            seated.push(at);
        }
        Some(teams.into_iter().map(|(.., seated)| seated).collect())
    }

    /// How many of these parties have each size.
    fn counts(&self, parties: &[usize]) -> Vec<usize> {
        let mut counts = vec![0; self.rules.team_size + 1];
        parties.iter().for_each(|&at| counts[self.parties[at].size()] += 1);
        counts
    }
}

fn take_size(sizes: &mut Vec<usize>, size: usize) -> bool {
    sizes.iter().position(|other| *other == size).map(|at| sizes.swap_remove(at)).is_some()
}
