//! Random numbers that a test can repeat.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use millet_core::world::Entropy;

/// Gives grains a seeded sequence that the platform's ids and jitter do not disturb.
pub(super) struct Seeded {
    platform: Arc<dyn Entropy>,
    grains: SplitMix,
}

impl Seeded {
    pub(super) fn new(platform: Arc<dyn Entropy>) -> Self {
        Self { platform, grains: SplitMix(0.into()) }
    }

    pub(super) fn seed(&self, seed: u64) {
        self.grains.0.store(seed, Ordering::Relaxed);
    }
}

impl Entropy for Seeded {
    fn next_u64(&self) -> u64 {
        self.platform.next_u64()
    }

    fn next_for_grain(&self) -> u64 {
        self.grains.next_u64()
    }
}

/// The generator SplitMix64.
pub(super) struct SplitMix(pub(super) AtomicU64);

impl Entropy for SplitMix {
    fn next_u64(&self) -> u64 {
        const STEP: u64 = 0x9e37_79b9_7f4a_7c15;
        let z = self.0.fetch_add(STEP, Ordering::Relaxed).wrapping_add(STEP);
        let z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }
}
