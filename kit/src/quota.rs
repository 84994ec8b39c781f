//! The kit's rate limit: so many acts in a fixed window. Pure; a grain stores it, or keeps it in memory.

use serde::{Deserialize, Serialize};

/// The acts in a window, which begins with the first one.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Quota {
    pub count: u32,
    pub window_end_ms: u64,
}

impl Quota {
    pub fn has_room(&self, now_ms: u64, max_count: u32) -> bool {
        self.count < max_count || now_ms >= self.window_end_ms
    }

    /// Counts an act. False if the window has had `max_count` already.
    pub fn admit(&mut self, now_ms: u64, max_count: u32, window_ms: u64) -> bool {
        if now_ms >= self.window_end_ms {
            *self = Self { count: 0, window_end_ms: now_ms + window_ms };
        }
        let has_room = self.has_room(now_ms, max_count);
        self.count += u32::from(has_room);
        has_room
    }

    /// Takes one act off the count.
    pub fn refund(&mut self) {
        self.count = self.count.saturating_sub(1);
    }
}
