//! Decides when a group takes a snapshot: when its log has grown in proportion to the last snapshot. So the snapshot
//! bytes that one write causes do not grow with the data. `machine` counts, and `compaction` acts.

/// The log may always grow by this many bytes. Beyond that, by the size of the last snapshot.
const LOG_BYTES: u64 = 64 << 20;
/// The log may grow by `snapshot_every` entries for so many bytes of snapshot. By default that is 840 bytes an entry,
/// a fifth of the block that the log syncs for it.
const SCALE_BYTES: u64 = 8 << 20;
/// The largest multiple of `snapshot_every`. An entry takes 72 bytes of memory.
const SCALE_LIMIT: u64 = 50;
/// While a snapshot is being sent, a newer one would purge the log that the receiver needs next. So the log may grow by
/// five times the entries and twice the bytes, or by 1 GiB. There is a limit because a silent receiver never finishes.
const LENT_ENTRIES_FACTOR: u64 = 5;
const LENT_BYTES: u64 = 1 << 30;
/// The disk that stays free for each byte of a snapshot: for the next one, and the log until then.
pub(crate) const RESERVE_FACTOR: u64 = 2;
/// The disk that stays free for the log of a small store.
pub(crate) const RESERVE_BYTES: u64 = 2 * LOG_BYTES;

/// What was applied since the last snapshot began.
#[derive(Clone, Copy, Default)]
pub(super) struct LogSize {
    /// The setting `snapshot_every`.
    pub(super) every: u64,
    pub(super) entries: u64,
    /// With the values that patches stand for.
    pub(super) bytes: u64,
    /// Whether the entries must leave the log because of their age.
    pub(super) is_old: bool,
}

/// The bytes of log between two snapshots.
pub(super) fn byte_limit(snapshot_bytes: u64) -> u64 {
    snapshot_bytes.max(LOG_BYTES)
}

/// Whether the disk has room for a log that waits for a snapshot's receiver. Such a log must not use the reserve.
pub(super) fn has_room(snapshot_bytes: u64, free_bytes: Option<u64>) -> bool {
    spare_bytes(snapshot_bytes, free_bytes) != Some(0)
}

/// The free disk beyond the reserve.
pub(super) fn spare_bytes(snapshot_bytes: u64, free_bytes: Option<u64>) -> Option<u64> {
    free_bytes.map(|free| free.saturating_sub(RESERVE_FACTOR * snapshot_bytes + RESERVE_BYTES))
}

impl LogSize {
    pub(super) fn grows(&mut self, entry_bytes: usize) {
        self.entries += 1;
        self.bytes += entry_bytes as u64;
    }

    /// A snapshot begins, or is installed. Returns the counts until now.
    pub(super) fn reset(&mut self) -> Self {
        std::mem::replace(self, Self { every: self.every, ..Self::default() })
    }

    /// Takes back a reset, because its snapshot was given up.
    pub(super) fn restore(&mut self, before: Self) {
        self.entries += before.entries;
        self.bytes += before.bytes;
    }

    /// Whether it is time for a snapshot. `is_lent`: one is being sent to another member, and the disk has room.
    pub(super) fn is_full(&self, snapshot_bytes: u64, is_lent: bool) -> bool {
        let scaled = snapshot_bytes.clamp(SCALE_BYTES, SCALE_LIMIT * SCALE_BYTES);
        let mut entries = self.every.saturating_mul(scaled) / SCALE_BYTES;
        let mut bytes = byte_limit(snapshot_bytes);
        if is_lent {
            (entries, bytes) = (LENT_ENTRIES_FACTOR * entries, LENT_BYTES.max(2 * bytes));
        }
        self.is_old || self.entries >= entries.max(1) || self.bytes >= bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries_until_full(entry_bytes: usize, snapshot_mib: u64, is_lent: bool) -> u64 {
        let mut size = LogSize { every: 100, ..LogSize::default() };
        while !size.is_full(snapshot_mib << 20, is_lent) {
            size.grows(entry_bytes);
        }
        size.entries
    }

    #[test]
    fn the_log_waits_for_a_receiver_only_while_more_than_the_reserve_is_free() {
        let free = [Some(328 << 20), Some(329 << 20), None];
        assert_eq!(free.map(|free| has_room(100 << 20, free)), [false, true, true]);
    }

    #[test]
    fn the_log_grows_in_proportion_to_the_snapshot_within_limits() {
        let at = |bytes, is_lent| [0, 96, 960, 9600].map(|mib| entries_until_full(bytes, mib, is_lent));
        assert_eq!(at(10, false), [100, 1200, 5000, 5000]);
        assert_eq!(at(10, true), [500, 6000, 25_000, 25_000]);
        assert_eq!(at(4 << 20, false), [16, 24, 240, 2400]);
        assert_eq!(at(4 << 20, true), [256, 256, 480, 4800]);
    }
}
