//! Indexes as programs use them: typed queries, and claims of unique keys. docs/queries.md is the manual, and
//! `millet_commit::indexes` has the rules.
//!
//! - `index`: what `#[index]` declares. `query`: its pages.
//! - `unique`: the grain that decides who gets a unique key (K4).

mod index;
mod query;
mod unique;

pub use index::{InCluster, Index};
use millet_runtime::{RuntimeBuilder, indexes::Reserver};
pub use query::{Entry, Page, Query, StartsWith};

/// Makes a node host the claims of unique keys, if one of its types has such an index.
pub fn install(builder: RuntimeBuilder) -> RuntimeBuilder {
    match builder.has_unique_index() {
        true => builder.grain::<unique::Claims>().resource(Reserver(unique::reserve)),
        false => builder,
    }
}

/// What `#[derive(Grain)]` names.
#[doc(hidden)]
pub mod generated {
    pub use millet_runtime::{
        commit::fields::indexed::IndexName,
        indexes::{DeclaredIndex, with_indexes},
    };

    pub use super::{Index, index::Keys};
}
