//! When a grain puts off the deaths of wait-die (T8). Pure.
//!
//! Each buyer holds its own grain and is younger than the shop's holder, so each would run twice. Yet a line that moves
//! is in no ring. So a grain that passes from holder to holder lets younger attempts wait, and judges them when it stalls.
//! A ring then costs one stall. The grain must earn each one with many holders, which bounds their share of its time.

/// So many holders earn the grace.
const NEEDED: i32 = 32;
/// So many holders make up for a stall.
const STALL: i32 = 256;
/// What a grain can save up.
const MOST: i32 = 4 * STALL;

/// What a grain has earned so far.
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

    /// Changes whenever the line moves.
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

    /// The grain has called another, which makes rings likely.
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
