//! Indexes in PostgreSQL: encodes their requests for the routines of `sql/indexes.sql`.

use std::sync::atomic::Ordering;

use bytes::{Buf as _, Bytes};
use millet_core::{
    GrainId, GrainType,
    store::{
        Commit, MovePhase, Page, StoreError,
        index::{
            EntryPage, EntryRange, IndexAnswer, IndexId, IndexRequest, IndexUpdate, MARKS, PURGED, Phase,
            REGISTERED, Registration, too_many_indexes,
        },
        listing,
    },
};
use tokio_postgres::Row;

use crate::{
    codec,
    connection::{Argument, column, only},
    error::Failure,
    link::Link,
    reads::one_more,
    schema::NEWEST_ROUTINE,
};

/// In the order of their stored numbers.
const PHASES: [Phase; 3] = [Phase::Filling, Phase::Ready, Phase::Dropping];

impl Link {
    pub(crate) async fn index(&self, request: IndexRequest) -> Result<IndexAnswer, StoreError> {
        if !self.has_indexes().await? {
            let why = "the PostgreSQL schema has no indexes; start one node as the owner of its routines";
            return Err(StoreError::Unsupported(why.into()));
        }
        // The move copies states without their entries.
        if self.phase() != MovePhase::Done {
            return Err(StoreError::Unavailable(
                "indexes are filled anew once the move to PostgreSQL has ended".into(),
            ));
        }
        Ok(match request {
            IndexRequest::List(ty) => IndexAnswer::List(self.list(&ty).await?),
            IndexRequest::Read(range) => IndexAnswer::Page(self.entries(&range).await?),
            IndexRequest::Update(update) => IndexAnswer::Done(self.update(&update).await?),
            IndexRequest::Purge(_, id) => {
                let arguments: [&dyn Argument; _] = [&id.0.cast_signed(), &(PURGED as i64)];
                let row =
                    self.pool.call("call @.purge_index(..)", &arguments).await.map_err(Failure::of_read)?;
                IndexAnswer::Done(column(&row, "is_done")?)
            }
        })
    }

    /// Takes the entries out of a commit if the schema would store them as a table's rows.
    pub(crate) async fn fit_to_schema(&self, commit: Commit) -> Result<Commit, StoreError> {
        let has_entries =
            || commit.parts().iter().flat_map(|part| part.rows()).any(|row| listing::is_reserved(&row.0));
        if self.is_lifted.load(Ordering::Relaxed) || !has_entries() || self.has_indexes().await? {
            return Ok(commit);
        }
        Commit::new(
            commit.parts().iter().map(|part| part.clone().with_rows(part.table_rows().into())).collect(),
        )
    }

    async fn has_indexes(&self) -> Result<bool, StoreError> {
        const ASK: &str = "select to_regproc('@.' || $2) is not null as has_it, @.verify($1)";
        if !self.is_lifted.load(Ordering::Relaxed) {
            let row = only(self.pool.query(ASK, &[&NEWEST_ROUTINE]).await?)?;
            self.is_lifted.fetch_or(column(&row, "has_it")?, Ordering::Relaxed);
        }
        Ok(self.is_lifted.load(Ordering::Relaxed))
    }

    async fn list(&self, ty: &GrainType) -> Result<Vec<Registration>, StoreError> {
        let registration = |row: &Row| {
            Ok(Registration {
                id: IndexId(column::<i64>(row, "id")?.cast_unsigned()),
                slot: column(row, "slot")?,
                phase: phase(column(row, "phase")?).unwrap_or(Phase::Dropping),
                revision: column::<i64>(row, "revision")?.cast_unsigned(),
                notes: column::<Vec<u8>>(row, "notes")?.into(),
            })
        };
        self.pool
            .query("select * from @.read_indexes(..)", &[&ty.as_str()])
            .await?
            .iter()
            .map(registration)
            .collect()
    }

    async fn entries(&self, range: &EntryRange) -> Result<EntryPage, StoreError> {
        let arguments: [&dyn Argument; _] = [
            &range.id.0.cast_signed(),
            &&range.start[..],
            &&range.end[..],
            &range.is_reverse,
            &one_more(range.limit),
            &(MARKS as i64),
        ];
        // The server would parse the defaults of the results for each call.
        const CALL: &str = "call @.read_entries($1, $2, $3, $4, $5, $6, $7, null, null, null)";
        let row = only(self.pool.query(CALL, &arguments).await?)?;
        let mut page = Bytes::from(column::<Option<Vec<u8>>>(&row, "_page")?.unwrap_or_default());
        let mut take = || {
            let bytes = page.try_get_u32().ok()? as usize;
            (bytes <= page.len()).then(|| page.split_to(bytes))
        };
        let mut entries = Vec::from_iter(std::iter::from_fn(|| take().zip(take())));
        let mut marks = Vec::from_iter(column::<Vec<Vec<u8>>>(&row, "_marks")?.into_iter().map(Bytes::from));
        // An aggregate promises no order.
        marks.sort();
        entries.sort_by(|a, b| if range.is_reverse { b.0.cmp(&a.0) } else { a.0.cmp(&b.0) });
        let entries = Page::first(entries, range.limit, |(position, value)| position.len() + value.len());
        Ok(EntryPage { phase: phase(column(&row, "_phase")?), marks, entries })
    }

    async fn update(&self, update: &IndexUpdate) -> Result<bool, StoreError> {
        let IndexUpdate { ty, id, registration, sources } = update;
        let new = registration.as_ref().map(|(_, new)| new);
        new.into_iter().try_for_each(|new| codec::check_slot(&new.slot))?;
        let hash = |key: &_| codec::hash(&GrainId::new(ty.clone(), Clone::clone(key)));
        let arguments: [&dyn Argument; _] = [
            &ty.as_str(),
            &id.0.cast_signed(),
            &registration.as_ref().and_then(|(expected, _)| expected.map(u64::cast_signed)),
            &new.and_then(|new| {
                (0..).zip(PHASES).find_map(|(n, own): (i32, _)| (own == new.phase).then_some(n))
            }),
            &new.map(|new| new.slot.as_str()),
            &new.map(|new| new.revision.cast_signed()),
            &new.map(|new| &new.notes[..]),
            &(REGISTERED as i64),
            &Vec::from_iter(sources.iter().map(|source| codec::key(&source.key))),
            &Vec::from_iter(sources.iter().map(|source| hash(&source.key))),
            &Vec::from_iter(sources.iter().map(|source| &source.row[..])),
            &Vec::from_iter(sources.iter().map(|source| source.value.as_deref())),
            &Vec::from_iter(sources.iter().map(|source| &source.listing[..])),
        ];
        // It may be repeated, whatever has become of it.
        let row = self.pool.call("call @.update_index(..)", &arguments).await.map_err(Failure::of_read)?;
        match column::<i32>(&row, "outcome")? {
            ..0 => Err(too_many_indexes(ty)),
            outcome => Ok(outcome == 1),
        }
    }
}

fn phase(number: Option<i32>) -> Option<Phase> {
    PHASES.get(usize::try_from(number?).ok()?).copied()
}
