//! Checks a build before it runs (G12). `codec/src/manifest` has the comparison itself.
//!
//! - `build`: makes a program's manifest, with `protobuf` for contracts. `dry_run`: decodes stored data with its types.
//! - `live`: the check against a running cluster. `command`: its flags and output. `start`: the check at a node's start.

pub(crate) mod build;
#[cfg(feature = "cluster")]
pub(crate) mod command;
mod dry_run;
#[cfg(feature = "cluster")]
pub(crate) mod live;
mod protobuf;
pub(crate) mod start;
