//! Collects, in thread-locals, the unknown fields that a read skips. `named::skipped` is its public side.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
};

/// Limits on the names noted for one message, and on their length: the sender chooses them.
const NOTED_NAMES: usize = 8;
const NOTED_CHARS: usize = 64;

thread_local! {
    pub(crate) static HAS_SKIPPED: Cell<bool> = const { Cell::new(false) };
    pub(crate) static HAS_BUFFERED: Cell<bool> = const { Cell::new(false) };
    static NAMES: RefCell<BTreeSet<String>> = const { RefCell::new(BTreeSet::new()) };
}

/// Whether a read since the last `check_written` has met a flattened struct, or an enum with `tag` or `untagged`.
#[inline(always)]
pub fn has_buffered() -> bool {
    HAS_BUFFERED.get()
}

/// Runs `decode`. If a read in it has skipped fields, `report` gets their names.
#[inline(always)]
pub fn during<T>(decode: impl FnOnce() -> T, report: impl FnOnce(BTreeSet<String>)) -> T {
    HAS_SKIPPED.set(false);
    let decoded = decode();
    if HAS_SKIPPED.get() {
        report(take_names());
    }
    decoded
}

#[cold]
fn take_names() -> BTreeSet<String> {
    NAMES.take()
}

#[inline]
pub(crate) fn note_buffered() {
    HAS_BUFFERED.set(true);
}

/// Notes the member whose value follows this JSON.
#[cold]
pub(crate) fn note_member(before: &str) {
    before.trim_end().strip_suffix(':').and_then(|head| head.rsplit('"').nth(1)).into_iter().for_each(note);
}

/// Notes a skipped field for [`during`].
#[cold]
pub fn note(name: &str) {
    NAMES.with_borrow_mut(|names| {
        if !HAS_SKIPPED.replace(true) {
            names.clear();
        }
        if names.len() < NOTED_NAMES {
            names.insert(name.escape_debug().take(NOTED_CHARS).collect());
        }
    });
}
