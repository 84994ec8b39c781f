//! Reads tasks from the store, for operators and erasures. It activates no grain, and what it reads is of no single instant.

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use millet_core::{
    GrainId, GrainType, Key as GrainKey,
    store::{KeyPart, Page, RowRange, Scan, StateStore, StoreError, Stored, TableHeader},
};
use millet_runtime::RowKey as _;

use super::{
    names::{TaskId, WhichTask},
    rows::{Head, Key, Order, Part, Row, TABLE, TaskState, Value},
    status::{TaskStatus, statuses_of},
};

/// The grains that one page of a list looks at, and those whose rows are in memory at a time.
const GRAINS: usize = 128;
const READS: usize = 32;
/// A page ends with the grain that brings it to so many tasks.
const TASKS: usize = 100;

/// Why tasks were not read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// Asking again may help.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A row has an unknown form.
    #[error("this build cannot read the table {TABLE} of {0}; ask a node of the newest build")]
    Unreadable(GrainId),
}

/// Where a list goes on: with this task of this grain, or after the grain.
pub type Position = (GrainKey, Option<TaskId>);

/// One page of a list. It may be empty although more follow.
#[derive(Default)]
pub struct Listed {
    /// Without progress, result and steps.
    pub tasks: Vec<(GrainId, TaskStatus)>,
    /// The grains with a row that was left out.
    pub unreadable: Vec<GrainId>,
    /// `None` at the end.
    pub next: Option<Position>,
}

/// Lists the tasks of a type, or of the grain `only`, that are in one of the `states`.
///
/// Cancel safety: only reads.
pub async fn list(
    store: &dyn StateStore,
    (ty, only): (&GrainType, Option<GrainKey>),
    states: &[TaskState],
    from: Option<Position>,
) -> Result<Listed, StoreError> {
    use std::ops::Bound::{Excluded, Included, Unbounded};
    let Page { items: tables, has_more } = match only {
        Some(key) => {
            let stored = store.look(&GrainId::new(ty.clone(), key.clone()), TABLE).await?;
            Page { items: vec![(key, stored)], has_more: false }
        }
        None => {
            let bound = |(key, id): Position| if id.is_some() { Included(key) } else { Excluded(key) };
            let scan =
                Scan { from: from.clone().map_or(Unbounded, bound), limit: GRAINS, ..Scan::all(ty, TABLE) };
            let Page { items, has_more } = store.scan(scan).await?;
            Page { items: items.into_iter().map(|it| (it.key, it.stored)).collect(), has_more }
        }
    };
    let count = tables.len();
    let reads = tables.into_iter().map(|(key, stored)| {
        let first = from.as_ref().filter(|(at, _)| *at == key).and_then(|(_, id)| *id).unwrap_or(TaskId(0));
        let grain = GrainId::new(ty.clone(), key);
        async move {
            let heads = range(&grain, Part::Head.of(first)..Part::Arguments.of(TaskId(0)));
            let page = if has_rows(&stored) { store.rows(heads).await?.rows } else { Page::default() };
            Ok::<_, StoreError>((grain, page))
        }
    });
    let mut pages = stream::iter(Vec::from_iter(reads)).buffered(READS).enumerate().boxed();
    let mut listed = Listed::default();
    while let Some((at, read)) = pages.next().await {
        let (grain, page) = read?;
        let rest = listed.add(&grain, &page, states);
        listed.next = (rest.is_some() || has_more || at + 1 < count).then_some((grain.key, rest));
        if rest.is_some() || listed.tasks.len() >= TASKS {
            break;
        }
    }
    Ok(listed)
}

impl Listed {
    /// Adds a page of heads. Returns the id at which the grain has more.
    fn add(&mut self, grain: &GrainId, page: &Page<(Bytes, Bytes)>, states: &[TaskState]) -> Option<TaskId> {
        let rows = Vec::from_iter(page.items.iter().filter_map(decode));
        self.unreadable.extend((rows.len() < page.items.len()).then(|| grain.clone()));
        let tasks = statuses_of(rows.iter().map(|(key, row)| (key, row))).into_iter();
        let wanted = tasks.filter(|task| states.contains(&task.state));
        self.tasks.extend(wanted.map(|task| (grain.clone(), TaskStatus { result_json: None, ..task })));
        let (_, last, _) = Key::from_stored(&page.items.last().filter(|_| page.has_more)?.0)?;
        last.checked_add(1).map(TaskId)
    }
}

/// A task as the store has it.
pub struct FoundTask {
    /// Its start.
    pub id: TaskId,
    grain: GrainId,
    head: Box<Head>,
}

impl FoundTask {
    /// `None` if the grain has no such task.
    ///
    /// Cancel safety: only reads.
    pub async fn find(
        store: &dyn StateStore,
        grain: &GrainId,
        which: WhichTask<'_>,
    ) -> Result<Option<Self>, ReadError> {
        if !has_rows(&store.look(grain, TABLE).await?) {
            return Ok(None);
        }
        let keys = match which {
            WhichTask::Name(_) => Part::Head.of(TaskId(0))..Part::Arguments.of(TaskId(0)),
            WhichTask::Id(id) => Part::Head.all(id),
        };
        Ok(rows(store, grain, keys).await?.into_iter().rev().find_map(|((_, id, _), Row(value))| {
            let Value::Head(head) = value else { return None };
            let is_other = matches!(which, WhichTask::Name(name) if name != head.name);
            (!is_other).then(|| Self { id: TaskId(id), grain: grain.clone(), head })
        }))
    }

    /// Without progress and steps.
    pub fn summary(&self) -> TaskStatus {
        TaskStatus::of(self.id, &self.head, None)
    }

    /// Reads its progress and steps too.
    ///
    /// Cancel safety: only reads.
    pub async fn status(self, store: &dyn StateStore) -> Result<TaskStatus, ReadError> {
        let mut all = vec![(Part::Head.of(self.id), Row(Value::Head(self.head)))];
        for part in [Part::Step, Part::Undo, Part::Progress] {
            all.extend(rows(store, &self.grain, part.all(self.id)).await?);
        }
        Ok(statuses_of(all.iter().map(|(key, row)| (key, row))).pop().expect("the first row is a head"))
    }

    /// Why its grain would refuse this order.
    ///
    /// # Errors
    /// That reason.
    pub fn check(&self, order: &Order, now_ms: u64) -> Result<(), String> {
        self.head.check(order, now_ms)
    }
}

/// The oldest task of a grain that has not ended.
pub(crate) struct Unfinished {
    pub(crate) id: TaskId,
    pub(crate) name: String,
}

impl Unfinished {
    /// With `only_owing`, it looks only for a task that would lose a compensation if it were removed.
    pub(crate) async fn find(
        store: &dyn StateStore,
        grain: &GrainId,
        only_owing: bool,
    ) -> Result<Option<Self>, ReadError> {
        if !has_rows(&store.look(grain, TABLE).await?) {
            return Ok(None);
        }
        let heads = rows(store, grain, Part::Head.of(TaskId(0))..Part::Arguments.of(TaskId(0))).await?;
        for ((_, id, _), Row(value)) in heads {
            let (id, Value::Head(head)) = (TaskId(id), value) else { continue };
            let is_found = if only_owing && head.has_begun && head.needs_runs() {
                let steps = rows(store, grain, Part::Step.all(id)).await?;
                steps.iter().any(|(_, Row(value))| matches!(value, Value::Step(step) if head.owes(step)))
            } else {
                !only_owing && !head.state.has_ended()
            };
            if is_found {
                return Ok(Some(Self { id, name: head.name }));
            }
        }
        Ok(None)
    }
}

/// All rows between these keys. The bounds of a grain's tasks are theirs too.
async fn rows(
    store: &dyn StateStore,
    grain: &GrainId,
    keys: std::ops::Range<Key>,
) -> Result<Vec<(Key, Row)>, ReadError> {
    let (mut range, mut rows) = (range(grain, keys), Vec::new());
    loop {
        let page = store.rows(range.clone()).await?.rows;
        for stored in &page.items {
            rows.push(decode(stored).ok_or_else(|| ReadError::Unreadable(grain.clone()))?);
        }
        let Some((last, _)) = page.items.last().filter(|_| page.has_more) else { return Ok(rows) };
        range.skip_past(last);
    }
}

fn range(grain: &GrainId, keys: std::ops::Range<Key>) -> RowRange {
    let [start, end] = [keys.start, keys.end].map(|key| {
        let mut parts = Vec::new();
        key.write(&mut parts);
        KeyPart::encode(&parts)
    });
    RowRange { start, end: Some(end), ..RowRange::all(grain, TABLE) }
}

/// The rows of a cleared table stay in the store until they are purged.
fn has_rows(stored: &Stored) -> bool {
    matches!(stored.value.as_deref().and_then(TableHeader::decode), Some(TableHeader::Rows(1..)))
}

fn decode((key, value): &(Bytes, Bytes)) -> Option<(Key, Row)> {
    Some((Key::from_stored(key)?, millet_codec::json::load(value).ok()?.value))
}
