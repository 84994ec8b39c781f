//! Reads all keys of a paged table into its filter, beside the grain's turns.
//!
//! The pages need no common version. A row that no turn changes during the scan is in every version, and the table
//! gives the filter all others.

use std::sync::Weak;

use bytes::Bytes;
use millet_core::{BoxFuture, store::RowRange};
use parking_lot::Mutex;

use crate::fields::{filter::Filter, owner::Owner, reading::read_page, rows::Rows, slots::Slot};

impl Rows {
    /// Asks for a filter. Returns the scan, if one is due, for the caller to spawn. It ends with the activation.
    pub(crate) fn ask_for_filter(
        &mut self,
        kept_below: impl FnOnce() -> Bytes,
    ) -> Option<BoxFuture<'static, ()>> {
        // An empty table needs no read, and the store may still have void rows of it.
        let (len, paging) = (Some(self.stored_len()).filter(|len| *len > 0)?, self.paging.as_mut()?);
        let filter = paging.filters.get_or_insert_default().ask(len, kept_below)?;
        let (owner, slot) = (paging.owner.as_ref()?.upgrade()?, self.slot.clone());
        let staged = owner.staged_commits();
        Some(Box::pin(async move {
            // Only the store can give the filter the rows that were staged before it was made.
            if let Some(stored) = staged
                && stored.await.is_err()
            {
                return;
            }
            if let Err(why) = scan(&*owner, &slot, &filter).await {
                tracing::warn!(grain = %owner.grain(), why, "a scan of keys has failed; look-ups read the store until the next one");
            }
        }))
    }
}

async fn scan(owner: &dyn Owner, slot: &Slot, filter: &Weak<Mutex<Filter>>) -> Result<(), String> {
    let mut range = RowRange::all(&owner.grain(), slot.name);
    while !owner.has_ended() {
        let page = read_page(owner, slot, &range).await?.rows;
        let Some(filter) = filter.upgrade() else { break };
        filter.lock().add_page(&page);
        let Some((last, _)) = page.items.last().filter(|_| page.has_more) else { break };
        range.skip_past(last);
        // A store in memory never waits.
        tokio::task::yield_now().await;
    }
    Ok(())
}
