//! Matches the rows that a turn has inserted with those that it has removed, to find the rows that have moved. Pure.
//!
//! An overwritten row stays the same one unless something shows otherwise. Only a row with an `id` is found under
//! another key: equal values alone are often chance.

use std::collections::{BTreeMap, BTreeSet};

/// What can be compared of a row. Each number is a hash.
#[derive(Clone, Copy)]
pub(super) struct RowIdentity<'a> {
    /// `None` for a row of another table.
    pub(super) key: Option<&'a [u8]>,
    /// All fields that this build knows.
    pub(super) whole: u64,
    pub(super) id: Option<u64>,
    pub(super) kind: Option<u64>,
}

/// A row that has left its key.
pub(super) struct Old<'a> {
    pub(super) identity: RowIdentity<'a>,
    pub(super) stored: &'a [u8],
    /// By `insert`, without a `remove` before.
    pub(super) is_overwritten: bool,
}

/// What two rows must have in common: perhaps their key, and one hash.
type Evidence<'a> = Option<(Option<&'a [u8]>, u64)>;

/// Returns the indexes of each removed row and of the inserted one that it has become.
/// That is `None` if the row may be among them, but another may be meant as well.
pub(super) fn pair<'a>(removed: &[Old<'a>], inserted: &[RowIdentity<'a>]) -> Vec<(usize, Option<usize>)> {
    // Two players may exchange swords that look alike.
    let foreign = removed.iter().map(|row| row.identity).filter(|row| row.key.is_none() && row.id.is_some());
    let foreign = BTreeSet::from_iter(foreign.map(|row| row.whole));
    let (mut old, mut new) = (vec![true; removed.len()], vec![true; inserted.len()]);
    let mut pairs = Vec::new();
    for (from, to) in updated(removed, inserted) {
        if !foreign.contains(&inserted[to].whole) {
            (old[from], new[to]) = (false, false);
            pairs.push((from, Some(to)));
        }
    }
    let strongest_first: [&dyn Fn(RowIdentity<'a>) -> Evidence<'a>; 4] = [
        &|row| row.id.filter(|_| !foreign.contains(&row.whole)).and(Some((Some(row.key?), row.whole))),
        &|row| row.id.and(Some((None, row.whole))),
        &|row| Some((Some(row.key?), row.id?)),
        &|row| Some((None, row.id?)),
    ];
    for evidence in strongest_first {
        let mut groups = BTreeMap::<_, (Vec<usize>, Vec<usize>)>::new();
        for at in (0..removed.len()).filter(|at| old[*at]) {
            groups.entry(evidence(removed[at].identity)).or_default().0.push(at);
        }
        for at in (0..inserted.len()).filter(|at| new[*at]) {
            groups.entry(evidence(inserted[at])).or_default().1.push(at);
        }
        groups.remove(&None);
        for (from, to) in groups.into_values().filter(|(from, to)| !from.is_empty() && !to.is_empty()) {
            // Weaker evidence does not settle a doubt.
            from.iter().for_each(|at| old[*at] = false);
            to.iter().for_each(|at| new[*at] = false);
            let is_certain = to.len() <= from.len()
                && from.iter().all(|at| removed[*at].stored == removed[from[0]].stored);
            match is_certain {
                true => pairs.extend(from.into_iter().zip(to.into_iter().map(Some))),
                false => pairs.extend(from.into_iter().map(|at| (at, None))),
            }
        }
    }
    pairs
}

/// The overwritten rows that are still the same, each with the inserted row of its key.
fn updated(removed: &[Old<'_>], inserted: &[RowIdentity<'_>]) -> Vec<(usize, usize)> {
    let by_key = BTreeMap::from_iter(inserted.iter().zip(0..).map(|(row, at)| (row.key, at)));
    let mut pairs: Vec<(usize, usize)> =
        removed.iter().zip(0..).filter_map(|(row, at)| Some((at, *by_key.get(&row.identity.key)?))).collect();
    let swapped = swapped(pairs.iter().map(|&(from, to)| (removed[from].identity.whole, inserted[to].whole)));
    pairs.retain(|&(from, to)| {
        let (old, new) = (removed[from].identity, inserted[to]);
        let is_same = old.id == new.id && (old.id.is_some() || old.kind == new.kind);
        removed[from].is_overwritten && is_same && !swapped.contains(&(old.whole, new.whole))
    });
    pairs
}

/// Of these changes from one value to another, those in cycles: 1 to 2 beside 2 to 1, but not beside 2 to 3.
fn swapped(changes: impl Iterator<Item = (u64, u64)>) -> BTreeSet<(u64, u64)> {
    let mut forward = BTreeSet::from_iter(changes.filter(|(old, new)| old != new));
    // Removes the chains that lead into cycles and then, reversed, those that lead out of them.
    for _ in 0..2 {
        let mut backward = BTreeSet::from_iter(forward.iter().map(|&(old, new)| (new, old)));
        let mut values = Vec::from_iter(forward.iter().map(|(old, _)| *old));
        while let Some(value) = values.pop() {
            let own = (value, 0)..=(value, u64::MAX);
            if backward.range(own.clone()).next().is_none() {
                for (_, next) in Vec::from_iter(forward.range(own).copied()) {
                    forward.remove(&(value, next));
                    backward.remove(&(next, value));
                    values.push(next);
                }
            }
        }
        forward = backward;
    }
    forward
}
