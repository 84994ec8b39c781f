//! How deep MessagePack is nested, found without recursion. The markers are those of the specification's table
//! "Formats".

use super::LEVELS;
use crate::json::stack::CHECK_EVERY;

/// In a longer message, the bytes that look like a list or map are nearly always too many.
const COUNTED_BYTES: usize = 96;

/// As [`of`], but it may return more levels as long as they need no new stack. That is faster for a short message.
pub(super) fn at_most(bytes: &[u8]) -> Option<usize> {
    let may_open = |byte: &u8| u8::from(matches!(byte, 0x80..=0x9f | 0xdc..=0xdf));
    if bytes.len() <= COUNTED_BYTES && usize::from(bytes.iter().map(may_open).sum::<u8>()) <= CHECK_EVERY {
        return Some(CHECK_EVERY);
    }
    of(bytes)
}

/// The levels of the first value, as far as the bytes go. `None`: more than [`LEVELS`].
fn of(mut bytes: &[u8]) -> Option<usize> {
    // Values still to come at this level, and at those around it. Most messages are flat and allocate nothing.
    let (mut left, mut around) = (next(&mut bytes).unwrap_or(0), Vec::new());
    let mut deepest = usize::from(left > 0);
    loop {
        while left == 0 {
            let Some(outer) = around.pop() else { return Some(deepest) };
            left = outer;
        }
        // The decoder reports what is cut short.
        let Some(inside) = next(&mut bytes) else { return Some(deepest) };
        left -= 1;
        if inside > 0 {
            around.push(std::mem::replace(&mut left, inside));
            deepest = deepest.max(around.len() + 1);
            if deepest > LEVELS {
                return None;
            }
        }
    }
}

/// Passes over a scalar, or the head of a list or map; how many values lie in it.
#[cfg_attr(not(debug_assertions), inline(always))]
pub(super) fn next(bytes: &mut &[u8]) -> Option<u64> {
    let marker = *bytes.split_off_first()?;
    let mut number =
        |width: usize| Some(bytes.split_off(..width)?.iter().fold(0, |n, b| n << 8 | u64::from(*b)));
    let data = match marker {
        0x00..=0x7f | 0xc0..=0xc3 | 0xe0..=0xff => 0,
        0x80..=0x8f => return Some(2 * u64::from(marker & 0x0f)),
        0x90..=0x9f => return Some(u64::from(marker & 0x0f)),
        0xa0..=0xbf => u64::from(marker & 0x1f),
        0xc4..=0xc6 => number(1 << (marker - 0xc4))?,
        0xc7..=0xc9 => number(1 << (marker - 0xc7))? + 1,
        0xca..=0xd3 => 1 << (marker & 3),
        0xd4..=0xd8 => (1 << (marker - 0xd4)) + 1,
        0xd9..=0xdb => number(1 << (marker - 0xd9))?,
        0xdc..=0xdd => return number(2 << (marker & 1)),
        0xde..=0xdf => return Some(2 * number(2 << (marker & 1))?),
    };
    bytes.split_off(..usize::try_from(data).ok()?).map(|_| 0)
}

#[cfg(test)]
mod tests {
    use serde::de::IgnoredAny;

    use super::*;

    /// A wrong length would let deep lists hide in what passes for data.
    #[test]
    fn every_value_ends_where_the_decoder_ends_it() {
        for marker in (0..=u8::MAX).filter(|marker| *marker != 0xc1) {
            for length in [[3, 0, 0, 0], [0, 3, 0, 0], [0, 0, 0, 3]] {
                let bytes = [&[marker][..], &length, &[0; 64]].concat();
                let (mut theirs, mut ours) = (&bytes[..], &bytes[..]);
                if rmp_serde::from_read::<_, IgnoredAny>(&mut theirs).is_ok() {
                    // What lies inside takes a byte each.
                    let inside = next(&mut ours).expect("whole");
                    assert_eq!(ours.len() as u64 - inside, theirs.len() as u64, "{marker:#x}");
                }
            }
        }
    }

    #[test]
    fn a_short_message_has_no_more_levels_than_its_estimate() {
        for head in [&[0x91][..], &[0x81, 0], &[0xdc, 0, 1], &[0xdf, 0, 0, 0, 1, 0]] {
            for levels in 0..40 {
                assert!(at_most(&head.repeat(levels)) >= Some(levels), "{levels} of {head:x?}");
            }
        }
    }

    #[test]
    fn neighbours_are_no_levels() {
        let levels = |json: serde_json::Value| of(&rmp_serde::to_vec(&json).expect("encoded"));
        assert_eq!(levels(serde_json::json!(7)), Some(0));
        assert_eq!(levels(serde_json::json!([[1], [2], {"a": [3], "b": 4}, [5]])), Some(3));
        assert_eq!(of(&[0x91].repeat(LEVELS)), Some(LEVELS));
        assert_eq!(of(&[0x91].repeat(LEVELS + 1)), None);
    }
}
