//! Decides when a busy grain suspends wait-die, and lets younger attempts wait (T8). Pure.
//!
//! Take a shop with many buyers. Each buyer holds its own grain and is younger than the shop's holder, so under wait-die
//! each would abort once. Yet a queue that moves is not deadlocked. So a grain that passes from holder to holder lets
//! younger attempts wait, and applies wait-die only when the queue stalls. A deadlock then costs one stall. Each holder
//! earns the grain one credit and a stall costs many, which bounds the share of time lost to stalls.

/// The credit from which younger attempts may wait.
const NEEDED: i32 = 32;
/// The credit that a stall costs.
const STALL: i32 = 256;
/// The most credit that a grain can have.
const MOST: i32 = 4 * STALL;

/// A grain's credit.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Grace {
    credit: i32,
    /// Counts the holders that have left, and wraps.
    progress: u32,
}

impl Grace {
    /// Whether younger attempts may wait for the next holder.
    pub(crate) fn is_earned(self) -> bool {
        self.credit >= NEEDED
    }

    /// Changes whenever the lock's queue moves.
    pub(crate) fn progress(self) -> u32 {
        self.progress
    }

    /// The grain passes straight to its next holder.
    pub(crate) fn note_release(&mut self) {
        (self.credit, self.progress) = (MOST.min(self.credit + 1), self.progress.wrapping_add(1));
    }

    pub(crate) fn note_stall(&mut self) {
        self.credit -= STALL;
    }

    /// The grain has called another, which makes deadlocks likely.
    pub(crate) fn note_call(&mut self) {
        self.credit = self.credit.min(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_grain_that_always_stalls_seldom_has_the_grace() {
        let (mut grace, mut stall_count) = (Grace::default(), 0);
        for _ in 0..10 * STALL {
            grace.note_release();
            if grace.is_earned() {
                grace.note_stall();
                stall_count += 1;
            }
        }
        assert_eq!(stall_count, 10);
    }
}
