//! The quota of the built-in store. Each member works out its own. The leader writes its figure into every entry, and
//! the state machine refuses growth beyond it.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use crate::raft::{RESERVE_BYTES, RESERVE_FACTOR};

/// The disk that a stored byte takes in the engine, the snapshot and the log.
const DISK_FACTOR: u64 = 4;

/// How full the built-in store is, as one member saw it within the last second.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct StateUsage {
    /// Values, table rows and messages, with their keys and after compression.
    pub stored_bytes: u64,
    /// The quota while this member leads. `u64::MAX`: none.
    pub quota_bytes: u64,
    /// The writes that the quota has refused while this member led.
    pub refusal_count: u64,
}

/// The figures of [`StateUsage`].
pub(crate) struct Quota {
    setting: AtomicU64,
    stored_bytes: AtomicU64,
    quota_bytes: AtomicU64,
    refusal_count: AtomicU64,
    snapshot_bytes: AtomicU64,
    /// What the snapshot had beyond the stored bytes when it was new, such as heads. The reserve covers that too.
    uncounted_bytes: AtomicU64,
}

impl Quota {
    pub(super) fn new(setting: u64) -> Self {
        Self {
            setting: setting.into(),
            stored_bytes: 0.into(),
            quota_bytes: quota(setting, 0, None).into(),
            refusal_count: 0.into(),
            snapshot_bytes: 0.into(),
            uncounted_bytes: 0.into(),
        }
    }

    /// It counts from the next [`update`](Self::update) on.
    pub(super) fn set(&self, setting: u64) {
        self.setting.store(setting, Relaxed);
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.quota_bytes.load(Relaxed)
    }

    pub(super) fn usage(&self) -> StateUsage {
        StateUsage {
            stored_bytes: self.stored_bytes.load(Relaxed),
            quota_bytes: self.bytes(),
            refusal_count: self.refusal_count.load(Relaxed),
        }
    }

    pub(super) fn update(&self, stored_bytes: u64, snapshot_bytes: u64, free_bytes: Option<u64>) {
        // Only for a new snapshot, so that erasing makes room at once.
        if self.snapshot_bytes.swap(snapshot_bytes, Relaxed) != snapshot_bytes {
            self.uncounted_bytes.store(snapshot_bytes.saturating_sub(stored_bytes), Relaxed);
        }
        let reserved = RESERVE_FACTOR * self.uncounted_bytes.load(Relaxed);
        let free_bytes = free_bytes.map(|free| free.saturating_sub(reserved));
        self.stored_bytes.store(stored_bytes, Relaxed);
        self.quota_bytes.store(quota(self.setting.load(Relaxed), stored_bytes, free_bytes), Relaxed);
    }

    /// Counts a refusal. The log gets the first, and then ever fewer.
    pub(crate) fn note_refusal(&self, error: &dyn std::error::Error) {
        let count = self.refusal_count.fetch_add(1, Relaxed) + 1;
        if count.is_power_of_two() {
            tracing::warn!(%error, count, "a write was refused");
        }
    }
}

/// The setting, or else the size of the store at which only the reserve would be free.
fn quota(setting: u64, stored_bytes: u64, free_bytes: Option<u64>) -> u64 {
    match (setting, free_bytes) {
        (0, Some(free_bytes)) => {
            let usable = free_bytes.saturating_add(stored_bytes.saturating_mul(DISK_FACTOR));
            usable.saturating_sub(RESERVE_BYTES) / (DISK_FACTOR + RESERVE_FACTOR)
        }
        (0, None) => u64::MAX,
        (bytes, _) => bytes,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reserve_covers_the_whole_snapshot_and_erasing_makes_room() {
        let quota = Quota::new(0);
        for (stored, allowed) in [(600, 600), (300, 400)] {
            quota.update(stored, 1000, Some(2000 + RESERVE_BYTES));
            assert_eq!(quota.bytes(), allowed);
        }
    }

    #[test]
    fn a_store_of_any_size_may_grow_until_only_its_reserve_is_free() {
        for stored in [1 << 10, 1 << 30, 1 << 40] {
            let reserve = 2 * stored + (128 << 20);
            let quotas = [reserve - 6, reserve, reserve + 6].map(|free| quota(0, stored, Some(free)));
            assert_eq!(quotas, [stored - 1, stored, stored + 1]);
        }
        assert_eq!([quota(0, 5, Some(0)), quota(0, 5, None), quota(9, 5, Some(0))], [0, u64::MAX, 9]);
    }
}
