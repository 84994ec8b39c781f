//! Adds index entries to what an import, a restore or an operator writes (K3), and keeps unique keys unique there (K4).
//!
//! Such a write is no transaction, so it cannot hold the grain that decides who gets a key. It has that grain reserve the
//! key instead, and ends the reservation when it knows the outcome.

use std::sync::Arc;

use futures::{StreamExt as _, stream};
use millet_core::{
    error::beginning,
    limits,
    store::{Part, StoreError, TableHeader},
};

use crate::{
    Resident,
    fields::{
        indexed::record_key,
        show_key,
        slots::Slot,
        unique::{Verdict, Wanted},
    },
};

/// The rows and bytes that records leave for the history's part of the commit.
const SPARE_ROWS: usize = 16;
const SPARE_BYTES: usize = 1024 * 1024;
/// The keys that one write asks for at a time.
const AT_ONCE: usize = 16;

/// An operator's commit with its entries.
pub(crate) struct Entries {
    pub(crate) parts: Vec<Part>,
    /// Each once.
    unique: Vec<Wanted>,
}

impl Entries {
    /// The same parts with the records of their values. The store marks a value that its type cannot read, and all values
    /// of a commit that has no room for their records.
    ///
    /// # Errors
    /// `Invalid` if a value is beyond an index's limits.
    pub(crate) fn of(parts: Vec<Part>, slots: &[Arc<Slot>]) -> Result<Self, StoreError> {
        let (mut all, mut unique) = (Vec::with_capacity(parts.len()), Vec::new());
        for part in &parts {
            all.push(match slots.iter().find(|slot| slot.name == part.write().slot) {
                Some(slot) => with_records(part, slot, &mut unique).map_err(StoreError::Invalid)?,
                None => part.clone(),
            });
        }
        unique.sort();
        unique.dedup();
        let row_count: usize = all.iter().map(|part| part.rows().len()).sum();
        let bytes: usize = all.iter().map(Part::bytes).sum();
        let fits =
            row_count + SPARE_ROWS <= limits::COMMIT_ROWS && bytes + SPARE_BYTES <= limits::COMMIT_BYTES;
        Ok(Self { parts: if fits { all } else { parts }, unique })
    }

    /// Runs `commit` while the unique keys are reserved.
    ///
    /// # Errors
    /// `Invalid` if another grain has one of them, `Unavailable` if the index cannot tell, and those of `commit`.
    pub(crate) async fn store<F: Future<Output = Result<(), StoreError>>>(
        self,
        resident: &dyn Resident,
        commit: impl FnOnce(Vec<Part>) -> F,
    ) -> Result<(), StoreError> {
        let ask = |is_wanted| {
            let calls =
                Vec::from_iter(self.unique.iter().map(|wanted| resident.reserve(wanted.clone(), is_wanted)));
            stream::iter(calls).buffered(AT_ONCE).collect::<Vec<_>>()
        };
        let verdicts = ask(true).await;
        let refusal = self.unique.iter().zip(verdicts).find_map(|(wanted, verdict)| refusal(wanted, verdict));
        let stored = match refusal {
            Some(refusal) => Err(refusal),
            None => commit(self.parts).await,
        };
        // A commit in doubt may still arrive, so its reservations stay until they expire. So do those that fail to end.
        if !matches!(stored, Err(StoreError::Unknown(_))) {
            ask(false).await;
        }
        stored
    }
}

fn with_records(part: &Part, slot: &Slot, unique: &mut Vec<Wanted>) -> Result<Part, String> {
    let Some(indexes) = slot.indexes() else { return Ok(part.clone()) };
    let own = part.value().filter(|value| TableHeader::decode(value).is_none()).map(|value| (&[][..], value));
    let table = part.rows().iter().filter_map(|(key, value)| Some((&key[..], value.as_ref()?)));
    let mut rows = part.rows().to_vec();
    for (row, json) in own.into_iter().chain(table) {
        let Some(record) = indexes.stored_record(slot, row, json)? else { continue };
        for index in indexes.all.iter().filter(|index| index.name.is_unique) {
            let keys = index.keys_in(&record).into_iter();
            unique.extend(keys.map(|key| Wanted::new(index.name, part.write().grain.clone(), key)));
        }
        rows.extend(indexes.is_known().then(|| (record_key(row), Some(record))));
    }
    Ok(part.clone().with_rows(rows))
}

fn refusal(Wanted { name, key, by, .. }: &Wanted, verdict: Verdict) -> Option<StoreError> {
    match verdict {
        Verdict::Granted => None,
        Verdict::Unknown(why) => Some(StoreError::Unavailable(why)),
        Verdict::Taken(holder) => Some(StoreError::Invalid(format!(
            "{holder} has the key {} of the unique index {name}, so {by} cannot get it; change one of them first",
            beginning(&show_key(key), 100),
        ))),
    }
}
