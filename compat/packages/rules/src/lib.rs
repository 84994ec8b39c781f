//! Keeps a released package name alive. The code is `millet_core::gateway`; new programs depend on `millet`.

pub use millet_core::gateway::*;
