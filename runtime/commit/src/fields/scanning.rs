//! Reads all keys of a paged table into its filter. The grain's turns may go on meanwhile.
//!
//! The pages need no common version. A row that no turn changes during the scan is in every version, and the table
//! gives the filter all others.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use millet_core::{BoxFuture, ErrorKind, store::RowRange};
use parking_lot::Mutex;

use crate::fields::{filter::Filter, owner::Owner, reading::read_page, rows::Rows, slots::Slot};

/// A scan that has yet to run. It ends with the activation.
pub(crate) struct Scan {
    owner: Arc<dyn Owner>,
    slot: Arc<Slot>,
    filter: Weak<Mutex<Filter>>,
    /// The commits that were staged before the filter was made. Only the store can give it their rows.
    staged: Option<BoxFuture<'static, Result<(), ErrorKind>>>,
}

impl Rows {
    /// Asks for a filter. Returns its scan, if one is due.
    pub(crate) fn ask_for_filter(
        &mut self,
        is_busy: bool,
        kept_below: impl FnOnce() -> Bytes,
    ) -> Option<Scan> {
        // An empty table is not scanned, because the store may still have void rows of it.
        let (len, paging) = (self.stored_len(), self.paging.as_mut()?);
        let filter = paging.filters.get_or_insert_default().ask(len, is_busy, kept_below)?;
        let owner = paging.owner.as_ref()?.upgrade()?;
        Some(Scan { staged: owner.staged_commits(), owner, slot: self.slot.clone(), filter })
    }
}

impl Scan {
    /// For a task of its own, which logs a failure.
    pub(crate) fn beside_turns(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let grain = self.owner.grain();
            if let Err(why) = self.run().await {
                tracing::warn!(%grain, why, "a scan of keys has failed; look-ups read the store until the next one");
            }
        })
    }

    pub(crate) async fn run(self) -> Result<(), String> {
        let Self { owner, slot, filter, staged } = self;
        if let Some(stored) = staged
            && stored.await.is_err()
        {
            return Ok(());
        }
        let mut range = RowRange::all(&owner.grain(), slot.name);
        while !owner.has_ended() {
            let page = read_page(&*owner, &slot, &range).await?.rows;
            let Some(filter) = filter.upgrade() else { break };
            filter.lock().add_page(&page);
            let Some((last, _)) = page.items.last().filter(|_| page.has_more) else { break };
            range.skip_past(last);
            // A store in memory never waits.
            tokio::task::yield_now().await;
        }
        Ok(())
    }
}
