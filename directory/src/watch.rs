//! The watch: streams the metadata store's events into the view, and reconnects when the stream ends.
//!
//! The view itself refuses to go back (R8, R17); this loop only decides when to connect again.

use std::{sync::Arc, time::Duration};

use futures::{FutureExt, StreamExt};
use millet_core::{Revision, lease::MetaError, sabotage, wait::Backoff};

use crate::directory::Directory;

/// A stream that says nothing for this long is taken for half-open: the store's Ticks alone make it
/// speak about twice a second.
const SILENCE: Duration = Duration::from_millis(1500);
const RECONNECT: Backoff = Backoff::from_millis(20, 500);

impl Directory {
    pub(crate) async fn watch_loop(self: Arc<Self>) {
        let mut stopped = self.stopped();
        let follow = async {
            let mut failures = 0u32;
            loop {
                let before = self.revision();
                match self.follow().await {
                    Ok(()) => tracing::debug!(node = %self.node, "watch ended"),
                    Err(error) => tracing::debug!(node = %self.node, %error, "watch lost"),
                }
                failures = if self.revision() > before { 0 } else { failures.saturating_add(1) };
                tokio::time::sleep(self.jittered(RECONNECT.after(failures))).await;
            }
        };
        tokio::select! {
            () = follow => {}
            _ = stopped.wait_for(|s| *s) => {}
        }
    }

    /// One connection's worth of events. Ends when the stream does, is silent, starts over below the
    /// view, or the keeper wants a resync.
    async fn follow(&self) -> Result<(), MetaError> {
        let late = || MetaError::Unavailable(format!("nothing heard for {SILENCE:?}"));
        // This connection satisfies any pending request for a resync. Further requests are ignored until the first
        // message arrives, or repeated ones could keep it from ever arriving.
        let _asked = self.resync.notified().now_or_never();
        let mut heard = false;
        let from = self.revision();
        sabotage!(R17, let from = Revision(0));
        let connect = self.deps.meta.watch(from);
        let mut events = tokio::time::timeout(SILENCE, connect).await.map_err(|_| late())??;
        loop {
            let next = tokio::select! {
                next = tokio::time::timeout(SILENCE, events.next()) => next.map_err(|_| late())?,
                () = self.resync.notified(), if heard => return Ok(()),
            };
            let Some(watched) = next else { return Ok(()) };
            let watched = watched?;
            if !std::mem::replace(&mut heard, true) {
                let _asked_meanwhile = self.resync.notified().now_or_never();
            }
            let delta = self.update_view(|view| view.apply(&watched));
            if delta.stale && matches!(watched, millet_core::model::Watched::Resync(_)) {
                // This member is behind what we know; another connection may reach one that is not.
                return Ok(());
            }
        }
    }

    /// Between a half and the whole of `d`, so that nodes do not return in step.
    pub(crate) fn jittered(&self, d: Duration) -> Duration {
        d / 2 + (d / 2).mul_f64((self.deps.entropy.next_u64() % 1024) as f64 / 1024.0)
    }
}
