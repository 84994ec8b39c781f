//! One test, in a process of its own: it goes by the process's resident bytes.

#![cfg(target_os = "linux")]

use std::{fs, hint::black_box, sync::Barrier, thread, time::Duration};

const BLOCK_BYTES: usize = 1 << 10;
const BURST_BYTES: usize = 256 << 20;

/// Needs both the purging thread and the limit on reclaimed pages.
#[test]
fn a_burst_goes_back_to_the_system_while_its_thread_is_idle() {
    static NEVER: Barrier = Barrier::new(2);
    millet_allocator::start().expect("a thread");
    let bound = resident_bytes() + BURST_BYTES / 2;
    let (send, receive) = std::sync::mpsc::sync_channel(1);
    thread::spawn(move || {
        let blocks: Vec<_> = (0..BURST_BYTES / BLOCK_BYTES).map(|_| vec![1_u8; BLOCK_BYTES]).collect();
        let half: Vec<_> = black_box(blocks).into_iter().step_by(2).collect();
        send.send(half).expect("the test waits");
        // A thread that ends would release its pages.
        NEVER.wait();
    });
    let half = receive.recv().expect("the burst");
    assert!(resident_bytes() > bound);
    drop(half);
    millet_testkit::until("the memory is returned", || resident_bytes() < bound, Duration::from_secs(60));
}

/// With what is swapped out.
fn resident_bytes() -> usize {
    let status = fs::read_to_string("/proc/self/status").expect("Linux has it");
    let sizes =
        status.lines().filter_map(|line| line.strip_prefix("VmRSS:").or(line.strip_prefix("VmSwap:")));
    sizes.map(|size| size.trim_end_matches("kB").trim().parse::<usize>().expect("a number") << 10).sum()
}
