//! Starts a member's groups, and the tasks that run beside them.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use tokio::sync::watch;

use super::{MemberError, Running, shared::Shared};
use crate::identity::{DataDir, Membership};

/// Between two attempts to note that this member has left, on a disk that fails.
const LEAVE_PAUSE: Duration = Duration::from_secs(10);

/// Leaves when another member says that this one was taken out while it was away. Runs on the groups' core:
/// the last thing that [`Shared::retire`] does is to end it, and this with it.
async fn leave_when_told(shared: Weak<Shared>, mut left: watch::Receiver<bool>) {
    if left.wait_for(|left| *left).await.is_err() {
        return;
    }
    // For as long as its process runs: its disk may have room again.
    while let Some(shared) = shared.upgrade() {
        let Err(e) = shared.retire().await else { return };
        drop(shared);
        tracing::warn!(error = %e, "this member was told that it has left its cluster, and cannot note it; trying again");
        tokio::time::sleep(LEAVE_PAUSE).await;
    }
}

impl Shared {
    /// Starts the groups, if they do not run. The caller holds `changing`, or is alone.
    pub(super) async fn run(self: &Arc<Self>, place: &Membership) -> Result<Arc<Running>, MemberError> {
        if let Some(running) = self.running() {
            return Ok(running);
        }
        let failed = |source| MemberError::Storage { dir: self.options.dir.clone(), source };
        let first = !self.identity.lock().started;
        let running = Running::start(&self.options, place, self.node(), first).await.map_err(failed)?;
        let running = Arc::new(running);
        // Before anybody can ask it for a vote.
        self.noted(DataDir::started)?;
        self.running.send_replace(Some(Arc::clone(&running)));
        // Not before its services find it, and where there are others not before they know of it.
        if running.may_begin().await.map_err(failed)? {
            running.join_in().await;
        }
        running.core.spawn(super::greet::run(Arc::downgrade(self), Arc::downgrade(&running)));
        running.core.spawn(super::carry::drive(Arc::downgrade(&running), place.clone()));
        running.core.spawn(leave_when_told(Arc::downgrade(self), running.left.clone()));
        running.core.spawn(super::level::drive(Arc::downgrade(self), Arc::downgrade(&running)));
        Ok(running)
    }
}
