//! What a grain type declares of an index before any grain exists: for its keeper, and for the program's manifest.

use millet_commit::{
    fields::indexed::IndexName,
    indexes::{Verdict, Wanted},
};
use millet_core::BoxFuture;

use super::layout::Layout;
use crate::{Grains, RowKey, RowValue};

/// The resource by which an operator's write reserves a unique key, or with `false` ends that.
pub struct Reserver(pub fn(Grains, Wanted, bool) -> BoxFuture<'static, Verdict>);

/// One `#[index]`.
#[derive(Clone, Copy)]
pub struct DeclaredIndex {
    /// What names it.
    pub name: IndexName,
    /// A hash of the text of its functions. The check of a build notices if they change and the version does not.
    pub code: u64,
    /// The types of its key and of its projection.
    pub(crate) layout: fn() -> Layout,
}

impl DeclaredIndex {
    /// An index with the keys `K` and the projection `P`.
    pub const fn new<K: RowKey, P: RowValue>(name: IndexName, code: u64) -> Self {
        Self { name, code, layout: Layout::table::<K, P> }
    }
}
