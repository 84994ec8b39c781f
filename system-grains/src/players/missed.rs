//! The counters behind `millet_confirmed_pushes_missed_total`. Outboxes write them, and the port `admin` reads them.

use std::sync::atomic::AtomicU64;

/// A resource of a node that hosts outboxes.
#[derive(Default)]
pub struct MissedPushes {
    /// Pushes that were removed after their time.
    pub expired: AtomicU64,
    /// Pushes that found their outbox full, or were malformed.
    pub dropped: AtomicU64,
}
