//! Keeps a released package name alive. The code is `millet_ports::api`; new programs depend on `millet`.

pub use millet_ports::api::*;
