//! Makes mimalloc the global allocator of a program that calls [`start`], and returns its freed memory to the system.
//! Only a program's `main` should name this crate. A library that does so takes the choice from its users.
//!
//! `benches/peers` compiles this file too, so it must not use Millet.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, reason = "only the World touches the outside"))]

mod recent;

use std::{io, thread, time::Duration};

#[global_allocator]
static ALLOCATOR: recent::Allocator = recent::Allocator;

/// As often as mimalloc purges by itself in a busy process.
const PURGE_EVERY: Duration = Duration::from_secs(1);

/// Starts a thread that returns free pages to the system every second, until the process ends. Call it once, in `main`.
///
/// mimalloc alone returns them only during later allocations, so a quiet node would stay at its peak size.
///
/// # Errors
/// If the system refuses another thread.
pub fn start() -> io::Result<()> {
    let purge = || {
        // SAFETY: any thread may call it at any time.
        #[expect(unsafe_code, reason = "`collect` does nothing on a thread that has no heap yet")]
        unsafe {
            mimalloc::sys::mi_thread_init();
        }
        loop {
            thread::sleep(PURGE_EVERY);
            mimalloc::collect(true);
        }
    };
    #[expect(
        clippy::disallowed_methods,
        reason = "the thread belongs to the process, and no simulated node has it"
    )]
    thread::Builder::new().name("millet-purge".into()).spawn(purge).map(drop)
}

/// A thread that frees a block takes back the page that it once filled, by default without a limit. If other threads
/// free the rest, only that thread can release the page, and it does not while it is idle.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "options must be set before `main`, where tokio may have started threads")]
mod reclaim_limit {
    use std::ffi::c_long;

    use mimalloc::sys::{mi_option_page_max_reclaim, mi_option_set_default};

    /// For each thread and block size. mimalloc has the same limit for the thread pools that it knows.
    const PAGES: c_long = 32;

    // SAFETY: the loader calls each entry of this section as a C function. `set` needs nothing of Rust's runtime.
    #[used]
    #[unsafe(link_section = ".init_array")]
    static BEFORE_MAIN: extern "C" fn() = set;

    extern "C" fn set() {
        // SAFETY: no other thread runs yet.
        unsafe { mi_option_set_default(mi_option_page_max_reclaim, PAGES) }
    }
}
