//! Makes a patch. Members of objects are paired by key, items of lists by `align`.

use std::cmp::Ordering;

use crate::patch::{
    align,
    error::Error,
    wire::{Kind, Reader, put_head_at},
};

/// Writes an edit of `old`, or `new` itself if that is no longer.
pub(crate) fn change(old: &[u8], new: &[u8], out: &mut Vec<u8>) -> Result<(), Error> {
    let ((kind, old_entries), (new_kind, new_entries)) = (Reader::open(old)?, Reader::open(new)?);
    if kind == new_kind && kind.has_entries() {
        let start = out.len();
        let mut edit = Edit::new(out);
        match kind == Kind::Object {
            true => edit.object(old_entries, new_entries)?,
            false => edit.list(&items(old_entries)?, &items(new_entries)?)?,
        }
        edit.finish(start);
        if out.len() - start < new.len() {
            return Ok(());
        }
        out.truncate(start);
    }
    out.extend(new);
    Ok(())
}

fn items(mut list: Reader<'_>) -> Result<Vec<&[u8]>, Error> {
    std::iter::from_fn(|| (!list.is_empty()).then(|| list.value())).collect()
}

/// Writes the steps for one list or object.
pub(crate) struct Edit<'a> {
    out: &'a mut Vec<u8>,
    step_count: usize,
    run: Option<Run>,
}

/// A step that keeps, removes or inserts, and can still take more entries.
struct Run {
    kind: Kind,
    start: usize,
    count: usize,
}

impl<'a> Edit<'a> {
    pub(crate) fn new(out: &'a mut Vec<u8>) -> Self {
        Self { out, step_count: 0, run: None }
    }

    fn object(&mut self, mut old: Reader<'_>, mut new: Reader<'_>) -> Result<(), Error> {
        let mut next = new.member()?;
        while let Some(before) = old.member()? {
            loop {
                match next.map(|after| (after.key.cmp(before.key), after)) {
                    Some((Ordering::Less, after)) => self.insert(after.whole),
                    Some((Ordering::Equal, after)) => {
                        next = new.member()?;
                        break self.pair(before.value, after.value)?;
                    }
                    Some((Ordering::Greater, _)) | None => break self.add(Kind::Remove),
                }
                next = new.member()?;
            }
        }
        while let Some(after) = next {
            self.insert(after.whole);
            next = new.member()?;
        }
        Ok(())
    }

    fn list(&mut self, old: &[&[u8]], new: &[&[u8]]) -> Result<(), Error> {
        let mut next = (0, 0);
        for (from, to) in align::pairs(old, new) {
            self.splice(from - next.0, &new[next.1..to]);
            self.pair(old[from], new[to])?;
            next = (from + 1, to + 1);
        }
        self.splice(old.len() - next.0, &new[next.1..]);
        Ok(())
    }

    fn splice(&mut self, removed_count: usize, inserted: &[&[u8]]) {
        (0..removed_count).for_each(|_| self.add(Kind::Remove));
        inserted.iter().for_each(|item| self.insert(item));
    }

    fn pair(&mut self, old: &[u8], new: &[u8]) -> Result<(), Error> {
        if old == new {
            self.add(Kind::Keep);
            return Ok(());
        }
        self.end_run();
        self.step_count += 1;
        change(old, new, self.out)
    }

    /// As `pair`, with what [`change`] has written before. It is empty for equal values.
    pub(crate) fn known_change(&mut self, change: &[u8]) {
        if change.is_empty() {
            return self.add(Kind::Keep);
        }
        self.end_run();
        self.step_count += 1;
        self.out.extend(change);
    }

    pub(crate) fn insert(&mut self, entry: &[u8]) {
        self.add(Kind::Insert);
        self.out.extend(entry);
    }

    /// Adds one entry to a run of this kind.
    pub(crate) fn add(&mut self, kind: Kind) {
        if self.run.as_ref().is_some_and(|run| run.kind != kind) {
            self.end_run();
        }
        self.run.get_or_insert(Run { kind, start: self.out.len(), count: 0 }).count += 1;
    }

    fn end_run(&mut self) {
        if let Some(run) = self.run.take() {
            put_head_at(self.out, run.start, run.kind, run.count);
            self.step_count += 1;
        }
    }

    pub(crate) fn finish(mut self, start: usize) {
        // A reader keeps what follows the last step.
        self.run.take_if(|run| run.kind == Kind::Keep);
        self.end_run();
        put_head_at(self.out, start, Kind::Edit, self.step_count);
    }
}
