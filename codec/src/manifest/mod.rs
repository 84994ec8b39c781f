//! Schema compatibility checks between two builds of a program (G12). Pure. docs/changing.md is the manual.
//!
//! In a rolling upgrade, two builds read each other's stored states and calls, and deployed clients call both. A change
//! that breaks one of them should show before the deploy. So each build describes itself in a [`Manifest`], and
//! [`compare()`] checks every writer's schema against its reader's, as a schema registry does.
//!
//! Rust types have no schema of their own. [`Tracer`] derives a [`Shape`] from a type's `Deserialize`: it feeds the
//! type made-up values, and records what the type asks for.
//!
//! Invariants:
//!
//! - Both directions are checked: the new build reads the old one's data, and the old build the new one's (D1).
//! - A shape has the names of fields and variants as they are stored, but not the names of Rust types.
//! - What tracing cannot find out is reported as [`Severity::Unjudged`], never guessed.
//!
//! ```plain
//! old state   struct Clan { gold: u64 }
//! new state   struct Clan { gold: u64, level: u32 }
//!
//! forward     Breaking: stored clans lack `level`, and would not load. `#[serde(default)]` mends it
//! back        no finding: the old build skips `level`
//! ```
//!
//! - `manifest`: the description of a build. `shape`: that of one type, which `trace` finds with a `probe`.
//! - `signature`: how generated code hands over the types of a method.
//! - `misfit`: where one shape cannot read what another writes. `compare`: what that means, as a `report`.

mod compare;
mod document;
mod misfit;
mod probe;
mod report;
mod shape;
pub mod signature;
mod trace;

pub use compare::{check_same_game, compare};
pub use document::{
    Grain, Index, Manifest, ManifestError, Method, Mode, Retention, Routing, State, Task, Terms, Topic,
    Transaction, is_system,
};
pub use report::{Finding, Report, Severity, Stage};
pub use shape::{Absent, Field, Shape};
#[doc(hidden)]
pub use trace::ADDRESS_PROBE;
pub use trace::Tracer;
