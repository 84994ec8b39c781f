//! Raises the feature level (R24) once every member's build supports a higher one. This applies to a new cluster too,
//! whose founders may run different builds. Until then every member can apply the log, and can be downgraded.
//! Afterwards an old build refuses the data directory.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak, atomic::Ordering::Relaxed},
    time::Duration,
};

use futures::future::join_all;
use tokio::sync::oneshot;

use super::{META, Running, Shared, Step, change_request::PROBE_TIMEOUT};
use crate::{
    identity::DataDir,
    machine::{CHECKPOINT_LEVEL, Command, FEATURE_LEVEL, HIGHEST_LEVEL},
};

/// The polling interval while the level can rise. An upgrade takes minutes.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The interval until a new cluster is initialized, so that its first turns can commit.
const NEW_CLUSTER_INTERVAL: Duration = Duration::from_millis(10);
/// After so many polls in a row that have not reached every member, the level is not about to rise.
const FAILED_POLLS: u32 = 3;
/// A request waits so often and so long for this member to catch up with `meta`: half of a client's first attempt.
const CATCH_UP_POLLS: u32 = 100;
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(5);

/// Saves the level in the data directory and, while this member leads `meta`, raises it as far as all members support,
/// up to [`FEATURE_LEVEL`]. Ends with the member, or at this build's highest level.
pub(super) async fn drive(shared: Weak<Shared>, running: Weak<Running>) {
    let (mut noted, mut failed_polls) = (0, 0_u32);
    while noted < HIGHEST_LEVEL {
        let (Some(here), Some(member)) = (shared.upgrade(), running.upgrade()) else { return };
        let level = member.machine.read().feature_level();
        let is_new = member.machine.read().cluster().is_none();
        if level > noted {
            match note(&here, level).await {
                Ok(()) => noted = level,
                Err(why) => tracing::warn!(level, why, "the feature level is not noted yet; trying again"),
            }
        }
        if noted >= CHECKPOINT_LEVEL {
            member.state.allow_checkpoints();
        }
        // The state machine accepts no level before the cluster is initialized.
        if level < FEATURE_LEVEL && !is_new {
            // Every member asks, because any may lead `state`.
            match member.level_of_all().await {
                Ok(known) => {
                    failed_polls = 0;
                    here.is_level_blocked.store(known < FEATURE_LEVEL, Relaxed);
                    raise(&member, level, known.min(FEATURE_LEVEL)).await;
                }
                Err(why) => {
                    failed_polls = failed_polls.saturating_add(1);
                    here.is_level_blocked.fetch_or(failed_polls >= FAILED_POLLS, Relaxed);
                    tracing::debug!(why, "the feature level stays");
                }
            }
        }
        // Hold no strong reference during the pause.
        drop((here, member));
        tokio::time::sleep(if is_new { NEW_CLUSTER_INTERVAL } else { POLL_INTERVAL }).await;
    }
}

/// Saves the level on its own thread, so that the Raft core does not wait for a sync.
async fn note(shared: &Arc<Shared>, level: u32) -> Result<(), String> {
    let (tx, rx) = oneshot::channel();
    let dir = Arc::clone(shared);
    let work = move || drop(tx.send(dir.noted(|dir: &mut DataDir| dir.levelled(level))));
    shared.threads().spawn("level", Box::new(work)).map_err(|e| e.to_string())?;
    rx.await.map_err(|_| "its thread has panicked".to_owned())?.map_err(|e| e.to_string())
}

async fn raise(running: &Running, level: u32, known: u32) {
    if known > level && running.leadership().established {
        match running.put(Command::FeatureLevel(known)).await {
            Ok(_) => tracing::info!(level = known, "every member knows this feature level: it is in force"),
            Err(e) => tracing::debug!(error = %e, "the feature level was not raised"),
        }
    }
}

impl Shared {
    /// Whether the cluster is below `level`, and not about to reach it. False also if this member may only lag.
    pub(crate) async fn stays_below(&self, running: &Running, level: u32) -> bool {
        if !self.is_level_blocked.load(Relaxed) {
            return false;
        }
        let Ok(leader) = running.step(META, Step::Read).await else { return false };
        for _ in 0..CATCH_UP_POLLS {
            if running.local_view(META).applied >= leader.applied {
                return self.feature_level(running) < level;
            }
            tokio::time::sleep(CATCH_UP_INTERVAL).await;
        }
        false
    }
}

impl Running {
    /// Raises the cluster to a level that it does not reach by itself. False unless all members are known to support it.
    pub(crate) async fn raise_level_to(&self, wanted: u32) -> bool {
        let is_known = self.level_of_all().await.is_ok_and(|known| known >= wanted);
        if is_known {
            let level = self.machine.read().feature_level();
            raise(self, level, wanted).await;
        }
        is_known
    }

    /// Asks all members, and returns the highest level that all support; 0 if a build reports none.
    async fn level_of_all(&self) -> Result<u32, String> {
        // A joining member is asked once it has joined.
        if let Some(change) = self.machine.read().member_change() {
            return Err(format!("{change} is under way"));
        }
        let views = self.confirmed().await?;
        let others = views.iter().flat_map(|(_, view)| &view.nodes).filter(|n| n.id != self.member);
        let others: BTreeMap<u64, String> = others.map(|n| (n.id, n.addr.clone())).collect();
        let asked = others.into_iter().map(async |(id, addr)| {
            let found = self.inspect(&addr, PROBE_TIMEOUT).await;
            let found = found.map_err(|why| format!("member {id} does not answer: {why}"))?;
            match self.is_itself(&found, id) {
                true => Ok(found.level),
                false => Err(format!("another one is at the address of member {id}")),
            }
        });
        let levels = join_all(asked).await;
        levels.into_iter().try_fold(HIGHEST_LEVEL, |lowest, level| Ok(lowest.min(level?)))
    }
}
