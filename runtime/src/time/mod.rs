//! The timer `wheel`, the `slab` of its entries, and the one task that drives it (`timers`). Knows nothing of grains.

pub(crate) mod slab;
pub(crate) mod timers;
pub(crate) mod wheel;
