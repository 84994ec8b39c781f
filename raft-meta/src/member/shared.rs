//! State shared by the services and the member's handle: the data directory and, within a cluster, the running groups.

use std::{
    io,
    sync::{Arc, atomic::AtomicBool},
};

use millet_core::{NodeId, world::Threads};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::{MemberError, MemberOptions, Running, quota::Quota};
use crate::{
    Dial,
    identity::{DataDir, Identity, IdentityError, Membership, Starts, is_named},
};

pub(crate) struct Shared {
    pub(super) options: MemberOptions,
    /// The data directory; `None` once the member has stopped.
    dir: Mutex<Option<DataDir>>,
    pub(super) identity: Mutex<Identity>,
    pub(super) running: watch::Sender<Option<Arc<Running>>>,
    /// One start, adoption or init at a time.
    pub(super) changing: tokio::sync::Mutex<()>,
    pub(crate) quota: Quota,
    /// Whether a member is old or does not answer, so that the feature level cannot rise to that of this build.
    pub(super) is_level_blocked: AtomicBool,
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
            quota: Quota::new(options.state_quota_bytes),
            is_level_blocked: false.into(),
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

    /// The address that this member advertises.
    pub(crate) fn addr(&self) -> &str {
        &self.options.addr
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

    /// The feature level in force. The data directory knows it while a restarted member still applies its log.
    pub(crate) fn feature_level(&self, running: &Running) -> u32 {
        let noted = self.identity.lock().level;
        noted.max(running.machine.read().feature_level())
    }

    pub(crate) fn running(&self) -> Option<Arc<Running>> {
        self.running.borrow().clone()
    }

    /// Saves the membership durably.
    pub(super) fn join(&self, membership: Membership) -> Result<(), MemberError> {
        self.noted(|dir| dir.join(membership))
    }

    /// Updates the data directory's identity and its cached copy.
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

    /// Saves the members' starts in the data directory.
    pub(super) fn write_starts(&self, starts: &Starts, cluster: &str) -> io::Result<()> {
        // Hold the lock during the write: a released directory may belong to another process.
        match &*self.dir.lock() {
            Some(_) => starts.write(&*self.options.disk, &self.options.dir, cluster),
            None => Ok(()),
        }
    }

    pub(crate) fn dial(&self) -> &Dial {
        &self.options.dial
    }

    /// Joins a cluster at another member's request. `addr` is the address that the caller used, and `node` the data
    /// directory that it saw there. A delayed request may find a different directory.
    pub(crate) async fn adopt(
        self: &Arc<Self>,
        membership: Membership,
        addr: &str,
        node: NodeId,
    ) -> Result<(), MemberError> {
        let _one = self.changing.lock().await;
        if node != self.node() {
            let text = format!(
                "member {} is meant for another data directory than the one at {} now: cancel, then begin anew",
                membership.member, self.options.addr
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
        if let Some(name) = self.options.cluster.as_ref().filter(|n| !is_named(&membership.cluster, n)) {
            let text =
                format!("{} is meant for cluster {name}, not for {}", self.options.addr, membership.cluster);
            return Err(MemberError::Refused(text));
        }
        self.join(membership.clone())?;
        self.run(&membership).await.map(|_| ())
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

    /// The error for a fatal failure of the member.
    pub(super) fn failed_with(&self, why: String) -> MemberError {
        MemberError::Storage { dir: self.options.dir.clone(), source: io::Error::other(why) }
    }

    pub(super) async fn joined(&self) -> Membership {
        let mut running = self.running.subscribe();
        loop {
            if running.borrow_and_update().is_some()
                && let Some(membership) = self.membership()
            {
                return membership;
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
        // Keep serving during the hand-over: the next leader must reach this member.
        let stopped = match self.running() {
            Some(running) => running.stop(hand_over).await,
            None => Ok(()),
        };
        self.running.send_replace(None);
        drop(self.dir.lock().take());
        stopped.map_err(|why| self.failed_with(why))
    }
}
