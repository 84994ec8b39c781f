//! Keeps a released package name alive. The code is `millet_codec::json`; new programs depend on `millet`.

pub use millet_codec::json::*;
