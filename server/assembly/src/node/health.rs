//! Reports readiness. A node is ready with a valid session. A metadata member must also be reached by every group's
//! leader and have caught up, so that a rolling upgrade never restarts the next one too early. A node with a database
//! must have tried to connect to it. Every node must have found that its build fits the cluster (D2).
//!
//! A ready node stays ready for ten seconds after it loses its leader or session, so that a metadata failover takes no
//! node out of service (R4). One that is set aside is not ready from then on (N4).

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use millet_core::clock::Clock;
use millet_directory::Directory;
use tokio_util::sync::CancellationToken;

use super::{database::Postgres, stores::Member};
use crate::deploys::start::Verdict;

/// How long a frozen node still counts as ready.
const FROZEN_READY: Duration = Duration::from_secs(10);
/// Between two looks.
const LOOK: Duration = Duration::from_millis(250);

/// The one reason for not being ready that is no fault.
const LEAVING: &str = "the node is leaving";
/// A reason for not being ready is logged after so many checks: one second.
const LASTING: u32 = 4;
/// Why a node is not ready, in words for people; `None` if it is ready.
pub fn waits_for(directory: &Directory, member: Option<&Member>) -> Option<String> {
    // The member's reason comes first: it also explains a missing session.
    member.and_then(Member::waits_for).or_else(|| directory.waits_for())
}

/// Where readiness is told.
pub(super) enum Reporter {
    /// Over gRPC: on the API listener the node and every interface, on the admin listener the node.
    Grpc(millet_ports::grpc::Health),
    /// The admin listener over HTTP.
    Http(Arc<millet_ports::listen::Signs>),
}

impl Reporter {
    fn say(&self, ready: bool, waits: &str) {
        match self {
            Self::Grpc(health) => health.set_serving(ready),
            Self::Http(signs) => signs.say(ready, waits),
        }
    }
}

/// What readiness depends on.
pub(super) struct Conditions {
    pub(super) directory: Weak<Directory>,
    /// If it is a metadata member.
    pub(super) member: Option<Weak<Member>>,
    pub(super) database: Option<Postgres>,
    pub(super) verdict: Verdict,
}

/// Keeps the health service's answer right until the node is gone or leaves.
pub(super) async fn report(
    Conditions { directory, member, database, verdict }: Conditions,
    clock: Arc<dyn Clock>,
    reporters: Vec<Reporter>,
    leaving: CancellationToken,
) {
    let (mut readiness, mut log) = (Readiness::default(), Log::default());
    loop {
        let Some(here) = directory.upgrade() else { return };
        // A member that is being dropped is ignored.
        let member = member.as_ref().and_then(Weak::upgrade);
        let (now, waits) = (clock.boottime(), waits_for(&here, member.as_deref()));
        let is_set_aside = here.is_set_aside();
        drop((here, member));
        let waits = verdict.waits_for(waits.or_else(|| database.as_ref()?.waits_for()));
        let ready = readiness.look(waits.is_none(), now) && !leaving.is_cancelled() && !is_set_aside;
        let waits = if leaving.is_cancelled() { LEAVING.into() } else { waits.unwrap_or_default() };
        log.note(&waits, ready);
        reporters.iter().for_each(|reporter| reporter.say(ready, &waits));
        tokio::select! {
            () = tokio::time::sleep(LOOK) => {}
            () = leaving.cancelled(), if !leaving.is_cancelled() => {}
        }
    }
}

/// Logs why a node is not ready, once the reason has lasted.
#[derive(Default)]
struct Log {
    waits: String,
    looks: u32,
}

impl Log {
    fn note(&mut self, waits: &str, ready: bool) {
        if waits != self.waits {
            if self.looks >= LASTING && waits.is_empty() {
                tracing::info!("the node is ready");
            }
            *self = Self { waits: waits.to_owned(), looks: 0 };
        }
        self.looks = self.looks.saturating_add(1);
        if self.looks == LASTING && !waits.is_empty() {
            match ready {
                true => tracing::warn!(
                    waits,
                    "the node is out of touch with its cluster; if that lasts it is not ready"
                ),
                false if waits == LEAVING => tracing::info!(waits, "the node is not ready"),
                false => tracing::warn!(waits, "the node is not ready"),
            }
        }
    }
}

/// Readiness over time; pure.
#[derive(Default)]
struct Readiness {
    /// When the node was last seen with a valid session.
    valid: Option<millet_core::BootTime>,
}

impl Readiness {
    fn look(&mut self, valid: bool, now: millet_core::BootTime) -> bool {
        if valid {
            self.valid = Some(now);
        }
        self.valid.is_some_and(|at| now.since(at) < FROZEN_READY)
    }
}

#[cfg(test)]
mod tests {
    use millet_core::BootTime;

    use super::*;

    #[test]
    fn r4_a_frozen_node_stays_ready_for_ten_seconds() {
        let at = |s: u64| BootTime(s * 1_000_000_000);
        let mut r = Readiness::default();
        assert!(!r.look(false, at(1)), "never had a session");
        assert!(r.look(true, at(2)));
        assert!(r.look(false, at(11)), "a metadata failover must not take nodes out of service");
        assert!(!r.look(false, at(12)));
        assert!(r.look(true, at(13)), "thawed");
    }
}
