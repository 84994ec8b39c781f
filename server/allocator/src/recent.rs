//! mimalloc behind a small cache of the blocks that each thread has freed last.
//!
//! mimalloc reuses a freed block only after the rest of its page. So the many short-lived blocks of a call walk through
//! more memory than a core's cache holds, and each allocation misses. The block that was freed last is still in the
//! cache. Reusing it saves a few percent of the CPU time of the benchmarks `fair-transfer-1` and `game`.
//!
//! Rules:
//!
//! - A block whose layout has a [`Class`] has that class's whole size and [`ALIGN`]. So it fits every layout of its class.
//! - A cached block belongs to no caller, and only its thread's cache points to it.
//! - A thread keeps at most 100 KiB, and returns them when it ends.

#![expect(unsafe_code, reason = "an allocator")]

use std::{
    alloc::{GlobalAlloc, Layout},
    cell::Cell,
    ptr,
};

use mimalloc::{
    MiMalloc,
    sys::{mi_free, mi_malloc},
};

/// The blocks that a thread keeps of each class. Four times as many gain nothing, and each can hold a page in memory.
const DEPTH: usize = 16;
/// Keeping larger blocks saves no measurable time, and the store of `edge-100k` then takes about a seventh more memory.
const LARGEST_BYTES: usize = 1024;
/// What `mi_malloc` guarantees for a block of at least this size.
const ALIGN: usize = 16;
const CLASSES: usize = 20;

/// One of mimalloc's own block sizes: steps of 16 bytes up to 128, and then four for each doubling. So rounding a size up
/// to it costs no memory.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Class {
    index: usize,
    bytes: usize,
}

impl Class {
    #[inline(always)]
    fn of(layout: Layout) -> Option<Self> {
        // mimalloc also has blocks of 8 bytes, with a smaller alignment.
        let last = layout.size().wrapping_sub(1);
        ((8..LARGEST_BYTES).contains(&last) && layout.align() <= ALIGN).then(|| {
            let shift = (last | 64).ilog2() as usize - 2;
            Self { index: (shift - 4) * 4 + (last >> shift), bytes: ((last >> shift) + 1) << shift }
        })
    }
}

/// A stack of blocks for each class.
struct Cache {
    counts: [Cell<u8>; CLASSES],
    blocks: [[Cell<*mut u8>; DEPTH]; CLASSES],
}

thread_local! {
    static CACHE: Cache = const {
        Cache {
            counts: [const { Cell::new(0) }; CLASSES],
            blocks: [const { [const { Cell::new(ptr::null_mut()) }; DEPTH] }; CLASSES],
        }
    };
}

impl Cache {
    #[inline(always)]
    fn pop(&self, index: usize) -> Option<*mut u8> {
        let (count, blocks) = (self.counts.get(index)?, self.blocks.get(index)?);
        count.set(count.get().checked_sub(1)?);
        blocks.get(usize::from(count.get())).map(Cell::get)
    }

    /// `None` if the stack is full.
    #[inline(always)]
    fn push(&self, index: usize, block: *mut u8) -> Option<()> {
        let (count, blocks) = (self.counts.get(index)?, self.blocks.get(index)?);
        blocks.get(usize::from(count.get()))?.set(block);
        count.set(count.get() + 1);
        Some(())
    }
}

impl Drop for Cache {
    fn drop(&mut self) {
        for block in (0..CLASSES)
            .flat_map(|index| std::iter::repeat_n(index, DEPTH))
            .filter_map(|index| self.pop(index))
        {
            // SAFETY: the block is mimalloc's, and nothing points to it any more.
            unsafe { mi_free(block.cast()) }
        }
    }
}

/// The global allocator.
pub(crate) struct Allocator;

// SAFETY: every block comes from mimalloc, and by the module's rules it has at least the size and alignment of its layout.
// Nothing here panics. After a thread's cache is dropped, `try_with` fails, and mimalloc serves that thread directly.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's contract is the same.
        let Some(class) = Class::of(layout) else { return unsafe { MiMalloc.alloc(layout) } };
        let cached = CACHE.try_with(|cache| cache.pop(class.index)).ok().flatten();
        // SAFETY: `mi_malloc` takes any size.
        cached.unwrap_or_else(|| unsafe { mi_malloc(class.bytes) }.cast())
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's contract is the same. A block that is not null has the layout's size.
        unsafe {
            if Class::of(layout).is_none() {
                return MiMalloc.alloc_zeroed(layout);
            }
            let block = self.alloc(layout);
            if !block.is_null() {
                block.write_bytes(0, layout.size());
            }
            block
        }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: the caller promises a size that makes a layout with this alignment, and a block of the old layout. The
        // new block is another one, and both have the bytes that are copied.
        unsafe {
            let wanted = Layout::from_size_align_unchecked(size, layout.align());
            match (Class::of(layout), Class::of(wanted)) {
                (None, None) => MiMalloc.realloc(block, layout, size),
                (old, new) if old == new => block,
                _ => {
                    let moved = self.alloc(wanted);
                    if !moved.is_null() {
                        ptr::copy_nonoverlapping(block, moved, size.min(layout.size()));
                        self.dealloc(block, layout);
                    }
                    moved
                }
            }
        }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        let keep = |class: Class| CACHE.try_with(|cache| cache.push(class.index, block)).ok()?;
        if Class::of(layout).and_then(keep).is_none() {
            // SAFETY: the block is mimalloc's, and the caller gives it up.
            unsafe { mi_free(block.cast()) }
        }
    }
}
