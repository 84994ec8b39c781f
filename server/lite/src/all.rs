//! The one import of a file with grains: `use millet::all::*;`.
//!
//! It is the [`prelude`](crate::prelude) with the derive, the tables and the traits that add methods to `Ctx`. The
//! prelude itself cannot grow: a new name there could clash with one of a released program.

#[cfg(feature = "node")]
pub use millet_assembly::all::*;

pub use crate::prelude::*;

/// What a method returns that can refuse with an `E`, and passes errors of the platform on with `?`.
pub type CallResult<T, E = String> = Result<T, CallError<E>>;
