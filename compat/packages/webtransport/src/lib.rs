//! Keeps a released package name alive. The code is `millet_ports::webtransport`; new programs depend on `millet`.

pub use millet_ports::webtransport::*;
