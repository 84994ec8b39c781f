//! The task that processes an inbox, one pass for each wake. If a pass is interrupted, the node wakes the grain again.

use std::{sync::Arc, time::Duration};

use millet_core::{ErrorKind, store::Version};
use parking_lot::Mutex;

use super::{search::Search, work::Work};
use crate::{
    Active, InboxUser, borrowed::Needs, node::waking::HORIZON, renamed, rules::millis, state::Driver,
};

/// The pause before the wake that follows an interrupted pass.
const PAUSE_MS: u64 = 200;
/// Between two looks at whether a renamed grain's data has moved.
const RENAME_PAUSE: Duration = Duration::from_secs(10);
/// How long beyond a message's time a dormant activation waits for its wake.
const LINGER: Duration = Duration::from_secs(15);

impl Active {
    pub(crate) async fn wake(self) -> Result<(), ErrorKind> {
        self.fence_inbox().await?;
        self.begin_pass(true);
        Ok(())
    }

    /// Wakes it for messages whose commit this node has stored. False if it has not taken its inbox over, or is ending.
    pub(crate) fn wake_here(&self) -> bool {
        let is_ready = {
            let state = self.state();
            state.inbox_version.is_some() && state.closed.is_none() && state.dormant.is_none()
        };
        let is_ready = is_ready && !self.owner().has_ended();
        if is_ready {
            self.begin_pass(false);
        }
        is_ready
    }

    fn begin_pass(&self, is_from_afar: bool) {
        let mut state = self.state();
        let is_woken_from_afar = is_from_afar || state.driver.is_woken_from_afar;
        let earlier = std::mem::replace(
            &mut state.driver,
            Driver { is_running: true, is_woken: true, is_woken_from_afar },
        );
        drop(state);
        if !earlier.is_running {
            self.node().spawner.spawn("inbox", Box::pin(self.clone().drive(self.use_inbox(false))));
        }
    }

    /// After this, no earlier activation can take a message.
    pub(super) async fn fence_inbox(&self) -> Result<(), ErrorKind> {
        if self.state().inbox_version.is_some() {
            return if self.owner().has_ended() { Err(ErrorKind::Fenced) } else { Ok(()) };
        }
        self.borrow(Needs::Lease, |borrowed| {
            Box::pin(async move { borrowed.active.open_inbox().await.map(drop) })
        })
        .await?
    }

    async fn drive(self, _user: InboxUser) {
        let (node, grain) = (self.node(), self.owner().grain());
        while self.was_woken() {
            if let Err(error) = self.pass().await {
                tracing::debug!(%grain, %error, "a pass over an inbox was interrupted");
                self.state().driver = Driver::default();
                return node.wake_at(&grain, node.clock.wall_ms() + PAUSE_MS);
            }
        }
    }

    fn was_woken(&self) -> bool {
        let driver = &mut self.state().driver;
        driver.is_running = std::mem::take(&mut driver.is_woken);
        driver.is_running
    }

    /// The version of the inbox, if the next pass may read it from a replica that has this version. Not while a
    /// transaction holds the grain: another node may have stored its commit, and the version here is behind then.
    fn known_version(&self) -> Option<Version> {
        let state = &mut *self.state();
        let is_from_afar = std::mem::take(&mut state.driver.is_woken_from_afar);
        state.inbox_version.filter(|_| !is_from_afar && state.lock.holders().len() == 0)
    }

    /// Whether the grain could not be activated, because its data has yet to move. Its next pass is then arranged.
    async fn waits_for_rename(&self) -> bool {
        if self.resident.settings().renamed_from.is_none() || self.state().dormant.is_none() {
            return false;
        }
        let Err(why) = Box::pin(renamed::require_moved(&*self.resident)).await else { return false };
        let (node, grain) = (self.node(), self.owner().grain());
        tracing::debug!(%grain, %why, "the messages of a renamed grain wait");
        node.wake_at(&grain, node.clock.wall_ms() + millis(RENAME_PAUSE));
        let until = self.owner().now().after(RENAME_PAUSE + LINGER);
        self.state().dormant.iter_mut().for_each(|dormant| dormant.until = Some(until));
        true
    }

    async fn pass(&self) -> Result<(), ErrorKind> {
        if self.waits_for_rename().await {
            return Ok(());
        }
        let (progress, now_ms) = (&mut *self.commits.inbox.lock().await, self.node().clock.wall_ms());
        let mut work = Work::begin(self, now_ms);
        progress.slow.iter().for_each(|(id, from)| work.pass.stays(*id, from));
        let known = self.known_version();
        let has_more = Search { active: self, work: &mut work, progress, now_ms, known }.run().await?;
        let work = Arc::new(Mutex::new(work));
        let is_cut = self.run_counted(&work, progress).await;
        let (next_ms, has_tried) = {
            let work = work.lock();
            (work.end(self), work.has_tried)
        };
        let wait = next_ms
            .map(|at_ms| Duration::from_millis(at_ms.saturating_sub(now_ms)))
            .filter(|wait| *wait <= HORIZON);
        let (until, mut state) = (wait.map(|wait| self.owner().now().after(wait + LINGER)), self.state());
        state.driver.is_woken |= is_cut? || (has_more && has_tried);
        state.dormant.iter_mut().for_each(|dormant| dormant.until = until);
        Ok(())
    }
}
