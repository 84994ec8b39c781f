//! Starts the keeper of a hosted type's indexes.

use std::sync::Arc;

use millet_core::{Key, KeyKind};

use crate::{Placement, activation::host::Host};

impl Host {
    /// A type without indexes has a keeper too, which drops those of earlier builds.
    pub(crate) fn keep_indexes(&self) {
        if self.is_system
            || matches!(self.options.placement, Placement::Pool(_))
            || self.deps.commits.store().is_err()
        {
            return;
        }
        let (mut slots, mut id) = (Vec::new(), 0);
        if !self.grain.indexes.is_empty() {
            // Only a grain that is created declares the functions, and the upgrades of its states.
            let key =
                if self.grain.service.keys == KeyKind::Int { Key::Int(0) } else { Key::Text("0".into()) };
            if let Err(why) = self.declared(&key, &mut |field| slots.push(field.slot().clone())) {
                return tracing::error!(ty = %self.ty, why, "no grain of the type can be created, so this node keeps none of its indexes");
            }
            id = self.deps.entropy.next_u64().max(1);
        }
        let keeper =
            millet_commit::indexes::keep(Arc::downgrade(&self.deps.commits), self.ty.clone(), slots, id);
        self.deps.spawner.spawn("index-keeper", Box::pin(keeper));
    }
}
