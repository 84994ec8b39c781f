//! Keeps the pages of reminders active: nobody else calls a page after its node has died.
//!
//! The node that holds a root's shard wakes that root and all pages below it, wherever they are.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use millet_core::{GrainId, Grant, Key, ShardId, hash};
use millet_directory::Directory;
use millet_reminders::{PageService, SHARDS};
use millet_runtime::Runtime;
use tokio_util::sync::CancellationToken;

use crate::world::World;

/// The wait after a page did not answer.
const RETRY: Duration = Duration::from_secs(1);
/// A page can also end while its shard stays, for example after a failed save.
const REFRESH: Duration = Duration::from_secs(60);

/// Starts the task if this node hosts reminders. It runs until `end`.
pub(super) fn start(
    world: &World,
    directory: &Arc<Directory>,
    runtime: &Arc<Runtime>,
    end: CancellationToken,
) {
    if runtime.hosts::<PageService>() {
        let keeping = keep_active(directory.clone(), Arc::downgrade(runtime));
        let task = async move { end.run_until_cancelled(keeping).await.unwrap_or_default() };
        world.spawner.spawn("reminders", Box::pin(task));
    }
}

async fn keep_active(directory: Arc<Directory>, runtime: Weak<Runtime>) {
    let roots: Vec<_> = millet_reminders::roots().collect();
    let mut changes = directory.changes();
    while runtime.strong_count() > 0 {
        let woken = Holders::now(&directory, &roots);
        let page = |key| runtime.upgrade().map(|runtime| runtime.get::<PageService>(key));
        let is_complete = millet_reminders::wake(woken.own_roots.clone(), page).await;
        let changed =
            async { while Holders::now(&directory, &roots) == woken && changes.changed().await.is_ok() {} };
        let _unchanged = tokio::time::timeout(if is_complete { REFRESH } else { RETRY }, changed).await;
    }
}

/// Who holds the shards of reminders.
#[derive(PartialEq, Eq, Default)]
struct Holders {
    /// Of all shards: a page below one of this node's roots may be in any.
    grants: Vec<Option<Grant>>,
    own_roots: Vec<Key>,
}

impl Holders {
    fn now(directory: &Directory, roots: &[GrainId]) -> Self {
        let (Some(session), Some(first)) = (directory.living_session(), roots.first()) else {
            return Self::default();
        };
        let view = directory.view();
        let holder = |shard| view.shard_holder(&first.ty, shard);
        let is_own = |root: &&GrainId| {
            holder(hash::shard_of(hash::grain_hash(root), SHARDS))
                .is_some_and(|(holder, _)| holder.id == session)
        };
        Self {
            grants: (0..SHARDS).map(|shard| holder(ShardId(shard)).map(|(_, grant)| grant)).collect(),
            own_roots: roots.iter().filter(is_own).map(|root| root.key.clone()).collect(),
        }
    }
}
