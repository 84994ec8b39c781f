//! How many turns are nested on this thread's stack. The runtime counts them, and `world` forbids them while it isolates
//! tasks that block.

use std::cell::Cell;

use crate::limits;

thread_local! {
    /// Runs that have their first poll on their caller's stack, on this thread.
    pub static DEPTH: Cell<u32> = const { Cell::new(0) };
}

/// Runs `work`. Every run that it starts gets a task of its own, and none is polled on this stack.
pub fn without_inline_turns<T>(work: impl FnOnce() -> T) -> T {
    struct Restore(u32);
    impl Drop for Restore {
        fn drop(&mut self) {
            DEPTH.set(self.0);
        }
    }
    let _restore = Restore(DEPTH.replace(limits::INLINE_DEPTH));
    work()
}
