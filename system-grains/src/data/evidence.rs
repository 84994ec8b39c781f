//! Stored values and calls for the dry run of a new build (D3): from the lines of an export, or a few from the stores.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use bytes::Bytes;
use millet_core::{
    GrainId, GrainType,
    store::{RowRange, Scan},
};
use millet_runtime::commit::inbox::Message;

use crate::data::{
    DataError, Stores,
    line::{self, Item, KeyKinds},
    table::TableReader,
    work::line::{Line, Work},
};

/// The grains of which a sample has one state or table, and the rows that it has of each table.
const SAMPLE: usize = 8;

/// A part of one grain's state or table.
pub struct Value {
    pub grain: GrainId,
    pub store: String,
    pub name: String,
    pub content: Content,
}

pub enum Content {
    State(Bytes),
    Row(Bytes, Bytes),
    End { row_count: u64 },
}

/// A message or reminder that waits.
pub struct Call {
    pub grain: GrainId,
    pub is_reminder: bool,
    pub method: String,
    pub args: Bytes,
    pub version: Option<u32>,
}

/// [`value`] or [`call`].
pub type Read<T> = fn(&str, KeyKinds<'_>) -> Result<T, String>;

/// Reads a line of `export`.
pub fn value(line: &str, kinds: KeyKinds<'_>) -> Result<Value, String> {
    let (grain, place, item) = line::decode(line, kinds)?;
    let content = match item {
        Item::State(value) => Content::State(value),
        Item::Row(key, value) => Content::Row(key, value),
        Item::End { row_count, .. } => Content::End { row_count },
    };
    Ok(Value { grain, store: place.store, name: place.name, content })
}

/// Reads a line of `export_work`. What is parked runs in no build, and is left out.
pub fn call(line: &str, kinds: KeyKinds<'_>) -> Result<Option<Call>, String> {
    let (Line::Work(grain, work), _) = Line::decode(line, kinds)? else { return Ok(None) };
    match work {
        Work::Reminder(_, reminder) => {
            let Some((method, args, version)) = reminder.waiting_call() else { return Ok(None) };
            let args = BASE64_STANDARD.decode(args).map_err(|error| error.to_string())?.into();
            Ok(Some(Call { grain, is_reminder: true, method: method.into(), args, version }))
        }
        Work::Message { body, .. } => {
            let Message { method, args, version, parked, .. } = Message::decode(&body)
                .ok_or_else(|| format!("a message to {grain} has an unknown format"))?;
            Ok(parked.is_none().then_some(Call { grain, is_reminder: false, method, args, version }))
        }
    }
}

/// The first few values under every name that a type has stored, but for Millet's own.
///
/// Cancel safety: only reads.
pub async fn sample(stores: &Stores, ty: &GrainType) -> Result<Vec<Value>, DataError> {
    let mut values = Vec::new();
    let searched: Vec<_> = stores.distinct().filter(|(_, store)| store.has_tables()).collect();
    for (store_name, store) in searched {
        let mut names = store.slots(ty).await?;
        names.retain(|name| !name.starts_with("millet."));
        for name in names {
            for state in store.scan(Scan { limit: SAMPLE, ..Scan::all(ty, &name) }).await?.items {
                let grain = GrainId::new(ty.clone(), state.key);
                let value = |content| Value {
                    grain: grain.clone(),
                    store: store_name.clone(),
                    name: name.clone(),
                    content,
                };
                match TableReader::new(&state.stored) {
                    None => values.extend(state.stored.value.map(Content::State).map(value)),
                    Some(_) => {
                        let page =
                            store.rows(RowRange { limit: SAMPLE, ..RowRange::all(&grain, &name) }).await?;
                        values.extend(
                            page.rows.items.into_iter().map(|(key, row)| value(Content::Row(key, row))),
                        );
                    }
                }
            }
        }
    }
    Ok(values)
}
