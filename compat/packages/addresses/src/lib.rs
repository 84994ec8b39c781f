//! Keeps a released package name alive. The code is `millet_proto::addresses`; new programs depend on `millet`.

pub use millet_proto::addresses::*;
