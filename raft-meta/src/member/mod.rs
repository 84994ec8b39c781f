//! One metadata member: its data directory, its log, its two Raft groups, and its work as leader.
//!
//! Raft assumes a fixed cluster to begin with, and members that never forget a vote or an acknowledged entry. Operators
//! copy directories, restore old ones, change addresses and replace machines. This module keeps Raft's assumptions true
//! through all that.
//!
//! Invariants:
//!
//! - An empty member belongs to no cluster. It serves only `Bootstrap`, until `init` is run or a cluster adopts it.
//! - A start takes part only once the others have admitted it. A copied or outdated directory is refused (`admission`).
//! - A change of members is logged first, and its steps are idempotent. So the next leader can finish it (R34).
//! - A new kind of log entry is written only once every member's build can apply it (`feature_level`, R24).
//! - After a disk failure the member stops for good: see [`Member::failed`].
//!
//! A member restarts at a new IP address:
//!
//! ```plain
//! storage    opens the log, the snapshots and the engine, and recovers both groups
//! announce   greets the others with its identity, its address and the ends of its logs
//! (others)   check that its earlier start has ended and that its logs lack nothing, and admit it
//! raft       exchanges messages with them again, and the leaders bring it up to date
//! ```
//!
//! `drive` runs the leader's work, and `leading` gives it up when links fail.
//! `change_request`, `membership_change` and `steps` change the members.

mod admission;
mod announce;
mod change_request;
mod drive;
mod feature_level;
mod forward;
mod goal;
mod groups;
mod init;
mod latency;
mod leading;
mod membership_change;
mod plan;
mod presence_state;
mod progress;
mod queries;
mod quorum;
mod quota;
mod readiness;
mod removal_notice;
mod running;
mod shared;
mod snapshot_repair;
mod start;
pub(crate) mod state_label;
mod steps;
mod storage;
mod verify_peer;

use std::{io, path::PathBuf, sync::Arc, time::Duration};

use millet_core::{
    BoxFuture, Clock, Distribution, NodeId, Revision,
    world::{Disk, Entropy, Threads},
};

pub(crate) use change_request::{ChangeRequest, LAST_RESORT};
pub(crate) use drive::{AdminCommand, AdminError, KeepaliveIn};
pub(crate) use forward::Forward;
pub(crate) use groups::{GROUPS, META, STATE, group_name};
pub(crate) use progress::Progress;
#[cfg(test)]
pub(crate) use progress::meta_group;
pub use queries::{Holders, LeaseCount, LeaseCounts, PinnedShards};
pub use quota::StateUsage;
pub(crate) use running::{IN_FLIGHT, Running};
pub(crate) use shared::Shared;
pub(crate) use steps::{Step, view_to_wire};

use crate::{
    Dial, GroupSize, Timing,
    engine::EngineKind,
    identity::{IdentityError, Membership},
    status::ClusterStatus,
};

/// A member's settings, and its access to clock, disk, threads and network.
#[derive(Clone)]
pub struct MemberOptions {
    /// Its data directory. Created if it is not there; locked while the member runs.
    pub dir: PathBuf,
    /// Where members and nodes reach it, `host:port`. Must be what other members call it.
    pub addr: String,
    /// The cluster's id or name: refuse a directory of any other, and name it so at `init`.
    pub cluster: Option<String>,
    /// The node's clocks.
    pub clock: Arc<dyn Clock>,
    /// The source of random numbers.
    pub entropy: Arc<dyn Entropy>,
    /// The file system that holds the data directory.
    pub disk: Arc<dyn Disk>,
    /// Threads of its own: Raft, log writer, leader, apply.
    pub threads: Arc<dyn Threads>,
    /// Connections to other members.
    pub dial: Dial,
    /// The engine below the `state` group.
    pub engine: EngineKind,
    /// Entries between two snapshots, for each 8 MiB of a group: bounds the log and the time of a restart.
    pub snapshot_every: u64,
    /// Bytes of a segment of the log.
    pub log_segment_bytes: u64,
    /// The bytes of grain state beyond which growth is refused while this member leads. 0: as many as its disk allows.
    pub state_quota_bytes: u64,
    /// The times that all members of the cluster share.
    pub timing: Timing,
    /// The first generation of grants at `init`: above the largest in any store that is configured (R16).
    pub generation: u32,
}

impl MemberOptions {
    /// The default number of entries between two snapshots: 15 to 80 minutes of Ticks, or a few seconds of full load.
    pub const SNAPSHOT_EVERY: u64 = 10_000;
    /// The default size of a log segment.
    pub const LOG_SEGMENT_BYTES: u64 = 16 << 20;
}

/// Why a member does not start, or `init` was refused.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MemberError {
    /// The data directory cannot be used.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The log, a snapshot or a group cannot be opened.
    #[error("metadata member in {dir}: {source}")]
    Storage {
        /// The data directory.
        dir: PathBuf,
        /// The error of the disk, the log or the group.
        source: io::Error,
    },
    /// `init` or an adoption is refused. The text says what to do.
    #[error("{0}")]
    Refused(String),
    /// A recovery would have the same generation as another one (R16).
    #[error("{why}")]
    TooEarly {
        /// A retry after this time gets a unique generation.
        wait: Duration,
        /// The generations, and what to do.
        why: String,
    },
    /// Another member did not answer, or no leader was elected in time: repeat.
    #[error("{0}")]
    Unavailable(String),
}

/// A summary of a member's applied state. Members at the same revision have the same hash.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MemberSummary {
    /// Whether it leads the `meta` group.
    pub leads: bool,
    /// The last command it has applied.
    pub revision: Revision,
    /// A hash of all that is replicated in the `meta` group.
    pub state_hash: u64,
    /// Leases of sessions that have ended, until they are swept.
    pub dead_rows: u64,
}

/// One metadata member. Dropping it without [`Member::stop`] leaves its threads to end with the process.
pub struct Member {
    pub(crate) shared: Arc<Shared>,
}

// Methods that call into Raft return boxed futures. The body of an `async fn` is compiled again in every crate that
// awaits it, with everything that it awaits: here, all of openraft.
impl Member {
    /// Opens the data directory. A member of a cluster recovers its groups and rejoins, with no further flags. An empty
    /// member waits to be adopted, or for [`Member::init`]. The caller must serve [`Member::services`].
    ///
    /// Cancel safety: none; a dropped start may leave the directory locked until the process ends.
    pub fn start(options: MemberOptions) -> BoxFuture<'static, Result<Self, MemberError>> {
        Box::pin(async move {
            let shared = Arc::new(Shared::open(options)?);
            if let Some(membership) = shared.membership() {
                shared.run(&membership).await?;
            }
            Ok(Self { shared })
        })
    }

    /// The node's id, drawn when the directory was first used.
    pub fn node(&self) -> NodeId {
        self.shared.node()
    }

    /// The cluster id, member id and founders, once this member belongs to a cluster.
    pub fn membership(&self) -> Option<Membership> {
        self.shared.membership()
    }

    /// Waits until it belongs to a cluster and runs: at once after a restart, else when `init` was run
    /// here or elsewhere.
    ///
    /// Cancel safety: safe.
    pub async fn joined(&self) -> Membership {
        self.shared.joined().await
    }

    /// Makes a cluster of the members at these addresses, this one among them, all of them fresh: draws
    /// the cluster's id and secret, gives out member ids, elects a leader. Run once; the same list again
    /// is harmless and finishes what was interrupted. `init(&[own])` makes a cluster of one.
    ///
    /// Cancel safety: safe to repeat.
    pub fn init<'a>(&'a self, members: &'a [String]) -> BoxFuture<'a, Result<Membership, MemberError>> {
        Box::pin(self.shared.init(members))
    }

    /// The cluster's status, as this member sees it.
    pub fn status(&self) -> Option<ClusterStatus> {
        self.shared.running().map(|r| r.status())
    }

    /// How long batches of the log have taken to become durable since this member runs.
    pub fn log_syncs(&self) -> Option<Distribution> {
        self.shared.running().map(|r| r.syncs.read())
    }

    /// The sizes of each group's log and snapshot; empty until this member runs.
    pub fn sizes(&self) -> Vec<GroupSize> {
        self.shared.running().map_or_else(Vec::new, |r| vec![r.meta.size(), r.state.size()])
    }

    /// How full the built-in store is.
    pub fn state_usage(&self) -> StateUsage {
        self.shared.quota.usage()
    }

    /// Replaces [`MemberOptions::state_quota_bytes`], within about a second.
    #[doc(hidden)]
    pub fn set_state_quota(&self, bytes: u64) {
        self.shared.quota.set(bytes);
    }

    /// Lease rows as applied here, and whether this member leads the `meta` group.
    pub fn leases(&self) -> Option<(u64, bool)> {
        self.shared.running().map(|r| (r.machine.read().lease_rows(), r.leadership().established))
    }

    /// A summary for comparing members with each other. Hashes the whole applied state, some
    /// 0.1 s a million leases, during which the member goes on.
    pub fn standing(&self) -> Option<MemberSummary> {
        let running = self.shared.running()?;
        let (revision, dead_rows, picture) = {
            let machine = running.machine.read();
            (machine.revision(), machine.dead_rows(), machine.picture())
        };
        let leads = running.leadership().established;
        Some(MemberSummary { leads, revision, state_hash: picture.state_hash(), dead_rows })
    }

    /// The applied index of the `state` group and a hash of all its rows, for comparing idle members. Reads every row.
    /// `None` if the state changed meanwhile or cannot be read.
    pub fn state_rows(&self) -> Option<(u64, u64)> {
        self.shared.running()?.reader.fingerprint().ok().flatten()
    }

    /// Waits until both groups have a leader and the cluster is made, at most `limit`.
    ///
    /// Cancel safety: safe.
    pub async fn ready(&self, limit: Duration) -> Result<(), MemberError> {
        let ready = async {
            self.shared.joined().await;
            match self.shared.running() {
                Some(running) => running.ready().await,
                None => std::future::pending().await,
            }
        };
        let late = |_| {
            MemberError::Unavailable(format!(
                "no metadata leader within {} s: are most members up, and was init run?",
                limit.as_secs()
            ))
        };
        tokio::time::timeout(limit, ready).await.map_err(late)
    }

    /// Waits for the member to fail for good: a disk that fails, a log that cannot be applied. The
    /// process must end then; it never carries on.
    ///
    /// Cancel safety: safe.
    pub async fn failed(&self) -> String {
        self.shared.failed().await
    }

    /// Hands leadership over, if it leads and another member can; it goes on as a follower. Writes wait for a moment.
    ///
    /// Cancel safety: may be dropped at any time.
    pub fn step_down(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            if let Some(running) = self.shared.running() {
                running.step_down().await;
            }
        })
    }

    /// Hands leadership over, stops the groups and releases the data directory. The member stops even on an error,
    /// which means that its disk failed before or during the last writes and needs checking.
    ///
    /// Cancel safety: none; repeat it.
    pub fn stop(&self) -> BoxFuture<'_, Result<(), MemberError>> {
        Box::pin(self.shared.stop(true))
    }

    /// Stops as a crash would, without notifying the others. For tests and simulators.
    ///
    /// Cancel safety: none; repeat it.
    pub fn abandon(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            // A simulated crash ignores disk errors.
            let _ = self.shared.stop(false).await;
        })
    }
}
