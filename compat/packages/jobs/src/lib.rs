//! Keeps a released package name alive. The code is `millet_system_grains::jobs`; new programs depend on `millet`.

pub use millet_system_grains::jobs::*;
