//! Kills and pauses each node in turn.

use std::{sync::atomic::Ordering, time::Duration};

use anyhow::{Result, ensure};
use millet_oracle::history::Fault;
use millet_workload::Bank;
use rustix::process::Signal;
use tokio::time::{Instant, sleep, sleep_until};

use crate::{
    cluster::{Cluster, MEMBERS, READY, WORKERS, name, within},
    run::TTL,
};

/// A run has one fault for each such time.
const SECONDS_EACH: u32 = 5;
/// Before each fault, so many transactions are answered. It then meets a cluster at work, also on a slow machine.
const PROGRESS: u64 = 60;
/// How long a node is down, or a member paused: longer than an election.
const AWAY: Duration = Duration::from_millis(1_500);
/// Longer than its session lives.
const WORKER_PAUSE: Duration = TTL.saturating_add(Duration::from_millis(700));

/// Makes the faults of so many seconds, and returns when these have passed.
pub(super) async fn in_turn(cluster: &Cluster, bank: &Bank, seconds: u32) -> Result<()> {
    let (recorder, committed) = (&bank.recorder, || bank.committed.load(Ordering::Relaxed));
    ensure!(
        within(READY, || committed() > 0).await,
        "no transaction within {READY:?}; the log of {}:\n{}",
        name(WORKERS.start),
        cluster.node(WORKERS.start).log_tail()
    );
    let begun = Instant::now();
    let at = |second: u32| begun + Duration::from_secs(second.into());
    for (count, (node, kills)) in (0..seconds / SECONDS_EACH).zip(round().cycle()) {
        let enough = committed() + PROGRESS;
        sleep_until(at(count * SECONDS_EACH + 2)).await;
        // Without progress the run goes on, and the oracle reports the calls that have failed meanwhile.
        within(READY, || committed() >= enough).await;
        let (process, target, start) = (cluster.node(node), name(node), recorder.now());
        ensure!(process.is_running(), "{target} ended by itself; its log:\n{}", process.log_tail());
        let (stats, is_member) = (process.heard().stats, MEMBERS.contains(&node));
        if kills {
            cluster.kill(node).await?;
            sleep(AWAY).await;
            cluster.bring_up([node]).await?;
        } else {
            process.signal(Signal::STOP)?;
            sleep(if is_member { AWAY } else { WORKER_PAUSE }).await;
            process.signal(Signal::CONT)?;
        }
        let kind = format!(
            "{}_{}",
            if kills { "kill" } else { "pause" },
            if is_member { "member" } else { "worker" }
        );
        tracing::info!(fault = kind, target, grains = stats.activations, led = stats.leads, "over");
        let (session, took_effect) = (Some(stats.session), is_member || stats.activations > 0);
        recorder.fault(Fault { kind, target, session, start, end: recorder.now(), took_effect });
    }
    sleep_until(at(seconds)).await;
    Ok(())
}

/// Each node twice, and whether it is killed. Workers and members alternate, and so do kills and pauses of each role.
fn round() -> impl Iterator<Item = (usize, bool)> + Clone {
    let pairs = WORKERS.zip(MEMBERS).cycle().take(2 * WORKERS.len()).zip([true, false].into_iter().cycle());
    pairs.flat_map(|((worker, member), kills)| [(worker, kills), (member, !kills)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_minute_kills_and_pauses_every_node() {
        let faults: std::collections::BTreeSet<_> = round().take(60 / SECONDS_EACH as usize).collect();
        assert_eq!(faults.len(), 2 * crate::cluster::NODES);
    }
}
