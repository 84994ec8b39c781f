//! Sends the leaders' heartbeats, for all groups in one wake-up of their thread. openraft has a timer for each group.

use std::{sync::Arc, time::Duration};

use openraft::{Raft, ServerState, async_runtime::WatchReceiver as _, errors::Fatal};
use parking_lot::Mutex;
use tokio::time::{Instant, Interval, MissedTickBehavior};

use super::{machine::Machine, types::Cfg};
use crate::Timing;

/// Timers that fire together if they have the same period, in one wake-up of their thread.
#[derive(Clone, Copy)]
pub(crate) struct Grid(Instant);

impl Grid {
    #[expect(clippy::disallowed_methods, reason = "the phase of tokio's own timers, which decides nothing")]
    pub(super) fn from_now() -> Self {
        Self(Instant::now())
    }

    pub(crate) fn every(self, period: Duration) -> Interval {
        let mut timer = tokio::time::interval_at(self.0, period);
        timer.set_missed_tick_behavior(MissedTickBehavior::Skip);
        timer
    }
}

/// Sends heartbeats while this member leads and does not abstain, until the group stops.
pub(super) async fn beat(
    raft: Raft<Cfg, Machine>,
    timing: Timing,
    grid: Grid,
    abstains: Arc<Mutex<bool>>,
) -> Result<(), Fatal<Cfg>> {
    let (mut beats, mut server) = (grid.every(timing.heartbeat), raft.server_metrics());
    let mut silent_for = Duration::ZERO;
    loop {
        while server.borrow_watched().state != ServerState::Leader {
            silent_for = Duration::ZERO;
            server.changed().await.map_err(|_| Fatal::Stopped)?;
        }
        beats.tick().await;
        if !*abstains.lock() {
            silent_for = Duration::ZERO;
            raft.trigger().heartbeat().await?;
        } else if silent_for < timing.quorum_probe * 2 {
            // The others need the silence to elect a leader.
            silent_for += timing.heartbeat;
        } else {
            silent_for = Duration::ZERO;
            ask_for_the_term(&raft, &abstains).await?;
        }
    }
}

/// Nobody can dial a leader that abstains, so it hears of its successor only in an answer, and then steps down.
///
/// A heartbeat gets that answer. After a hand-over openraft sends none, and asks only by a pre-vote, which needs elections
/// to be on for one check. A member that follows a live leader grants no pre-vote.
async fn ask_for_the_term(raft: &Raft<Cfg, Machine>, abstains: &Mutex<bool>) -> Result<(), Fatal<Cfg>> {
    raft.trigger().heartbeat().await?;
    raft.runtime_config().elect(true);
    raft.trigger().tick().await?;
    // This is answered after the check has run.
    raft.with_raft_state(|_| ()).await?;
    let abstains = abstains.lock();
    raft.runtime_config().elect(!*abstains);
    Ok(())
}
