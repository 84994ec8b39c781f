//! The pure matcher against an exhaustive search. Its source is included here, which saves linking a second test program.

#[path = "../src/matchmaking/packing.rs"]
mod packing;
#[path = "../src/matchmaking/pairing.rs"]
mod pairing;

use std::collections::BTreeSet;

use pairing::{Pairing, Ticket};
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};

const NOW_S: u64 = 10;

#[derive(Clone, Copy, Debug)]
struct Party {
    size: usize,
    rating: i64,
    since_s: u64,
}

/// The parties of each match, by index. It checks that teams are full, and that no party is split.
fn matches(rules: &Pairing, queue: &[Party], limit: usize) -> Vec<Vec<usize>> {
    let users = |at: usize| BTreeSet::from_iter((0..queue[at].size).map(|n| format!("{at:04}-{n}")));
    let ticket =
        |at| Ticket { id: 0, party: users(at), rating: queue[at].rating, since_ms: queue[at].since_s * 1000 };
    let tickets = Vec::from_iter((0..queue.len()).flat_map(|at| vec![at; queue[at].size]).map(ticket));
    let parties_of = |team: &Vec<String>| {
        let parties = BTreeSet::from_iter(team.iter().map(|user| user[..4].parse().unwrap()));
        let whole = BTreeSet::from_iter(parties.iter().copied().flat_map(users));
        assert_eq!((team.len(), whole.len()), (rules.team_size, rules.team_size));
        assert_eq!(BTreeSet::from_iter(team.clone()), whole);
        parties
    };
    let made = rules.matches(tickets.iter(), NOW_S * 1000, limit);
    made.iter().map(|teams| teams.iter().flat_map(parties_of).collect()).collect()
}

/// The range of these parties' ratings, if they are a legal match.
fn width(rules: &Pairing, parties: &[Party]) -> Option<u64> {
    let ratings = parties.iter().map(|party| party.rating);
    let width = ratings.clone().max()?.abs_diff(ratings.min()?);
    let is_legal = parties.iter().map(|party| party.size).sum::<usize>() == rules.match_size()
        && parties
            .iter()
            .all(|party| width <= rules.spread + rules.spread_per_second * (NOW_S - party.since_s))
        && can_seat(parties, &mut vec![rules.team_size; rules.team_count]);
    is_legal.then_some(width)
}

fn can_seat(parties: &[Party], free: &mut [usize]) -> bool {
    let Some((first, rest)) = parties.split_first() else { return true };
    (0..free.len()).any(|team| {
        let Some(left) = free[team].checked_sub(first.size) else { return false };
        free[team] = left;
        let fits = can_seat(rest, free);
        free[team] += first.size;
        fits
    })
}

#[test]
fn the_oldest_party_gets_its_narrowest_match_until_no_legal_one_is_left() {
    let (mut random, mut match_count) = (SmallRng::seed_from_u64(58), 0);
    for _ in 0..3_000 {
        let (team_count, team_size) = (random.random_range(1..=3), random.random_range(1..=6));
        let rules = Pairing { team_count, team_size, spread: 4, spread_per_second: 2 };
        let (count, top) = (random.random_range(2..=9), random.random_range(0..40));
        let mut queue = Vec::from_iter((0..count).map(|_| Party {
            size: random.random_range(1..=team_size),
            rating: random.random_range(0..=top),
            since_s: random.random_range(0..=NOW_S),
        }));
        queue.sort_by_key(|party| party.since_s);

        // Each bit is a party, and the lowest has waited longest.
        let parties =
            |set: u32| Vec::from_iter((0..count).filter(|at| set >> at & 1 == 1).map(|at| queue[at]));
        let order = |set: u32| Some((set.trailing_zeros(), width(&rules, &parties(set))?));
        let mut legal = Vec::from_iter((1..1 << count).filter(|set| order(*set).is_some()));
        let case = format!("{team_count} teams of {team_size} from {queue:?}");
        for made in matches(&rules, &queue, usize::MAX) {
            let set = made.iter().map(|at| 1 << at).sum();
            assert!(legal.contains(&set), "{made:?} is illegal: {case}");
            assert_eq!(order(set), legal.iter().copied().filter_map(order).min(), "{case}");
            legal.retain(|other| other & set == 0);
            match_count += 1;
        }
        assert!(legal.is_empty(), "a match is missed: {case}");
    }
    assert!(match_count > 3_000, "{match_count}");
}

#[test]
fn parties_that_fit_nowhere_hide_no_match() {
    let crowd = [vec![5], vec![3; 200], vec![5]].concat();
    let evens = Vec::from_iter((1..=15).cycle().take(60).map(|half| 2 * half).chain([31, 31]));
    for (team_size, sizes, wanted) in [
        (2, vec![1, 2, 2], 1),
        (2, [vec![1], vec![2; 10]].concat(), 5),
        (5, vec![1, 5, 5], 1),
        (6, vec![3, 3, 2, 2, 2], 1),
        (5, vec![3, 3, 3, 1], 0),
        (5, crowd, 1),
        (31, evens, 1),
    ] {
        let rules = Pairing { team_count: 2, team_size, spread: 0, spread_per_second: 0 };
        let queue = Vec::from_iter(sizes.iter().map(|&size| Party { size, rating: i64::MAX, since_s: 0 }));
        assert_eq!(matches(&rules, &queue, 9).len(), wanted, "{sizes:?}");
    }
}
