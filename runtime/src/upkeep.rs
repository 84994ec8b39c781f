//! What a runtime does by itself: keeps its per-node grains active, and ends idle grains when room is short.

use std::{
    sync::{Arc, Weak, atomic::Ordering},
    time::Duration,
};

use millet_core::Key;
use millet_directory::Placement;

use crate::{
    Runtime,
    bounds::{MemoryLimit, Room},
};

const EVERY: Duration = Duration::from_millis(250);
/// A grain that was called within this time is busy, however short room is.
const BUSY_MS: u32 = 1_000;

/// Starts the task, if the runtime needs it and has none. It ends with the runtime.
pub(crate) fn start(runtime: &Arc<Runtime>) {
    let is_needed = runtime.deps.room.is_on()
        || runtime.hosts.all().any(|host| host.options.placement == Placement::PerNode);
    if is_needed && !runtime.deps.has_upkeep.swap(true, Ordering::Relaxed) {
        runtime.deps.spawner.spawn("upkeep", Box::pin(keep_up(Arc::downgrade(runtime))));
    }
}

async fn keep_up(runtime: Weak<Runtime>) {
    let mut memory = None;
    while let Some(runtime) = runtime.upgrade() {
        runtime.wake_per_node();
        if let Some(room) = runtime.deps.room() {
            runtime.follow_memory(room, &mut memory);
            runtime.shed(room.used().saturating_sub(room.high_water()));
        }
        drop(runtime);
        tokio::time::sleep(EVERY).await;
    }
}

impl Runtime {
    fn wake_per_node(&self) {
        let owners = &self.deps.owners;
        for host in self.hosts.all().filter(|host| host.options.placement == Placement::PerNode) {
            if owners.takes_grains() {
                host.wake_unless_failing(&Key::Int(owners.node().0));
            }
        }
    }

    fn follow_memory(&self, room: &Room, memory: &mut Option<MemoryLimit>) {
        let limits = self.deps.limits.lock().clone();
        let most = limits.max_activations.unwrap_or(u64::MAX);
        let Some((bound, resident)) = limits.max_memory.and_then(|(b, of)| Some((b, of.resident()?))) else {
            *memory = None;
            room.set_limit(most);
            return;
        };
        memory.take_if(|memory| memory.bound_bytes() != bound);
        let limit = memory.get_or_insert_with(|| MemoryLimit::new(bound)).next(room.used(), resident);
        if limit < room.set_limit(limit.min(most)) {
            tracing::warn!(
                resident,
                bound,
                limit,
                "memory is above node.max_memory_bytes: activations are limited"
            );
        }
    }

    /// Ends the `count` activations that have been idle longest.
    fn shed(&self, count: u64) {
        if count == 0 {
            return;
        }
        let mut ages: Vec<u32> = self.hosts.all().flat_map(|host| host.idle_ages(BUSY_MS)).collect();
        let mut count = usize::try_from(count).unwrap_or(usize::MAX).min(ages.len());
        let Some(last) = count.checked_sub(1) else { return };
        let youngest = *ages.select_nth_unstable_by(last, |a, b| b.cmp(a)).1;
        // Those of the youngest age last: there may be more of them than are needed.
        for ages in [youngest.saturating_add(1)..=u32::MAX, youngest..=youngest] {
            for host in self.hosts.all() {
                count -= host.shed(&ages, count);
            }
        }
    }
}
