//! Decides which item of an old list became which item of a new one, in O(n log n) comparisons.
//!
//! Every ascending choice gives a correct patch; a good one gives a short patch. Items that occur once in each list
//! are anchors, as in patience diff. Between anchors, items are paired by position around one insertion or removal.

use std::ops::Range;

use crate::patch::wire::{Kind, Reader};

/// An index in the old list, and one in the new.
type Pair = (usize, usize);
/// How many items in a row make an anchor. The second try is for lists whose items repeat, such as samples.
const ANCHOR_WIDTHS: [usize; 2] = [1, 12];

/// Pairs that ascend on both sides. The other items were removed or inserted.
pub(crate) fn pairs(old: &[&[u8]], new: &[&[u8]]) -> Vec<Pair> {
    let lists = Lists { old, new };
    let mut best = lists.around(&[]);
    let mut doubtful =
        best.iter().filter(|&&(from, to)| old[from] != new[to] && identity(old[from]) != identity(new[to]));
    if doubtful.nth(1).is_none() {
        return best;
    }
    let [old, new] = [old, new].map(|items| items.iter().copied().map(identity).collect::<Vec<_>>());
    for width in ANCHOR_WIDTHS {
        let (anchors, has_repeats) = anchors(&old, &new, width);
        if !anchors.is_empty() {
            let anchored = lists.around(&longest_ascending(&anchors));
            if lists.shared_bytes(&anchored) > lists.shared_bytes(&best) {
                best = anchored;
            }
        }
        if !has_repeats {
            break;
        }
    }
    best
}

struct Lists<'a> {
    old: &'a [&'a [u8]],
    new: &'a [&'a [u8]],
}

impl Lists<'_> {
    /// The anchors, and pairs for the items between them.
    fn around(&self, anchors: &[Pair]) -> Vec<Pair> {
        let (mut pairs, mut next) = (Vec::with_capacity(self.new.len()), (0, 0));
        for &(from, to) in anchors {
            self.between(next.0..from, next.1..to, &mut pairs);
            pairs.push((from, to));
            next = (from + 1, to + 1);
        }
        self.between(next.0..self.old.len(), next.1..self.new.len(), &mut pairs);
        pairs
    }

    /// Pairs some items from the start and the others from the end, split where they share the most.
    fn between(&self, old: Range<usize>, new: Range<usize>, pairs: &mut Vec<Pair>) {
        let count = old.len().min(new.len());
        let from_start = |index| (old.start + index, new.start + index);
        let from_end = |index| (old.end - count + index, new.end - count + index);
        let (mut gain, mut best) = (0, (0, 0));
        if old.len() != new.len() {
            for index in 0..count {
                gain += self.shared_bytes(&[from_start(index)]) - self.shared_bytes(&[from_end(index)]);
                best = best.max((gain, index + 1));
            }
        }
        let (_, split) = best;
        pairs.extend((0..split).map(from_start).chain((split..count).map(from_end)));
    }

    fn shared_bytes(&self, pairs: &[Pair]) -> isize {
        pairs.iter().map(|&(from, to)| shared_bytes(self.old[from], self.new[to]) as isize).sum()
    }
}

/// An estimate of how many bytes of `new` need not be sent to a reader that has `old`.
fn shared_bytes(old: &[u8], new: &[u8]) -> usize {
    if old == new {
        return new.len();
    }
    let (Ok((kind, mut old)), Ok((new_kind, mut new))) = (Reader::open(old), Reader::open(new)) else {
        return 0;
    };
    if kind != new_kind || !kind.has_entries() {
        return 0;
    }
    std::iter::from_fn(|| Some(shared_bytes(old.value().ok()?, new.value().ok()?))).sum()
}

/// What an item is recognized by: its member `id`, or else all of it.
fn identity(item: &[u8]) -> &[u8] {
    let Ok((Kind::Object, mut object)) = Reader::open(item) else { return item };
    let mut members = std::iter::from_fn(|| object.member().ok()?);
    members.find(|member| member.key == b"id").map_or(item, |id| id.whole)
}

/// Where `width` items in a row occur once in each list, in the old order; and whether others occur more often.
fn anchors(old: &[&[u8]], new: &[&[u8]], width: usize) -> (Vec<Pair>, bool) {
    let mut rows: Vec<_> = old.windows(width).zip(0..).chain(new.windows(width).zip(old.len()..)).collect();
    rows.sort_unstable_by_key(|&(row, _)| row);
    let (mut anchors, mut has_repeats) = (Vec::new(), false);
    for equal in rows.chunk_by(|a, b| a.0 == b.0) {
        has_repeats |= equal.len() > 2;
        if let &[(_, a), (_, b)] = equal
            && (a < old.len()) != (b < old.len())
        {
            anchors.push((a.min(b), a.max(b) - old.len()));
        }
    }
    anchors.sort_unstable();
    (anchors, has_repeats)
}

/// The most anchors that also ascend in the new list.
fn longest_ascending(anchors: &[Pair]) -> Vec<Pair> {
    // `ends[n]` is the anchor with the lowest new index that ends a chain of n + 1.
    let (mut ends, mut previous) = (Vec::<usize>::new(), Vec::with_capacity(anchors.len()));
    for (index, &(_, to)) in anchors.iter().enumerate() {
        let length = ends.partition_point(|&end| anchors[end].1 < to);
        previous.push(ends[..length].last().copied());
        match ends.get_mut(length) {
            Some(end) => *end = index,
            None => ends.push(index),
        }
    }
    let chain = std::iter::successors(ends.last().copied(), |&index| previous[index]);
    let mut chain: Vec<Pair> = chain.map(|index| anchors[index]).collect();
    chain.reverse();
    chain
}
