//! Keeps a released package name alive. The code is `millet_system_grains::reminders`; new programs depend on `millet`.

pub use millet_system_grains::reminders::*;
