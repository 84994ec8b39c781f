//! For `#[transaction(after_upgrade)]`: whether the cluster has transactions yet. The built-in store refuses commits until
//! all its members have a build that reads them (R24), and never afterwards.

use std::sync::atomic::Ordering::Relaxed;

use millet_core::{
    BootTime, BoxFuture,
    store::{Change, Commit, INBOX_SLOT, Part, StoreError, Version},
};

use crate::{
    Node,
    fields::{
        Owner,
        retry::{is_outage, retry},
    },
};

impl Node {
    /// Whether the store says for certain that it takes no commits yet. It is asked with one that changes nothing.
    pub fn awaits_upgrade<'a>(&'a self, owner: &'a dyn Owner, until: BootTime) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let (false, Ok(store)) = (self.is_upgraded.load(Relaxed), self.store()) else { return false };
            let check = Part::new(owner.write(&owner.grain(), INBOX_SLOT, Version(0)), Change::Check);
            let Ok(commit) = Commit::new(vec![check]) else { return false };
            match retry(owner, until, || async { store.commit(commit.clone()).await }, is_outage).await {
                Err(StoreError::Unsupported(_)) => return true,
                Err(error) if is_outage(&error) => {}
                // A check that fails has been understood, too.
                Ok(()) | Err(_) => self.is_upgraded.store(true, Relaxed),
            }
            false
        })
    }
}
