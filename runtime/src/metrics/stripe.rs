//! Stripes: copies of the data that every call touches. Each thread uses one copy, so threads do not contend for a cache
//! line.

use std::{
    cell::Cell,
    sync::atomic::{AtomicUsize, Ordering},
};

/// The number of copies. With more threads than this, some share one.
pub const STRIPES: usize = 16;

static THREADS: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static MINE: Cell<usize> = const { Cell::new(STRIPES) };
}

/// The index of this thread's copy, below [`STRIPES`].
#[inline]
pub fn stripe() -> usize {
    let mine = MINE.get();
    if mine < STRIPES {
        return mine;
    }
    draw()
}

#[cold]
fn draw() -> usize {
    let drawn = THREADS.fetch_add(1, Ordering::Relaxed) % STRIPES;
    MINE.set(drawn);
    drawn
}

/// Keeps a value alone on its cache line and on the adjacent line, which the processor prefetches.
#[derive(Default)]
#[repr(align(128))]
pub struct Apart<T>(pub T);
