//! Writes the stored data of a type as lines, grain by grain, in steps of bounded size.

use std::ops::Bound;

use millet_core::{GrainId, GrainType, Key, limits, store::Scan};
use serde::{Deserialize, Serialize};

use crate::data::{
    error::DataError,
    line::{self, Item},
    list,
    stores::{Place, Stores},
    system,
    table::TableReader,
    token,
};

/// The grains of one step. Each of their tables takes a read of its own.
const GRAINS: usize = 256;
/// A step reads no further state or page of rows after so many bytes of text.
pub(crate) const TEXT_BYTES: usize = 2 * limits::PAGE_BYTES;

/// One step of an export.
#[derive(Default, Debug)]
pub struct Exported {
    /// Whole lines. There may be none although more follow.
    pub lines: String,
    /// Where to go on; empty at the end.
    pub token: String,
    /// The states and tables that end in these lines.
    pub state_count: u64,
    /// The rows in these lines.
    pub row_count: u64,
    /// The tables that changed while they were read.
    pub changed_tables: Vec<String>,
}

#[derive(Serialize, Deserialize)]
enum Position {
    AfterGrain(Key),
    AfterState(Key, Place),
    InTable(Key, Place, TableReader),
}

/// The next lines of a type, or of `only` one of its grains. Begin with an empty `token`.
///
/// Cancel safety: only reads.
pub async fn export(
    stores: &Stores,
    ty: &GrainType,
    only: Option<&Key>,
    token: &str,
) -> Result<Exported, DataError> {
    let mut step = Step { stores, ty, only, out: Exported::default() };
    let next = match token::decode(token)? {
        None => step.grains(only.cloned().map_or(Bound::Unbounded, Bound::Included), None).await?,
        Some(Position::AfterGrain(key)) => step.grains(Bound::Excluded(key), None).await?,
        Some(Position::AfterState(key, place)) => {
            step.grains(Bound::Included(key.clone()), Some((&key, &place))).await?
        }
        Some(Position::InTable(key, place, reader)) => Some(step.table(key, place, reader).await?),
    };
    Ok(Exported { token: next.as_ref().map(token::encode).unwrap_or_default(), ..step.out })
}

struct Step<'a> {
    stores: &'a Stores,
    ty: &'a GrainType,
    only: Option<&'a Key>,
    out: Exported,
}

impl Step<'_> {
    /// `done` is the last state that an earlier step has written.
    async fn grains(
        &mut self,
        from: Bound<Key>,
        done: Option<(&Key, &Place)>,
    ) -> Result<Option<Position>, DataError> {
        let limit = if self.only.is_some() { 1 } else { GRAINS };
        let page = list::grains(self.stores, Scan { from, limit, ..Scan::all(self.ty, "") }).await?;
        for (key, states) in page.grains {
            for (place, stored) in states {
                if Some((&key, &place)) <= done || self.only.is_some_and(|only| *only != key) {
                    continue;
                }
                let position = match TableReader::new(&stored) {
                    Some(reader) => self.table(key.clone(), place, reader).await?,
                    None => match system::exported(self.ty, &place, stored.value.unwrap_or_default()) {
                        Some(value) => self.end(key.clone(), place, &Item::State(value)),
                        None => continue,
                    },
                };
                if self.is_full() {
                    return Ok(Some(position));
                }
            }
        }
        Ok(page.end.filter(|_| self.only.is_none()).map(Position::AfterGrain))
    }

    async fn table(
        &mut self,
        key: Key,
        place: Place,
        mut reader: TableReader,
    ) -> Result<Position, DataError> {
        let (store, grain) = (self.stores.named(&place.store)?, GrainId::new(self.ty.clone(), key.clone()));
        while reader.has_more {
            if self.is_full() {
                return Ok(Position::InTable(key, place, reader));
            }
            for (key, value) in reader.next(&**store, &grain, &place.name).await? {
                self.out.lines += &line::encode(&grain, &place, &Item::Row(key, value));
                self.out.row_count += 1;
            }
        }
        let TableReader { row_count, has_changed, .. } = reader;
        self.out.changed_tables.extend(has_changed.then(|| format!("{grain} {place}")));
        Ok(self.end(key, place, &Item::End { row_count, has_changed }))
    }

    /// Writes the last line of a state or table.
    fn end(&mut self, key: Key, place: Place, item: &Item) -> Position {
        self.out.lines += &line::encode(&GrainId::new(self.ty.clone(), key.clone()), &place, item);
        self.out.state_count += 1;
        Position::AfterState(key, place)
    }

    fn is_full(&self) -> bool {
        self.out.lines.len() >= TEXT_BYTES
    }
}
