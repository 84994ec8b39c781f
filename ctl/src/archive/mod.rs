//! `milletctl archive`: the archiver, and restores to any moment (G17). docs/operate/archive.md is the manual.
//!
//! The work is in the package `millet-archive`, which only the feature `archive` builds. Without it, `absent` takes the
//! place of `present`, and says how to get it.

#[cfg(not(feature = "archive"))]
mod absent;
mod command;
#[cfg(feature = "archive")]
mod present;

#[cfg(not(feature = "archive"))]
pub(crate) use absent::{Cipher, run};
pub use command::Command;
#[cfg(feature = "archive")]
pub(crate) use present::{Cipher, run};
