//! Keeps a released package name alive. The code is `millet_codec::manifest`; new programs depend on `millet`.

pub use millet_codec::manifest::*;
