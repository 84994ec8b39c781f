//! How long a group's log may get, in bytes: snapshots are made every so many entries, and the longest entry is a
//! hundred thousand times the shortest. `shortening` acts on it.

use std::sync::atomic::{AtomicU64, Ordering};

/// So many bytes of commands are applied between two snapshots, and a little more: a tenth of the chart's volume for
/// both groups and the entries that come while a snapshot is written.
const LOG_BYTES: u64 = 512 << 20;

/// What was applied since a snapshot was last asked for.
#[derive(Default)]
pub(super) struct Length(AtomicU64);

impl Length {
    /// So many bytes more.
    pub(super) fn grows(&self, bytes: usize) {
        self.0.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Whether it is time for a snapshot; the count then begins anew.
    pub(super) fn is_full(&self) -> bool {
        self.0.load(Ordering::Relaxed) > LOG_BYTES && self.0.swap(0, Ordering::Relaxed) > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_is_full_once_for_all_that_was_applied() {
        let length = Length::default();
        length.grows(usize::try_from(LOG_BYTES).expect("fits"));
        assert!(!length.is_full());
        length.grows(1);
        assert!(length.is_full() && !length.is_full());
    }
}
