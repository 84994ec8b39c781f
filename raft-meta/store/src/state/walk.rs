//! Walks over a range of the engine's keys. An engine's scan knows no end, so a walk begins with one row and asks for
//! more each time: what it reads in vain is in proportion to what it has returned.

use std::{cell::Cell, io, iter, ops::Range, vec};

use bytes::Bytes;

use super::keys::under;
use crate::engine::{Engine, successor};

/// The most rows that one scan reads.
const STEP_ROWS: usize = 256;
/// A scan ends after so many bytes for each row that it asks for, because long values may follow the range.
const STEP_BYTES_PER_ROW: usize = 512;
/// What a row costs beside its bytes.
const ROW_BYTES: usize = 256;

/// Scans an engine, and counts the work.
pub(super) struct Scanner<'a> {
    engine: &'a dyn Engine,
    spent_bytes: Cell<usize>,
}

impl<'a> Scanner<'a> {
    pub fn new(engine: &'a dyn Engine) -> Self {
        Self { engine, spent_bytes: Cell::new(0) }
    }

    /// The work so far.
    pub fn spent_bytes(&self) -> usize {
        self.spent_bytes.get()
    }

    pub fn spend(&self, bytes: usize) {
        self.spent_bytes.set(self.spent_bytes() + bytes);
    }

    /// The rows of a range, the lowest key first.
    pub fn walk(&self, rest: Range<Bytes>) -> Walk<'_> {
        Walk {
            scanner: self,
            rest,
            is_reverse: false,
            step_rows: 1,
            left_rows: usize::MAX,
            read: Vec::new().into_iter(),
        }
    }

    /// The rows of a range, the highest key first.
    pub fn walk_back(&self, range: Range<Bytes>) -> Walk<'_> {
        Walk { is_reverse: true, ..self.walk(range) }
    }

    pub fn first(&self, range: Range<Bytes>) -> io::Result<Option<(Bytes, Bytes)>> {
        self.walk(range).next().transpose()
    }

    /// One item for each group of keys under `prefix`, beginning after the group `after`. `parse` takes a group's first
    /// key, and returns the group's prefix and the item. The group's other keys are not read.
    pub fn groups<T>(
        &self,
        prefix: &[u8],
        mut after: Option<Bytes>,
        parse: impl Fn(&[u8]) -> io::Result<(Bytes, T)>,
    ) -> impl Iterator<Item = io::Result<T>> {
        let Range { start, end } = under(prefix);
        iter::from_fn(move || {
            let from = after.as_ref().map_or_else(|| start.clone(), |group| under(group).end);
            let first = self.first(from..end.clone()).transpose()?;
            Some(first.and_then(|(key, _)| parse(&key)).map(|(group, item)| {
                after = Some(group);
                item
            }))
        })
    }
}

/// Keys and values. Its caller stops at the first error.
pub(super) struct Walk<'a> {
    scanner: &'a Scanner<'a>,
    /// The keys that are not scanned yet.
    rest: Range<Bytes>,
    is_reverse: bool,
    step_rows: usize,
    left_rows: usize,
    read: vec::IntoIter<(Bytes, Bytes)>,
}

impl Walk<'_> {
    /// For a range that has no more rows than this. Behind an inbox lie the removed messages of others, which a scan
    /// would have to pass.
    pub fn at_most(self, row_count: u64) -> Self {
        Self { left_rows: usize::try_from(row_count).unwrap_or(usize::MAX), ..self }
    }

    fn step(&mut self) -> io::Result<()> {
        let (engine, bytes) = (self.scanner.engine, self.step_rows * STEP_BYTES_PER_ROW);
        let mut rows = match self.is_reverse {
            true => engine.scan_back(&self.rest.end, self.step_rows, bytes)?,
            false => engine.scan(&self.rest.start, self.step_rows, bytes)?,
        };
        self.scanner.spend(rows.iter().map(|(key, value)| ROW_BYTES + key.len() + value.len()).sum());
        let last = rows.last().map(|(key, _)| key.clone());
        rows.retain(|(key, _)| self.rest.contains(key));
        match last {
            Some(last) if self.is_reverse => self.rest.end = last,
            Some(last) => self.rest.start = successor(&last),
            None => self.rest = Range::default(),
        }
        self.left_rows = self.left_rows.saturating_sub(rows.len());
        self.step_rows = STEP_ROWS.min(2 * self.step_rows).min(self.left_rows);
        self.read = rows.into_iter();
        Ok(())
    }
}

impl Iterator for Walk<'_> {
    type Item = io::Result<(Bytes, Bytes)>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.read.len() == 0
            && self.left_rows > 0
            && !self.rest.is_empty()
            && let Err(e) = self.step()
        {
            return Some(Err(e));
        }
        self.read.next().map(Ok)
    }
}
