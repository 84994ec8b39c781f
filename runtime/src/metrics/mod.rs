//! What the runtime counts and times. The node exports it (`server/src/metrics`).

pub(crate) mod meter;
pub(crate) mod stats;
