//! The real disk, and what tests on it share.
#![allow(dead_code)]

pub use millet_world::RealDisk;

/// A temporary folder in memory, where syncs cost nothing, if the machine has such a place.
pub fn temporary() -> tempfile::TempDir {
    let memory = std::path::Path::new("/dev/shm");
    tempfile::tempdir_in(memory).or_else(|_| tempfile::tempdir()).expect("a temporary folder")
}

/// Does the work over and over while this process starts other programs, each of which has every file that is open
/// here, locks among it, until it runs.
pub fn while_programs_start(mut work: impl FnMut()) {
    let started = std::sync::atomic::AtomicBool::new(false);
    std::thread::scope(|threads| {
        threads.spawn(|| {
            let start = || std::process::Command::new("true").status().is_ok_and(|s| s.success());
            let all = (0..200).all(|_| start());
            started.store(true, std::sync::atomic::Ordering::Release);
            assert!(all, "`true` is true");
        });
        while !started.load(std::sync::atomic::Ordering::Acquire) {
            work();
        }
    });
}
