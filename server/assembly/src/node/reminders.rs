//! Wakes the root pages of reminders whose shards this node holds. They wake all other pages.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use futures::future::join_all;
use millet_core::{GrainId, hash};
use millet_directory::Directory;
use millet_runtime::Runtime;
use millet_system_grains::reminders::{PageRef, PageService, SHARDS};
use millet_world::World;
use tokio_util::sync::CancellationToken;

/// A root can end while its shard stays, for example after a failed save; and the wall clock can be set. Reminders are
/// then late by about this much.
const WAKE_EVERY: Duration = Duration::from_secs(1);

/// The wait after a root did not answer, as while a cluster starts.
const RETRY: Duration = Duration::from_millis(100);

/// Starts the task if this node hosts reminders. It runs until `end`.
pub(super) fn start(
    world: &World,
    directory: &Arc<Directory>,
    runtime: &Arc<Runtime>,
    end: CancellationToken,
) {
    if runtime.hosts::<PageService>() {
        let waking = wake_roots(directory.clone(), Arc::downgrade(runtime));
        let task = async move { end.run_until_cancelled(waking).await.unwrap_or_default() };
        world.spawner.spawn("reminders", Box::pin(task));
    }
}

async fn wake_roots(directory: Arc<Directory>, runtime: Weak<Runtime>) {
    let roots: Vec<_> = millet_system_grains::reminders::roots().collect();
    let mut changes = directory.changes();
    let own = || Vec::from_iter(roots.iter().filter(|root| holds(&directory, root)));
    while let Some(runtime) = runtime.upgrade() {
        let woken = own();
        let pages: Vec<_> = woken.iter().map(|root| runtime.get::<PageService>(root.key.clone())).collect();
        drop(runtime);
        let changed = async { while own() == woken && changes.changed().await.is_ok() {} };
        // A root that fails is logged by the runtime, and is tried again with the others.
        let waking = async {
            let answers = tokio::time::timeout(WAKE_EVERY, join_all(pages.iter().map(PageRef::wake))).await;
            let is_complete = answers.is_ok_and(|all| all.iter().all(Result::is_ok));
            tokio::time::sleep(if is_complete { WAKE_EVERY } else { RETRY }).await;
        };
        tokio::select! {
            biased;
            () = waking => {}
            () = changed => {}
        }
    }
}

fn holds(directory: &Directory, root: &GrainId) -> bool {
    let (view, shard) = (directory.view(), hash::shard_of(hash::grain_hash(root), SHARDS));
    view.shard_holder(&root.ty, shard)
        .is_some_and(|(holder, _)| Some(holder.id) == directory.living_session())
}
