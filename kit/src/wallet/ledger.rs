//! The table `ledger` of a wallet: its newest entries, and a head that says what they add up to.
//!
//! The head is a row, and not a state, so that a usual change of a wallet takes only two of a commit's parts.

use millet::all::*;
use serde::{Deserialize, Serialize};

use super::{Amounts, Counterpart, LedgerEntry, LedgerFilter, Memo};
use crate::{Code, KitError};

/// The key of the head. Entries count from 1.
const HEAD: u64 = 0;
/// Entries that a search reads at a time.
const SEARCH_ENTRIES: usize = 128;
/// Old entries that one change removes. More than two are due only after a build has lowered the limit.
const TRIM_ENTRIES: u64 = 64;

pub(super) type Ledger = PagedTable<u64, LedgerRow>;

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum LedgerRow {
    Head(LedgerHead),
    Entry(LedgerEntry),
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct LedgerHead {
    last_id: u64,
    /// The sum of all changes, also of removed entries.
    balance: Amounts,
    /// The entries up to this one are removed.
    removed_id: u64,
    /// The latest time of a removed entry.
    removed_until_ms: Option<u64>,
}

/// An entry before it has an id.
#[derive(Clone, Serialize, Deserialize)]
pub struct Posting {
    pub change: Amounts,
    pub memo: Memo,
    pub reverses: Vec<u64>,
    pub counterpart: Option<Counterpart>,
    pub shop: Option<String>,
}

impl Posting {
    pub(super) fn new(change: Amounts, memo: Memo) -> Self {
        Self { change, memo, reverses: Vec::new(), counterpart: None, shop: None }
    }
}

/// The id of the entry that [`append`] would return.
pub(super) async fn next_id(ledger: &Ledger, before: &Amounts) -> Result<u64, PlatformError> {
    let head = head(ledger).await?;
    Ok(head.last_id + 1 + u64::from(!before.minus(&head.balance).is_empty()))
}

/// Whether the ledger had this entry, and has removed it to make room.
pub(super) async fn is_trimmed(ledger: &Ledger, id: u64) -> Result<bool, PlatformError> {
    Ok(id <= head(ledger).await?.removed_id)
}

pub(super) async fn find(ledger: &Ledger, id: u64) -> Result<Option<LedgerEntry>, PlatformError> {
    Ok(ledger.get(&id).await?.and_then(LedgerRow::into_entry))
}

/// Adds an entry to a wallet that has held `before`, and keeps the newest `max_entries`. If a build without a ledger
/// or an operator has changed the wallet, an entry with that difference comes first.
pub(super) async fn append(
    ledger: &mut Ledger,
    before: &Amounts,
    posting: Posting,
    at_ms: u64,
    max_entries: u64,
) -> Result<LedgerEntry, PlatformError> {
    let mut head = head(ledger).await?;
    let (change, mut entries) = (before.minus(&head.balance), Vec::new());
    if !change.is_empty() {
        let memo = Memo::new(if head.last_id == 0 { "opening" } else { "unrecorded" });
        entries.push(head.enter(Posting::new(change, memo), at_ms));
    }
    let entry = head.enter(posting, at_ms);
    entries.push(entry.clone());

    let trim_until = head.removed_id + TRIM_ENTRIES;
    while head.last_id - head.removed_id > max_entries && head.removed_id < trim_until {
        head.removed_id += 1;
        let removed = ledger.remove(&head.removed_id).await?.and_then(LedgerRow::into_entry);
        head.removed_until_ms = head.removed_until_ms.max(removed.map(|entry| entry.at_ms));
    }
    // No row has these ids, so none is read.
    entries.into_iter().for_each(|entry| ledger.insert_unread(entry.id, LedgerRow::Entry(entry)));
    ledger.insert(HEAD, LedgerRow::Head(head)).await?;
    Ok(entry)
}

/// Notes in these entries which one has reversed them, unless an `append` has removed them.
pub(super) async fn set_reversed_by(
    ledger: &mut Ledger,
    mut entries: Vec<LedgerEntry>,
    by: Option<u64>,
) -> Result<(), PlatformError> {
    let removed_id = head(ledger).await?.removed_id;
    entries.retain(|entry| entry.id > removed_id);
    entries.iter_mut().for_each(|entry| entry.reversed_by = by);
    ledger
        .insert_all(Vec::from_iter(entries.into_iter().map(|entry| (entry.id, LedgerRow::Entry(entry)))))
        .await
}

/// The entries that this one has reversed, as far as they are kept.
pub(super) async fn reversed_by(
    ledger: &Ledger,
    by: &LedgerEntry,
) -> Result<Vec<LedgerEntry>, PlatformError> {
    if by.reverses.is_empty() {
        return Ok(Vec::new());
    }
    select(ledger, &|entry| entry.reversed_by == Some(by.id)).await
}

pub(super) async fn entry(ledger: &Ledger, id: u64) -> CallResult<LedgerEntry, KitError> {
    let missing = || Code::NotFound.error(format!("the ledger has no entry {id}, or keeps it no longer"));
    Ok(find(ledger, id).await?.ok_or_else(missing)?)
}

/// The newest entries below the id `before`.
pub(super) async fn page(
    ledger: &Ledger,
    before: u64,
    limit: usize,
) -> Result<Vec<LedgerEntry>, PlatformError> {
    Ok(ledger.range_rev(..before, limit).await?.into_iter().filter_map(|(_, row)| row.into_entry()).collect())
}

/// The selected entries, oldest first. Nodes' clocks differ, so it reads all entries.
pub(super) async fn search(ledger: &Ledger, filter: &LedgerFilter) -> CallResult<Vec<LedgerEntry>, KitError> {
    if let Some(ms) = head(ledger).await?.removed_until_ms.filter(|ms| *ms >= filter.from_ms) {
        let why = format!("the ledger no longer keeps its entries up to the time {ms}; give a later from_ms");
        return Err(Code::Limit.error(why).into());
    }
    Ok(select(ledger, &|entry| filter.selects(entry)).await?)
}

async fn select(
    ledger: &Ledger,
    is_wanted: &(dyn Fn(&LedgerEntry) -> bool + Sync),
) -> Result<Vec<LedgerEntry>, PlatformError> {
    let (mut found, mut before) = (Vec::new(), Some(u64::MAX));
    while let Some(id) = before {
        let entries = page(ledger, id, SEARCH_ENTRIES).await?;
        before = entries.get(SEARCH_ENTRIES - 1).map(|last| last.id);
        found.extend(entries.into_iter().filter(is_wanted));
    }
    found.reverse();
    Ok(found)
}

async fn head(ledger: &Ledger) -> Result<LedgerHead, PlatformError> {
    Ok(match ledger.get(&HEAD).await? {
        Some(LedgerRow::Head(head)) => head,
        Some(LedgerRow::Entry(_)) | None => LedgerHead::default(),
    })
}

impl LedgerHead {
    fn enter(&mut self, posting: Posting, at_ms: u64) -> LedgerEntry {
        let Posting { change, memo, reverses, counterpart, shop } = posting;
        self.last_id += 1;
        self.balance = self.balance.plus(&change);
        let balance = self.balance.of_kinds(&change);
        LedgerEntry {
            id: self.last_id,
            at_ms,
            change,
            balance,
            memo,
            reverses,
            reversed_by: None,
            counterpart,
            shop,
        }
    }
}

impl LedgerRow {
    fn into_entry(self) -> Option<LedgerEntry> {
        match self {
            Self::Entry(entry) => Some(entry),
            Self::Head(_) => None,
        }
    }
}
