//! The rules, each alone. The models search their schedules, and the crate's other tests run them in nodes.

mod inboxes;
mod retries;
mod transactions;

use millet_core::{GrainId, GrainType, Key};

fn grain(key: impl Into<Key>) -> GrainId {
    GrainId::new(GrainType::new("a.B").expect("a name"), key.into())
}
