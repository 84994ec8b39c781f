//! Generates grain interfaces: from `.proto` services ([`proto`], feature `proto`, used from `build.rs`)
//! and from `#[grain] impl` blocks ([`grain`], used by the macro crate).
//!
//! Both fronts fill one description ([`ir::Interface`]), which [`emit`] turns into tokens. Generated code
//! names one root, `::millet::rt`, and calls ordinary functions there; this crate knows nothing of what
//! runs. [`event`] is the attribute for events, and [`interface`] that for an interface of several types.
//! [`typescript`], [`csharp`] and [`gdscript`] (feature `proto`) describe both fronts to clients.

mod attributes;
#[cfg(feature = "proto")]
pub mod csharp;
pub mod derive;
pub mod emit;
pub mod event;
mod formerly;
#[cfg(feature = "proto")]
pub mod gdscript;
pub mod grain;
mod index;
pub mod interface;
pub mod ir;
mod marks;
mod parameters;
#[cfg(feature = "proto")]
pub mod proto;
mod recursion;
mod spelling;
mod task;
#[cfg(feature = "proto")]
pub mod typescript;
mod view;
