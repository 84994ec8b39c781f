//! The rows with an `id` that a transaction has removed, and that another of its grains may insert.
//!
//! They travel with the transaction's calls and replies. So a row that moves between grains keeps the fields that one of
//! the two builds does not know. `moves` matches inserted rows with these.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};

use super::drops::Drops;

/// The limits beyond which a turn adds no rows: each call of the transaction carries them all.
const ROWS: usize = 256;
const BYTES: usize = 64 * 1024;

tokio::task_local! {
    static MOVED_ROWS: Arc<MovedRows>;
}

/// A session, the number of a hold on it, and that of a call in the hold.
type TurnId = (u64, u64, u32);
/// The turn that has removed a row, and the row's number in it.
pub(crate) type RowId = (TurnId, usize);
/// What follows a joined call or its answer on the wire.
pub(crate) type CarriedRows = BTreeMap<RowId, Carried>;

/// A removed row.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Carried {
    /// A hash of the name of its value's type.
    pub(crate) ty: u64,
    /// Its JSON, without a version.
    pub(crate) stored: Bytes,
    pub(crate) unknown: Option<Box<Unknown>>,
    /// A table has it again, or has counted its loss.
    pub(crate) is_taken: bool,
}

/// Of a row that the build which removed it knows only in part.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Unknown {
    /// The row as that build writes it.
    pub(crate) known: String,
    /// Its table and its unknown fields, for the log.
    pub(crate) table: String,
    pub(crate) fields: String,
}

/// What one joined turn knows of the removed rows.
#[derive(Default)]
pub(crate) struct MovedRows(Mutex<Contents>);

#[derive(Default)]
pub(crate) struct Contents {
    pub(crate) turn: TurnId,
    pub(crate) rows: CarriedRows,
    /// The arguments and results with which rows have come.
    pub(crate) messages: Vec<Bytes>,
}

impl MovedRows {
    /// The moved rows of the joined turn that is running.
    pub(crate) fn current() -> Option<Arc<Self>> {
        MOVED_ROWS.try_with(Arc::clone).ok()
    }

    pub(crate) fn around<F: Future>(self: &Arc<Self>, turn: F) -> impl Future<Output = F::Output> + use<F> {
        MOVED_ROWS.scope(self.clone(), turn)
    }

    pub(crate) fn contents(&self) -> MutexGuard<'_, Contents> {
        self.0.lock()
    }

    pub(crate) fn has_room(&self, bytes: usize) -> bool {
        let rows = &self.contents().rows;
        rows.len() < ROWS && rows.values().map(|row| row.stored.len()).sum::<usize>() + bytes <= BYTES
    }

    pub(crate) fn add(&self, row: Carried) -> RowId {
        let Contents { turn, rows, .. } = &mut *self.contents();
        let id = (*turn, rows.len());
        rows.insert(id, row);
        id
    }

    /// Adds the rows that have come with a call's arguments or with its result.
    pub(crate) fn receive(&self, rows: CarriedRows, message: Option<&Bytes>) {
        if rows.is_empty() {
            return;
        }
        let mut contents = self.contents();
        let before = contents.rows.len();
        for (id, row) in rows {
            let is_taken = row.is_taken;
            contents.rows.entry(id).or_insert(row).is_taken |= is_taken;
        }
        if contents.rows.len() > before {
            contents.messages.extend(message.cloned());
        }
    }

    /// The rows travel no further. Counts the unknown fields that no table has taken.
    pub(crate) fn finish(&self, drops: &Drops) {
        let rows = std::mem::take(&mut self.contents().rows);
        for unknown in rows.into_values().filter(|row| !row.is_taken).filter_map(|row| row.unknown) {
            drops.note(&unknown.table, &unknown.fields, false);
        }
    }
}
