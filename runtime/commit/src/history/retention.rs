//! Delays a shorter retention, or a lower bound of bytes, until a rollback of its build is unlikely (H2). Pure.
//!
//! A rollback cannot bring removed entries back. So a history keeps its earlier bounds for a week, counted from when its
//! grain first meets the lower ones. Higher bounds apply at once.

use super::entry::{Bounds, Head, Lowering};

/// A mistake in a build is usually found and rolled back by then.
const DELAY_MS: u64 = 7 * 24 * 3600 * 1000;

impl Head {
    /// Takes the bounds that the running build declares. A build without history declares none.
    pub(super) fn follow(&mut self, declared: Option<Bounds>, now_ms: u64) {
        let planned = self.lowering.take();
        let Some(to) = declared.or(planned.map(|planned| planned.to)) else { return };
        let at_ms =
            planned.filter(|planned| planned.to == to).map_or(now_ms + DELAY_MS, |planned| planned.at_ms);
        // 0.1.2 has not stored its bound of bytes, which was at least what it has kept.
        let keep_bytes = if self.keep_bytes == 0 { self.bytes } else { self.keep_bytes };
        let higher =
            Bounds { keep_ms: self.keep_ms.max(to.keep_ms), keep_bytes: keep_bytes.max(to.keep_bytes) };
        let waits = higher != to && now_ms < at_ms && self.first < self.next;
        let bounds = if waits { higher } else { to };
        (self.keep_ms, self.keep_bytes) = (bounds.keep_ms, bounds.keep_bytes);
        self.lowering = waits.then_some(Lowering { at_ms, to });
    }
}
