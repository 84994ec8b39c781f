//! Time in a history.

/// Microseconds since the driver began.
pub type Micros = u64;
