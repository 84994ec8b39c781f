//! Sends the leaders' heartbeats, for all groups in one wake-up of their thread. openraft has a timer for each group.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use openraft::{Raft, ServerState, async_runtime::WatchReceiver as _, errors::Fatal};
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
    abstains: Arc<AtomicBool>,
) -> Result<(), Fatal<Cfg>> {
    let (mut beats, mut server) = (grid.every(timing.heartbeat), raft.server_metrics());
    loop {
        while server.borrow_watched().state != ServerState::Leader {
            server.changed().await.map_err(|_| Fatal::Stopped)?;
        }
        beats.tick().await;
        if !abstains.load(Ordering::Relaxed) {
            raft.trigger().heartbeat().await?;
        }
    }
}
