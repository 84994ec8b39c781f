//! The timer wheel, and the one task that drives it. It knows nothing of grains.

pub(crate) mod slab;
pub(crate) mod timers;
pub(crate) mod wheel;
