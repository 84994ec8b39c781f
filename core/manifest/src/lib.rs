//! What a build stores and serves, and what breaks between two builds (G12). Pure. docs/changing.md is the manual.
//!
//! - `manifest`: the description of a build. `shape`: that of one type, which `trace` finds with a `probe`.
//! - `signature`: how generated code hands over the types of a method.
//! - `compare`: two manifests to a `report`. `misfit`: where one shape does not read what another writes.

mod compare;
mod manifest;
mod misfit;
mod probe;
mod report;
mod shape;
pub mod signature;
mod trace;

pub use compare::{check_same_game, compare};
pub use manifest::{Grain, Manifest, ManifestError, Method, Routing, State, Topic, is_system};
pub use report::{Finding, Report, Severity, Stage};
pub use shape::{Absent, Field, Shape};
pub use trace::Tracer;
