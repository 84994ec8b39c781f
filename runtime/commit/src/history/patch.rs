//! Delta encoding: describes an old text as ranges to copy from the new one, and literal text between them. Pure.
//!
//! It compares bytes, and parses nothing. Moved blocks are found as in rsync, by an index of the new text.

use serde::{Deserialize, Serialize};

/// A shorter range costs more to name than to repeat.
const BLOCK: usize = 16;
/// So far behind the last copy the next one is searched byte by byte. That finds the end of a changed number or name.
const NEAR: usize = 48;

/// A part of the old text.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub(super) enum Piece {
    /// Start and length in the new text.
    Copy(usize, usize),
    Text(String),
}

/// The pieces of `old`. The time is linear in both lengths.
pub(super) fn pieces(old: &str, new: &[u8]) -> Vec<Piece> {
    let (mut pieces, mut index, bytes) = (Vec::new(), None, old.as_bytes());
    // `old[..done]` has its pieces, whose last copy ends at `new[expected]`.
    let (mut done, mut at, mut expected) = (0, 0, 0);
    while let Some(block) = bytes[at..].first_chunk::<BLOCK>() {
        let near = if at - done < NEAR { expected..new.len().min(expected + NEAR) } else { 0..0 };
        // One small change needs no index.
        let is_far = at - done >= NEAR || pieces.len() > 2;
        let index = is_far.then(|| &*index.get_or_insert_with(|| Index::of(new)));
        // In a list of similar items, only a block further on may tell which item this is.
        let ahead = bytes[at..].windows(BLOCK).take(if at - done < BLOCK { NEAR } else { 1 }).enumerate();
        let far = ahead.map_while(|(offset, block)| Some(index?.find(block).saturating_sub(offset)));
        let fitting = near.chain(far).filter(|start| new[*start..].first_chunk() == Some(block));
        let longest = fitting.map(|start| (common_length(&bytes[at..], &new[start..]), start)).max();
        let Some((length, start)) = longest else {
            at += 1;
            continue;
        };
        let earlier = bytes[done..at].iter().rev().zip(new[..start].iter().rev());
        let from = old.ceil_char_boundary(at - earlier.take_while(|(a, b)| a == b).count());
        let to = old.floor_char_boundary(at + length);
        pieces.extend((done < from).then(|| Piece::Text(old[done..from].into())));
        pieces.push(Piece::Copy(start + from - at, to - from));
        (expected, done, at) = (start + to - at, to, to);
    }
    pieces.extend((done < old.len()).then(|| Piece::Text(old[done..].into())));
    pieces
}

/// The old text. `None` if the pieces do not fit `new`, or make more than `limit` bytes.
pub(super) fn join(pieces: &[Piece], new: &[u8], limit: usize) -> Option<Vec<u8>> {
    pieces.iter().try_fold(Vec::with_capacity(new.len()), |mut old, piece| {
        old.extend_from_slice(match piece {
            Piece::Copy(start, length) => new.get(*start..)?.get(..*length)?,
            Piece::Text(text) => text.as_bytes(),
        });
        (old.len() <= limit).then_some(old)
    })
}

fn common_length(a: &[u8], b: &[u8]) -> usize {
    const STEP: usize = 256;
    let steps = a.as_chunks::<STEP>().0.iter().zip(b.as_chunks::<STEP>().0);
    let whole = STEP * steps.take_while(|(a, b)| a == b).count();
    whole + a[whole..].iter().zip(&b[whole..]).take_while(|(a, b)| a == b).count()
}

/// Where the blocks of a text begin, by their hash. Of those that collide, the first stays.
struct Index(Vec<usize>);

impl Index {
    fn of(text: &[u8]) -> Self {
        let mut index = Self(vec![0; (2 * text.len() / BLOCK).next_power_of_two()]);
        for (number, block) in text.as_chunks::<BLOCK>().0.iter().enumerate().rev() {
            let bucket = index.bucket(block);
            index.0[bucket] = number * BLOCK;
        }
        index
    }

    /// The one start at which the text may have this block.
    fn find(&self, block: &[u8]) -> usize {
        self.0[self.bucket(block)]
    }

    fn bucket(&self, block: &[u8]) -> usize {
        xxhash_rust::xxh3::xxh3_64(block) as usize & (self.0.len() - 1)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Shows G13.
    #[test]
    fn h2_a_patch_costs_what_has_changed_wherever_that_is() {
        let bag = |gold: u32, ids: &mut dyn Iterator<Item = u32>| {
            let items = Vec::from_iter(ids.map(|id| format!(r#"{{"id":{id},"name":"sword","level":1}}"#)));
            format!(r#"{{"gold":{gold},"items":[{}],"earned":{gold}}}"#, items.join(","))
        };
        let old = bag(99, &mut (0..300));
        for new in [bag(100, &mut (0..300)), bag(99, &mut (1..301)), bag(5, &mut (150..300).chain(0..150))] {
            let pieces = pieces(&old, new.as_bytes());
            let json = serde_json::to_string(&pieces).unwrap();
            assert!(json.len() < 200, "{json}");
            assert_eq!(join(&pieces, new.as_bytes(), usize::MAX).unwrap(), old.as_bytes());
        }
    }

    proptest! {
        #[test]
        fn the_pieces_make_the_old_text(
            words in proptest::collection::vec("[aäö€₭]{0,30}", 4),
            old in proptest::collection::vec(0..4_usize, 0..8),
            new in proptest::collection::vec(0..4_usize, 0..8),
        ) {
            let [old, new] = [old, new].map(|picks| String::from_iter(picks.iter().map(|at| &*words[*at])));
            prop_assert_eq!(join(&pieces(&old, new.as_bytes()), new.as_bytes(), usize::MAX), Some(old.into_bytes()));
        }
    }
}
