//! Visits the stored fields of a grain: its states and tables, in the order of its `states!`.

use std::sync::Arc;

use millet_commit::fields::field::{Field, Visitor};

use crate::activation::{any_grain::AnyGrain, slots::Slot};

pub(crate) fn visit(g: &mut dyn AnyGrain, mut see: impl FnMut(&mut dyn Field)) {
    g.persist(&mut see);
}

/// A grain's states and tables, as `millet-commit` takes them.
pub(crate) fn fields(g: &mut dyn AnyGrain) -> impl FnMut(Visitor<'_>) + Send {
    |see| g.persist(see)
}

/// Every visited slot, in order.
pub(crate) fn slots(g: &mut dyn AnyGrain) -> Vec<Arc<Slot>> {
    let mut found = Vec::new();
    visit(g, |f| found.push(f.slot().clone()));
    found
}

/// How many states differ from the store.
pub(crate) fn dirty_count(g: &mut dyn AnyGrain) -> u64 {
    let mut n = 0;
    visit(g, |f| n += u64::from(f.dirty()));
    n
}
