//! What a method needs that becomes a transaction during a rolling upgrade.

use millet_core::BoxFuture;

use crate::{Ctx, Grain};

impl<G: Grain> Ctx<G> {
    /// Whether this turn is part of a transaction. That of a `#[transaction(after_upgrade)]` method may not be.
    pub fn in_transaction(&self) -> bool {
        self.any.in_transaction()
    }

    /// Whether generated code runs such a method as a plain one.
    #[doc(hidden)]
    pub fn awaits_upgrade(&self) -> BoxFuture<'_, bool> {
        let act = &*self.any.act;
        act.host.deps.commits.awaits_upgrade(act, self.any.header.deadline)
    }
}
