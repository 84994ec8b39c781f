//! Compares a piece with what is stored, and writes it. A table that takes several pieces is void until the last one.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::future::join_all;
use millet_core::{
    GrainId, limits,
    store::{Change, Commit, Part, RowRange, StoreError, Stored, TableHeader, Token, remove_rows},
};

use super::{
    batch::LINES,
    piece::{Content, Entry, ImportOptions, Outcome, Piece, Rows, Verdict},
};
use crate::data::{
    error::DataError,
    stores::{Held, Place, Store, Stores},
    system,
};

/// The old rows whose removal fits into the commit of any piece. Larger tables are emptied before it.
const REMOVALS: usize = (limits::COMMIT_BYTES - limits::MESSAGE_BYTES) / limits::ROW_KEY_BYTES / 2;
const _: () = assert!(LINES + REMOVALS <= limits::COMMIT_ROWS);

/// The entries of a piece that are to be written.
pub(crate) struct Plan<'a> {
    pub(crate) outcome: Outcome,
    steps: Vec<Step<'a>>,
}

struct Step<'a> {
    entry: &'a Entry,
    store: &'a Store,
    stored: Stored,
}

impl<'a> Plan<'a> {
    /// With a `token` it opens the states, so that the plan stays true. Without one it only looks.
    pub(crate) async fn new(
        stores: &'a Stores,
        grain: &GrainId,
        token: Option<Token>,
        piece: &'a Piece,
        options: ImportOptions,
    ) -> Result<Self, DataError> {
        let reads: Vec<_> =
            piece.entries.iter().map(|entry| Step::read(stores, grain, token, entry)).collect();
        let mut plan =
            Self { outcome: Outcome { filling: None, ..piece.earlier.clone() }, steps: Vec::new() };
        for step in join_all(reads).await {
            let step = step?;
            let overwrite = options.overwrite && (options.rewind || !step.may_lower_counters(grain).await?);
            let verdict = step.judge(grain, &piece.earlier, ImportOptions { overwrite, ..options }).await?;
            if verdict == Verdict::Kept && overwrite != options.overwrite {
                plan.outcome.has_kept_counters = true;
                continue;
            }
            plan.outcome.verdict = plan.outcome.verdict.max(verdict);
            if verdict == Verdict::Written {
                plan.outcome.filling = step.is_unfinished().then_some(step.stored.version);
                plan.steps.push(step);
            }
        }
        if plan.outcome.verdict == Verdict::Kept {
            plan.steps.clear();
        }
        Ok(plan)
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.steps.iter().map(|step| step.entry)
    }

    /// The places where it replaces a stored value.
    pub(crate) fn overwritten(&self) -> impl Iterator<Item = &Place> {
        self.steps.iter().filter(|step| step.has_value()).map(|step| &step.entry.place)
    }

    /// Writes one commit to each store that has commits.
    pub(crate) async fn write(mut self, held: Held<'_>) -> Result<Outcome, DataError> {
        let (mut commits, mut removals_left) = (BTreeMap::new(), REMOVALS);
        for step in &self.steps {
            if let (Content::State(value), false) = (&step.entry.content, step.store.has_tables()) {
                step.store
                    .save(
                        held.write(&step.entry.place.name, step.stored.version),
                        step.value(held.grain, value),
                    )
                    .await?;
                continue;
            }
            let part = step.part(held, &mut removals_left).await?;
            self.outcome.filling = step.is_unfinished().then(|| part.write().version.next());
            commits.entry(&step.entry.place.store).or_insert((step.store, Vec::new())).1.push(part);
        }
        for (_, (store, parts)) in commits {
            store.commit(Commit::new(parts)?).await?;
        }
        Ok(self.outcome)
    }
}

impl<'a> Step<'a> {
    async fn read(
        stores: &'a Stores,
        grain: &GrainId,
        token: Option<Token>,
        entry: &'a Entry,
    ) -> Result<Self, DataError> {
        let store = stores.named(&entry.place.store).map_err(|why| DataError::in_line(entry.line, why))?;
        if matches!(entry.content, Content::Table(_)) && !store.has_tables() {
            return Err(DataError::in_line(entry.line, "its store has no tables; name another one"));
        }
        let stored = match token {
            Some(token) => store.open(grain, &entry.place.name, token).await?,
            None => store.look(grain, &entry.place.name).await?,
        };
        Ok(Self { entry, store, stored })
    }

    /// What to store for a state's value in the file.
    fn value(&self, grain: &GrainId, value: &Bytes) -> Bytes {
        system::imported(&grain.ty, &self.entry.place, value, self.stored.value.as_ref())
    }

    fn header(&self) -> Option<TableHeader> {
        TableHeader::decode(self.stored.value.as_ref()?)
    }

    fn has_value(&self) -> bool {
        self.stored.value.is_some() && self.header() != Some(TableHeader::Void)
    }

    /// A sequence that went down would give ids twice (H4). A table that is too large to compare at once may go down.
    async fn may_lower_counters(&self, grain: &GrainId) -> Result<bool, StoreError> {
        if grain.ty.as_str() != system::COUNTERS || !self.has_value() {
            return Ok(false);
        }
        let Content::Table(Rows { earlier_count: 0, is_last: true, items, .. }) = &self.entry.content else {
            return Ok(true);
        };
        let stored = self.store.rows(RowRange::all(grain, &self.entry.place.name)).await?.rows;
        // A counter at 0 has no row.
        let number = |json: &Bytes| serde_json::from_slice::<i128>(json).unwrap_or(0);
        let mut rises = BTreeMap::from_iter(items.iter().map(|(_, key, value)| (key, number(value))));
        for (key, value) in &stored.items {
            let rise = rises.entry(key).or_default();
            *rise = rise.saturating_sub(number(value));
        }
        Ok(stored.has_more || rises.values().any(|rise| *rise < 0))
    }

    fn is_continued(&self) -> bool {
        matches!(self.entry.content, Content::Table(Rows { earlier_count: 1.., .. }))
    }

    fn is_unfinished(&self) -> bool {
        matches!(self.entry.content, Content::Table(Rows { is_last: false, .. }))
    }

    async fn judge(
        &self,
        grain: &GrainId,
        earlier: &Outcome,
        options: ImportOptions,
    ) -> Result<Verdict, DataError> {
        let is_void = self.header() == Some(TableHeader::Void);
        if let Some(version) = earlier.filling.filter(|_| self.is_continued()) {
            if options.dry_run || (is_void && self.stored.version == version) {
                return Ok(Verdict::Written);
            }
            return Err(DataError::Interrupted(format!(
                "{grain} has changed its table {} during the import; keep calls away from it, and import with --overwrite",
                self.entry.place
            )));
        }
        let may_write = !self.is_continued() && (!self.has_value() || options.overwrite);
        let is_same = match &self.entry.content {
            Content::State(value) => self.stored.value == Some(self.value(grain, value)),
            // A later piece may differ, when it is too late to begin.
            Content::Table(rows) if may_write && !rows.is_last => false,
            Content::Table(rows) => self.has_rows(grain, rows).await?,
        };
        Ok(match (is_same, may_write) {
            (true, _) => Verdict::Unchanged,
            (false, true) => Verdict::Written,
            (false, false) => Verdict::Kept,
        })
    }

    async fn has_rows(&self, grain: &GrainId, rows: &Rows) -> Result<bool, StoreError> {
        let Some(TableHeader::Rows(count)) = self.header() else { return Ok(false) };
        let mut wanted = &rows.items[..];
        while let Some((_, first, _)) = wanted.first() {
            let all = RowRange::all(grain, &self.entry.place.name);
            let found = self
                .store
                .rows(RowRange { start: first.clone(), limit: wanted.len(), ..all })
                .await?
                .rows
                .items;
            let is_same =
                found.iter().zip(wanted).all(|(row, (_, key, value))| row.0 == key && row.1 == value);
            if found.is_empty() || !is_same {
                return Ok(false);
            }
            wanted = wanted.get(found.len()..).unwrap_or_default();
        }
        Ok(!rows.is_last || count == rows.count())
    }

    /// Its part of the commit. Old rows are removed by that part, or now if they are too many.
    async fn part(&self, held: Held<'_>, removals_left: &mut usize) -> Result<Part, StoreError> {
        let (mut write, mut changes) =
            (held.write(&self.entry.place.name, self.stored.version), BTreeMap::new());
        if self.header().is_some() && !self.is_continued() {
            let old = self.store.rows(RowRange::all(write.grain, write.slot)).await?.rows;
            if old.has_more || old.items.len() > *removals_left {
                write.version = remove_rows(&**self.store, write).await?.0;
            } else {
                *removals_left -= old.items.len();
                changes.extend(old.items.into_iter().map(|(key, _)| (key, None)));
            }
        }
        let value = match &self.entry.content {
            Content::State(value) => self.value(held.grain, value),
            Content::Table(rows) => {
                changes.extend(rows.items.iter().map(|(_, key, value)| (key.clone(), Some(value.clone()))));
                if rows.is_last { TableHeader::Rows(rows.count()) } else { TableHeader::Void }.encode()
            }
        };
        Ok(Part::new(write, Change::Save(value)).with_rows(changes.into_iter().collect()))
    }
}
