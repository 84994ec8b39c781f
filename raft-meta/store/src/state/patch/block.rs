//! Compresses a patched value without a compressor: it keeps those LZ4 matches of the base that the edits have spared.
//!
//! **The output is part of the log's format.** Replicas of all releases must store the same bytes, so another output
//! needs a new form of command.

use super::edits::Run;

/// LZ4's shortest match.
const MATCH_BYTES: usize = 4;
/// In LZ4, no match begins within so many bytes of the end.
const LAST_MATCH_BYTES: usize = 12;
/// An LZ4 block ends with so many literals.
const LAST_LITERAL_BYTES: usize = 5;
/// Half a token with this value says that the length goes on in further bytes.
const LONG: usize = 15;

/// The compressed form of `new`, which shares `runs` with the compressed value `base`. `None`: `base` is malformed.
pub(super) fn rewrite(base: &[u8], runs: &[Run], new: &[u8]) -> Option<Vec<u8>> {
    let mut writer = Writer { bytes: Vec::with_capacity(base.len() + base.len() / 8), plain: new, done: 0 };
    writer.bytes.extend(u32::try_from(new.len()).ok()?.to_le_bytes());
    let (mut rest, mut at) = (base.get(4..)?, 0);
    // Most sequences come out as they are in the base. They gather from here, and are copied at once.
    let (mut unwritten, mut unwritten_at, mut stretch) = (rest, at, writer.stretch(runs, at));
    loop {
        let (block_bytes, plain_bytes) = (unwritten.len() - rest.len(), at - unwritten_at);
        let token = take_byte(&mut rest)?;
        let literal_bytes = take_length(&mut rest, token >> 4)?;
        rest = rest.get(literal_bytes..)?;
        at += literal_bytes;
        let Some((offset, behind)) = rest.split_first_chunk::<2>() else {
            writer.put_sequences(&unwritten[..block_bytes], plain_bytes);
            writer.put_literals(new.len(), 0);
            return Some(writer.bytes);
        };
        rest = behind;
        let offset = usize::from(u16::from_le_bytes(*offset));
        if offset == 0 || offset > at {
            return None;
        }
        let end = at + MATCH_BYTES + take_length(&mut rest, token & LONG)?;
        if !stretch.as_ref().is_some_and(|stretch| is_unchanged(runs, stretch, at, end, offset)) {
            writer.put_sequences(&unwritten[..block_bytes], plain_bytes);
            writer.keep_match(runs, at, end, offset);
            (unwritten, unwritten_at, stretch) = (rest, end, writer.stretch(runs, end));
        }
        at = end;
    }
}

/// Whether the match `at..end` ends within `stretch`, and its whole source is still at `offset`.
fn is_unchanged(runs: &[Run], stretch: &Run, at: usize, end: usize, offset: usize) -> bool {
    let source = at - offset;
    let holds_source = |run: &Run| {
        let has_moved_alike = run.new_start + stretch.old_start == stretch.new_start + run.old_start;
        has_moved_alike && run.old_start <= source && end - offset <= run.old_end
    };
    end <= stretch.old_end
        && (stretch.old_start <= source || run_from(runs, source).is_some_and(holds_source))
}

/// The run that holds this position of the base, or else the next one.
fn run_from(runs: &[Run], position: usize) -> Option<&Run> {
    runs.iter().find(|run| position < run.old_end)
}

fn take_byte(rest: &mut &[u8]) -> Option<usize> {
    rest.split_off_first().copied().map(usize::from)
}

fn take_length(rest: &mut &[u8], mut length: usize) -> Option<usize> {
    let mut has_more = length == LONG;
    while has_more {
        let byte = take_byte(rest)?;
        length += byte;
        has_more = byte == 255;
    }
    Some(length)
}

struct Writer<'a> {
    bytes: Vec<u8>,
    plain: &'a [u8],
    /// So much of `plain` is written.
    done: usize,
}

impl Writer<'_> {
    /// The run that holds `at`, cut off where LZ4's rules for the end apply. `None`: the output has not reached `at`.
    fn stretch(&self, runs: &[Run], at: usize) -> Option<Run> {
        let &Run { old_start, old_end, new_start } = run_from(runs, at)?;
        let room = (self.plain.len() - self.done).saturating_sub(LAST_MATCH_BYTES);
        let is_reached = new_start + at.checked_sub(old_start)? == self.done;
        is_reached.then_some(Run { old_start, old_end: old_end.min(at + room), new_start })
    }

    /// Copies sequences of the base, which stand for the next `plain_bytes`.
    fn put_sequences(&mut self, sequences: &[u8], plain_bytes: usize) {
        self.bytes.extend_from_slice(sequences);
        self.done += plain_bytes;
    }

    /// Writes each piece of the base's match `at..end` that lies in a run, and whose source does too.
    fn keep_match(&mut self, runs: &[Run], mut at: usize, end: usize, offset: usize) {
        while at < end {
            let source = at - offset;
            let (Some(to), Some(from)) = (run_from(runs, at), run_from(runs, source)) else { return };
            let removed_bytes = to.old_start.saturating_sub(at).max(from.old_start.saturating_sub(source));
            if removed_bytes > 0 {
                at += removed_bytes;
                continue;
            }
            let length = (end.min(to.old_end) - at).min(from.old_end - source);
            self.put_match(
                to.new_start + at - to.old_start,
                from.new_start + source - from.old_start,
                length,
            );
            at += length;
        }
    }

    /// Leaves out a match that LZ4 does not allow. Its bytes become literals.
    fn put_match(&mut self, start: usize, source: usize, length: usize) {
        let left = self.plain.len() - start;
        if length >= MATCH_BYTES
            && left >= LAST_MATCH_BYTES
            && let Ok(offset) = u16::try_from(start - source)
        {
            let length = length.min(left - LAST_LITERAL_BYTES);
            self.put_literals(start, length - MATCH_BYTES);
            self.bytes.extend_from_slice(&offset.to_le_bytes());
            self.put_length(length - MATCH_BYTES);
            self.done = start + length;
        }
    }

    /// Writes a token, and the literals up to `end`.
    fn put_literals(&mut self, end: usize, match_length: usize) {
        let count = end - self.done;
        self.bytes.push(((count.min(LONG) << 4) | match_length.min(LONG)) as u8);
        self.put_length(count);
        self.bytes.extend_from_slice(&self.plain[self.done..end]);
    }

    /// Writes what the token has no room for.
    fn put_length(&mut self, length: usize) {
        if let Some(more) = length.checked_sub(LONG) {
            self.bytes.extend(std::iter::repeat_n(u8::MAX, more / 255));
            self.bytes.push((more % 255) as u8);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;

    use super::*;
    use crate::state::{packed::Value, patch::edits};

    fn unpack(bytes: &[u8]) -> Vec<u8> {
        Value { bytes: bytes.to_vec().into(), is_compressed: true }.unpack().unwrap().to_vec()
    }

    /// The format's definition: it copies no sequence.
    fn match_by_match(base: &[u8], runs: &[Run], new: &[u8]) -> Vec<u8> {
        let mut writer = Writer { bytes: (new.len() as u32).to_le_bytes().to_vec(), plain: new, done: 0 };
        let (mut rest, mut end) = (&base[4..], 0);
        loop {
            let token = take_byte(&mut rest).unwrap();
            let literal_bytes = take_length(&mut rest, token >> 4).unwrap();
            let Some((offset, behind)) = rest[literal_bytes..].split_first_chunk::<2>() else { break };
            rest = behind;
            let at = end + literal_bytes;
            end = at + MATCH_BYTES + take_length(&mut rest, token & LONG).unwrap();
            writer.keep_match(runs, at, end, usize::from(u16::from_le_bytes(*offset)));
        }
        writer.put_literals(new.len(), 0);
        writer.bytes
    }

    fn patched(base: &[u8], new: &[u8]) -> Option<Vec<u8>> {
        let old = unpack(base);
        let (made, runs) = edits::apply(&old, &edits::between(&old, new, |_| true)?).unwrap();
        let bytes = rewrite(base, &runs, &made).unwrap();
        assert_eq!(unpack(&bytes), new);
        assert_eq!(bytes, match_by_match(base, &runs, new));
        Some(bytes)
    }

    #[test]
    fn golden_bytes() {
        let base = b"\x2d\0\0\0\x8fabcdefgh\x08\0\x0d\x50vwxyz";
        assert_eq!(patched(base, &unpack(base)).unwrap(), base);
        assert_eq!(
            patched(base, b"abcdefghabcd12fghabcdefghabcdefghabcdefghvwxyz").unwrap(),
            b"\x2e\0\0\0\x80abcdefgh\x08\0\x2312\x09\0\x1fe\x08\0\0\x50vwxyz"
        );
    }

    #[test]
    fn a_match_whose_source_moves_out_of_reach_becomes_literals() {
        let text = |gap| [&b"0123456789"[..], &b" ".repeat(gap), b"0123456789 and the last words"].concat();
        patched(&lz4_flex::block::compress_prepend_size(&text(65_500)), &text(65_600)).unwrap();
    }

    proptest::proptest! {
        #[test]
        fn a_value_comes_back_after_any_edits(
            pieces in vec((vec(0..4_u8, 1..20), 1..40_usize), 1..12),
            saves in vec(vec((0..10_000_usize, 0..20_usize, vec(0..6_u8, 1..30)), 0..4), 1..8),
        ) {
            let mut plain: Vec<u8> = pieces.iter().flat_map(|(piece, count)| piece.repeat(*count)).collect();
            let mut stored = lz4_flex::block::compress_prepend_size(&plain);
            for changes in saves {
                for (at, removed, inserted) in changes {
                    let at = at % (plain.len() + 1);
                    plain = [&plain[..at], &inserted[..], &plain[plain.len().min(at + removed)..]].concat();
                }
                stored = patched(&stored, &plain).unwrap_or(stored);
            }
        }
    }
}
