//! Forms teams from waiting tickets. Pure. The party that has waited longest gets the largest legal match, and of those
//! the one with the narrowest range of ratings, if its neighbours allow any. Then the next party does.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use super::{
    packing::{Lineup, Packing, Shape},
    ticket::{Pool, Ticket, shared_pools},
};

/// Parties of each size that are tried on each side of a rating, beyond those that fill a match. This bounds the work
/// of a round.
const SPARE_NEIGHBOURS: usize = 16;

#[derive(Clone, Copy)]
pub(super) struct Pairing {
    pub full: Shape,
    pub smallest: Shape,
    /// A match may be smaller than `full` once one of its parties has waited so long.
    pub smaller_after_ms: u64,
    pub spread: u64,
    pub spread_per_second: u64,
}

/// A match that has no id yet.
pub(super) struct Proposal {
    pub teams: Vec<Vec<String>>,
    pub properties: BTreeMap<String, String>,
}

struct Party<'a> {
    /// The pools that all its users accept, each with its number in this round.
    pools: Vec<(usize, Pool<'a>)>,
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
    /// Makes matches until they have `user_limit` users or more.
    pub fn matches<'a>(
        &self,
        tickets: impl Iterator<Item = &'a Ticket>,
        now_ms: u64,
        user_limit: usize,
    ) -> Vec<Proposal> {
        let (parties, shapes) = (&self.complete_parties(tickets, now_ms), self.shapes());
        let entries = |at: usize| {
            let party = &parties[at];
            party.pools.iter().map(move |(pool, _)| (*pool, party.size(), party.rating, at))
        };
        let free = (0..parties.len()).flat_map(entries).collect();
        let mut round = Round { full: self.full, parties, free, packing: Packing::default() };
        let users =
            |team: Vec<usize>| Vec::from_iter(team.into_iter().flat_map(|at| parties[at].users).cloned());
        let (mut made, mut user_count) = (Vec::new(), 0);
        for (first, own) in parties.iter().enumerate() {
            // A party that gets no match now is in no later one either.
            if !entries(first).all(|entry| round.free.remove(&entry)) {
                continue;
            }
            let takes_smaller = now_ms.saturating_sub(own.since_ms) >= self.smaller_after_ms;
            let shapes = if takes_smaller { &shapes[..] } else { &shapes[..1] };
            let Some((pool, teams)) = round.best_match(first, shapes) else { continue };
            for &taken in teams.iter().flatten() {
                entries(taken).for_each(|entry| _ = round.free.remove(&entry));
                user_count += parties[taken].size();
            }
            let properties =
                own.pools[pool].1.iter().map(|&(name, value)| (name.clone(), value.clone())).collect();
            made.push(Proposal { teams: teams.into_iter().map(users).collect(), properties });
            if user_count >= user_limit {
                break;
            }
        }
        made
    }

    /// All allowed shapes: those with the most users first, and of those the one with the largest teams.
    fn shapes(&self) -> Vec<Shape> {
        let mut shapes = Vec::new();
        for team_count in self.smallest.team_count..=self.full.team_count {
            let sizes = self.smallest.team_size..=self.full.team_size;
            shapes.extend(sizes.map(|team_size| Shape { team_count, team_size }));
        }
        shapes.sort_by_key(|shape: &Shape| Reverse((shape.user_count(), shape.team_size)));
        shapes
    }

    /// The parties of which every user has a ticket that names the same party, oldest first.
    fn complete_parties<'a>(&self, tickets: impl Iterator<Item = &'a Ticket>, now_ms: u64) -> Vec<Party<'a>> {
        let mut groups = BTreeMap::<_, Vec<&Ticket>>::new();
        tickets.for_each(|ticket| groups.entry(&ticket.party).or_default().push(ticket));
        let (mut parties, mut numbers) = (Vec::new(), BTreeMap::new());
        let mut numbered = |pool: Pool<'a>| {
            let next = numbers.len();
            (*numbers.entry(pool.clone()).or_insert(next), pool)
        };
        for (users, tickets) in groups.into_iter().filter(|(users, tickets)| users.len() == tickets.len()) {
            let sum: i128 = tickets.iter().map(|ticket| i128::from(ticket.rating)).sum();
            let since_ms = tickets.iter().map(|ticket| ticket.since_ms).fold(0, u64::max);
            let widened = self.spread_per_second.saturating_mul(now_ms.saturating_sub(since_ms) / 1000);
            let rating = (sum / users.len() as i128) as i64;
            let pools = shared_pools(&tickets).into_iter().map(&mut numbered).collect();
            parties.push(Party {
                pools,
                users,
                rating,
                since_ms,
                spread: self.spread.saturating_add(widened),
            });
        }
        // A deploy may have made the teams smaller.
        parties.retain(|party| party.size() <= self.full.team_size);
        parties.sort_by_key(|party| party.since_ms);
        parties
    }
}

/// One pass over a queue. It names a party by its index, so a lower one has waited longer.
struct Round<'a> {
    full: Shape,
    parties: &'a [Party<'a>],
    /// The pool, size, rating and index of each party that can still be taken, once for each of its pools.
    free: BTreeSet<(usize, usize, i64, usize)>,
    packing: Packing,
}

impl Round<'_> {
    /// The narrowest match in the first shape that has any, and the index of its pool among those of `first`.
    fn best_match(&mut self, first: usize, shapes: &[Shape]) -> Option<(usize, Vec<Vec<usize>>)> {
        let (parties, own) = (self.parties, &self.parties[first]);
        let by_pool = Vec::from_iter(own.pools.iter().map(|(pool, _)| self.neighbours(own, *pool)));
        let user_counts = by_pool.iter().map(|near| near.iter().map(|&at| parties[at].size()).sum::<usize>());
        let most = own.size() + user_counts.max()?;
        let mut shapes =
            shapes.iter().filter(|shape| own.size() <= shape.team_size && shape.user_count() <= most);
        shapes.find_map(|&shape| {
            let found = (0..by_pool.len())
                .filter_map(|pool| Some((pool, self.match_for(first, shape, &by_pool[pool])?)));
            found.min_by_key(|(_, teams)| {
                let ratings = teams.iter().flatten().map(|&at| parties[at].rating);
                ratings.clone().fold(own.rating, i64::max).abs_diff(ratings.fold(own.rating, i64::min))
            })
        })
    }

    fn match_for(&mut self, first: usize, shape: Shape, near: &[usize]) -> Option<Vec<Vec<usize>>> {
        let (parties, own) = (self.parties, &self.parties[first]);
        let mut near =
            Vec::from_iter(near.iter().copied().filter(|&at| parties[at].size() <= shape.team_size));
        loop {
            let (low, high, lineup) = self.narrowest_range(own, shape, &near)?;
            let (width, before) = (high.abs_diff(low), near.len());
            if width > own.spread {
                return None;
            }
            // No match with `first` is narrower, so a party that refuses this one refuses them all.
            near.retain(|&at| parties[at].spread >= width);
            if near.len() == before {
                near.retain(|&at| (low..=high).contains(&parties[at].rating));
                let (chosen, lineup) = self.choose(first, shape, near, lineup);
                return self.seat(shape, &chosen, None).or_else(|| self.seat(shape, &chosen, Some(lineup)));
            }
        }
    }

    /// The nearest free parties of each size that would play with `own` in this pool, by rating.
    fn neighbours(&self, own: &Party<'_>, pool: usize) -> Vec<usize> {
        let low = own.rating.saturating_sub_unsigned(own.spread);
        let high = own.rating.saturating_add_unsigned(own.spread);
        let mut near = Vec::new();
        for size in 1..=self.full.team_size {
            let (middle, reach) =
                ((pool, size, own.rating, 0), self.full.user_count() / size + SPARE_NEIGHBOURS);
            let below = self.free.range((pool, size, low, 0)..middle).rev().take(reach);
            let above = self.free.range(middle..(pool, size, high, usize::MAX)).take(reach);
            near.extend(below.chain(above).map(|&(.., at)| at));
        }
        near.retain(|&at| self.parties[at].rating.abs_diff(own.rating) <= self.parties[at].spread);
        near.sort_by_key(|&at| self.parties[at].rating);
        near
    }

    /// Slides a window over `near`, to find the closest two ratings around `own` between which the teams can be filled.
    fn narrowest_range(
        &mut self,
        own: &Party<'_>,
        shape: Shape,
        near: &[usize],
    ) -> Option<(i64, i64, Lineup)> {
        let (parties, all) = (self.parties, self.counts(near));
        let range_of = |window: &[usize]| {
            let rating = |at: Option<&usize>| at.map_or(own.rating, |&at| parties[at].rating);
            (rating(window.first()).min(own.rating), rating(window.last()).max(own.rating))
        };
        let ((mut low, mut high), mut best) = (range_of(near), self.packing.lineup(shape, own.size(), &all)?);
        let (mut counts, mut start) = (self.counts(&[]), 0);
        for (end, &at) in near.iter().enumerate() {
            counts[parties[at].size()] += 1;
            while start <= end
                && let Some(lineup) = self.packing.lineup(shape, own.size(), &counts)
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
    fn choose(
        &mut self,
        first: usize,
        shape: Shape,
        mut others: Vec<usize>,
        mut lineup: Lineup,
    ) -> (Vec<usize>, Lineup) {
        let (parties, own, mut counts) = (self.parties, &self.parties[first], self.counts(&others));
        others.sort_by_key(|&at| (parties[at].rating.abs_diff(own.rating), at));
        for size in others.iter().rev().map(|&at| parties[at].size()) {
            counts[size] -= 1;
            match self.packing.lineup(shape, own.size(), &counts) {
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
    fn seat(&self, shape: Shape, chosen: &[usize], mut lineup: Option<Lineup>) -> Option<Vec<Vec<usize>>> {
        let mut teams = vec![(0, 0, Vec::new()); shape.team_count];
        for &at in chosen {
            let (size, mut order) = (self.parties[at].size(), Vec::from_iter(0..teams.len()));
            order.sort_by_key(|&team| (teams[team].0, teams[team].1));
            let team = order.into_iter().find(|&team| match &mut lineup {
                Some(lineup) => take_size(&mut lineup[team], size),
                None => teams[team].0 + size <= shape.team_size,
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
        let mut counts = vec![0; self.full.team_size + 1];
        parties.iter().for_each(|&at| counts[self.parties[at].size()] += 1);
        counts
    }
}

fn take_size(sizes: &mut Vec<usize>, size: usize) -> bool {
    sizes.iter().position(|other| *other == size).map(|at| sizes.swap_remove(at)).is_some()
}
