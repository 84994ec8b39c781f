//! Evens out leased grains, if `node.rebalance` says so: one round a second, in which this node gives grains away.

use std::{sync::Arc, time::Duration};

use millet_directory::Directory;
use millet_runtime::{Rebalanced, Runtime};
use millet_world::{World, config::NodeSettings};
use tokio_util::sync::CancellationToken;

/// Between two rounds. The loads that one has changed are known by then, or nearly.
const EVERY: Duration = Duration::from_secs(1);

/// Starts the task. It runs until `end`.
pub(super) fn start(
    world: &World,
    node: &NodeSettings,
    directory: &Directory,
    runtime: &Arc<Runtime>,
    end: CancellationToken,
) {
    if node.rebalance == "off" {
        return;
    }
    directory.watch_loads();
    let (most, is_dry_run) = (node.rebalance_moves_per_second, node.rebalance == "dry-run");
    let runtime = Arc::downgrade(runtime);
    let rounds = async move {
        let mut before = Vec::new();
        loop {
            tokio::time::sleep(EVERY).await;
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
