//! The differences between two plain values. Only the leader searches for them, so the search may change with a release.

use bytes::Bytes;
use millet_core::limits;

use crate::{group::Blob, state::packed::Edit};

/// A change ends where so many bytes are equal again.
const ANCHOR_BYTES: usize = 16;
/// The search for its end passes so many bytes of both values together. Beyond that, the change takes in all later ones.
const SEARCH_BYTES: usize = 64;
/// Bounds the time of all searches in one value.
const EDIT_LIMIT: usize = 64;
/// What an edit counts beside its bytes.
const EDIT_BYTES: usize = 4;

/// Bytes that both values have.
pub(super) struct Run {
    pub old_start: usize,
    pub old_end: usize,
    pub new_start: usize,
}

/// The edits that make `new` of `old`. `None`: they are too many, or `allows` refuses the number of changed bytes.
pub(super) fn between(old: &[u8], new: &[u8], allows: impl Fn(usize) -> bool) -> Option<Vec<Edit>> {
    let suffix = common_suffix(old, new);
    let (mut old, mut new) = (&old[..old.len() - suffix], &new[..new.len() - suffix]);
    let (mut edits, mut changed_bytes) = (Vec::new(), 0);
    while !old.is_empty() || !new.is_empty() {
        let kept_bytes = common_prefix(old, new);
        (old, new) = (&old[kept_bytes..], &new[kept_bytes..]);
        let (removed_bytes, inserted_bytes) = next_anchor(old, new).unwrap_or((old.len(), new.len()));
        changed_bytes += EDIT_BYTES + removed_bytes.max(inserted_bytes);
        if edits.len() == EDIT_LIMIT || !allows(changed_bytes) {
            return None;
        }
        let inserted = Blob(Bytes::copy_from_slice(&new[..inserted_bytes]));
        edits.push(Edit { kept_bytes, removed_bytes, inserted });
        (old, new) = (&old[removed_bytes..], &new[inserted_bytes..]);
    }
    Some(edits)
}

/// The new value, and its runs in order. `None`: the edits pass the end of `old`, or the limit of a state.
pub(super) fn apply(old: &[u8], edits: &[Edit]) -> Option<(Vec<u8>, Vec<Run>)> {
    let inserted_bytes: usize = edits.iter().map(|edit| edit.inserted.0.len()).sum();
    let mut new = Vec::with_capacity(old.len() + inserted_bytes);
    let (mut runs, mut old_start) = (Vec::with_capacity(edits.len() + 1), 0_usize);
    for edit in edits {
        let old_end = old_start.checked_add(edit.kept_bytes)?;
        runs.push(Run { old_start, old_end, new_start: new.len() });
        new.extend_from_slice(old.get(old_start..old_end)?);
        new.extend_from_slice(&edit.inserted.0);
        old_start = old_end.checked_add(edit.removed_bytes)?;
    }
    runs.push(Run { old_start, old_end: old.len(), new_start: new.len() });
    new.extend_from_slice(old.get(old_start..)?);
    (new.len() <= limits::STATE_BYTES).then_some((new, runs))
}

/// The nearest positions from which both values are equal again.
fn next_anchor(old: &[u8], new: &[u8]) -> Option<(usize, usize)> {
    let (old_last, new_last) = (old.len().checked_sub(ANCHOR_BYTES)?, new.len().checked_sub(ANCHOR_BYTES)?);
    (1..=SEARCH_BYTES)
        .flat_map(|sum| (sum.saturating_sub(new_last)..=sum.min(old_last)).map(move |at| (at, sum - at)))
        .find(|&(a, b)| old[a..a + ANCHOR_BYTES] == new[b..b + ANCHOR_BYTES])
}

fn common_prefix(a: &[u8], b: &[u8]) -> usize {
    let coarse = 32 * equal_count(a.as_chunks::<32>().0.iter(), b.as_chunks::<32>().0.iter());
    coarse + equal_count(a[coarse..].iter(), b[coarse..].iter())
}

fn common_suffix(a: &[u8], b: &[u8]) -> usize {
    let coarse = 32 * equal_count(a.as_rchunks::<32>().1.iter().rev(), b.as_rchunks::<32>().1.iter().rev());
    coarse + equal_count(a[..a.len() - coarse].iter().rev(), b[..b.len() - coarse].iter().rev())
}

fn equal_count<T: PartialEq>(a: impl Iterator<Item = T>, b: impl Iterator<Item = T>) -> usize {
    a.zip(b).take_while(|(a, b)| a == b).count()
}
