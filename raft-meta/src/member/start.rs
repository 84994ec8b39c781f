//! Starts a member's groups, and the tasks that run beside them.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use tokio::sync::watch;

use super::{MemberError, Running, shared::Shared};
use crate::identity::{DataDir, Membership};

/// The pause between attempts to save this member's removal on a failing disk.
const LEAVE_PAUSE: Duration = Duration::from_secs(10);
/// How often the store and the disk are measured.
const MEASURE_INTERVAL: Duration = Duration::from_secs(1);

/// Retires this member when another reports that it was removed while it was away. Runs on the Raft core, so the last
/// step of [`Shared::retire`], which stops the core, also ends this task.
async fn leave_when_told(shared: Weak<Shared>, mut left: watch::Receiver<bool>) {
    if left.wait_for(|left| *left).await.is_err() {
        return;
    }
    // Retry for as long as the process runs: disk space may become free.
    while let Some(shared) = shared.upgrade() {
        let Err(e) = shared.retire().await else { return };
        drop(shared);
        tracing::warn!(error = %e, "this member was told that it has left its cluster, and cannot note it; trying again");
        tokio::time::sleep(LEAVE_PAUSE).await;
    }
}

/// Keeps the quota current. Ends with the member.
async fn measure_store(shared: Weak<Shared>, running: Weak<Running>) {
    while let (Some(here), Some(member)) = (shared.upgrade(), running.upgrade()) {
        let (disk, dir) = (Arc::clone(&here.options.disk), here.options.dir.clone());
        let reader = member.reader.clone();
        let measure = move || Ok((reader.stored_bytes()?, disk.free_bytes(&dir)));
        // A read that fails stops the member.
        if let Ok((stored_bytes, free_bytes)) = member.read_state(measure).await {
            here.quota.update(stored_bytes, member.state.snapshot_bytes(), free_bytes);
        }
        // Hold no strong reference during the pause.
        drop((here, member));
        tokio::time::sleep(MEASURE_INTERVAL).await;
    }
}

impl Shared {
    /// Starts the groups unless they run. The caller holds `changing`, or has the only reference.
    pub(super) async fn run(self: &Arc<Self>, membership: &Membership) -> Result<Arc<Running>, MemberError> {
        if let Some(running) = self.running() {
            return Ok(running);
        }
        let failed = |source| MemberError::Storage { dir: self.options.dir.clone(), source };
        let identity = self.identity.lock().clone();
        let running = Running::start(&self.options, membership, &identity).await.map_err(failed)?;
        let running = Arc::new(running);
        // Save this before any vote request can arrive.
        self.noted(DataDir::started)?;
        self.running.send_replace(Some(Arc::clone(&running)));
        // Take part only once the services can find the groups, and any other members have admitted this start.
        if running.may_begin().await.map_err(failed)? {
            running.join_in().await;
        }
        running.core.spawn(super::announce::run(Arc::downgrade(self), Arc::downgrade(&running)));
        running.core.spawn(super::membership_change::drive(Arc::downgrade(&running), membership.clone()));
        running.core.spawn(leave_when_told(Arc::downgrade(self), running.left.clone()));
        running.core.spawn(super::feature_level::drive(Arc::downgrade(self), Arc::downgrade(&running)));
        running.core.spawn(measure_store(Arc::downgrade(self), Arc::downgrade(&running)));
        Ok(running)
    }
}
