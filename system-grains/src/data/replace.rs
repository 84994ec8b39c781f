//! Makes a grain's states and tables what an image says, in one commit or not at all (H4).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures::future::try_join_all;
use millet_core::{
    GrainId, limits,
    store::{Change, Commit, Part, RowChange, RowRange, Stored, TableHeader, Token, Version, remove_rows},
};

use crate::data::{
    difference::Changed,
    error::DataError,
    stores::{Held, Place, Store, Stores},
};

/// The old values of one table that are held in memory, to be shown.
const OLD_BYTES: usize = 4 * limits::COMMIT_BYTES;
/// The single rows that are read at a time.
const READS: usize = 32;

/// What a grain is to have. Places that it lacks stay as they are.
pub(crate) type Image = BTreeMap<Place, Wanted>;

/// What one place is to have.
pub(crate) enum Wanted {
    Nothing,
    State(Bytes),
    /// All rows.
    Table(BTreeMap<Bytes, Bytes>),
    /// Only these rows are set or removed.
    Rows(BTreeMap<Bytes, Option<Bytes>>),
}

/// The way from what is stored to an image.
#[derive(Default)]
pub(crate) struct Replacement {
    pub(crate) changes: Vec<Changed>,
    /// The places that differ from the image, and never go back.
    pub(crate) kept: Vec<Place>,
    steps: Vec<Step>,
}

/// One part of the commit.
struct Step {
    place: Place,
    store: Store,
    version: Version,
    is_void: bool,
    change: Change,
    rows: Vec<RowChange>,
}

impl Replacement {
    /// With a `token` it opens the states, so that the plan stays true. Without one it only looks. A place in `stays`
    /// is written only if the grain has nothing stored at all, as after an erasure.
    pub(crate) async fn plan(
        stores: &Stores,
        grain: &GrainId,
        token: Option<Token>,
        image: &Image,
        stays: &BTreeSet<Place>,
    ) -> Result<Self, DataError> {
        let reads = Vec::from_iter(image.keys().map(|place| Current::read(stores, grain, token, place)));
        let mut plan = Self::default();
        let places = try_join_all(reads).await?;
        let exists = places.iter().any(|current| current.stored.value.is_some() && !current.is_void());
        for (current, wanted) in places.into_iter().zip(image.values()) {
            let must_stay = exists && stays.contains(current.place);
            match current.changes(wanted, if must_stay { 0 } else { limits::COMMIT_ROWS }).await? {
                Some(changes) if changes.is_empty() => {}
                _ if must_stay => plan.kept.push(current.place.clone()),
                None => return Err(refusal(grain, format!("too many rows of {} differ", current.place))),
                Some(changes) => {
                    plan.steps.push(current.step(wanted, &changes));
                    plan.changes.extend(changes);
                }
            }
        }
        plan.commit(Held { grain, shard: None, token: Token::ABOVE_ALL })?;
        Ok(plan)
    }

    /// The plan must have been made with the token of `held`.
    pub(crate) async fn write(mut self, held: Held<'_>) -> Result<(), DataError> {
        // The rows of a void table count for nothing, but would under a new header.
        for step in self.steps.iter_mut().filter(|step| step.is_void) {
            step.version = remove_rows(&*step.store, held.write(&step.place.name, step.version)).await?.0;
        }
        let Some(first) = self.steps.first() else { return Ok(()) };
        Ok(first.store.commit(self.commit(held)?).await?)
    }

    fn commit(&self, held: Held<'_>) -> Result<Commit, DataError> {
        let is_apart =
            |step: &&Step| step.place.store != self.steps[0].place.store || !step.store.has_tables();
        if let Some(step) = self.steps.iter().find(is_apart) {
            return Err(refusal(
                held.grain,
                format!("{} is in another store, or one without commits", step.place),
            ));
        }
        let parts = self.steps.iter().map(|step| {
            Part::new(held.write(&step.place.name, step.version), step.change.clone())
                .with_rows(step.rows.clone())
        });
        Commit::new(parts.collect()).map_err(|_| refusal(held.grain, "too much of it differs".into()))
    }
}

fn refusal(grain: &GrainId, why: String) -> DataError {
    let (rows, mib) = (limits::COMMIT_ROWS, limits::COMMIT_BYTES >> 20);
    DataError::Invalid(format!(
        "{grain} cannot be replaced in one commit of {rows} rows and {mib} MiB: {why}; \
         `data import --overwrite` writes an export in several steps"
    ))
}

/// What one place has now.
struct Current<'a> {
    grain: &'a GrainId,
    place: &'a Place,
    store: &'a Store,
    stored: Stored,
}

impl<'a> Current<'a> {
    async fn read(
        stores: &'a Stores,
        grain: &'a GrainId,
        token: Option<Token>,
        place: &'a Place,
    ) -> Result<Self, DataError> {
        let store = stores.named(&place.store)?;
        let stored = match token {
            Some(token) => store.open(grain, &place.name, token).await?,
            None => store.look(grain, &place.name).await?,
        };
        Ok(Self { grain, place, store, stored })
    }

    fn header(&self) -> Option<TableHeader> {
        TableHeader::decode(self.stored.value.as_ref()?)
    }

    fn is_void(&self) -> bool {
        self.header() == Some(TableHeader::Void)
    }

    fn row_count(&self) -> u64 {
        if let Some(TableHeader::Rows(count)) = self.header() { count } else { 0 }
    }

    fn changed(&self, row: Option<Bytes>, old: Option<Bytes>, new: Option<Bytes>) -> Option<Changed> {
        (old != new).then(|| Changed { place: self.place.clone(), row, old, new })
    }

    /// In the order of the rows' keys. It gives up with `None` once it has found more than `limit` in a table.
    async fn changes(&self, wanted: &Wanted, limit: usize) -> Result<Option<Vec<Changed>>, DataError> {
        let (rows, new) = match wanted {
            Wanted::Nothing => (self.all_rows(BTreeMap::new(), limit).await?, None),
            Wanted::State(value) => (self.all_rows(BTreeMap::new(), limit).await?, Some(value.clone())),
            Wanted::Table(rows) => (self.all_rows(rows.clone(), limit).await?, None),
            Wanted::Rows(rows) => (self.some_rows(rows, limit).await?, None),
        };
        let state = self.changed(None, self.stored.value.clone().filter(|_| self.header().is_none()), new);
        Ok(rows.map(|rows| state.into_iter().chain(rows).collect()))
    }

    async fn all_rows(
        &self,
        mut wanted: BTreeMap<Bytes, Bytes>,
        limit: usize,
    ) -> Result<Option<Vec<Changed>>, DataError> {
        let (mut range, mut changes) = (RowRange::all(self.grain, &self.place.name), Vec::new());
        let mut has_more = self.row_count() > 0;
        while has_more {
            let page = self.store.rows(range.clone()).await?.rows;
            has_more = page.has_more;
            for (key, old) in page.items {
                range.skip_past(&key);
                let new = wanted.remove(&key);
                changes.extend(self.changed(Some(key), Some(old), new));
            }
            if is_too_much(&changes, limit) {
                return Ok(None);
            }
        }
        changes.extend(wanted.into_iter().filter_map(|(key, new)| self.changed(Some(key), None, Some(new))));
        changes.sort_by(|a, b| a.row.cmp(&b.row));
        Ok(Some(changes))
    }

    async fn some_rows(
        &self,
        wanted: &BTreeMap<Bytes, Option<Bytes>>,
        limit: usize,
    ) -> Result<Option<Vec<Changed>>, DataError> {
        let mut changes = Vec::new();
        for rows in Vec::from_iter(wanted).chunks(READS) {
            let reads = Vec::from_iter(rows.iter().map(|(key, new)| self.one_row(key, new)));
            changes.extend(try_join_all(reads).await?.into_iter().flatten());
            if is_too_much(&changes, limit) {
                return Ok(None);
            }
        }
        Ok(Some(changes))
    }

    async fn one_row(&self, key: &Bytes, new: &Option<Bytes>) -> Result<Option<Changed>, DataError> {
        let (start, end) = (key.clone(), Some([&key[..], &[0]].concat().into()));
        let range = RowRange { start, end, limit: 1, ..RowRange::all(self.grain, &self.place.name) };
        let old = if self.row_count() > 0 { self.store.rows(range).await?.rows.items.pop() } else { None };
        Ok(self.changed(Some(key.clone()), old.map(|(_, value)| value), new.clone()))
    }

    fn step(&self, wanted: &Wanted, changes: &[Changed]) -> Step {
        let change = match wanted {
            Wanted::Nothing => Change::Clear,
            Wanted::State(value) => Change::Save(value.clone()),
            Wanted::Table(_) | Wanted::Rows(_) => {
                let rows = changes.iter().filter(|changed| changed.row.is_some());
                let added: i64 =
                    rows.map(|row| i64::from(row.new.is_some()) - i64::from(row.old.is_some())).sum();
                Change::Save(TableHeader::Rows(self.row_count().saturating_add_signed(added)).encode())
            }
        };
        Step {
            place: self.place.clone(),
            store: self.store.clone(),
            version: self.stored.version,
            is_void: self.is_void(),
            change,
            rows: changes
                .iter()
                .filter_map(|changed| Some((changed.row.clone()?, changed.new.clone())))
                .collect(),
        }
    }
}

fn is_too_much(changes: &[Changed], limit: usize) -> bool {
    changes.len() > limit
        || changes.iter().flat_map(|changed| &changed.old).map(Bytes::len).sum::<usize>() > OLD_BYTES
}
