//! What the services and the member's handle share: the data directory, and the running part once there
//! is a cluster.

use std::{io, sync::Arc};

use millet_core::{NodeId, world::Threads};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::{MemberError, MemberOptions, Running};
use crate::{
    Dial,
    identity::{DataDir, Identity, IdentityError, Membership, Starts, is_named},
};

/// What the services and the member's handle share.
pub(crate) struct Shared {
    pub(super) options: MemberOptions,
    /// The data directory; `None` once the member has stopped.
    dir: Mutex<Option<DataDir>>,
    pub(super) identity: Mutex<Identity>,
    pub(super) running: watch::Sender<Option<Arc<Running>>>,
    /// One start, adoption or init at a time.
    pub(super) changing: tokio::sync::Mutex<()>,
}

impl Shared {
    pub(super) fn open(options: MemberOptions) -> Result<Self, MemberError> {
        let wall_ms = options.clock.wall_ms();
        let dir = DataDir::open(
            Arc::clone(&options.disk),
            &options.dir,
            options.cluster.as_deref(),
            &*options.entropy,
            wall_ms,
        )?;
        dir.not_left()?;
        let identity = Mutex::new(dir.identity().clone());
        Ok(Self {
            options,
            dir: Mutex::new(Some(dir)),
            identity,
            running: watch::Sender::new(None),
            changing: tokio::sync::Mutex::default(),
        })
    }

    pub(crate) fn node(&self) -> NodeId {
        self.identity.lock().node
    }

    pub(crate) fn threads(&self) -> Arc<dyn Threads> {
        Arc::clone(&self.options.threads)
    }

    pub(crate) fn wall_ms(&self) -> u64 {
        self.options.clock.wall_ms()
    }

    pub(crate) fn membership(&self) -> Option<Membership> {
        self.identity.lock().membership.clone()
    }

    /// Whether it has left its cluster for good.
    pub(crate) fn has_left(&self) -> bool {
        self.identity.lock().retired
    }

    /// The running part.
    pub(crate) fn running(&self) -> Option<Arc<Running>> {
        self.running.borrow().clone()
    }

    /// Takes the place, durably.
    pub(super) fn join(&self, place: Membership) -> Result<(), MemberError> {
        self.noted(|dir| dir.join(place))
    }

    /// Changes what the data directory says of itself.
    pub(super) fn noted(
        &self,
        change: impl FnOnce(&mut DataDir) -> Result<(), IdentityError>,
    ) -> Result<(), MemberError> {
        let mut dir = self.dir.lock();
        let dir = dir.as_mut().ok_or_else(|| MemberError::Unavailable("this member is stopping".into()))?;
        change(dir)?;
        *self.identity.lock() = dir.identity().clone();
        Ok(())
    }

    /// Notes starts of members in the data directory.
    pub(super) fn write_starts(&self, starts: &Starts, cluster: &str) -> io::Result<()> {
        // Held meanwhile: a directory that was let go is another process's.
        match &*self.dir.lock() {
            Some(_) => starts.write(&*self.options.disk, &self.options.dir, cluster),
            None => Ok(()),
        }
    }

    /// Where others are, and how to reach them.
    pub(crate) fn dial(&self) -> &Dial {
        &self.options.dial
    }

    /// Becomes part of a cluster that another member makes. `addr`: what that one calls this member; `node`:
    /// the data directory that it has seen there. A request may come late, and find another one.
    pub(crate) async fn adopt(
        self: &Arc<Self>,
        place: Membership,
        addr: &str,
        node: NodeId,
    ) -> Result<(), MemberError> {
        let _one = self.changing.lock().await;
        if node != self.node() {
            let text = format!(
                "member {} is meant for another data directory than the one at {} now: cancel, then begin anew",
                place.member, self.options.addr
            );
            return Err(MemberError::Refused(text));
        }
        if addr != self.options.addr {
            let text = format!(
                "this member calls itself {}, not {addr}; name it as it does (node.peer_advertise)",
                self.options.addr
            );
            return Err(MemberError::Refused(text));
        }
        if let Some(name) = self.options.cluster.as_ref().filter(|n| !is_named(&place.cluster, n)) {
            let text =
                format!("{} is meant for cluster {name}, not for {}", self.options.addr, place.cluster);
            return Err(MemberError::Refused(text));
        }
        self.join(place.clone())?;
        self.run(&place).await.map(|_| ())
    }

    /// Leaves for good: the groups stop, and the directory never takes part again.
    pub(crate) async fn retire(&self) -> Result<(), MemberError> {
        let _one = self.changing.lock().await;
        self.noted(DataDir::retire)?;
        tracing::warn!("this member has left its cluster for good; its data directory can be cleared");
        if let Some(running) = self.running.send_replace(None)
            && let Err(why) = running.stop(false).await
        {
            tracing::warn!(why, "this member failed while it left");
        }
        Ok(())
    }

    /// The member has failed for good.
    pub(super) fn failed_with(&self, why: String) -> MemberError {
        MemberError::Storage { dir: self.options.dir.clone(), source: io::Error::other(why) }
    }

    pub(super) async fn joined(&self) -> Membership {
        let mut running = self.running.subscribe();
        loop {
            if running.borrow_and_update().is_some()
                && let Some(place) = self.membership()
            {
                return place;
            }
            if running.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    pub(super) async fn failed(&self) -> String {
        self.joined().await;
        match self.running() {
            Some(running) => running.failed().await,
            None => std::future::pending().await,
        }
    }

    pub(super) async fn stop(&self, hand_over: bool) -> Result<(), MemberError> {
        let _one = self.changing.lock().await;
        // Still served while it hands over: its successor must reach it.
        let stopped = match self.running() {
            Some(running) => running.stop(hand_over).await,
            None => Ok(()),
        };
        self.running.send_replace(None);
        drop(self.dir.lock().take());
        stopped.map_err(|why| self.failed_with(why))
    }
}
