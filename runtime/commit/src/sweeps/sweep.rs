//! Finds the receivers that have messages due (T11): whenever a session begins or ends, and at a slow period.

use std::{sync::Arc, time::Duration};

use crate::fields::retry::catch_store_panic;
use crate::{Node, inbox::HORIZON};
use futures::future::join3;
use millet_core::{
    BoxFuture, Clock, GrainId, SessionId, limits, sabotage,
    store::{Page, StateStore, StoreError},
    wait::Backoff,
};
use millet_directory::Directory;
use tokio::{
    sync::mpsc,
    time::{sleep, timeout},
};

use crate::sweeps::{Report, duty::Duty, wakes};

/// The nodes that sweep for one type. One of them may be paused, or cut off from a receiver.
const NODES: usize = 2;
/// Between two sweeps while no session changes.
const PERIOD: Duration = Duration::from_secs(10);
/// Receivers are woken so long before a message's time. Their own nodes then keep that time.
const AHEAD_MS: u64 = 30_000;
const _: () = assert!(PERIOD.as_millis() < AHEAD_MS as u128 && (AHEAD_MS as u128) < HORIZON.as_millis());
/// The sweeps after a change of the sessions: how far each looks ahead, and the pause after it. Overdue messages come
/// first. The repeats find a dead node's last commits, which may be stored late.
const AFTER_CHANGE: [(u64, Duration); 3] =
    [(0, Duration::from_millis(250)), (AHEAD_MS, Duration::from_millis(500)), (0, Duration::from_secs(2))];
/// While the store does not answer.
const BACKOFF: Backoff = Backoff::from_millis(50, 500);
/// A store that fails for longer is logged.
const WARN_AFTER: Duration = Duration::from_secs(30);

/// What a node sweeps with. Its session must carry the [`declaration`](crate::sweeps::declaration).
pub struct Sweeper {
    /// Has the store, and wakes receivers.
    pub node: Arc<Node>,
    /// Knows the sessions.
    pub directory: Arc<Directory>,
    /// Says what is due.
    pub clock: Arc<dyn Clock>,
    /// Takes the results.
    pub report: Arc<Report>,
}

impl Sweeper {
    /// Sweeps and counts for ever. Ends at once if the node's store has no inboxes.
    ///
    /// Cancel safety: may be dropped at any time.
    pub fn run(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let Ok(store) = self.node.store() else { return };
            let (found, to_wake) = mpsc::channel(limits::PAGE_ITEMS);
            let wake = |grain: &GrainId| self.node.wake(grain);
            let missed = |grain: &GrainId, why: &str| self.report.missed(grain, why, self.clock.boottime());
            let waking = wakes::wake_all(to_wake, &wake, &missed);
            join3(self.keep_sweeping(&**store, &found), waking, self.keep_counting(&**store)).await;
        })
    }

    /// This node's session, and all.
    pub(crate) fn sessions(&self) -> Vec<SessionId> {
        let view = self.directory.view();
        self.directory.living_session().into_iter().chain(view.sessions().map(|session| session.id)).collect()
    }

    /// Waits until the sessions differ from `seen`. False if they have not within `limit`.
    pub(crate) async fn sessions_change(&self, seen: &[SessionId], limit: Duration) -> bool {
        let mut changes = self.directory.changes();
        let changed = async { while self.sessions() == seen && changes.changed().await.is_ok() {} };
        timeout(limit, changed).await.is_ok()
    }

    async fn keep_sweeping(&self, store: &dyn StateStore, found: &mpsc::Sender<GrainId>) {
        loop {
            let seen = self.sessions();
            for (ahead_ms, pause) in AFTER_CHANGE.into_iter().chain(std::iter::repeat((AHEAD_MS, PERIOD))) {
                self.sweep(store, ahead_ms, found).await;
                if self.sessions_change(&seen, pause).await {
                    break;
                }
            }
        }
    }

    async fn sweep(&self, store: &dyn StateStore, ahead_ms: u64, found: &mpsc::Sender<GrainId>) {
        sabotage!(T11, return);
        let view = self.directory.view();
        let (duty, mut after) = (Duty::new(&view, self.directory.living_session(), NODES), None);
        let mut goes_on = !duty.is_empty();
        while goes_on {
            let Page { items, has_more } = self.due(store, ahead_ms, after.as_ref()).await;
            (goes_on, after) = (has_more && !items.is_empty(), items.last().cloned());
            for grain in items {
                match (duty.covers(&grain.ty), duty.is_hosted(&grain.ty)) {
                    (false, _) => {}
                    (true, true) => drop(found.send(grain).await),
                    (true, false) => {
                        let why = "no node whose build has sends hosts its type";
                        self.report.missed(&grain, why, self.clock.boottime());
                    }
                }
            }
        }
    }

    /// Asks until the store answers.
    async fn due(&self, store: &dyn StateStore, ahead_ms: u64, after: Option<&GrainId>) -> Page<GrainId> {
        let (began, mut backoff) = (self.clock.boottime(), BACKOFF);
        loop {
            let by_ms = self.clock.wall_ms().saturating_add(ahead_ms);
            match catch_store_panic(async { store.due(by_ms, after, limits::PAGE_ITEMS).await }).await {
                Ok(page) => return page,
                // Members of an older build have no messages.
                Err(StoreError::Unsupported(_)) => return Page::default(),
                Err(_) if self.clock.boottime().since(began) < WARN_AFTER => {}
                Err(error) => self.report.store_fails(&error, self.clock.boottime()),
            }
            sleep(backoff.pause()).await;
        }
    }
}
