//! The free space of a file: best fit, and neighbours merge. No I/O; `values` uses it.

use std::collections::{BTreeMap, BTreeSet};

/// The gaps of a file. There is at most one for each extent in use.
#[derive(Default, PartialEq, Debug)]
pub(super) struct Extents {
    /// The length of the gap at each offset.
    gaps: BTreeMap<u64, u64>,
    /// The same gaps as length and offset.
    by_length: BTreeSet<(u64, u64)>,
    /// Everything from here on is free.
    pub(super) end: u64,
}

impl Extents {
    /// The space around these extents, given as offset and length.
    pub(super) fn around(mut used: Vec<(u64, u64)>) -> Self {
        used.sort_unstable();
        let mut extents = Self::default();
        for (offset, len) in used {
            extents.add(extents.end, offset.saturating_sub(extents.end));
            extents.end = offset + len;
        }
        extents
    }

    /// Reserves `len` bytes and returns their offset.
    pub(super) fn take(&mut self, len: u64) -> u64 {
        let Some(&(gap, offset)) = self.by_length.range((len, 0)..).next() else {
            self.end += len;
            return self.end - len;
        };
        self.remove(offset);
        self.add(offset + len, gap - len);
        offset
    }

    /// Frees an extent that is in use.
    pub(super) fn free(&mut self, mut offset: u64, mut len: u64) {
        len += self.remove(offset + len);
        if let Some((&before, &gap)) = self.gaps.range(..offset).next_back()
            && before + gap == offset
        {
            len += self.remove(before);
            offset = before;
        }
        if offset + len == self.end {
            self.end = offset;
        } else {
            self.add(offset, len);
        }
    }

    fn add(&mut self, offset: u64, len: u64) {
        if len > 0 {
            self.gaps.insert(offset, len);
            self.by_length.insert((len, offset));
        }
    }

    /// Removes the gap at `offset` and returns its length, or 0 if there is none.
    fn remove(&mut self, offset: u64) -> u64 {
        let len = self.gaps.remove(&offset).unwrap_or(0);
        self.by_length.remove(&(len, offset));
        len
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn extents_never_overlap_and_all_other_space_is_free(steps: Vec<(u8, bool)>) {
            let (mut extents, mut used) = (Extents::default(), Vec::new());
            for (n, frees) in steps {
                if frees && used.len() > 5 {
                    let (offset, len) = used.remove(usize::from(n) % used.len());
                    extents.free(offset, len);
                } else {
                    let len = u64::from(n % 8) + 1;
                    used.push((extents.take(len), len));
                }
                used.sort_unstable();
                assert!(used.is_sorted_by(|a, b| a.0 + a.1 <= b.0));
                assert_eq!(extents, Extents::around(used.clone()));
            }
        }
    }
}
