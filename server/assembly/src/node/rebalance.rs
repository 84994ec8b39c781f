//! Evens out leased grains, if `node.rebalance` says so: one round a second, in which this node gives grains away.

use std::{sync::Arc, time::Duration};

use millet_directory::Directory;
use millet_runtime::{Rebalanced, Runtime};
use millet_world::{World, config::Config};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Between two rounds. The loads that one has changed are known by then, or nearly.
const EVERY: Duration = Duration::from_secs(1);

/// Starts the task. It runs until `end`.
pub(super) fn start(
    world: &World,
    mut settings: watch::Receiver<Config>,
    directory: &Arc<Directory>,
    runtime: &Arc<Runtime>,
    end: CancellationToken,
) {
    let is_on = |config: &Config| config.node.rebalance != "off";
    // The sender is gone if the settings cannot change.
    if settings.has_changed().is_err() && !is_on(&settings.borrow()) {
        return;
    }
    let (directory, runtime) = (Arc::downgrade(directory), Arc::downgrade(runtime));
    let rounds = async move {
        let mut before = Vec::new();
        if settings.wait_for(is_on).await.is_err() {
            return;
        }
        directory.upgrade().inspect(|directory| directory.watch_loads());
        loop {
            tokio::time::sleep(EVERY).await;
            let terms = |config: watch::Ref<'_, Config>| {
                (config.node.rebalance_moves_per_second, config.node.rebalance == "dry-run")
            };
            let Ok((most, is_dry_run)) = settings.wait_for(is_on).await.map(terms) else { return };
            let Some(runtime) = runtime.upgrade() else { return };
            let moves = runtime.rebalance(most, is_dry_run).await;
            // A dry run plans the same again and again.
            for Rebalanced { ty, to, grains, .. } in moves.iter().filter(|_| !is_dry_run || moves != before) {
                tracing::info!(%ty, %to, grains, is_dry_run, "evening out");
            }
            before = moves;
        }
    };
    world.spawner.spawn(
        "rebalance",
        Box::pin(async move { end.run_until_cancelled(rounds).await.unwrap_or_default() }),
    );
}
