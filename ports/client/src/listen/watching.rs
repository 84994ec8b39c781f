//! Drives views: a connection's reads of the gateway's copies, and the task that keeps each copy current (C7).

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use millet_core::{BootTime, PlatformError, Ran, SessionId, sabotage, wait::Backoff};
use millet_directory::Owners as _;
use tokio::time::{sleep, timeout};

use super::{
    hub::Hub,
    inbox::Inbox,
    views::{View, Watcher},
};
use crate::{
    Reason,
    budget::{Pressure, Share},
    limits,
    link::{Link, Now, Outgoing},
    protocol::Request as _,
    view::{
        Carrier, REFRESH, ViewName,
        by_user::{FullAnswer, FullRead, UserRead},
        failure,
        replica::Replica,
    },
};

/// The pauses after reads that fail, and between activations that end at once.
const BACKOFF: Backoff = Backoff::from_millis(50, 2_000);
/// Clients keep their value while a grain cannot be reached for this long. It is longer than a failover.
const UNREACHABLE_GRACE: Duration = Duration::from_secs(15);
/// A copy that has not changed for this long keeps only its version.
const QUIET: Duration = Duration::from_secs(2);

/// A connection's watches, in the order of its link.
#[derive(Default)]
pub(super) struct Watching {
    /// Each with the version that it has read to the end.
    list: Vec<(Option<Watcher>, Option<u64>)>,
    /// The view that is read first changes, so a busy one does not starve the others.
    first: usize,
}

impl Watching {
    /// Follows the link's watches.
    pub(super) fn update(
        watching: &mut Option<Box<Self>>,
        link: &mut Link,
        hub: &Arc<Hub>,
        inbox: &Arc<Inbox>,
    ) {
        let Some(watches) = link.changed_watches() else { return };
        let start = |name: &ViewName, user: &Arc<str>, carrier| {
            let (watcher, is_new) = hub.views.watch(name, user, inbox);
            if is_new {
                let (view, share) = (watcher.view.clone(), hub.views.budget.share());
                let reader =
                    Reader { hub: hub.clone(), name: name.clone(), carrier, view, share, refused_at: None };
                hub.deps.spawner.spawn("read a view", Box::pin(reader.run()));
            }
            watcher
        };
        // The old watchers are dropped last, so a watch that stays keeps its copy.
        watching.get_or_insert_default().list = watches
            .iter()
            .map(|it| (it.is_allowed.then(|| start(&it.name, &it.user, it.carrier)), None))
            .collect();
    }

    /// Gives the link what the copies have for it.
    pub(super) fn pull(&mut self, link: &mut Link, now: Now) {
        for index in (self.first..self.list.len()).chain(0..self.first.min(self.list.len())) {
            let (watcher, seen) = &mut self.list[index];
            let version = Some(watcher.as_ref().map_or(0, Watcher::version));
            let mut pull = || match watcher {
                Some(watcher) => watcher.read(|copy| link.pull_view(index, Some(copy), now)),
                None => link.pull_view(index, None, now),
            };
            if version != *seen && pull() {
                (*seen, self.first) = (version, index + 1);
            }
        }
    }
}

/// Keeps one copy current while it has watchers.
struct Reader {
    hub: Arc<Hub>,
    name: ViewName,
    carrier: Carrier,
    view: Arc<View>,
    share: Share,
    /// Since when the copy refuses snapshots.
    refused_at: Option<BootTime>,
}

impl Reader {
    async fn run(mut self) {
        let (mut backoff, mut failing_since) = (BACKOFF, None);
        let (mut series, mut steady_at) = (None, BootTime(0));
        while !self.hub.views.remove_if_unwatched(&self.name, &self.view) {
            let began = self.hub.deps.clock.boottime();
            let (asked, answer) = match Box::pin(self.read(began)).await {
                Ok(read) => read,
                Err(error) => {
                    self.failed(&error, *failing_since.get_or_insert(began));
                    // A view that panics ends its activation each time.
                    sleep(if error.kind().ran() == Ran::Yes { REFRESH } else { backoff.pause() }).await;
                    continue;
                }
            };
            failing_since = None;
            let (host, new) = (answer.host, answer.series());
            self.take(asked, answer, began);
            if began >= steady_at {
                backoff = BACKOFF;
            }
            let has_restarted = std::mem::replace(&mut series, new) != new || new.is_none();
            if has_restarted && began < std::mem::replace(&mut steady_at, began.after(2 * QUIET)) {
                sleep(backoff.pause()).await;
            }
            self.wait(host).await;
        }
    }

    /// Makes one read. Returns the users that it has asked for, and the answer.
    async fn read(&self, now: BootTime) -> Result<(Vec<UserRead>, FullAnswer), PlatformError> {
        let read = {
            let (gateway, mut state) = (self.hub.session(), self.view.state.lock());
            let has_changed = std::mem::take(&mut state.has_changed);
            state.copies.begin_read(self.name.method, gateway, has_changed)
        };
        let (method, args) = (self.carrier)(read.encode());
        let (target, deadline) = (self.name.grain.clone(), now.after(limits::CALL_DEADLINE));
        let call = Outgoing { number: 0, target, method, args, request: None, deadline, context: Vec::new() };
        FullRead::reply(self.hub.call(call).await).map(|answer| (read.users, answer))
    }

    /// Without room, what waits for slow users is dropped first, then the snapshots, and then the patches (C5).
    fn take(&mut self, asked: Vec<UserRead>, answer: FullAnswer, now: BootTime) {
        self.view.change(|copies| {
            copies.update(&asked, answer);
            if self.share.hold(copies.bytes()) == Pressure::Over {
                copies.trim_slow();
            }
            if self.share.hold(copies.bytes()) == Pressure::Over && copies.bytes() > 0 {
                self.hub.policy.count(Reason::Memory);
                self.refused_at = Some(now);
                let refusal = Bytes::from(Reason::Memory.json().to_string());
                copies.each(|copy| copy.refuse_snapshots(refusal.clone()));
                if self.share.hold(copies.bytes()) == Pressure::Over {
                    copies.each(Replica::trim);
                    self.share.hold(0);
                }
            } else if self.refused_at.take_if(|at| now.since(*at) >= QUIET).is_some() {
                copies.each(Replica::allow_snapshots);
            }
        })
    }

    /// Clients are not told an error's text, which may name other grains and nodes (E28).
    fn failed(&mut self, error: &PlatformError, since: BootTime) {
        let kind = error.kind();
        tracing::debug!(grain = %self.name.grain, %error, "a view cannot be read");
        let is_transient = kind.is_retryable()
            || kind.ran() == Ran::Unknown
            || matches!(kind, millet_core::ErrorKind::DeadlineExceeded { .. });
        if !is_transient || self.hub.deps.clock.boottime().since(since) >= UNREACHABLE_GRACE {
            let message = format!("the view cannot be read at the moment ({})", kind.name());
            self.view.change(|copies| copies.fail_all(failure("view_failed", &message)));
            self.share.hold(0);
        }
    }

    /// Until the next read is due.
    async fn wait(&mut self, host: SessionId) {
        let ended = self.hub.deps.directory.until_ended(host);
        sabotage!(C7Crash, let ended = futures::FutureExt::boxed(std::future::pending()));
        let due = std::pin::pin!(self.view.until_due());
        let mut due = futures::future::select(due, ended);
        if timeout(QUIET, &mut due).await.is_err() {
            self.view.state.lock().copies.each(Replica::trim);
            self.share.hold(0);
            if self.refused_at.take().is_some() {
                self.view.change(|copies| copies.each(Replica::allow_snapshots));
            }
            let _quiet = timeout(REFRESH - QUIET, due).await;
        }
    }
}
