//! The copy-on-write table of links. Every call reads it and few change it, so a read writes no shared memory.

use std::sync::Arc;

use arc_swap::ArcSwap;
use millet_core::{SessionId, map::HashMap};
use parking_lot::Mutex;

use super::link::Link;

/// Keyed by our session and the peer's.
type Table = HashMap<(SessionId, SessionId), Arc<Link>>;

/// The open links, in a table that is read without a lock.
#[derive(Default)]
pub(super) struct Links {
    table: ArcSwap<Table>,
    /// Held while the next table is made.
    changing: Mutex<()>,
}

impl Links {
    /// Applies `f` to the link between two sessions, if there is one.
    #[inline]
    pub(super) fn with<R>(
        &self,
        ours: SessionId,
        theirs: SessionId,
        f: impl FnOnce(&Link) -> Option<R>,
    ) -> Option<R> {
        f(self.table.load().get(&(ours, theirs))?)
    }

    /// Returns the link between two sessions. Calls `make` if there is none, or if the existing one `may_be_replaced`.
    ///
    /// # Errors
    /// Those of `may_be_replaced` and `make`. Both run under the lock that [`Links::remove`] takes.
    pub(super) fn find_or<E>(
        &self,
        ours: SessionId,
        theirs: SessionId,
        may_be_replaced: impl Fn(&Link) -> Result<bool, E>,
        make: impl FnOnce() -> Result<Arc<Link>, E>,
    ) -> Result<Arc<Link>, E> {
        let _one_at_a_time = self.changing.lock();
        let table = self.table.load();
        if let Some(link) = table.get(&(ours, theirs))
            && !may_be_replaced(link)?
        {
            return Ok(link.clone());
        }
        let link = make()?;
        let mut next = Table::clone(&table);
        next.insert((ours, theirs), link.clone());
        self.table.store(Arc::new(next));
        Ok(link)
    }

    /// Removes and returns the links for which `wanted(ours, theirs)` holds.
    pub(super) fn remove(&self, wanted: impl Fn(SessionId, SessionId) -> bool) -> Vec<Arc<Link>> {
        let _one_at_a_time = self.changing.lock();
        let mut next = Table::clone(&self.table.load());
        let removed: Vec<_> =
            next.extract_if(|(ours, theirs), _| wanted(*ours, *theirs)).map(|(_, link)| link).collect();
        if !removed.is_empty() {
            self.table.store(Arc::new(next));
        }
        removed
    }
}
