//! Indexes across grains (G16): queries, and the job that fills entries. docs/queries.md is the manual.
//!
//! A list page must find grains without activating any. So each commit brings the index entries of what it changes
//! (`fields::indexed`), and the store keeps them in one order. `millet_core::store::index` has the store's side: it marks
//! every source whose write brings no entries, as that of another build.
//!
//! Entries are a function of stored values. So any node that has the function can write them, without a token and without
//! an activation. The store takes them only if the value is still the one that the node has read.
//!
//! Invariants:
//!
//! - A query is answered only while its index is filled and has no mark (K3). It activates nothing (K2).
//! - A page of the fill and the position behind it are one transaction, so a crash skips nothing.
//! - An index stays until no build has used it for a day. So a rollback only has to repair what was marked meanwhile.
//!
//! For example, a build adds an index. Its first node registers it, and commits bring their entries from then on. That
//! node's `keeper` walks through all stored grains (`fill`). Nodes of the old build still write, which leaves marks. Each
//! keeper replaces marks with entries, and queries are answered whenever none is left.
//!
//! `query` reads pages, `position` has their bounds and cursors, `notes` is what a registration says to people and
//! keepers, `operate` is for operators, and `operator` adds entries to their writes.

mod fill;
mod keeper;
mod notes;
pub mod operate;
mod operator;
mod position;
mod query;

pub use keeper::keep;
pub(crate) use operator::Entries;
pub use position::{Found, Span};
pub use query::{FoundPage, Target};

pub use crate::fields::unique::{Verdict, Wanted};
