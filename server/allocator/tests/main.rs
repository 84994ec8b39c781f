//! The test of a burst goes by the process's resident bytes, so the others must allocate little.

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

#[derive(Clone, Copy)]
#[repr(align(64))]
struct Line(#[expect(dead_code, reason = "it gives the type a size")] u8);

/// Keeps all blocks, so that they lie at many places of their pages.
fn is_aligned<T: Copy>(item: T) -> bool {
    let mut blocks = Vec::from_iter((1..100).cycle().take(400).map(Vec::<T>::with_capacity));
    let are_aligned = |blocks: &[Vec<T>]| {
        blocks.iter().all(|block| black_box(block.as_ptr().addr()).is_multiple_of(align_of::<T>()))
    };
    let were_aligned = are_aligned(&blocks);
    blocks.iter_mut().for_each(|block| block.resize(block.capacity() + 1, item));
    were_aligned && are_aligned(&blocks)
}

#[test]
fn new_and_grown_blocks_are_aligned() {
    assert_eq!([is_aligned(0_u16), is_aligned(0_u64), is_aligned(0_u128), is_aligned(Line(0))], [true; 4]);
}

/// With what is swapped out.
fn resident_bytes() -> usize {
    let status = fs::read_to_string("/proc/self/status").expect("Linux has it");
    let sizes =
        status.lines().filter_map(|line| line.strip_prefix("VmRSS:").or(line.strip_prefix("VmSwap:")));
    sizes.map(|size| size.trim_end_matches("kB").trim().parse::<usize>().expect("a number") << 10).sum()
}
