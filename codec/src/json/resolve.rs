//! Decides which strings of sent JSON stand for numbers, where serde buffers a value before it knows the type: in an
//! enum with `tag` or `untagged`, and in a flattened struct.
//!
//! Callers send large integers as strings. A buffered `u64` refuses `"9007199254740993"`, and a buffered `String`
//! refuses the number, so no single rule fits. This module searches by trial and error. The type's error borrows the
//! refused string, so its address identifies it (`mismatch`). The JSON is then read again with that string as a number.
//!
//! ```plain
//! Gift { id: u64, note: String }, a variant of a tagged enum
//! {"kind":"Gift","id":"9007199254740993","note":"42"}
//!
//! all as strings   refused: the string at `id`
//! `id` as number   accepted; `note` stays a string
//! ```
//!
//! Strings in similar places are converted together (`candidates`), so a long list does not take a read for each item.
//! A flattened `Option` hides its refusal, and becomes `None`. So a refused string that nothing has used is converted
//! too. When the numbers are known, `bytes` decides about base64.
//!
//! The sender chooses the input, so the number of reads is bounded (`budget`). Only a read that is no probe gives a
//! value.

pub(crate) mod bytes;
mod candidates;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use self::{
    bytes::Lists,
    candidates::{Candidate, Group},
};
use crate::json::{
    Error,
    mismatch::{self, Mismatch, Scalar},
};

/// The bytes that one search may read in all. The number of reads stays between `MIN_READS` and `MAX_READS`.
const READ_BYTES: usize = 2 << 20;
const MIN_READS: usize = 8;
const MAX_READS: usize = 128;
/// Deciding about one text takes as long as reading about so many bytes.
const CANDIDATE_BYTES: usize = 16;
/// A failed read is blamed on one of its last mismatches.
const BLAMED: usize = 64;
/// How often one text changes between text and number. It ends as a number, so that an error names the next fault.
const MAX_CHANGES: usize = 5;

/// What [`Guess::Spoiled`] puts in place of a text.
pub(crate) const SPOILED: &[u8] = b"\xff";

/// How `deserialize_any` reads a string that looks like a number.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Guess<'a> {
    Text,
    /// A number, wherever this module would write that number as this text.
    Number,
    /// A number if it has one of these addresses, which are sorted.
    Chosen(&'a [usize]),
    /// The same, but the text at this address becomes bytes that no reader of text takes.
    Spoiled(&'a [usize], usize),
    /// As `Chosen`, and some texts become lists.
    Listed(&'a Lists<'a>),
}

/// Reads the texts, and keeps the value unless the read is a probe.
type Attempt<'a> = &'a mut dyn FnMut(Guess<'_>) -> Result<(), Error>;

/// What a first read may have misread as strings.
#[derive(Clone, Copy)]
pub(crate) struct Doubts {
    pub numbers: bool,
    pub bytes: bool,
}

impl Guess<'_> {
    pub fn is_number(self, text: &str) -> bool {
        self == Self::Number || self.has_chosen(text)
    }

    /// Whether the value of this read is to be thrown away.
    #[inline]
    pub fn is_probe(self) -> bool {
        matches!(self, Self::Spoiled(..) | Self::Listed(Lists { is_probe: true, .. }))
    }

    #[inline]
    pub fn has_chosen(self, text: &str) -> bool {
        match self {
            Self::Chosen(all) | Self::Spoiled(all, _) | Self::Listed(&Lists { numbers: all, .. }) => {
                all.binary_search(&text.as_ptr().addr()).is_ok()
            }
            Self::Text | Self::Number => false,
        }
    }

    #[inline]
    pub fn has_spoiled(self, text: &str) -> bool {
        matches!(self, Self::Spoiled(_, address) if address == text.as_ptr().addr())
    }
}

/// Calls `attempt`, which reads `texts`, until it succeeds or nothing is left to try. `first` is the result of [`Guess::Text`].
/// `reads` counts the attempts, so that several searches in the same texts share one budget.
#[cold]
pub(crate) fn decide(
    texts: &[&str],
    first: Result<(), Error>,
    doubts: Doubts,
    reads: &mut usize,
    attempt: Attempt<'_>,
) -> Result<(), Error> {
    // A read that has failed has not seen all texts.
    let may_have_bytes = doubts.bytes || first.is_err();
    let numbers = match first {
        Ok(()) if !doubts.numbers => Vec::new(),
        Ok(()) => search(texts, Error::new("a text was refused"), reads, attempt).unwrap_or_default(),
        Err(error) => search(texts, error, reads, attempt)?,
    };
    if may_have_bytes { bytes::convert(texts, &numbers, budget(texts, 0), attempt) } else { Ok(()) }
}

/// How often these texts may be read.
fn budget(texts: &[&str], candidate_count: usize) -> usize {
    let bytes: usize = texts.iter().map(|text| text.len()).sum();
    (READ_BYTES / (bytes + CANDIDATE_BYTES * candidate_count)).clamp(MIN_READS, MAX_READS)
}

/// Returns the addresses of the texts that were found to be numbers.
fn search(
    texts: &[&str],
    mut error: Error,
    reads: &mut usize,
    attempt: Attempt<'_>,
) -> Result<Vec<usize>, Error> {
    let mut choices = Choices { candidates: candidates::of(texts), ..Choices::default() };
    if choices.candidates.is_empty() {
        return Err(error);
    }
    let budget = budget(texts, choices.candidates.len());
    let error = loop {
        if *reads >= budget {
            break Error::new(format!(
                "too many numbers are written as text beside text that looks like a number; send fewer at once ({error})"
            ));
        }
        *reads += 1;
        let (read, mut mismatches) = mismatch::during(|| attempt(Guess::Chosen(&choices.numbers())));
        let Err(refusal) = read else { return convert_unused(choices, mismatches, budget - *reads, attempt) };
        mismatches.truncate(BLAMED);
        if !choices.learn(&mismatches) {
            break refusal;
        }
        error = refusal;
    };
    // A type's own `Deserialize` may refuse a text without saying which.
    attempt(Guess::Number).map(|()| choices.numbers()).map_err(|_| error)
}

/// After a read that has succeeded with these mismatches. Ends with a read of the best choices.
fn convert_unused(
    mut choices: Choices,
    mut mismatches: VecDeque<Mismatch>,
    mut reads: usize,
    attempt: Attempt<'_>,
) -> Result<Vec<usize>, Error> {
    let scalars = |all: &VecDeque<_>| all.iter().filter(|it| matches!(it, Mismatch::Scalar(_))).count();
    let (mut used, mut has_read) = (BTreeSet::new(), false);
    while reads >= 2 {
        let mut refused = mismatches.iter().filter_map(|mismatch| choices.undecided(*mismatch));
        let Some((address, group)) = refused.find(|(_, group)| !used.contains(group)) else { break };
        (has_read, reads) = (true, reads - 1);
        let mut next = choices.clone();
        let (spoiled, refusals) = mismatch::during(|| attempt(Guess::Spoiled(&choices.numbers(), address)));
        let mut is_changed =
            spoiled.is_ok() && !refusals.contains(&Mismatch::BytesForText) && next.convert(address);
        used.insert(group);
        while is_changed && reads > 0 {
            reads -= 1;
            let (read, left) = mismatch::during(|| attempt(Guess::Chosen(&next.numbers())));
            if read.is_ok() && scalars(&left) <= scalars(&mismatches) {
                (choices, mismatches) = (next, left);
                used.remove(&group);
                break;
            }
            // The text may have taken real texts of its group along.
            is_changed = left
                .iter()
                .take(BLAMED)
                .any(|it| matches!(*it, Mismatch::Scalar(value) if next.split_group(value)));
        }
    }
    let numbers = choices.numbers();
    if has_read {
        attempt(Guess::Chosen(&numbers))?;
    }
    Ok(numbers)
}

/// What the failed reads have shown.
#[derive(Clone, Default)]
struct Choices {
    /// In the order of their addresses.
    candidates: Vec<Candidate>,
    /// By address: true if it was last refused as text, and false if as a number.
    known: BTreeMap<usize, bool>,
    /// The candidate of each change of `known`, oldest first.
    changes: Vec<usize>,
    /// How many of a group were refused as text. `None`: the group also has real text.
    refused: BTreeMap<Group, Option<usize>>,
}

impl Choices {
    /// The addresses of the texts to read as numbers.
    fn numbers(&self) -> Vec<usize> {
        let is_number = |it: &&Candidate| {
            self.known.get(&it.address).copied().unwrap_or_else(|| self.converted_groups(it).next().is_some())
        };
        self.candidates.iter().filter(is_number).map(|it| it.address).collect()
    }

    /// The address and the narrowest group of a refused text that was never converted.
    fn undecided(&self, mismatch: Mismatch) -> Option<(usize, Group)> {
        let Mismatch::Text { address } = mismatch else { return None };
        let at = self.candidates.binary_search_by_key(&address, |it| it.address).ok()?;
        (!self.known.contains_key(&address)).then_some((address, self.candidates[at].groups().next()?))
    }

    fn converted_groups(&self, of: &Candidate) -> impl Iterator<Item = Group> {
        of.groups().filter(|group| self.refused.get(group).copied().flatten() >= Some(group.quorum))
    }

    /// Changes one choice, for the newest mismatch that allows it. False if there is none.
    fn learn(&mut self, mismatches: &VecDeque<Mismatch>) -> bool {
        let is_changed = mismatches.iter().any(|mismatch| match *mismatch {
            Mismatch::Text { address } => self.convert(address),
            Mismatch::Scalar(value) => self.split_group(value),
            Mismatch::CharForByte | Mismatch::BytesForText | Mismatch::List { .. } => false,
        });
        is_changed || self.reverse(mismatches)
    }

    fn convert(&mut self, address: usize) -> bool {
        let found = self.candidates.binary_search_by_key(&address, |it| it.address);
        let Some(at) = found.ok().filter(|_| !self.known.contains_key(&address)) else { return false };
        self.known.insert(address, true);
        self.changes.push(at);
        for group in self.candidates[at].groups() {
            if let Some(count) = self.refused.entry(group).or_insert(Some(0)) {
                *count += 1;
            }
        }
        true
    }

    /// A number has no address. Of the groups that have produced this value, the widest is the likeliest to be wrong.
    fn split_group(&mut self, value: Scalar) -> bool {
        let guessed =
            self.candidates.iter().filter(|it| it.value == value && !self.known.contains_key(&it.address));
        let widest = guessed.flat_map(|it| self.converted_groups(it)).max_by_key(|group| group.quorum);
        widest.map(|group| self.refused.insert(group, None)).is_some()
    }

    /// Reverses a choice: one variant of an untagged enum may have refused the text that another wants. Of equal
    /// numbers the newest is blamed. That can be the wrong one, so a text may change again.
    fn reverse(&mut self, mismatches: &VecDeque<Mismatch>) -> bool {
        let count = |at: usize| self.changes.iter().filter(|changed| **changed == at).count();
        let blamed = |mismatch: &Mismatch| {
            self.changes.iter().copied().rfind(|at| {
                let it = &self.candidates[*at];
                let is_refused = match *mismatch {
                    Mismatch::Text { address } => it.address == address && !self.known[&address],
                    Mismatch::Scalar(value) => it.value == value && self.known[&it.address],
                    Mismatch::CharForByte | Mismatch::BytesForText | Mismatch::List { .. } => false,
                };
                is_refused && count(*at) < MAX_CHANGES
            })
        };
        let mut suspects = mismatches.iter().filter_map(blamed).peekable();
        // A list's earlier items have left mismatches too, so only the newest texts take turns.
        let texts = std::iter::from_fn(|| suspects.next_if(|at| !self.known[&self.candidates[*at].address]));
        let Some(at) = texts.min_by_key(|at| count(*at)).or_else(|| suspects.next()) else { return false };
        self.known.entry(self.candidates[at].address).and_modify(|is_number| *is_number ^= true);
        self.changes.push(at);
        true
    }
}
