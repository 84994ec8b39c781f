//! The timer `wheel`, the `slab` of its entries, and the one task that drives it (`driver`). Knows nothing of grains.

pub(crate) mod driver;
pub(crate) mod rate;
pub(crate) mod slab;
pub(crate) mod wheel;
