//! The graceful way out: not ready, step down, move clients, drain grains, hand over shards, close the session, stop.

use std::time::Duration;

use millet_core::{BootTime, BoxFuture};
use millet_directory::{Left, Residents};
use millet_world::{signals::Endings, supervisor};

use super::Node;

/// After a drain, peers have this long to take the answers they wait for and to send no more calls, the
/// time that this node is frozen not counted. Two round trips do; a peer that is frozen or gone is not
/// waited for longer.
const FAREWELL: Duration = Duration::from_secs(2);
/// The part of the drain limit that is reserved for closing the session.
const CLOSE: Duration = Duration::from_secs(1);

/// A session that has been frozen for this long while leaving will not thaw in time: an election is over
/// by then.
const FROZEN: Duration = Duration::from_secs(3);
/// Between two looks at it.
const LOOK: Duration = Duration::from_millis(100);

/// How a graceful leave went.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Departure {
    /// Activations that had not ended in time.
    pub activations: usize,
    /// Shards that were not handed over in time.
    pub shards: usize,
    /// The session was closed in the store, so other nodes need not wait for its expiry.
    pub closed: bool,
}

impl From<Left> for Departure {
    fn from(left: Left) -> Self {
        Self { activations: left.activations, shards: left.shards, closed: left.closed }
    }
}

impl Node {
    /// Leaves: says that it is not ready and serves on for `node.lame_duck_ms`; then sends its clients to other
    /// gateways, takes no new grains, ends its activations (saving what is dirty), hands its shards over,
    /// closes its session, then stops. That is bounded by `node.drain_limit_ms`; what is not done by then is
    /// left to the expiry of the session.
    ///
    /// Cancel safety: dropping the future drops the node, which is a crash.
    pub async fn shutdown(self) -> Departure {
        self.leave().await
    }

    /// Boxed, as [`assemble`](super::assemble) is.
    fn leave(self) -> BoxFuture<'static, Departure> {
        Box::pin(self.left())
    }

    async fn left(self) -> Departure {
        self.leaving.cancel();
        self.clients.iter().for_each(|clients| clients.gateway.fail_health_checks());
        if let Some(left) = self.verdict.left() {
            return self.end(left).await;
        }
        if self.directory.session().is_none() {
            // No traffic was routed here, and there is nothing to hand over.
            return self.end(Left { activations: 0, shards: 0, closed: true }).await;
        }
        // Load balancers send calls until they notice that the node is not ready.
        tokio::time::sleep(Duration::from_millis(self.config.node.lame_duck_ms)).await;
        let limit = Duration::from_millis(self.config.node.drain_limit_ms);
        let now = self.world.clock.boottime();
        let until = now.after(limit);
        let drained_by = now.after(limit - (FAREWELL + CLOSE).min(limit / 2));
        let directory = self.directory.clone();
        let session = directory.session().map(|s| s.id());
        let leave = async {
            // Now, not at the end: it holds up the store for a moment, and shards that move need the store.
            if let Some(member) = self.stores.member() {
                let _again_at_the_end = tokio::time::timeout(limit / 10, member.step_down()).await;
            }
            // Clients that move still need this node's session and its links to other nodes (E25).
            if let Some(clients) = &self.clients {
                let within = Duration::from_millis(self.config.node.client_move_ms).min(limit / 2);
                let left = drained_by.since(self.world.clock.boottime());
                if tokio::time::timeout(left, clients.leave(within)).await.is_err() {
                    tracing::warn!(node = %self.id(), "clients are still connected");
                }
            }
            directory.depart();
            let drained = directory.drain(drained_by).await;
            let left = drained_by.since(self.world.clock.boottime());
            if tokio::time::timeout(left, self.api.close()).await.is_err() {
                tracing::warn!(node = %self.id(), "callers of the API listener still wait for answers");
            }
            let left = drained_by.since(self.world.clock.boottime());
            if tokio::time::timeout(left.min(FAREWELL), self.runtime.tells_sent()).await.is_err() {
                tracing::warn!(node = %self.id(), "tells are still on their way to other nodes");
            }
            self.say_farewell(drained_by).await;
            self.wait_for_other_nodes(drained_by.since(self.world.clock.boottime())).await;
            directory.close(drained, until).await
        };
        let left = tokio::select! {
            left = leave => left,
            () = self.without_quorum() => {
                tracing::warn!(node = %self.id(), "no metadata quorum: leaving without closing the session");
                Left { activations: self.runtime.activations().try_into().unwrap_or(usize::MAX), shards: 0, closed: false }
            }
        };
        if let (true, Some(launcher), Some(session)) = (left.closed, &self.launcher, session) {
            launcher.ended(session);
        }
        self.end(left).await
    }

    /// Asks the peers for no more calls, and waits until they have their answers. A call that has followed its grain to
    /// another node is still answered from here, so the peers' time begins after it, or at `drained_by` (G3c).
    async fn say_farewell(&self, drained_by: BootTime) {
        let patience = async {
            while self.transport.owes_answers() && self.world.clock.boottime().after(LOOK) < drained_by {
                tokio::time::sleep(LOOK).await;
            }
            self.valid_for(FAREWELL).await;
        };
        tokio::select! {
            () = self.transport.farewell() => {}
            () = patience => tracing::warn!(node = %self.id(), "a peer did not say farewell within {FAREWELL:?}"),
        }
    }

    async fn end(self, left: Left) -> Departure {
        if let Some(replicated) = self.stores.replicated() {
            replicated.leave().await;
        }
        self.stop.cancel();
        tracing::info!(node = %self.id(), ?left, "node left");
        left.into()
    }

    /// A supervisor ends all its nodes at once. The only metadata member goes last: the others need it to save their
    /// state and close their sessions.
    async fn wait_for_other_nodes(&self, limit: Duration) {
        if !self.config.is_alone() || !supervisor::is_supervised() {
            return;
        }
        let mut changes = self.directory.changes();
        let others_left = async {
            while self.directory.view().sessions().nth(1).is_some() {
                let _either = tokio::time::timeout(LOOK, changes.changed()).await;
            }
        };
        if tokio::time::timeout(limit, others_left).await.is_err() {
            tracing::warn!(node = %self.id(), "the only metadata member leaves before the other nodes");
        }
    }

    /// Waits until the session has been valid for so long.
    async fn valid_for(&self, long: Duration) {
        let mut valid = Duration::ZERO;
        while valid < long {
            tokio::time::sleep(LOOK).await;
            valid += if self.directory.valid_session().is_some() { LOOK } else { Duration::ZERO };
        }
    }

    /// Waits until the session has been frozen for a while: nothing can be saved or handed over any more,
    /// so a leave has nothing to wait for.
    async fn without_quorum(&self) {
        let mut frozen = Duration::ZERO;
        while frozen < FROZEN {
            tokio::time::sleep(LOOK).await;
            let renewable = self.directory.session().is_some_and(|s| !s.is_dead());
            let valid = self.directory.valid_session().is_some();
            frozen = if renewable && !valid { frozen + LOOK } else { Duration::ZERO };
        }
    }

    /// Runs until SIGTERM or SIGINT (Ctrl-C), then leaves gracefully. [`NodeBuilder::run`](super::NodeBuilder::run) hears
    /// them from the start on. A node that refuses to start leaves at once, with the error of [`Node::started`] inside.
    pub async fn until_signal(self) -> Result<Departure, std::io::Error> {
        let mut endings = Endings::new()?;
        tokio::select! {
            signal = supervisor::or_end_of_input(endings.next()) => tracing::info!("{signal}: leaving"),
            Err(refusal) = async { self.started().await.map(|()| supervisor::report_ready()) } => {
                self.shutdown().await;
                return Err(std::io::Error::other(refusal));
            }
        }
        Ok(self.shutdown().await)
    }

    pub(super) async fn until(self, endings: &mut Endings) -> Departure {
        supervisor::report_ready();
        let signal = supervisor::or_end_of_input(endings.next()).await;
        tracing::info!("{signal}: leaving");
        self.shutdown().await
    }
}
