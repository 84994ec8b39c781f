//! The test of a burst goes by the process's resident bytes, so the others must allocate little.

#![cfg(target_os = "linux")]

use std::{collections::BTreeSet, fs, hint::black_box, sync::Barrier, thread, time::Duration};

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

/// Blocks of every size are reused for other sizes, grown and shrunk, while their neighbours live.
#[test]
fn reused_blocks_keep_their_bytes_and_overlap_no_other() {
    let mut live = [const { Vec::<u8>::new() }; 64];
    for (step, size) in (1..9_000).chain((1..9_000).rev()).enumerate() {
        let at = step * 7 % live.len();
        let (block, byte) = (&mut live[at], at as u8 + 1);
        assert!(*block == vec![byte; block.len()], "step {step}");
        if step % 3 == 0 {
            *block = black_box(vec![0; size]);
            assert!(block.iter().all(|byte| *byte == 0), "step {step}");
            block.fill(byte);
        } else {
            block.reserve_exact(size.saturating_sub(block.len()));
            block.resize(size, byte);
            block.shrink_to_fit();
        }
    }
}

#[test]
fn a_thread_that_ends_returns_its_cached_blocks() {
    let mut addresses = BTreeSet::new();
    for _ in 0..200 {
        let work = || {
            [(); 16].map(|()| black_box(Vec::<u8>::with_capacity(1000))).map(|block| block.as_ptr().addr())
        };
        addresses.extend(thread::spawn(work).join().expect("no panic"));
    }
    assert!(addresses.len() < 200 * 16, "no block was used again");
}

/// With what is swapped out.
fn resident_bytes() -> usize {
    let status = fs::read_to_string("/proc/self/status").expect("Linux has it");
    let sizes =
        status.lines().filter_map(|line| line.strip_prefix("VmRSS:").or(line.strip_prefix("VmSwap:")));
    sizes.map(|size| size.trim_end_matches("kB").trim().parse::<usize>().expect("a number") << 10).sum()
}
