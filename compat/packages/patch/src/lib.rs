//! Keeps a released package name alive. The code is `millet_codec::patch`; new programs depend on `millet`.

pub use millet_codec::patch::*;
