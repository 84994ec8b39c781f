//! Erases a grain with the other operations of a store. No step is larger than a commit, however large the tables are.

use super::{
    Change, Commit, INBOX_SLOT, MessageId, Part, RowRange, StateStore, StoreError, TableHeader, Token,
    Version, Write,
};
use crate::{GrainId, ShardId, limits};

/// What [`erase`] has removed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Erased {
    /// States that had a value, tables among them.
    pub state_count: u64,
    /// Rows of tables.
    pub row_count: u64,
    /// Messages of the inbox.
    pub message_count: u64,
}

/// Removes a grain's states, rows and messages, also those that this build does not declare. The caller holds `token`,
/// and writes nothing else meanwhile. Messages go first, because they would bring the grain back. Then all states and
/// tables become empty in one commit. Rows follow.
///
/// # Errors
/// Those of the store. A repeat goes on where this one has stopped. After `Unknown` it needs a new token (R3).
pub async fn erase(
    store: &dyn StateStore,
    grain: &GrainId,
    shard: Option<ShardId>,
    token: Token,
) -> Result<Erased, StoreError> {
    let base = Write { grain, slot: INBOX_SLOT, shard, token, version: Version(0) };
    let (mut parts, mut has_inbox_value) = (Vec::new(), false);
    for slot in store.slots(&grain.ty).await? {
        let stored = store.open(grain, &slot, token).await?;
        let Some(value) = stored.value else { continue };
        if slot == INBOX_SLOT {
            has_inbox_value = true;
            continue;
        }
        let change =
            TableHeader::decode(&value).map_or(Change::Clear, |_| Change::Save(TableHeader::Void.encode()));
        parts.push(Part::new(Write { slot: &slot, version: stored.version, ..base }, change));
    }
    // Only the opens have refused an old owner, if the new one has not read its inbox yet.
    let message_count = remove_messages(store, base, has_inbox_value).await?;
    let mut erased = Erased { state_count: parts.len() as u64, row_count: 0, message_count };
    if !parts.is_empty() {
        store.commit(Commit::new(parts.clone())?).await?;
    }
    for table in parts.iter().filter(|part| part.value().is_some()).map(Part::write) {
        erased.row_count += remove_rows(store, Write { version: table.version.next(), ..table }).await?.1;
    }
    Ok(erased)
}

/// Removes a table's rows page by page, and then its value. The table is [void](TableHeader::Void) from the first commit
/// on. Returns its new version and the number of rows.
///
/// # Errors
/// Those of the store, whose version of the table may have risen by then.
pub async fn remove_rows(store: &dyn StateStore, mut table: Write<'_>) -> Result<(Version, u64), StoreError> {
    let (mut range, mut count) = (RowRange::all(table.grain, table.slot), 0);
    loop {
        let page = store.rows(range.clone()).await?.rows;
        if let Some((last, _)) = page.items.last() {
            range.skip_past(last);
        }
        count += page.items.len() as u64;
        let change = if page.has_more { Change::Save(TableHeader::Void.encode()) } else { Change::Clear };
        let removals = page.items.into_iter().map(|(key, _)| (key, None)).collect();
        store.commit(Commit::new(vec![Part::new(table, change).with_rows(removals)])?).await?;
        table.version = table.version.next();
        if !page.has_more {
            return Ok((table.version, count));
        }
    }
}

/// Ends after a full inbox's worth of messages, even if senders keep adding to it. The last commit that fits a
/// budget may exceed it, so the bound has a margin. The inbox's own value goes too, also if it has no message.
async fn remove_messages(
    store: &dyn StateStore,
    inbox: Write<'_>,
    mut has_value: bool,
) -> Result<u64, StoreError> {
    let mut count = 0;
    while count < 2 * limits::INBOX_MESSAGES + limits::INBOX_TIMED_MESSAGES {
        let page = store.inbox(inbox.grain, MessageId::default(), usize::MAX).await?;
        let must_clear = std::mem::take(&mut has_value);
        if page.items.is_empty() && !must_clear {
            break;
        }
        count += page.items.len();
        let version = store.open(inbox.grain, inbox.slot, inbox.token).await?.version;
        let taken = page.items.iter().map(|message| message.id).collect();
        let part = Part::new(Write { version, ..inbox }, Change::Clear).with_taken(taken);
        store.commit(Commit::new(vec![part])?).await?;
    }
    Ok(count as u64)
}
